import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { codeOf } from '@meridian/topology'

/** A running server deletes files at any time. */
const unlessGone = (error: unknown) => (codeOf(error) === 'ENOENT' ? Buffer.of() : Promise.reject(error))

/** The marks that the bytes of some file below a folder have. */
export async function marksIn(
  folder: string,
  marks: readonly string[],
  isLeftOut = (_name: string) => false,
): Promise<Set<string>> {
  const found = new Set<string>()
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile() || isLeftOut(entry.name)) continue
    const bytes = await readFile(join(entry.parentPath, entry.name)).catch(unlessGone)
    for (const mark of marks) if (bytes.includes(mark)) found.add(mark)
  }
  return found
}
