import { isDangerous, OTHERS_SPREAD } from './doubts.ts'

// `meridian postgres inspect` writes a tables file (YAML that says how each table is distributed), and marks its uncertain
// guesses with `# REVIEW:`, or `# REVIEW FIRST:`. This file finds the marks that the user has not deleted, so that `meridian postgres adopt` can
// ask about them.

/** A comment `REVIEW` that is still in a tables file. */
export interface Review {
  /** The line number, counted from 1. */
  readonly line: number
  /** The key of the list, such as `global`. */
  readonly list: string
  /** The table whose entry the comment stands beside or below. */
  readonly table: string
  readonly doubt: string
}

const QUOTED = String.raw`"(?:[^"\\]|\\.)*"|'[^']*'`
const fieldOf = (entry: string, key: string): string | undefined =>
  new RegExp(String.raw`(?<![\w"])${key}:\s*(${QUOTED}|[^\s,}]+)`).exec(entry)?.[1]

/**
 * Ranks a mark by its danger. First come tenants' rows that would be lost in a local table, which is never replicated. Next
 * come those that a global table would spread to every region. A doubt without a sign that the rows belong to tenants
 * ranks lower.
 */
function rankOf({ list, doubt }: Review): number {
  const hasSign = isDangerous(list, doubt)
  if (list === 'local') return hasSign ? 0 : 2
  if (list === 'global') return hasSign ? 1 : 4
  return 3
}

/** The marks in the text of a tables file, the most dangerous first. */
export function reviewsIn(text: string): Review[] {
  const reviews: Review[] = []
  let [list, table] = ['', '']
  for (const [at, line] of text.split(/\r\n?|\n/).entries()) {
    const [code, comment] = split(line)
    const [, key, flow = ''] = /^\s*["']?(tables|directory|global|local|shared)["']?\s*:\s*(.*)/.exec(code) ?? []
    const entry = key === undefined ? /^\s*-\s+(.*)/.exec(code)?.[1] : flow
    list = key ?? list
    if (entry !== undefined)
      table = [fieldOf(entry, 'schema'), fieldOf(entry, 'name') ?? entry].filter(Boolean).join('.')
    const doubt = /(?:^|#)\s*REVIEW\b(?: FIRST)?:?\s*(.*)/.exec(comment)?.[1]
    if (doubt !== undefined)
      reviews.push({ line: at + 1, list, table: doubt === OTHERS_SPREAD ? 'the others' : table, doubt })
  }
  return reviews.toSorted((a, b) => rankOf(a) - rankOf(b))
}

/** A line without its comment, and the comment. A `#` begins one only outside quotes, and after a space. */
function split(line: string): [string, string] {
  const start = line
    .matchAll(new RegExp(String.raw`(?<![^\s[{,])(?:${QUOTED})|(?<!\S)#`, 'g'))
    .find(([text]) => text === '#')
  return start === undefined
    ? [line.trimEnd(), '']
    : [line.slice(0, start.index).trimEnd(), line.slice(start.index + 1).trimEnd()]
}
