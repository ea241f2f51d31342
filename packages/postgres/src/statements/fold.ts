// Keeps a bulk statement from exhausting the proxy's memory: a parse tree takes about a hundred times the size of its text.
// `Analyzer` uses this file for every text of more than 16 KiB.
//
// The analyzer, which finds the tenants that a statement reaches, parses its shape: the text with `1` and `''` for all
// literals. A bulk shape repeats itself. `insert into orders values (1,''),(1,''),(1,'')` has the same analysis
// as `insert into orders values (1,'')`, if each remaining literal stands for all its repetitions. `fold`
// removes the repetitions before parsing. `unfold` puts their values back into the pins, which list the literals
// (slots) that name tenants.

import type { Slot } from './constants.ts'
import type { Pin } from './pins.ts'
import { scanLiterals, SHAPE_TOKEN } from './shape.ts'
import type { Shaped } from './shape.ts'
import { mapPins } from './analysis.ts'
import type { StatementAnalysis } from './analysis.ts'

/** Deeper lists are not folded, because each level compares the text of its items once more. */
const DEPTH_MAX = 16
/** The number of different items that one list remembers. */
const ITEMS_MAX = 4096
/** A statement that names more different tenants or keys than this is treated as if its values could not be read. */
const VALUES_MAX = 10_000
const DATA_STATEMENTS: ReadonlySet<string> = new Set(['select', 'insert', 'update', 'delete', 'merge', 'with'])

/** A shape without repeated rows of VALUES, elements of IN and ARRAY, and statements. */
export interface Folded extends Shaped {
  /** For each literal of the text, the index of the literal of this shape that stands for it. */
  readonly representatives: Int32Array
}

/** A position in a shape, and the number of literals before it. */
interface Position {
  readonly at: number
  readonly literal: number
}

/** The items of one list. An item includes the separator before it, so the first item is never removed. */
interface List {
  readonly kind: 'statements' | 'rows' | 'elements'
  /** The index of the first literal of each different item, by its text. */
  readonly seen: Map<string, number>
  /** Where the current item begins, unless it is the first. */
  item: Position | undefined
}

const listOf = (kind: List['kind']): List => ({ kind, seen: new Map(), item: undefined })

/**
 * Finds the repeated items of a shape in one pass over its tokens. Each depth of parentheses has at most one open list. A
 * separator or a closing bracket ends the list's current item, which is a repetition if the list has had an item with the same
 * text.
 *
 * @param starts the offset of each literal in the shape
 * @param origins gets, for each literal of a repetition, the index of the matching literal in the first equal item
 * @returns the spans of the shape to remove, in order
 */
function findRepetitions(shape: string, starts: readonly number[], origins: Int32Array): [number, number][] {
  const removed: [start: number, end: number][] = []
  const statements = listOf('statements')
  /** The list at each depth of parentheses. */
  const lists: (List | undefined)[] = []
  // `literal` counts the literals so far, `last` is the previous token, and `command` the first token of the current statement.
  let [depth, literal, last, command] = [0, 0, '', '']
  const endItem = (list: List | undefined, end: number): void => {
    if (list?.item === undefined) return
    const { item, seen } = list
    const text = shape.slice(item.at, end)
    const first = seen.get(text)
    list.item = undefined
    if (first === undefined) {
      if (seen.size < ITEMS_MAX) seen.set(text, item.literal)
      return
    }
    for (let each = item.literal; each < literal; each++) origins[each] = first + each - item.literal
    // The removed item replaces the ranges that were removed inside it, and merges with an adjacent range.
    while ((removed.at(-1)?.[0] ?? -1) >= item.at) removed.pop()
    const previous = removed.at(-1)
    if (previous?.[1] === item.at) previous[1] = end
    else removed.push([item.at, end])
  }

  const tokens = new RegExp(SHAPE_TOKEN, 'y')
  for (let at = 0, end = 0; at < shape.length; at = end) {
    let token = shape.charAt(at)
    end = at + 1
    // The most frequent tokens of bulk statements need no search.
    if (token <= ' ') continue
    if (token !== ',' && token !== '1' && token !== '(' && token !== ')') {
      tokens.lastIndex = at
      if (tokens.test(shape)) token = shape.slice(at, (end = tokens.lastIndex)).toLowerCase()
    }
    const list = lists[depth]
    while ((starts[literal] ?? Infinity) < at) literal++
    command ||= token
    // A bracket opens a list of elements only after IN or ARRAY, and the keyword VALUES opens a list of rows. The last branch
    // abandons a list: at any other token between rows, such as ON CONFLICT, or at a word such as SELECT, which begins a
    // subquery.
    if (token === '(' || token === '[') {
      if (++depth <= DEPTH_MAX) lists[depth] = last === 'in' || last === 'array' ? listOf('elements') : undefined
    } else if (token === ')' || token === ']') {
      endItem(list, at)
      depth = Math.max(0, depth - 1)
    } else if (token === ',') {
      endItem(list, at)
      if (list !== undefined) list.item = { at, literal }
    } else if (token === ';' && depth === 0) {
      // Only a repeated query or DML statement is removed. Other commands, such as DDL, are all kept.
      if (DATA_STATEMENTS.has(command)) endItem(statements, at)
      statements.item = { at, literal }
      lists[0] = undefined
      command = ''
    } else if (token === 'values' && last !== '.' && depth <= DEPTH_MAX) lists[depth] = listOf('rows')
    else if (list !== undefined && (list.kind === 'rows' || DATA_STATEMENTS.has(token))) lists[depth] = undefined
    // If a comma follows `values`, that word was the name of a column, and no list has begun.
    if (last === 'values' && token === ',' && list !== undefined) lists[depth] = undefined
    last = token
  }
  return removed
}

