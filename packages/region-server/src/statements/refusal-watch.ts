import { refusedStatementText, UsageServiceDefinition } from '@meridian/protocol'
import type { RefusedStatement, RefusedStatements, ReportUsageRequest } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { counted, cutText } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { impairment } from '../region-health/impairments.ts'
import type { Impairment } from '../region-health/impairments.ts'
import type { ServerParts } from '../server-parts.ts'

/** A statement is shown for this long after its last refusal. */
const KEPT_MS = 5 * 60_000
const STATEMENTS_MAX = 20
const FINDINGS_MAX = 3
const TEXT_CHARS_MAX = 400
const ASK = { everyMs: 5000, timeoutMs: 3000 }

type WatchParts = Pick<ServerParts, 'region' | 'clock' | 'globalView' | 'pool' | 'nodesOf'>

interface Report extends RefusedStatements {
  readonly atMs: number
}

/**
 * Keeps the statements that the proxies report as refused. They do not impair a region, so no upgrade, drill or readiness
 * probe waits for them.
 */
export class RefusalWatch {
  readonly #server: WatchParts
  /** The last report of each run of this region's proxies. */
  readonly #own = new Map<string, Report>()
  readonly #others = new Map<RegionId, Report>()
  readonly #askedMs = new Map<RegionId, number>()

  constructor(server: WatchParts) {
    this.#server = server
  }

  take({ keyspace, proxy, run, refused }: Pick<ReportUsageRequest, 'keyspace' | 'proxy' | 'run' | 'refused'>): void {
    if (refused === undefined) return
    const atMs = this.#server.clock.nowMs()
    for (const [key, report] of this.#own) if (atMs - report.atMs > KEPT_MS) this.#own.delete(key)
    const cut = (text: string): string => cutText(text, TEXT_CHARS_MAX)
    const statements = refused.statements
      .slice(0, STATEMENTS_MAX)
      .filter(({ calls, agoMs }) => calls >= 1 && Number.isSafeInteger(calls) && agoMs >= 0)
      .map((each) => ({
        ...each,
        keyspace,
        text: cut(each.text),
        sqlstate: cut(each.sqlstate),
        cause: cut(each.cause),
      }))
    this.#own.set(`${proxy} ${run}`, { statements, atMs })
  }

  /** Returns the refused statements of this region, or undefined if there are none. */
  read(): RefusedStatements | undefined {
    const statements = this.#sum(this.#own.values())
    return statements.length === 0 ? undefined : { statements }
  }

  /** Describes a region's refusals from memory. Another region is asked in the background, so only while somebody looks. */
  findingsIn(region: RegionId): Impairment[] {
    const isOwn = region === this.#server.region
    if (!isOwn) void this.#ask(region)
    const statements = this.#sum(isOwn ? this.#own.values() : [this.#others.get(region) ?? []].flat())
    const texts = statements.slice(0, FINDINGS_MAX).map((each) => refusedStatementText(each, region))
    const more = statements.length - texts.length
    if (more > 0)
      texts.push(`refused in ${region}: ${counted(more, 'rarer statement')}, which meridian status --json lists`)
    return texts.map((text) => impairment('statements-refused', text))
  }

  /** A region whose servers do not answer keeps its last answer, which expires. Other findings say that it is silent. */
  async #ask(region: RegionId): Promise<void> {
    const { clock, globalView, pool, nodesOf } = this.#server
    if (clock.nowMs() - (this.#askedMs.get(region) ?? -Infinity) < ASK.everyMs) return
    this.#askedMs.set(region, clock.nowMs())
    const hasDatabase = (each: RegionId): boolean => [...(nodesOf(each) ?? [])].some((node) => node.pool !== undefined)
    if (!globalView.regions.keys().some(hasDatabase)) return
    const request = { keyspace: '', sinceMs: 0, sumsOnly: true, withRefused: true }
    const answers = (globalView.regions.get(region)?.servers ?? []).map(async (address) =>
      clientOf(UsageServiceDefinition, pool.channel(address)).readUsage(request, { timeoutMs: ASK.timeoutMs }),
    )
    const answer = await Promise.any(answers).catch(() => undefined)
    if (answer?.refused !== undefined) this.#others.set(region, { ...answer.refused, atMs: clock.nowMs() })
  }

  #sum(reports: Iterable<Report>): RefusedStatement[] {
    const nowMs = this.#server.clock.nowMs()
    const recent = [...reports]
      .flatMap(({ statements, atMs }) =>
        statements.map((each) => ({ ...each, agoMs: Math.round(each.agoMs + nowMs - atMs) })),
      )
      .filter(({ agoMs }) => agoMs <= KEPT_MS)
    return [...Map.groupBy(recent, ({ keyspace, cause, text }) => `${keyspace}\0${cause}\0${text}`).values()]
      .map((alike) => alike.reduce((a, b) => ({ ...a, calls: a.calls + b.calls, agoMs: Math.min(a.agoMs, b.agoMs) })))
      .toSorted((a, b) => b.calls - a.calls)
      .slice(0, STATEMENTS_MAX)
  }
}
