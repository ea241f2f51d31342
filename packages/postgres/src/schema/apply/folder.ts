import { existsSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { compareLabels, MeridianError, messageOf } from '@meridian/topology'
import { noting, Refusal } from '../definitions/problem.ts'
import type { Problem } from '../definitions/problem.ts'
import { readName, soundsLikeDownFile } from './file-names.ts'
import type { Form, NamedFile } from './file-names.ts'
import { checksumOf, readText } from './file-text.ts'
import type { AppliedFile } from './planned-version.ts'
import { dbmateSections, flywaySettings, isDbmate } from './tool-syntax.ts'

// The first step of `meridian schema plan` and `schema apply`: reads a folder of migration files, detects its form (which
// tool's naming convention it follows), pairs up and down files, and sorts them by label, the version in a file's name.
// Mistakes in the folder are collected as problems, so that the user sees all of them at once.

/** The SQL of a file, or of one section of it. Line numbers in `text` match those of the file. */
export interface Script {
  readonly file: string
  readonly text: string
  /** Whether `${name}` is one of Flyway's placeholders. */
  readonly hasPlaceholders: boolean
}

export interface Migration extends AppliedFile {
  readonly description: string
  readonly up: Script
  readonly down: Script | undefined
}

export interface Folder {
  /** The folder's naming convention. Undefined if the folder has no migration. */
  readonly form: Form | undefined
  /** The migrations, in the order in which they apply. */
  readonly migrations: readonly Migration[]
  readonly problems: readonly Problem[]
}

type Entry = Extract<NamedFile, { form: Form }> & { readonly file: string }

const FILES_MAX = 20_000
const DEPTH_MAX = 8
/** Matches a label that is a counter. Longer numbers are dates, which have gaps by nature. */
const COUNTED = /^0*\d{1,5}$/

/** Returns the comparator for labels. Prisma sorts by bytes, and all other tools numerically. */
export function orderOf(form: Form | undefined): (a: string, b: string) => number {
  return form === 'prisma' ? (a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)) : compareLabels
}

/**
 * Reads the migrations of a folder. Their SQL is not parsed yet, because files that were applied long ago may hold anything.
 *
 * @throws MeridianError INVALID_ARGUMENT if there is no such folder
 */
export function readFolder(folder: string): Folder {
  const problems: Problem[] = []
  const refuse = (file: string, code: string, message: string): void =>
    void problems.push({ severity: 'refused', code, file, line: null, message })
  const files = filesIn(folder)
  const entries = files.flatMap((file): Entry[] => {
    const named = readName(file)
    if (named === undefined) return []
    // A dbmate file has both an up and a down section, so its name may sound like a down migration.
    const hasSections = (): boolean => isDbmate(readScript(folder, file, false, [])?.text ?? '')
    if ('form' in named && named.form === 'plain' && soundsLikeDownFile(file) && !hasSections()) {
      const message = 'By its name this takes a migration back. Name such pairs 1_name.up.sql and 1_name.down.sql.'
      refuse(file, 'file-name', message)
      return []
    }
    if ('form' in named) return [{ ...named, file }]
    problems.push({ severity: named.kind, code: named.code, file, line: null, message: named.message })
    return []
  })
  const [usual = [], ...others] = [...Map.groupBy(entries, ({ form }) => form).values()].toSorted(
    (a, b) => b.length - a.length,
  )
  for (const { file, form } of others.flat())
    refuse(file, 'mixed-forms', `This name has the form ${form}, but ${usual[0]?.file} has ${usual[0]?.form}. Use one.`)
  let form = usual[0]?.form
  const order = orderOf(form)
  const distinct = (kind: Entry['kind']): Entry[] =>
    usual
      .filter((entry) => entry.kind === kind)
      .toSorted((a, b) => order(a.label, b.label))
      .filter(({ file, label }, at, all) => {
        const before = all[at - 1]
        if (before === undefined || order(before.label, label) !== 0) return true
        refuse(file, 'duplicate', `${before.file} has the version ${before.label} too. Give one of them another.`)
        return false
      })
  const [ups, downs] = [distinct('up'), new Set(distinct('down'))]

  let migrations = ups.flatMap(({ file, label, description }): Migration[] => {
    const back = downs.values().find((each) => order(each.label, label) === 0)
    if (back !== undefined) downs.delete(back)
    const read = (name: string): Script | undefined => readScript(folder, name, form === 'flyway', problems)
    const up = read(file)
    if (up === undefined) return []
    return [{ label, name: file, checksum: checksumOf(up.text), description, up, down: back && read(back.file) }]
  })
  for (const { file, label } of downs)
    refuse(file, 'no-up-file', `This takes back the version ${label}, which no file has. Add that file.`)

  if (form === 'plain' && migrations.some(({ up }) => isDbmate(up.text))) {
    form = 'dbmate'
    migrations = migrations.flatMap(
      (each) => noting(problems, each.name, null, () => ({ ...each, ...dbmateSections(each.up) })) ?? [],
    )
  }
  if (form === 'prisma') checkPrisma(folder, files, problems)
  return { form, migrations, problems: [...problems, ...gapsIn(ups)] }
}

