import type { ReportUsageRequest, SeenStatement, SeenStatements } from '@meridian/protocol'
import { cutText, getOrInsert } from '@meridian/topology'

/** As long as a proxy keeps them. */
const KEPT_MS = 8 * 24 * 3_600_000
/** A proxy that has not reported for this long has gone. */
const GONE_MS = 60_000
const STATEMENTS_MAX = 1000
const TEXT_CHARS_MAX = 400

interface Entry extends Pick<SeenStatement, 'text' | 'need' | 'why' | 'route'> {
  /** By proxy. */
  readonly calls: Map<string, number>
  lastMs: number
}

/** The statements that the proxies of one keyspace have reported to this server. They outlast a restart of a proxy. */
export class RegionStatements {
  /** The last reported is last. */
  readonly #entries = new Map<string, Entry>()
  /** When each proxy last reported that it does not count. */
  readonly #blind = new Map<string, number>()
  #sinceMs = Infinity

  take({ proxy, statements: seen }: Pick<ReportUsageRequest, 'proxy' | 'statements'>, nowMs: number): void {
    if (seen === undefined) return void this.#blind.set(proxy, nowMs)
    this.#blind.delete(proxy)
    if (seen.countedMs >= 0) this.#sinceMs = Math.min(this.#sinceMs, nowMs - seen.countedMs)
    for (const { calls, agoMs, ...words } of seen.statements.slice(0, STATEMENTS_MAX)) {
      if (!(calls >= 1 && calls <= Number.MAX_SAFE_INTEGER && agoMs >= 0)) continue
      const [text = '', need = '', why = ''] = [words.text, words.need, words.why].map((each) =>
        cutText(each, TEXT_CHARS_MAX),
      )
      const route = words.route && cutText(words.route, TEXT_CHARS_MAX)
      const key = `${need} ${route} ${text}`
      const entry = getOrInsert(this.#entries, key, (): Entry => ({
        text,
        need,
        why,
        route,
        calls: new Map(),
        lastMs: 0,
      }))
      entry.calls.set(proxy, Math.max(calls, entry.calls.get(proxy) ?? 0))
      entry.lastMs = Math.max(entry.lastMs, nowMs - agoMs)
      this.#entries.delete(key)
      this.#entries.set(key, entry)
    }
    for (const key of this.#entries.keys()) {
      if (this.#entries.size <= STATEMENTS_MAX) return
      this.#entries.delete(key)
    }
  }

  read(nowMs: number): SeenStatements {
    const isBlind = this.#blind.values().some((heardMs) => nowMs - heardMs < GONE_MS)
    const statements = [...this.#entries.values()].map(({ calls, lastMs, ...words }) => ({
      ...words,
      calls: calls.values().reduce((sum, each) => sum + each, 0),
      agoMs: nowMs - lastMs,
    }))
    return {
      statements: statements.filter(({ agoMs }) => agoMs <= KEPT_MS),
      countedMs: isBlind ? 0 : Math.max(0, nowMs - this.#sinceMs),
    }
  }
}
