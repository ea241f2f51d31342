import { invalidField, MeridianError, messageOf } from '../errors.ts'
import { isClientName, regionId } from '../ids.ts'
import { quoted } from '../text/text.ts'

/** Every value is the text that was written. Its reader gives it a type. */
export type ParameterValues = Readonly<Record<string, string>>

/** One version of a parameter set. */
export interface ParameterSet {
  /** Who takes it: the nodes of the pool that has the name of the set, or applications that watch it. */
  readonly audience: 'pool' | 'application'
  /** Of an application: the client certificates that take part in the rollout. Absent: that with the name of the set. */
  readonly clients?: readonly string[]
  readonly values: ParameterValues
  /** By region. Null: the key is not set there. */
  readonly regions: Readonly<Record<string, Readonly<Record<string, string | null>>>>
}

const PARAMETER_LIMITS = { keys: 200, keyChars: 100, valueBytes: 2048, textBytes: 32 * 1024, clients: 16 } as const

const KEY = new RegExp(`^[A-Za-z][A-Za-z0-9_.-]{0,${PARAMETER_LIMITS.keyChars - 1}}$`)
const bytesOf = (text: string): number => new TextEncoder().encode(text).length

/** `path` leads to the mapping, and `key` names its entry. */
export interface ParameterProblem {
  readonly path: readonly string[]
  readonly key?: string
  readonly message: string
}

/** All that is wrong with a set, whoever reads it. */
export function parameterProblems(set: ParameterSet): ParameterProblem[] {
  const problems: ParameterProblem[] = []
  const spellings = new Map<string, string>()
  const problemOf = (key: string, value: string | null): string | undefined => {
    if (!KEY.test(key))
      return `a key has letters, digits, "_", "." and "-", a letter first, at most ${PARAMETER_LIMITS.keyChars} characters`
    const first = spellings.get(key.toLowerCase()) ?? key
    spellings.set(key.toLowerCase(), first)
    if (first !== key) return `differs from ${first} only in case; use one spelling`
    if (value === null) return Object.hasOwn(set.values, key) ? undefined : 'is null, but is not in values'
    if (bytesOf(value) > PARAMETER_LIMITS.valueBytes) return `is longer than ${PARAMETER_LIMITS.valueBytes} bytes`
    return value.includes('\0') || !value.isWellFormed() ? 'has a NUL or a broken character' : undefined
  }
  const check = (path: readonly string[], values: Readonly<Record<string, string | null>>): void => {
    for (const [key, value] of Object.entries(values)) {
      const message = problemOf(key, value)
      if (message !== undefined) problems.push({ path, key, message })
    }
  }
  check(['values'], set.values)
  for (const [region, values] of Object.entries(set.regions)) {
    try {
      regionId(region)
    } catch (error) {
      problems.push({ path: ['regions'], key: region, message: messageOf(error) })
    }
    check(['regions', region], values)
  }
  const ofClients = clientsProblem(set)
  if (ofClients !== undefined) problems.push({ path: ['clients'], message: ofClients })
  if (spellings.size > PARAMETER_LIMITS.keys)
    problems.push({ path: [], message: `${spellings.size} keys; a set has at most ${PARAMETER_LIMITS.keys}` })
  const bytes = bytesOf(parameterText(set))
  if (bytes > PARAMETER_LIMITS.textBytes)
    problems.push({ path: [], message: `${bytes} bytes as JSON; a set has at most ${PARAMETER_LIMITS.textBytes}` })
  return problems
}

function clientsProblem({ audience, clients }: ParameterSet): string | undefined {
  if (clients === undefined) return undefined
  if (audience === 'pool') return 'only the set of an application has clients'
  if (clients.length === 0 || clients.length > PARAMETER_LIMITS.clients)
    return `name 1 to ${PARAMETER_LIMITS.clients} clients, or leave the key out`
  const wrong = clients.find((name) => !isClientName(name))
  return wrong === undefined ? undefined : `${quoted(wrong)} is no name of a client certificate, such as checkout`
}

/** @throws MeridianError INVALID_ARGUMENT with the first problem */
export function checkParameterSet(set: ParameterSet): void {
  const [first] = parameterProblems(set)
  if (first === undefined) return
  const key = first.key === undefined ? '' : `${quoted(first.key)} in ${quoted(first.path.join('.'))}: `
  throw invalidField(['set', ...first.path.slice(0, 1)].join('.'), key + first.message)
}

const sorted = <T>(record: Readonly<Record<string, T>>): [string, T][] =>
  Object.entries(record).sort(([a], [b]) => (a < b ? -1 : 1))

/** The stored form. Sets that mean the same have the same text. */
export function parameterText({ audience, clients, values, regions }: ParameterSet): string {
  const overrides = sorted(regions)
    .filter(([, own]) => Object.keys(own).length > 0)
    .map(([region, own]) => [region, Object.fromEntries(sorted(own))] as const)
  return JSON.stringify({
    audience,
    clients: clients && [...new Set(clients)].sort(),
    values: Object.fromEntries(sorted(values)),
    regions: Object.fromEntries(overrides),
  })
}

/** Reads {@link parameterText}. @throws MeridianError INVALID_ARGUMENT */
export function parseParameterText(text: string): ParameterSet {
  try {
    const set = JSON.parse(text) as ParameterSet
    const overrides = Object.values(set.regions).flatMap((own) => Object.values(own).map((value) => value ?? ''))
    const isText = [...Object.values(set.values), ...overrides, ...(set.clients ?? [])].every(
      (value) => typeof value === 'string',
    )
    if (isText && ['pool', 'application'].includes(set.audience)) return set
  } catch {
    // The message below fits.
  }
  throw new MeridianError('INVALID_ARGUMENT', 'the text of this version is no parameter set')
}

/** What a process in this region gets. */
export function valuesIn({ values, regions }: ParameterSet, region: string): ParameterValues {
  const all = sorted({ ...values, ...(Object.hasOwn(regions, region) && regions[region]) })
  return Object.fromEntries(all.flatMap(([key, value]) => (value === null ? [] : [[key, value]])))
}

/** The value of a key, also of one such as `constructor`. */
export const valueOf = <T>(values: Readonly<Record<string, T>>, key: string): T | undefined =>
  Object.hasOwn(values, key) ? values[key] : undefined

export interface ParameterChange {
  readonly key: string
  /** Undefined: every region without an override of the key. */
  readonly region: string | undefined
  /** Undefined: not set. */
  readonly from: string | undefined
  readonly to: string | undefined
}

/** What changes for processes. A region is listed where one of the sets overrides the key, and its value changes. */
export function parameterChanges(before: ParameterSet | undefined, after: ParameterSet): ParameterChange[] {
  const old = before ?? { ...after, values: {}, regions: {} }
  const among = (keys: object, from: ParameterValues, to: ParameterValues, region?: string): ParameterChange[] =>
    Object.keys(keys).map((key) => ({ key, region, from: valueOf(from, key), to: valueOf(to, key) }))
  const regional = Object.keys({ ...old.regions, ...after.regions })
    .sort()
    .flatMap((region) => {
      const keys = { ...valueOf(old.regions, region), ...valueOf(after.regions, region) }
      return among(keys, valuesIn(old, region), valuesIn(after, region), region)
    })
  return [...among({ ...old.values, ...after.values }, old.values, after.values), ...regional]
    .filter(({ from, to }) => from !== to)
    .sort((a, b) => (a.key === b.key ? 0 : a.key < b.key ? -1 : 1))
}
