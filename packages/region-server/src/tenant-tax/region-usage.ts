import type { ReadUsageRequest, ReadUsageResponse, ReportUsageRequest, TaxGap } from '@meridian/protocol'
import { USAGE_EVERY_MS, USAGE_KEPT_MS, UsageHistory, UsageTable } from '@meridian/tax'
import { MeridianError } from '@meridian/topology'

/** A proxy that has not reported for this long is silent. */
const SILENT_MS = 3.5 * USAGE_EVERY_MS
const PROXIES_MAX = 256
const GAPS_MAX = 100

/** The last report of a proxy. */
interface Heard extends Pick<ReportUsageRequest, 'run' | 'sequence'> {
  readonly toMs: number
}

/** What the proxies of one keyspace have reported to this server, and what they have not. Times are those of its wall clock. */
export class RegionUsage {
  readonly #region: string
  readonly #startedMs: number
  readonly #history = new UsageHistory()
  readonly #heard = new Map<string, Heard>()
  #gaps: TaxGap[] = []
  #expected = 0

  constructor(region: string, startedMs: number) {
    this.#region = region
    this.#startedMs = startedMs
  }

  /** @throws MeridianError OVERLOADED */
  take({ proxy, run, sequence, fromAgoMs, toAgoMs, rows, proxies }: ReportUsageRequest, nowMs: number): void {
    const last = this.#heard.get(proxy)
    if (last?.run === run && sequence <= last.sequence) return
    if (last === undefined && this.#heard.size >= PROXIES_MAX)
      throw new MeridianError('OVERLOADED', `a region has at most ${PROXIES_MAX} proxies for a keyspace`)
    const [fromMs, toMs] = [nowMs - fromAgoMs, nowMs - toAgoMs]
    if (last !== undefined && last.run !== run) this.#miss(proxy, 'the proxy has restarted', last.toMs, fromMs)
    else if (sequence > (last?.sequence ?? 0) + 1 && (last !== undefined || fromMs > this.#startedMs))
      this.#miss(proxy, 'reports of the proxy were lost', last?.toMs ?? this.#startedMs, fromMs)
    this.#heard.set(proxy, { run, sequence, toMs })
    this.#expected = proxies
    this.#history.add(UsageTable.of(rows), fromMs, toMs, nowMs)
    this.#forgetRemoved(nowMs)
  }

  read({ sinceMs, tenant, sumsOnly }: Omit<ReadUsageRequest, 'keyspace'>, nowMs: number): ReadUsageResponse {
    const slices = this.#history.since(nowMs - sinceMs)
    const sum = new UsageTable()
    for (const { table } of slices) sum.merge(table)
    sum.cut(sumsOnly ? 0 : undefined)
    const own = tenant === undefined ? [] : slices.map((slice) => ({ ...slice, rows: slice.table.rowsOf(tenant) }))
    // A slice may have the tenant in its rest.
    const restOf = (table: UsageTable) => table.restRows().map((row) => ({ ...row, counts: [] }))
    return {
      rows: sum.rows(),
      slices: own.map(({ fromMs, toMs, rows, table }) => ({
        fromWallMs: fromMs,
        toWallMs: toMs,
        rows: rows.length > 0 ? rows : restOf(table),
      })),
      unknown: [...this.#gaps, ...this.#silences(nowMs)],
      firstWallMs: slices[0]?.firstMs,
      startedWallMs: this.#startedMs,
    }
  }

  #silences(nowMs: number): TaxGap[] {
    const gap = (proxy: string, reason: string, fromWallMs: number): TaxGap => {
      return { region: this.#region, proxy, reason, fromWallMs, toWallMs: nowMs, ongoing: true }
    }
    if (this.#heard.size === 0) return [gap('', 'no proxy has reported', this.#startedMs)]
    const silent = [...this.#heard].filter(([, { toMs }]) => nowMs - toMs > SILENT_MS)
    const unheard = `only ${this.#heard.size} of ${this.#expected} proxies have reported`
    return [
      ...silent.map(([proxy, { toMs }]) => gap(proxy, 'the proxy is silent', toMs)),
      ...(this.#heard.size < this.#expected ? [gap('', unheard, this.#startedMs)] : []),
    ]
  }

  /** Once as many report as the region has, the silent ones are no longer part of it. */
  #forgetRemoved(nowMs: number): void {
    const silent = [...this.#heard].filter(([, { toMs }]) => nowMs - toMs > SILENT_MS)
    if (this.#heard.size - silent.length < this.#expected) return
    for (const [proxy, { toMs }] of silent) {
      this.#heard.delete(proxy)
      this.#miss(proxy, 'the proxy was removed', toMs, nowMs)
    }
  }

  #miss(proxy: string, reason: string, fromWallMs: number, toWallMs: number): void {
    const gap = { region: this.#region, proxy, reason, fromWallMs, toWallMs, ongoing: false }
    this.#gaps = [...this.#gaps.filter((each) => each.toWallMs > toWallMs - USAGE_KEPT_MS), gap]
    if (this.#gaps.length <= GAPS_MAX) return
    const oldest = this.#gaps.splice(0, 2)
    this.#gaps.unshift({
      ...gap,
      proxy: '',
      reason: 'proxies have restarted, or reports were lost',
      fromWallMs: Math.min(...oldest.map((each) => each.fromWallMs)),
      toWallMs: Math.max(...oldest.map((each) => each.toWallMs)),
    })
  }
}