/**
 * Returns the folded shape of a text, or undefined if a quote or comment in it cannot be read. The result has no values of
 * literals: {@link unfold} later reads only those that the pins need.
 */
export function fold(sql: string, hasStandardStrings: boolean): Folded | undefined {
  const allStarts: number[] = []
  const whole = scanLiterals(sql, hasStandardStrings, (_, start) => allStarts.push(start))
  if (whole === undefined) return undefined
  const representatives = new Int32Array(allStarts.length)
  const removed = findRepetitions(whole, allStarts, representatives)
  const starts: number[] = []
  let [shape, copied, literal] = ['', 0, 0]
  // Copy the text between the removed spans. A kept literal gets the next index in the new shape. For a removed one,
  // `representatives` so far has the index of an earlier, equal literal, whose new index it takes over.
  for (const [start, end] of [...removed, [whole.length, whole.length] as const]) {
    for (let at = allStarts[literal]; at !== undefined && at < end; at = allStarts[++literal])
      representatives[literal] =
        at < start ? starts.push(shape.length + at - copied) - 1 : (representatives[representatives[literal] ?? 0] ?? 0)
    shape += whole.slice(copied, start)
    copied = end
  }
  return { shape, starts, literals: [], representatives }
}

/** Returns the analysis of a folded shape for its whole text: each pin gets one slot for each different value that it has there. */
export function unfold(
  analysis: StatementAnalysis,
  { representatives }: Folded,
  sql: string,
  hasStandardStrings: boolean,
): { analysis: StatementAnalysis; literals: (string | undefined)[] } {
  const values = new Map<number | undefined, Set<string | undefined>>()
  // `bySettings` is an alternative analysis with pins of its own. `targetPins` is set if only the written or locked rows are
  // pinned.
  const pins = [analysis, analysis.bySettings].flatMap((each) => each?.targetPins ?? each?.pins ?? [])
  const lists = new Set(pins.flatMap(({ slots, key }) => [slots, ...(key?.rest ?? []).map((column) => column.slots)]))
  for (const slots of lists) for (const slot of slots) if ('literal' in slot) values.set(slot.literal, new Set())
  if (values.size === 0) return { analysis, literals: [] }
  // Scan the text again, and collect the different values for which each pinned literal of the folded shape stands.
  let index = 0
  scanLiterals(sql, hasStandardStrings, (value) => {
    const found = values.get(representatives[index++])
    found?.add(found.size <= VALUES_MAX ? value : undefined)
  })

  // Literal 0 is an unreadable value. A pin with too many values points to it, so that the statement may reach any tenant.
  const literals: (string | undefined)[] = [undefined]
  const slotsOf = (folded: readonly Slot[]): Slot[] => {
    const slots: Slot[] = []
    const [scalars, arrays] = [new Set<string | undefined>(), new Set<string | undefined>()]
    for (const slot of folded) {
      if (!('literal' in slot)) slots.push(slot)
      else
        for (const value of values.get(slot.literal) ?? [])
          (slot.isArray ? arrays : scalars).add(slot.isNegated === true ? value && `-${value}` : value)
      if (literals.length - 1 + scalars.size + arrays.size > VALUES_MAX) return [{ literal: 0, isArray: false }]
    }
    for (const set of [scalars, arrays])
      for (const value of set) slots.push({ literal: literals.push(value) - 1, isArray: set === arrays })
    return slots
  }
  // Several pins may share one list of slots, which is then unfolded only once.
  const unfolded = new Map([...lists].map((slots) => [slots, slotsOf(slots)]))
  const withValues = <T extends Pick<Pin, 'slots'>>(each: T): T => ({
    ...each,
    slots: unfolded.get(each.slots) ?? slotsOf(each.slots),
  })
  const unfoldPin = (pin: Pin): Pin =>
    withValues(pin.key?.rest ? { ...pin, key: { ...pin.key, rest: pin.key.rest.map(withValues) } } : pin)
  return { analysis: mapPins(analysis, unfoldPin), literals }
}
