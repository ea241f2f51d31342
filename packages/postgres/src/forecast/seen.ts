import type { PerDatabase } from '../statements/effects.ts'
import { needsOf } from './need.ts'
import type { Needed } from './need.ts'
import { RefusedStatements } from './refused.ts'
import type { StatementAnalysis } from '../statements/analysis.ts'

// A proxy's record of recent statements that depend on where tenants live, so that the preview of a move can warn of
// what it would break. Such a dependency is a need: `select * from jobs for update` needs one database to own all
// tenants.

/** A statement with a need. It has no literals and no comments, so it may leave its region. */
export interface SeenStatement extends Needed {
  readonly text: string
  readonly calls: number
  /** The time since the statement's last call. */
  readonly agoMs: number
}

const TEXT_CHARS_MAX = 300
const OF_ONE_NEED_MAX = 50
/** Statements are kept for eight days, so that those of a weekly job stay known. */
const KEPT_MS = 8 * 24 * 3_600_000

/**
 * Formats a shape (SQL with placeholders for its literals) for display: on one line, with `?` for a value or a list of
 * values, and without the long column lists that ORMs write.
 */
export function shownText(shape: string): string {
  // In order: replace values but not the digits in names, collapse white space, shorten lists of values, drop the space before
  // `)`, remove needless quotes, and cut long select lists.
  const text = shape
    .replaceAll(/"[^"]*"|[A-Za-z_\x80-\uffff][\w$\x80-\uffff]*|(''|\$?\d+)/g, (token, value) => (value ? '?' : token))
    .replaceAll(/[\s\p{C}]+/gu, ' ')
    .replaceAll(/\?(?:::\w+)?(?: ?, ?\?(?:::\w+)?)+/g, '?')
    .replaceAll(' )', ')')
    .replaceAll(/"([a-z_][a-z\d_]*)"/g, '$1')
    .replaceAll(/\b(select) (?:(?! from )[^()]){60,}? (from) /gi, '$1 ... $2 ')
    .trim()
  if (text.length <= TEXT_CHARS_MAX) return text
  return `${text.slice(0, TEXT_CHARS_MAX / 3)} ... ${text.slice(-(TEXT_CHARS_MAX * 2) / 3)}`.toWellFormed()
}

type Entry = Omit<SeenStatement, 'calls' | 'agoMs'> & { calls: number; lastMs: number }

/**
 * Counts the statements that have a need, for all sessions of a proxy. A need's route says how else the proxy can serve the
 * statement, as by forwarding it. A limited number is kept for each pair of need and route, and the least called is evicted. This
 * way, many different statements with one need cannot push out those with another.
 */
export class SeenStatements {
  readonly refused: RefusedStatements
  readonly #nowMs: () => number
  readonly #byNeed = new Map<string, Map<string, Entry>>()
  readonly #texts = new WeakMap<StatementAnalysis, string>()

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs
    this.refused = new RefusedStatements(nowMs)
  }

  /**
   * Counts one execution of an analyzed statement under each of its needs.
   *
   * @param hasTenant the session has named its tenant, as by `SET meridian.key`
   * @param regional the things, such as advisory locks, that the session is content to share only within its region
   */
  note(analysis: StatementAnalysis, hasTenant = false, regional: readonly PerDatabase[] = []): void {
    for (const needed of needsOf(analysis, hasTenant, regional)) this.count(analysis, needed)
  }

  /** Counts one execution of a statement under one need. */
  count(analysis: StatementAnalysis, { need, why, route }: Needed): void {
    let text = this.#texts.get(analysis)
    if (text === undefined) this.#texts.set(analysis, (text = shownText(analysis.shape)))
    const group = `${need} ${route}`
    let entries = this.#byNeed.get(group)
    if (entries === undefined) this.#byNeed.set(group, (entries = new Map<string, Entry>()))
    let entry = entries.get(text)
    if (entry === undefined) {
      if (entries.size >= OF_ONE_NEED_MAX)
        entries.delete(entries.values().reduce((a, b) => (b.calls < a.calls ? b : a)).text)
      entries.set(text, (entry = { text, need, why, route, calls: 0, lastMs: 0 }))
    }
    entry.calls += 1
    entry.lastMs = this.#nowMs()
  }

  /** Returns the statements of the last eight days, the most frequent first, and forgets older ones. */
  list(): SeenStatement[] {
    const nowMs = this.#nowMs()
    const seen: SeenStatement[] = []
    for (const entries of this.#byNeed.values()) {
      for (const { lastMs, ...entry } of entries.values()) {
        if (nowMs - lastMs > KEPT_MS) entries.delete(entry.text)
        else seen.push({ ...entry, agoMs: nowMs - lastMs })
      }
    }
    return seen.toSorted((a, b) => b.calls - a.calls)
  }
}
