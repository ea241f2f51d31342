import { readFileSync, statSync } from 'node:fs'
import { dirname, isAbsolute, join } from 'node:path'
import { SMALL_FILE_BYTES_MAX } from '@meridian/loop'
import { codeOf, MeridianError, messageOf } from '@meridian/topology'
import { Field } from '../input/json-field.ts'
import { lockFile } from './file-lock.ts'

/** A name for a cluster: its servers, or the folder of a local one. It holds addresses and absolute paths, and no secret. */
export interface NamedContext {
  readonly name: string
  readonly servers: readonly string[]
  readonly nats: readonly string[]
  readonly tls: string | null
  readonly data: string | null
}

export interface Contexts {
  /** The one that commands use unless they name another. */
  readonly current: string | null
  readonly contexts: readonly NamedContext[]
}

/** It becomes the name of a file. */
export function contextName(text: string): string {
  if (/^[a-z0-9][a-z0-9._-]{0,62}$/.test(text)) return text
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${JSON.stringify(text)} is not a context name: write 1 to 63 of a-z, 0-9, ".", "_" and "-", and begin with a letter or digit`,
  )
}

/** Each context has its own login, so that no cluster gets the tokens of another. */
export const loginPath = (file: string, name: string): string => join(dirname(file), 'logins', `${name}.json`)

export const knownServersPath = (file: string, name: string): string => join(dirname(file), 'servers', `${name}.json`)

/** @throws MeridianError INVALID_ARGUMENT */
export function knownContext({ contexts }: Contexts, name: string): NamedContext {
  const found = contexts.find((each) => each.name === name)
  if (found !== undefined) return found
  const known = contexts.map((each) => each.name).join(', ')
  const advice = known === '' ? 'to add one, see: meridian help context add' : `the contexts are: ${known}`
  throw new MeridianError('INVALID_ARGUMENT', `there is no context ${JSON.stringify(name)}; ${advice}`)
}

/** Without the file there are none. Unknown fields are kept. @throws MeridianError CONFIG_INVALID */
export function readContexts(path: string): Contexts {
  const invalid = (what: string): MeridianError =>
    new MeridianError('CONFIG_INVALID', `${path} cannot be used: ${what}; fix or delete the file`, {
      details: { path },
    })
  let value: unknown
  try {
    const found = statSync(path)
    if (!found.isFile()) throw new Error('it is not a file')
    if (found.size > SMALL_FILE_BYTES_MAX) throw new Error('it is larger than 1 MiB')
    value = JSON.parse(readFileSync(path, 'utf8'))
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR' || isOutOfReach(error))
      return { current: null, contexts: [] }
    throw invalid(error instanceof SyntaxError ? `it is not JSON (${error.message})` : messageOf(error))
  }
  const at = new Field(invalid, 'the file', value)
  const version = at.get('version').value
  if (version !== 1) throw invalid(`version is ${JSON.stringify(version)}, but this program reads version 1`)
  const contexts = at.get('contexts').list().map(parseContext)
  const names = new Set<string>()
  for (const { name, servers, data } of contexts) {
    if (names.has(name)) throw invalid(`it has the context ${name} twice`)
    if (servers.length > 0 === (data !== null)) throw invalid(`the context ${name} must have either servers or data`)
    names.add(name)
  }
  const current = optional(at.get('current'), contextName)
  if (current !== null && !names.has(current)) throw invalid(`the current context, ${current}, is not in it`)
  return { ...(value as object), current, contexts }
}

/** A process that dropped its privileges may still have the HOME of another user. It has no contexts there. */
const isOutOfReach = (error: unknown): boolean =>
  codeOf(error) === 'EACCES' && (error as NodeJS.ErrnoException).syscall === 'stat'

function parseContext(at: Field): NamedContext {
  const listed = (key: string): Field[] => (at.get(key).value === undefined ? [] : at.get(key).list())
  return {
    ...(at.value as object),
    name: at.get('name').parsed(contextName),
    servers: listed('servers').map((each) => each.address()),
    nats: listed('nats').map((each) => each.text()),
    tls: optional(at.get('tls'), absolute),
    data: optional(at.get('data'), absolute),
  }
}

const optional = (at: Field, parse: (text: string) => string): string | null =>
  at.value === undefined || at.value === null ? null : at.parsed(parse)

function absolute(path: string): string {
  if (isAbsolute(path)) return path
  throw new Error(`${JSON.stringify(path)} is not an absolute path`)
}

/**
 * Reads, changes and replaces the file, while other commands that change it wait.
 *
 * @returns false if `change` made no difference; then nothing is written
 * @throws MeridianError CONFIG_INVALID; what `change` throws
 */
export async function changeContexts(path: string, change: (before: Contexts) => Partial<Contexts>): Promise<boolean> {
  const { fileRefusal, makeFolder, PRIVATE_FILE, replaceFile } = await import('@meridian/deploy')
  await makeFolder(dirname(path))
  using _ = await lockFile(path).catch((error: unknown) => {
    throw fileRefusal(path, 'written', error)
  })
  const before = readContexts(path)
  const textOf = (contexts: Contexts): string => `${JSON.stringify({ version: 1, ...contexts }, null, 2)}\n`
  const text = textOf({ ...before, ...change(before) })
  if (text === textOf(before)) return false
  if (Buffer.byteLength(text) > SMALL_FILE_BYTES_MAX)
    throw new MeridianError('CONFIG_INVALID', `${path} would be larger than 1 MiB: remove a context first`)
  await replaceFile(path, text, PRIVATE_FILE)
  return true
}
