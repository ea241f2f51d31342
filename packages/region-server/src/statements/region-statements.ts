import type { Crossing, Remedy, ReportUsageRequest, SeenStatement, SeenStatements } from '@meridian/protocol'
import { cutText } from '@meridian/topology'

/** As long as a proxy keeps them. */
const KEPT_MS = 8 * 24 * 3_600_000
/** A proxy that has not reported for this long has gone. */
const GONE_MS = 60_000
const STATEMENTS_MAX = 2000
const TEXT_CHARS_MAX = 400

interface Reported {
  readonly calls: number
  readonly totalMs?: number
  readonly agoMs: number
  readonly remedies: Remedy[]
}

interface Entry<Statement> {
  /** As the proxy with the latest call has reported it. */
  statement: Statement
  lastMs: number
  /** By the run of a proxy, whose counts begin at 0. */
  readonly counts: Map<string, { readonly calls: number; readonly totalMs: number }>
}

const cut = (text: string): string => cutText(text, TEXT_CHARS_MAX)

/** Sums the counts of several proxies. */
class Sums<Statement extends Reported> {
  /** The last reported is last. */
  readonly #entries = new Map<string, Entry<Statement>>()

  take(key: string, run: string, statement: Statement, nowMs: number): void {
    const { calls, totalMs = 0, agoMs } = statement
    if (!(calls >= 0 && calls <= Number.MAX_SAFE_INTEGER && agoMs >= 0 && totalMs >= 0)) return
    const lastMs = nowMs - agoMs
    const entry = this.#entries.get(key) ?? { statement, lastMs, counts: new Map() }
    // The schema has changed, so the statement is forgotten unless another proxy has counted it since.
    if (calls === 0) return void (entry.lastMs <= lastMs && this.#entries.delete(key))
    const isNew = calls !== entry.counts.get(run)?.calls
    const remedies = statement.remedies.length > 0 ? statement.remedies : entry.statement.remedies
    entry.statement = { ...(isNew ? statement : entry.statement), remedies }
    entry.lastMs = Math.max(entry.lastMs, lastMs)
    entry.counts.set(run, { calls, totalMs })
    this.#entries.delete(key)
    this.#entries.set(key, entry)
    const [oldest = ''] = this.#entries.keys()
    if (this.#entries.size > STATEMENTS_MAX) this.#entries.delete(oldest)
  }

  read(nowMs: number): Statement[] {
    return [...this.#entries.values()]
      .map(({ statement, lastMs, counts }) => ({
        ...statement,
        calls: counts.values().reduce((sum, { calls }) => sum + calls, 0),
        totalMs: counts.values().reduce((sum, { totalMs }) => sum + totalMs, 0),
        agoMs: Math.max(0, nowMs - lastMs),
      }))
      .filter(({ agoMs }) => agoMs <= KEPT_MS)
  }
}

/** The statements that the proxies of one keyspace have reported to this server. They outlast a restart of a proxy. */
export class RegionStatements {
  readonly #needs = new Sums<SeenStatement>()
  readonly #crossings = new Sums<Crossing>()
  /** When each proxy last reported that it does not count the needs, or the crossings. */
  readonly #blind = { needs: new Map<string, number>(), crossings: new Map<string, number>() }
  #sinceMs = Infinity

  take(
    { proxy, run, statements: seen }: Pick<ReportUsageRequest, 'proxy' | 'run' | 'statements'>,
    nowMs: number,
  ): void {
    if (seen?.crossings === undefined) this.#blind.crossings.set(proxy, nowMs)
    else this.#blind.crossings.delete(proxy)
    if (seen === undefined) return void this.#blind.needs.set(proxy, nowMs)
    this.#blind.needs.delete(proxy)
    if (seen.countedMs >= 0) this.#sinceMs = Math.min(this.#sinceMs, nowMs - seen.countedMs)
    for (const each of seen.statements.slice(0, STATEMENTS_MAX)) {
      const [text, need, why, route] = [cut(each.text), cut(each.need), cut(each.why), each.route && cut(each.route)]
      this.#needs.take(`${need} ${route} ${text}`, `${proxy} ${run}`, { ...each, text, need, why, route }, nowMs)
    }
    for (const each of seen.crossings?.statements.slice(0, STATEMENTS_MAX) ?? []) {
      const [text, outcome, reason, why] = [cut(each.text), cut(each.outcome), cut(each.reason), cut(each.why)]
      this.#crossings.take(`${outcome} ${text}`, `${proxy} ${run}`, { ...each, text, outcome, reason, why }, nowMs)
    }
  }

  read(nowMs: number): SeenStatements {
    const isBlind = (heard: Map<string, number>): boolean => heard.values().some((heardMs) => nowMs - heardMs < GONE_MS)
    return {
      statements: this.#needs.read(nowMs),
      countedMs: isBlind(this.#blind.needs) ? 0 : Math.max(0, nowMs - this.#sinceMs),
      crossings: isBlind(this.#blind.crossings) ? undefined : { statements: this.#crossings.read(nowMs) },
    }
  }
}
