// A proxy sums up how long its sessions have waited, by tenant and owner region. Every 2 seconds, this file sends those sums to
// each server of the proxy's region, for `meridian tax`. A report also lists the statements that a move of tenants could break,
// and those that were refused. Each server has its own backlog, so one that is down delays no other.
import { randomUUID } from 'node:crypto'
import type { Clock } from '@meridian/loop'
import type { SeenStatements } from '@meridian/postgres/forecast'
import type { ProxyMeter, ServedKeyspace } from '@meridian/postgres-proxy'
import type { Remedy, ReportUsageRequest, UsageRow } from '@meridian/protocol'
import { countsOf, USAGE_EVERY_MS, UsageTable } from '@meridian/tax'
import { isMeridianError, tenantAtOrAbove } from '@meridian/topology'
import type { Key } from '@meridian/topology'

/**
 * The limits of one server's backlog. Beyond them the oldest reports are dropped, and that server shows their time as unknown.
 */
const BACKLOG = { reports: 150, rows: 100_000 }
/** `failure` is set once no server has accepted a report for this long. */
const FAILING_MS = 30_000

/** The sums of one interval. Each row has the waits for one tenant and owner region. */
interface Report {
  readonly sequence: number
  readonly fromMs: number
  readonly toMs: number
  readonly rows: UsageRow[]
}

/** The reports that one server has not accepted yet. `takenMs` is when it last accepted one. */
interface Backlog {
  readonly reports: Report[]
  sending: Promise<void> | undefined
  failure: unknown
  takenMs: number
}

export interface ReporterOptions {
  readonly region: string
  readonly proxy: string
  /** How many proxy processes serve the keyspace in this region, including this one. */
  readonly proxies: number
  readonly keyspace: Pick<ServedKeyspace, 'name' | 'keyType'>
  readonly servers: readonly string[]
  readonly send: (server: string, report: ReportUsageRequest) => Promise<unknown>
  /** Called with the rows of each report, for the proxy's own metrics. */
  readonly onRows: (rows: readonly UsageRow[]) => void
  /** The statements that a move of tenants could break, and those that cross the WAN. Undefined if they are not counted. */
  readonly statements?: () => Pick<SeenStatements, 'list' | 'crossings'> | undefined
  /** The statements that Meridian has refused lately, with an error that no retry resolves. */
  readonly refused?: Pick<SeenStatements['refused'], 'list'>
  readonly clock: Clock
}

/** The proxy calls `count` with the waits of its sessions. `run` sends the reports until the proxy stops. */
export class UsageReporter implements ProxyMeter {
  readonly region: string
  readonly #options: ReporterOptions
  /** Changes with each start of the proxy, at which `#sequence`, the number of the last report, begins anew. */
  readonly #run = randomUUID()
  #backlogs: ReadonlyMap<string, Backlog> = new Map()
  /** The sums since the last report, by the tenants' encoded keys. Only a report turns those into names. */
  #table = new UsageTable()
  #sequence = 0
  /** When the last report ended, and the present sums began. */
  #fromMs: number
  readonly #startedMs: number

  constructor(options: ReporterOptions) {
    this.region = options.region
    this.#options = options
    this.#fromMs = this.#startedMs = options.clock.nowMs()
  }

  count(...[tenant, owner, waits]: Parameters<ProxyMeter['count']>): void {
    this.#table.add(tenant, owner, countsOf(waits))
  }

  /** Why no server has taken a report for half a minute. */
  get failure(): unknown {
    const backlogs = [...this.#backlogs.values()]
    return backlogs.every(({ takenMs }) => this.#fromMs - takenMs > FAILING_MS) ? backlogs[0]?.failure : undefined
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      void this.report()
      await this.#options.clock.sleep(USAGE_EVERY_MS, signal).catch(() => {})
    }
  }

  /** Resolves when each server has all reports, or has failed. */
  async report(): Promise<void> {
    const { clock, keyspace, servers, onRows } = this.#options
    // Servers join while the proxy runs.
    const empty = (): Backlog => ({ reports: [], sending: undefined, failure: undefined, takenMs: this.#fromMs })
    this.#backlogs = new Map(servers.map((to) => [to, this.#backlogs.get(to) ?? empty()]))
    // Limit the size of the report: only the tenants that have waited longest keep rows of their own.
    this.#table.cut()
    // `tenantAtOrAbove` decodes a key into the tenant's name. A row without a tenant has the waits that count for no single one.
    const rows = this.#table.rows().map(({ tenant, ...row }) => ({
      ...row,
      tenant: tenant === undefined ? undefined : tenantAtOrAbove(keyspace.keyType, tenant as Key),
    }))
    const report = { sequence: ++this.#sequence, fromMs: this.#fromMs, toMs: clock.nowMs(), rows }
    this.#table = new UsageTable()
    this.#fromMs = report.toMs
    onRows(rows)
    const sent = Array.from(this.#backlogs, ([server, backlog]) => {
      const { reports } = backlog
      reports.push(report)
      while (reports.length > BACKLOG.reports || rowsIn(reports) > BACKLOG.rows) reports.shift()
      // One sender runs for each server. If it is running already, it takes the new report too.
      return (backlog.sending ??= this.#send(server, backlog).finally(() => (backlog.sending = undefined)))
    })
    await Promise.all(sent)
  }

  async #send(server: string, backlog: Backlog): Promise<void> {
    const { clock, keyspace, proxy, proxies, region, send } = this.#options
    const { reports } = backlog
    for (let [report] = reports; report !== undefined; [report] = reports) {
      const { sequence, fromMs, toMs, rows } = report
      const nowMs = clock.nowMs()
      // Times are sent as ages, so the proxy's clock need not agree with the server's.
      const times = { fromAgoMs: nowMs - fromMs, toAgoMs: nowMs - toMs }
      const seen = this.#options.statements?.()
      // The list of statements is cumulative, so only the last report of a backlog carries it.
      const statements = seen && {
        statements: reports.length > 1 ? [] : seen.list().map(toWire),
        crossings: {
          statements: reports.length > 1 ? [] : seen.crossings().map((each) => ({ ...toWire(each), region })),
        },
        countedMs: nowMs - this.#startedMs,
      }
      const refused = this.#options.refused?.list().map((each) => ({ ...each, keyspace: keyspace.name })) ?? []
      const counts = { rows, proxies, statements, ...(refused.length > 0 && { refused: { statements: refused } }) }
      try {
        await send(server, { keyspace: keyspace.name, proxy, run: this.#run, sequence, ...times, ...counts })
        backlog.takenMs = nowMs
      } catch (error) {
        backlog.failure = error
        // Keep the report for the next try, unless it is invalid: that one would never be accepted, and would block the others.
        if (!isMeridianError(error, 'INVALID_ARGUMENT')) return
      }
      if (reports[0] === report) reports.shift()
    }
  }
}

/** The server writes the command of each remedy. */
const toWire = <Statement extends { remedies: Omit<Remedy, 'command'>[] }>(statement: Statement) => ({
  ...statement,
  remedies: statement.remedies.map((remedy) => ({ ...remedy, command: '' })),
})

const rowsIn = (reports: readonly Report[]): number => reports.reduce((sum, { rows }) => sum + rows.length, 0)
