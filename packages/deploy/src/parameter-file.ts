import { messageOf, parameterProblems, poolName } from '@meridian/topology'
import type { ParameterSet } from '@meridian/topology'
import { isScalar, Scalar, stringify, visit } from 'yaml'
import type { Document } from 'yaml'
import { z } from 'zod'
import { readConfig } from './topology-file.ts'
import { parseYaml } from './yaml-document.ts'
import type { Problem } from './yaml-document.ts'

export interface ParameterFile {
  /** Of the pool or the application. */
  readonly name: string
  readonly set: ParameterSet
}

const anything = z.unknown().optional()
const KEYS = z.strictObject({
  pool: anything,
  application: anything,
  clients: anything,
  values: anything,
  regions: anything,
})

/** @throws MeridianError CONFIG_INVALID, one line `file:line:col path: message` per problem */
export async function loadParameterFile(path: string): Promise<ParameterFile> {
  return parseParameterFile(await readConfig(path), path)
}

/** As {@link loadParameterFile}. @param file its name, for messages */
export function parseParameterFile(text: string, file: string): ParameterFile {
  const problemsIn = (raw: unknown): Problem[] => (isMapping(raw) ? read(raw).problems : [])
  return read(parseYaml(KEYS, text, file, problemsIn, 1, keepAllAsWritten)).file
}

/** The content of a file as YAML. Characters that a terminal would act on are escapes, so the text can be printed and read again. */
export function parameterFileText(content: object): string {
  const quoting = { defaultStringType: 'QUOTE_DOUBLE', defaultKeyType: 'PLAIN', doubleQuotedAsJSON: true } as const
  return stringify(content, { ...quoting, lineWidth: 0 }).replaceAll(
    /(?!\n)[\p{C}\u2028\u2029]/gu,
    (char) => `\\U${(char.codePointAt(0) ?? 0).toString(16).padStart(8, '0')}`,
  )
}

const isMapping = (raw: unknown): raw is Record<string, unknown> =>
  typeof raw === 'object' && raw !== null && Object.getPrototypeOf(raw) === Object.prototype

/** YAML reads `0600` and `1.10` as numbers, and a key without a value as null. Here that one becomes undefined. */
function keepAllAsWritten(document: Document): void {
  visit(document, {
    Pair: (_, pair) => {
      const { value } = pair
      if (value === null || (isScalar(value) && value.value === null && !value.source))
        pair.value = Object.assign(new Scalar(undefined), { range: isScalar(pair.key) ? pair.key.range : null })
    },
    Scalar: (place, scalar) => {
      if (scalar.source !== undefined && (scalar.value !== null || place === 'key')) scalar.value = scalar.source
    },
  })
}

function read(raw: Readonly<Record<string, unknown>>): { file: ParameterFile; problems: Problem[] } {
  const problems: Problem[] = []
  const entriesOf = (mapping: unknown, path: readonly string[]): [string, unknown][] => {
    if (isMapping(mapping)) return Object.entries(mapping)
    if (mapping !== undefined && mapping !== null)
      problems.push({ path, message: 'must be a mapping: write each entry as "KEY: VALUE" on an indented line' })
    return []
  }
  const textsOf = (entries: readonly [string, unknown][], path: readonly string[]): [string, string][] =>
    entries.flatMap(([key, value]) => {
      if (typeof value === 'string') return [[key, value]]
      problems.push({ path, key, message: whyNoText(value) })
      return []
    })
  const regions = entriesOf(raw['regions'], ['regions']).map(([region, mapping]) => {
    const path = ['regions', region]
    const entries = entriesOf(mapping, path)
    const unset = entries.filter(([, value]) => value === null).map(([key]) => [key, null] as const)
    const given = entries.filter(([, value]) => value !== null)
    return [region, Object.fromEntries<string | null>([...unset, ...textsOf(given, path)])] as const
  })
  const audience = 'pool' in raw ? 'pool' : 'application'
  const { clients } = raw
  const isList = Array.isArray(clients) && clients.every((each) => typeof each === 'string')
  if ('clients' in raw && !isList)
    problems.push({ path: ['clients'], message: 'must be a list of names, such as [checkout]' })
  const set: ParameterSet = {
    audience,
    ...(isList && { clients }),
    values: Object.fromEntries(textsOf(entriesOf(raw['values'], ['values']), ['values'])),
    regions: Object.fromEntries(regions),
  }
  const name = typeof raw[audience] === 'string' ? raw[audience] : ''
  if ('pool' in raw === 'application' in raw) {
    problems.push({ path: [], message: 'say whom the file is for: either "pool: NAME" or "application: NAME"' })
  } else {
    try {
      poolName(name)
    } catch (error) {
      problems.push({ path: [audience], message: messageOf(error).replace('pool name', `${audience} name`) })
    }
  }
  // A file that was cut short must not remove every key.
  if (!isMapping(raw['values']) && (raw['values'] ?? undefined) === undefined)
    problems.push({ path: ['values'], message: 'missing; for a set without values write "values: {}"' })
  return { file: { name, set }, problems: [...problems, ...parameterProblems(set)] }
}

function whyNoText(value: unknown): string {
  if (value === undefined) return `has no value; for an empty text write ''`
  if (value === null) return `null is only for regions; remove the line, or write 'null' for that text`
  return 'must be one value, not a list or mapping; put it in quotes if it is meant as text'
}
