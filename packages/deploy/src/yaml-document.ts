import { parseYamlTree } from '@meridian/tax'
import { MeridianError, messageOf } from '@meridian/topology'
import { isCollection, isMap, isScalar, visit } from 'yaml'
import type { Document } from 'yaml'
import type { z } from 'zod'
import { visibleText } from './visible-text.ts'

/** Longest configuration file that is read, characters; a normal file has a few thousand. */
export const CONFIG_CHARS_MAX = 1 << 20
/** A normal file has a few thousand. */
export const TOKENS_MAX = 200_000
/** Maximum number of problems in one error; protects against hostile files. */
export const PROBLEMS_MAX = 100
const PLACED_MAX = 1_000
/** Keys under which every value is a name, or an argument of a program. */
const NAMES = new Set<unknown>([
  'name',
  'id',
  'region',
  'zone',
  'zones',
  'displayName',
  'labels',
  'command',
  'undo',
  'tenant',
])

/** A problem at a place of the document. `path` leads to the value; `key` names an entry of the mapping there. */
export interface Problem {
  readonly path: readonly PropertyKey[]
  readonly message: string
  readonly key?: string
}

/**
 * Parses `text` as YAML 1.2 and checks it with `schema` and `crossCheck`. `crossCheck` gets the unparsed value and also
 * runs when the schema refuses another part. So all problems are reported together, in the order of the file.
 *
 * @param file name of the file for messages.
 * @param times multiplies the limits of length and tokens, for a file that grows with the cluster.
 * @param prepare changes scalars before they become values.
 * @throws MeridianError CONFIG_INVALID, one line `file:line:col path: message` per problem.
 */
export function parseYaml<S extends z.ZodType>(
  schema: S,
  text: string,
  file: string,
  crossCheck: (raw: unknown) => Problem[] = () => [],
  times = 1,
  prepare: (document: Document) => void = keepNamesAsWritten,
): z.output<S> {
  if (text.length > times * CONFIG_CHARS_MAX) {
    throw new MeridianError('CONFIG_INVALID', `${file}:1:1 longer than ${times * CONFIG_CHARS_MAX} characters`, {
      details: { file, problems: '1' },
    })
  }
  const { document, faults, lines } = parseYamlTree(text.replace(/\r(?!\n)/g, '\n'), {
    tokensMax: times * TOKENS_MAX,
    advice: 'check that it is the right file',
    strict: true,
  })
  const place = (offset: number): string => {
    const { line, col } = lines.linePos(offset)
    return `${file}:${line}:${col}`
  }
  const refuse = (found: readonly { offset: number; text: string }[], cause?: unknown): never => {
    const sorted = [...found].sort((a, b) => a.offset - b.offset)
    const listed = sorted
      .slice(0, PROBLEMS_MAX)
      .map((problem) => `${place(problem.offset)} ${visibleText(problem.text)}`)
    if (sorted.length > PROBLEMS_MAX) listed.push(`${file}: and ${sorted.length - PROBLEMS_MAX} more`)
    throw new MeridianError('CONFIG_INVALID', listed.join('\n'), {
      details: { file, problems: String(sorted.length) },
      ...(cause === undefined ? {} : { cause }),
    })
  }

  if (document === undefined) return refuse(pastedIn(text) ?? faults)
  if (document.contents === null) return refuse([{ offset: 0, text: 'the file is empty' }])
  let raw: unknown
  try {
    prepare(document)
    raw = document.toJS()
  } catch (error) {
    // Aliases that multiply beyond the parser's limit are detected only here.
    return refuse([{ offset: 0, text: messageOf(error) }], error)
  }
  const parsed = schema.safeParse(raw)
  const problems = [...(parsed.success ? [] : parsed.error.issues.flatMap(problemsOf)), ...crossCheck(raw)]
  if (problems.length > 0 || !parsed.success) {
    // Finding a place searches its mapping, so a wrong file with thousands of keys gets only its first problems placed.
    const offsetAt = (problem: Problem, index: number): number =>
      index < PLACED_MAX ? offsetOf(document, problem) : text.length
    return refuse(problems.map((problem, index) => ({ offset: offsetAt(problem, index), text: textOf(problem) })))
  }
  return parsed.data
}

/** What an editor, or a copy from a web page or a chat, leaves. The parser's own messages do not name it. */
function pastedIn(text: string): { offset: number; text: string }[] | undefined {
  const fence = text.search(/^```/m)
  if (fence >= 0) return [{ offset: fence, text: 'a code fence of Markdown: remove the lines with ```' }]
  const tab = text.search(/(?<=^ *)\t[ \t]*[^\s#]/m)
  if (tab >= 0) return [{ offset: tab, text: 'YAML allows no tabs as indentation: replace them with spaces' }]
  const space = /^([ -]*(?:\w+:)?)\u00a0/m.exec(text)
  if (space === null) return undefined
  return [{ offset: space.index + space[0].length - 1, text: 'a no-break space: replace it with a normal space' }]
}

/** YAML reads `007` as 7, `0x1f` as 31 and `null` as nothing. A name is the text that was written. */
function keepNamesAsWritten(document: Document): void {
  visit(document, {
    Pair: (_, { key, value }) => {
      if (!isScalar(key) || !NAMES.has(key.value)) return
      const names = isMap(value)
        ? value.items.flatMap((item) => [item.key, item.value])
        : isCollection(value)
          ? value.items
          : [value]
      for (const name of names) if (isScalar(name) && name.source && name.source !== '~') name.value = name.source
    },
  })
}

function problemsOf(issue: z.core.$ZodIssue): Problem[] {
  if (issue.code === 'unrecognized_keys') {
    const remedy = issue.message.startsWith('Unrecognized key') ? '' : `; ${issue.message}`
    return issue.keys.map((key) => ({ path: issue.path, key, message: `unknown key${remedy}` }))
  }
  const missing = issue.code === 'invalid_type' && issue.message.endsWith('received undefined')
  const message = issue.message.replace(/^Invalid input: expected (\w+), received (\w+)$/, 'must be of type $1, not $2')
  return [{ path: issue.path, message: missing ? `missing (${issue.expected})` : message }]
}

function textOf({ path, key, message }: Problem): string {
  const where = formatPath(key === undefined ? path : [...path, key])
  return where === '' ? message : `${where}: ${message}`
}

/** `regions[1].zones[0]`; unusual keys are quoted, so that a key cannot forge a line of output. */
function formatPath(path: readonly PropertyKey[]): string {
  return path.reduce<string>((before, part) => {
    if (typeof part === 'number') return `${before}[${part}]`
    const key = String(part)
    if (!/^[A-Za-z_][A-Za-z0-9_-]*$/.test(key)) return `${before}[${JSON.stringify(key)}]`
    return before === '' ? key : `${before}.${key}`
  }, '')
}

/** Position of the value; for a missing value, position of the nearest enclosing one. */
function offsetOf(document: Document, { path, key }: Problem): number {
  for (let depth = path.length; depth >= 0; depth--) {
    const node = depth === 0 ? document.contents : document.getIn(path.slice(0, depth), true)
    if (depth === path.length && key !== undefined && isMap(node)) {
      const named = node.items.find((item) => isScalar(item.key) && String(item.key.value) === key)?.key
      if (isScalar(named) && named.range) return named.range[0]
    }
    if ((isScalar(node) || isCollection(node)) && node.range) return node.range[0]
  }
  return 0
}
