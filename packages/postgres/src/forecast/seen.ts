import { setTimeout } from 'node:timers/promises'
import { getOrInsert } from '@meridian/topology'
import type { PerDatabase } from '../statements/effects.ts'
import { replayPrefixOf } from '../statements/replay-prefix.ts'
import { Adviser, isBetter } from './adviser.ts'
import { needsOf } from './need.ts'
import type { Needed } from './need.ts'
import { RefusedStatements } from './refused.ts'
import { isAboutRows, remedyByCause } from './remedies.ts'
import type { Remedy } from './remedies.ts'
import type { StatementAnalysis } from '../statements/analysis.ts'

// A proxy's record of recent statements that depend on where tenants live. It has their needs, so that the preview of a move can
// warn of what it would break: `select * from jobs for update` needs one database to own all tenants. It also has their
// crossings, for `meridian tax statements`: the executions that have needed another region, or were refused.

/** What is known of a statement. It has no literals and no comments, so it may leave its region. */
interface Counted {
  readonly text: string
  /** 0 if a change of the schema has made the earlier calls obsolete. */
  readonly calls: number
  /** The time since the statement's last call, or since that change. */
  readonly agoMs: number
  /** Empty until they have been worked out. */
  readonly remedies: Remedy[]
}

export type SeenStatement = Counted & Needed

export interface Crossed {
  /**
   * With `probed` and `waited`, the statement has stayed in its database. Other regions were asked for its rows, or it has
   * waited for their latest commits.
   */
  readonly outcome: 'forwarded' | 'probed' | 'waited' | 'refused'
  /** The name of the route or refusal. */
  readonly reason: string
  /** The cause, in words that name no tenant. */
  readonly why: string
}

type Crossing = Counted & Crossed & { readonly totalMs: number }

const TEXT_CHARS_MAX = 300
const OF_ONE_GROUP_MAX = 100
/** Statements are kept for eight days, so that those of a weekly job stay known. */
const KEPT_MS = 8 * 24 * 3_600_000
/**
 * The share of the proxy's time that advice may take: `first` for the first `firstMs` of work on a schema, and `later` from then
 * on, as for an application that never stops making up statements.
 */
const ADVICE_SHARE = { first: 0.25, firstMs: 20_000, later: 0.01 }

/** One statement of a text. A quote stays open if the text was cut. */
const STATEMENT = /(?:"[^"]*"?|[^;"])+/g
/** A SET up to its value, also within ALTER ROLE and the like. */
const SET_HEAD =
  /^\s*(?:alter\s+(?:role|user|database|system)\b(?:"[^"]*"|[^"])*?\b)?set\b\s*(?:(?:local|session)\s+)*(?:(?:"[^"]*"|[^"=])*?(?:=|\bto\b)|(?:role|authorization)\b)/i

/** The value of a SET can be a name, as in `SET meridian.key = acme`, so it is no literal, and a shape still has it. */
const withoutSetValues = (shape: string): string =>
  shape.replaceAll(STATEMENT, (statement) => {
    const head = SET_HEAD.exec(statement)?.[0]
    return head === undefined ? statement : `${head} ?`
  })

/**
 * Formats a shape (SQL with placeholders for its literals) for display: on one line, with `?` for a value or a list of
 * values, and without the long column lists that ORMs write.
 */
export function shownText(shape: string): string {
  // In order: replace values but not the digits in names, collapse white space, shorten lists of values, drop the space before
  // `)`, remove needless quotes, cut long select lists, and drop the name of a cursor if it is numbered.
  const text = withoutSetValues(shape)
    .replaceAll(/"[^"]*"|[A-Za-z_\x80-\uffff][\w$\x80-\uffff]*|(''|\$?\d+)/g, (token, value) => (value ? '?' : token))
    .replaceAll(/[\s\p{C}]+/gu, ' ')
    .replaceAll(/\?(?:::\w+)?(?: ?, ?\?(?:::\w+)?)+/g, '?')
    .replaceAll(' )', ')')
    .replaceAll(/"([a-z_][a-z\d_]*)"/g, '$1')
    .replaceAll(/\b(select) (?:(?! from )[^()]){60,}? (from) /gi, '$1 ... $2 ')
    .trim()
    .replace(/^(declare) \S*\d\S*/i, '$1 ?')
  if (text.length <= TEXT_CHARS_MAX) return text
  return `${text.slice(0, TEXT_CHARS_MAX / 3)} ... ${text.slice(-(TEXT_CHARS_MAX * 2) / 3)}`.toWellFormed()
}

