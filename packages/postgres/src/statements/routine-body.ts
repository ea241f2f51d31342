// `select take_account(42, 1)` does not show that the function locks a row of tenant 42, so the proxy might run it on a
// replica, where the lock protects nothing. This file cuts the SQL statements out of a body in SQL or PL/pgSQL, so that
// the analyzer can treat them like those of a client. It works on the body's shape: its text with placeholders for the
// literals.

import { parseSync } from 'libpg-query'
import type { Node } from 'libpg-query'
import { shapeOf } from './shape.ts'
import type { Shaped } from './shape.ts'

/** A longer body is analyzed only by its words, because parsing it would hold up other sessions. */
const SHAPE_CHARS_MAX = 8 * 1024
const NAME_BYTES_MAX = 63
/** Matches each token of a shape. */
export const TOKEN: RegExp = /(?:"[^"]*")+|[A-Za-z_\x80-\uffff][\w$\x80-\uffff]*|\$\d+|\S/g
const BEGINS_QUERY = /^(?:select|perform|insert|update|delete|merge|with)$/
/** A command or declaration of PL/pgSQL begins after each of these tokens. */
const BEFORE_COMMAND = /^(?:;|begin|declare|then|else|loop)$/
/** A command with one of these words may assign or redeclare any variable that it names. */
const MAY_ASSIGN = /^(?:for|foreach|fetch|get|call|into|cursor)$/

/** Returns the name that a token stands for, as PostgreSQL folds and truncates it. */
export function nameOf(token: string): string {
  const name = token.startsWith('"')
    ? token.slice(1, -1).replaceAll('""', '"')
    : token.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase())
  if (Buffer.byteLength(name) <= NAME_BYTES_MAX) return name
  return Buffer.from(name)
    .toString('utf8', 0, NAME_BYTES_MAX)
    .replace(/\ufffd$/, '')
}

/** One parsed statement of stored code. */
export interface Query {
  readonly shaped: Shaped
  readonly tree: Node
}

/** The body of a function or procedure, divided into what was parsed and what was not. */
export interface RoutineBody {
  readonly queries: readonly Query[]
  /** All other tokens, which the caller has to analyze by their words. */
  readonly rest: { readonly source: string }
  /** The variables that may change their value or meaning, such as `amount`, `$1` or `new.updated_at`. */
  readonly assigned: ReadonlySet<string>
}

/** Parses a text that is exactly one statement. Returns undefined for any other text. */
export function parseQuery(shaped: Shaped | undefined): Query | undefined {
  if (shaped === undefined || shaped.shape.length > SHAPE_CHARS_MAX) return undefined
  try {
    const [first, second] = parseSync(shaped.shape).stmts ?? []
    return first?.stmt === undefined || second !== undefined ? undefined : { shaped, tree: first.stmt }
  } catch {
    return undefined
  }
}

/** Returns the index of the token after the query that begins at `start`. @param closer a keyword that ends it too */
function endOfQuery(words: readonly string[], start: number, closer: string | undefined): number {
  let depth = 0
  for (let at = start; at < words.length; at++) {
    if (words[at] === '(') depth++
    else if (words[at] === ')') depth--
    if (depth < 0 || words[at] === ';' || (depth === 0 && words[at] === closer)) return at
  }
  return words.length
}

/** If an expression with parentheses begins at `start`, after RETURN, IF or `:=`, returns the index of the token after it. */
function endOfExpression(words: readonly string[], start: number): number | undefined {
  const [before = ';', keyword = ''] = [words[start - 2], words[start - 1]]
  const isCommand = /^(?:return|if|elsif)$/.test(keyword) && BEFORE_COMMAND.test(before)
  if (!(isCommand || before + keyword === ':=') || /^(?:query|next)$/.test(words[start] ?? '')) return undefined
  const end = endOfQuery(words, start, keyword.endsWith('if') ? 'then' : undefined)
  return words.slice(start, end).includes('(') ? end : undefined
}

/** Returns the first token of PL/pgSQL's `INTO [STRICT] a, b.c` in a query, and the token after it. */
function intoClause(words: readonly string[], start: number, end: number): [number, number] {
  let first = start
  while (first < end && (words[first] !== 'into' || /^(?:insert|merge|as|\.)$/.test(words[first - 1] ?? ''))) first++
  let after = first + (words[first + 1] === 'strict' ? 3 : 2)
  while (words[after] === ',' || words[after] === '.') after += 2
  return [first, Math.min(after, end)]
}