function readScript(folder: string, file: string, isFlyway: boolean, problems: Problem[]): Script | undefined {
  const conf = `${file}.conf`
  const settings =
    isFlyway && existsSync(join(folder, conf))
      ? noting(problems, conf, null, () => flywaySettings(readText(join(folder, conf))))
      : undefined
  return noting(problems, file, null, () => ({
    file,
    text: readText(join(folder, file), settings?.encoding),
    hasPlaceholders: isFlyway && settings?.hasPlaceholders !== false,
  }))
}

function checkPrisma(folder: string, files: readonly string[], problems: Problem[]): void {
  const lock = 'migration_lock.toml'
  noting(problems, lock, null, () => {
    const lines = files.includes(lock) ? readText(join(folder, lock)).split('\n') : []
    for (const [at, line] of lines.entries()) {
      const provider = /^\s*provider\s*=\s*["'](.*?)["']/.exec(line)?.[1]
      if (provider !== undefined && !provider.startsWith('postgres'))
        throw new Refusal('provider', `These migrations are for ${provider}, not for PostgreSQL.`, at + 1)
    }
  })
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    if (!entry.isDirectory() || !/^\d/.test(entry.name) || files.includes(`${entry.name}/migration.sql`)) continue
    const message = 'This folder has no migration.sql. Restore the file, or remove the folder.'
    problems.push({ severity: 'refused', code: 'no-up-file', file: entry.name, line: null, message })
  }
}

function gapsIn(ups: readonly Entry[]): Problem[] {
  const steps = ups.flatMap((entry, at) => {
    const before = ups[at - 1]?.label ?? ''
    return COUNTED.test(before) && COUNTED.test(entry.label) ? [{ entry, before }] : []
  })
  const gaps = steps.filter(({ entry, before }) => Number(entry.label) - Number(before) > 1)
  // If every number is followed by a gap, the project probably counts in steps, such as 10, 20, 30.
  if (gaps.length > 1 && gaps.length === steps.length) return []
  return gaps.map(({ entry, before }) => ({
    severity: 'warning',
    code: 'gap',
    file: entry.file,
    line: null,
    message: `The version before it is ${before}. If a file is missing, add it now: it cannot be applied later.`,
  }))
}

/** Lists the files of a folder recursively, sorted, and without hidden files. */
function filesIn(folder: string): string[] {
  const files: string[] = []
  const visit = (path: string, depth: number): void => {
    for (const name of readdirSync(join(folder, path)).toSorted()) {
      if (name.startsWith('.') || name === 'node_modules') continue
      const file = path === '' ? name : `${path}/${name}`
      if (statSync(join(folder, file), { throwIfNoEntry: false })?.isDirectory() !== true) files.push(file)
      else if (depth < DEPTH_MAX) visit(file, depth + 1)
      else throw new Error(`it has more than ${DEPTH_MAX} levels`)
      if (files.length > FILES_MAX) throw new Error(`it has more than ${FILES_MAX} files`)
    }
  }
  try {
    visit('', 1)
  } catch (error) {
    const message = `${folder} cannot be read as a folder of migrations: ${messageOf(error)}`
    throw new MeridianError('INVALID_ARGUMENT', message, { cause: error })
  }
  return files
}