interface Entry<Words> {
  readonly text: string
  words: Words
  /** The name of the need, route or refusal. */
  cause: string
  analysis: StatementAnalysis | undefined
  calls: number
  totalMs: number
  lastMs: number
  remedies: Remedy[]
  /** The catalog under which the statement has last run, and the one for which `remedies` hold. */
  ranUnder: string | undefined
  advisedUnder: string | undefined
}

/** Entries by their group and their text. */
type Groups<Words> = Map<string, Map<string, Entry<Words>>>

const cpuMs = (): number => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/**
 * Counts statements for all sessions of a proxy. They are grouped by their need and its route, which says how else the proxy can
 * serve the statement, or by the outcome of their crossing. A limited number is kept in each group, and the least called is
 * evicted. This way, many different statements of one group cannot push out those of another.
 */
export class SeenStatements {
  readonly refused: RefusedStatements
  /** All crossings since the proxy started, and how long their clients have waited. */
  readonly totals: Readonly<Record<Crossed['outcome'], { calls: number; ms: number }>> = {
    forwarded: { calls: 0, ms: 0 },
    probed: { calls: 0, ms: 0 },
    waited: { calls: 0, ms: 0 },
    refused: { calls: 0, ms: 0 },
  }
  readonly #nowMs: () => number
  readonly #needs: Groups<Needed> = new Map()
  readonly #crossings: Groups<Crossed> = new Map()
  readonly #texts = new WeakMap<StatementAnalysis, string>()
  #catalogJson: string | undefined
  #advising: Promise<void> | undefined
  /** The processor time that advice has taken since the catalog changed. */
  #adviceMs = 0

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs
    this.refused = new RefusedStatements(nowMs)
  }

  /** Takes the result of `CATALOG_SQL`, from which remedies are worked out in the background. */
  useCatalog(json: string): void {
    if (json === this.#catalogJson) return
    this.#catalogJson = json
    this.#adviceMs = 0
    void this.advise()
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
  count(analysis: StatementAnalysis, needed: Needed): void {
    this.#add(this.#needs, `${needed.need} ${needed.route}`, analysis, needed, needed.need)
  }

  /**
   * Counts one execution that has needed another region, or was refused.
   *
   * @param analysis undefined if the statement is not known
   * @param ms how long its client has waited
   */
  cross(analysis: StatementAnalysis | undefined, crossed: Crossed, ms = 0): void {
    this.#add(this.#crossings, crossed.outcome, analysis, crossed, crossed.reason).totalMs += ms
    this.totals[crossed.outcome].calls += 1
    this.totals[crossed.outcome].ms += ms
  }

  /** Returns the statements with needs of the last eight days, the most frequent first, and forgets older ones. */
  list(): SeenStatement[] {
    return this.#recent(this.#needs).map((entry) => ({ ...entry.words, ...this.#counted(entry) }))
  }

  /** Like {@link list}, for the crossings. */
  crossings(): Crossing[] {
    return this.#recent(this.#crossings).map((entry) => ({
      ...entry.words,
      ...this.#counted(entry),
      totalMs: entry.totalMs,
    }))
  }

  /** Works out the remedies that are missing, unless that is under way. Resolves when each statement has them. */
  advise(): Promise<void> {
    return (this.#advising ??= this.#adviseAll().finally(() => (this.#advising = undefined)))
  }

  #add<Words>(
    groups: Groups<Words>,
    group: string,
    analysis: StatementAnalysis | undefined,
    words: Words,
    cause: string,
  ): Entry<Words> {
    const text = analysis === undefined ? '' : this.#textOf(analysis)
    const entries = getOrInsert(groups, group, () => new Map<string, Entry<Words>>())
    let entry = entries.get(text)
    if (entry === undefined) {
      if (entries.size >= OF_ONE_GROUP_MAX)
        entries.delete(entries.values().reduce((a, b) => (b.calls < a.calls ? b : a)).text)
      const counts = { calls: 0, totalMs: 0, lastMs: 0, remedies: [], ranUnder: undefined, advisedUnder: undefined }
      entries.set(text, (entry = { text, words, cause, analysis, ...counts }))
    }
    if (entry.calls === 0 || entry.cause !== cause) {
      entry.advisedUnder = undefined
      void this.advise()
    }
    entry.words = words
    entry.cause = cause
    entry.analysis = analysis
    entry.ranUnder = this.#catalogJson
    entry.calls += 1
    entry.lastMs = this.#nowMs()
    return entry
  }

  #textOf(analysis: StatementAnalysis): string {
    let text = this.#texts.get(analysis)
    // The prefix, if any, is a SET LOCAL that the proxy itself has added.
    const { shape } = analysis
    if (text === undefined) this.#texts.set(analysis, (text = shownText(shape.slice(replayPrefixOf(shape).length))))
    return text
  }

  #counted({ text, calls, lastMs, remedies }: Entry<unknown>): Counted {
    return { text, calls, agoMs: this.#nowMs() - lastMs, remedies }
  }

  #recent<Words>(groups: Groups<Words>): Entry<Words>[] {
    const nowMs = this.#nowMs()
    for (const entries of groups.values())
      for (const { text, lastMs } of entries.values()) if (nowMs - lastMs > KEPT_MS) entries.delete(text)
    return [...groups.values()].flatMap((entries) => [...entries.values()]).toSorted((a, b) => b.calls - a.calls)
  }

  async #adviseAll(): Promise<void> {
    await setTimeout(0, undefined, { ref: false })
    let startMs = cpuMs()
    const pause = async (): Promise<void> => {
      const ms = cpuMs() - startMs
      const share = (this.#adviceMs += ms) < ADVICE_SHARE.firstMs ? ADVICE_SHARE.first : ADVICE_SHARE.later
      await setTimeout(ms / share - ms, undefined, { ref: false })
      startMs = cpuMs()
    }
    let current: { json: string; adviser: Adviser } | undefined
    for (let json = this.#catalogJson; json !== undefined; json = this.#catalogJson) {
      const all: Entry<unknown>[] = [...this.#recent(this.#crossings), ...this.#recent(this.#needs)]
      const entry = all.find(({ calls, advisedUnder }) => calls > 0 && advisedUnder !== json)
      if (entry === undefined) return
      entry.advisedUnder = json
      await pause()
      try {
        if (current?.json !== json) current = { json, adviser: new Adviser(json, pause) }
        await this.#adviseOn(entry, current.adviser, json)
      } catch {
        // Advice is a side duty, which must not end the proxy.
        entry.remedies = [remedyByCause(entry.cause)]
      }
    }
  }

  async #adviseOn(entry: Entry<unknown>, adviser: Adviser, json: string): Promise<void> {
    const { analysis: before, cause } = entry
    const now = before && (entry.ranUnder === json ? before : await adviser.analyze(before.shape))
    // The schema has changed for the better since the last call, as when the operator has followed the advice.
    if (before && now && entry.ranUnder !== json && isBetter(now, before)) {
      Object.assign(entry, { calls: 0, totalMs: 0, lastMs: this.#nowMs(), remedies: [] })
      return
    }
    entry.remedies = now && isAboutRows(cause, now) ? await adviser.remediesFor(now, cause) : [remedyByCause(cause)]
  }
}
