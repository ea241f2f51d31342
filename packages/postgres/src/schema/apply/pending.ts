import type { Problem } from '../definitions/problem.ts'
import { orderOf } from './folder.ts'
import type { Folder, Migration } from './folder.ts'
import type { AppliedFile } from './planned-version.ts'

/**
 * Compares a migration folder with the files that were already applied, and returns the migrations that `schema apply` still
 * has to run. Files are matched by label, the version in their name. An applied file that is missing or edited is a problem,
 * and so is a new file that sorts before the last applied one.
 */
export function pendingIn(
  folder: Folder,
  applied: readonly AppliedFile[],
): { pending: Migration[]; problems: Problem[] } {
  const order = orderOf(folder.form)
  const problems: Problem[] = []
  const refuse = (file: string, code: string, message: string): void =>
    void problems.push({ severity: 'refused', code, file, line: null, message })
  const last = applied.at(-1)
  const left = new Set(folder.migrations)
  let hasBegun = false
  for (const file of applied) {
    const found = left.values().find(({ label }) => order(label, file.label) === 0)
    if (found === undefined) {
      // Users may delete the oldest files. The last applied file must remain, as proof that this is the right folder.
      if (hasBegun || file === last)
        refuse(file.name, 'missing', 'This was applied, but is not in the folder. Is the folder old, or another one?')
      continue
    }
    hasBegun = true
    left.delete(found)
    if (found.checksum !== file.checksum)
      refuse(found.name, 'changed', 'The file has changed since it was applied. Restore it, and add a new one.')
  }
  const isLate = ({ label }: Migration): boolean => last !== undefined && order(label, last.label) < 0
  for (const { name } of [...left].filter(isLate))
    refuse(name, 'out-of-order', `This was not applied, but ${last?.label} was. Give it a later version.`)
  return { pending: [...left].filter((each) => !isLate(each)), problems }
}