function assignedBy(tokens: readonly string[]): Set<string> {
  const assigned = new Set<string>()
  let [isFirst, isInList] = [true, false]
  for (const [at, token] of tokens.entries()) {
    const [word, name] = [token.toLowerCase(), nameOf(token)]
    if (isFirst || isInList) {
      const field = tokens[at + 1] === '.' ? nameOf(tokens[at + 2] ?? '') : undefined
      // Any other qualifier may be the label of a block.
      assigned.add(field === undefined ? name : name === 'new' || name === 'old' ? `${name}.${field}` : field)
    }
    isFirst = BEFORE_COMMAND.test(word)
    isInList = word !== ';' && (isInList || MAY_ASSIGN.test(word))
  }
  return assigned
}

/** Divides a body. Returns undefined if it builds SQL at run time, changes how names are resolved, or cannot be read. */
export function readBody(source: string, isPlpgsql: boolean): RoutineBody | undefined {
  const whole = shapeOf(source)
  if (whole === undefined || whole.shape.length > SHAPE_CHARS_MAX) return undefined
  const { shape, starts, literals } = whole
  const tokens = [...shape.matchAll(TOKEN)]
  const words = tokens.map(([token]) => token.toLowerCase())
  if (words.includes('execute') || words.includes('use_variable')) return undefined
  const offsetOf = (at: number): number => tokens[at]?.index ?? shape.length
  const queries: Query[] = []
  const rest: string[] = []
  const addToRest = (from: number, to: number): void => {
    for (const [token] of tokens.slice(from, to)) rest.push(token)
  }
  /** Parses a text that stands for the tokens from `first` to `end`, and has their literals at the same distances from its end. */
  const parse = (text: string, first: number, end: number): Query | undefined => {
    const [from, to] = [offsetOf(first), offsetOf(end)]
    const isInside = (_: unknown, number: number): boolean =>
      (starts[number] ?? to) >= from && (starts[number] ?? to) < to
    return parseQuery({
      shape: text,
      starts: starts.filter(isInside).map((start) => start - to + text.length),
      literals: literals.filter(isInside),
    })
  }
  for (let at = 0, end = 1; at < words.length; at = end, end++) {
    const after = endOfExpression(words, at)
    const expression =
      after === undefined ? undefined : parse(`select ${shape.slice(offsetOf(at), offsetOf(after))}`, at, after)
    if (after !== undefined && expression !== undefined) {
      queries.push(expression)
      end = after
      continue
    }
    // Neither `with time zone` nor a field such as `r.update` begins a query.
    if (!BEGINS_QUERY.test(words[at] ?? '') || words[at + 1] === 'time' || words[at - 1] === '.') {
      addToRest(at, end)
      continue
    }
    end = endOfQuery(words, at, words[at - 1] === 'in' ? 'loop' : undefined)
    const [into, afterInto] = isPlpgsql ? intoClause(words, at, end) : [end, end]
    const head = shape.slice(offsetOf(at), offsetOf(into)).replace(/^perform/i, 'select ')
    const tail = shape.slice(offsetOf(afterInto), offsetOf(end))
    const query = parse(head.padEnd(offsetOf(afterInto) - offsetOf(at)) + tail, at, end)
    if (query === undefined) addToRest(at, end)
    else {
      queries.push(query)
      addToRest(into, afterInto)
    }
  }
  return { queries, rest: { source: rest.join(' ') }, assigned: assignedBy(rest) }
}

const bodies = new WeakMap<object, RoutineBody | undefined>()
const parsedQueries = new WeakMap<object, Query | undefined>()

/** Returns the divided body of a routine of the catalog, which is read only once. */
export function bodyOf(routine: {
  readonly source: string | null
  readonly language: string
}): RoutineBody | undefined {
  if (!bodies.has(routine))
    bodies.set(routine, routine.source === null ? undefined : readBody(routine.source, routine.language === 'plpgsql'))
  return bodies.get(routine)
}

/** Returns the parsed query of an object of the catalog, such as a view. Each object must always give the same `sql`. */
export function queryOf(object: object, sql: string): Query | undefined {
  if (!parsedQueries.has(object)) parsedQueries.set(object, parseQuery(shapeOf(sql)))
  return parsedQueries.get(object)
}
