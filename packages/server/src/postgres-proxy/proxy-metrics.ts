import type { FailingDuty } from '@meridian/loop'
import type { ProxyObserver } from '@meridian/postgres-proxy'
import type { StreamReport } from '@meridian/router'
import { Counter, Histogram } from 'prom-client'
import type { Registry } from 'prom-client'
import { FAILING_DUTIES } from '../monitoring/process-metrics.ts'
import type { GaugeRow } from '../monitoring/process-metrics.ts'
import { FEED_AGE } from '../router-process.ts'

export interface ProxyFacts {
  readonly isReady: boolean
  readonly sessions: number
  readonly refusedStatements: number
  readonly reports: readonly StreamReport[]
  readonly failingDuties: readonly FailingDuty[]
}

export const PROXY_GAUGES: readonly GaugeRow<ProxyFacts>[] = [
  {
    name: 'meridian_postgres_proxy_ready',
    help: '1 if this proxy takes sessions; /readyz says what is missing.',
    read: ({ isReady }) => (isReady ? 1 : 0),
  },
  { name: 'meridian_postgres_proxy_sessions', help: 'Open sessions of clients.', read: ({ sessions }) => sessions },
  {
    name: 'meridian_postgres_proxy_refused_statements',
    help: 'Different statements that got a permanent error from Meridian in the last five minutes; at most 20.',
    read: ({ refusedStatements }) => refusedStatements,
  },
  FEED_AGE,
  FAILING_DUTIES,
]

/** @param totals the calls of each outcome since the start, and their time. They are read at each scrape. */
export function countCrossings(
  registry: Registry,
  totals: () => Readonly<Record<string, { readonly calls: number; readonly ms: number }>>,
): void {
  const register = (name: string, help: string, read: (total: { calls: number; ms: number }) => number): void =>
    registry.registerMetric(
      new Counter({
        name,
        help,
        labelNames: ['outcome'],
        registers: [],
        collect() {
          this.reset()
          for (const [outcome, total] of Object.entries(totals())) this.inc({ outcome }, read(total))
        },
      }),
    )
  register(
    'meridian_postgres_proxy_crossings_total',
    'Statements that needed another region, by outcome: forwarded, probed, waited or refused.',
    ({ calls }) => calls,
  )
  register('meridian_postgres_proxy_crossing_seconds_total', 'The time that they took.', ({ ms }) => ms / 1000)
}

export function countProxyEvents(registry: Registry): ProxyObserver {
  const registers = [registry]
  const holds = new Histogram({
    name: 'meridian_postgres_proxy_hold_seconds',
    help: 'How long a transaction waited for its tenant. Transactions that did not wait are not counted.',
    buckets: [0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10],
    registers,
  })
  const moves = new Counter({
    name: 'meridian_postgres_proxy_moves_total',
    help: 'Sessions that went on in another database.',
    registers,
  })
  const errors = new Counter({
    name: 'meridian_postgres_proxy_errors_total',
    help: 'Logins that the proxy refused, and sessions that it ended, by SQLSTATE.',
    labelNames: ['sqlstate'],
    registers,
  })
  return {
    onHeld: (ms) => holds.observe(ms / 1000),
    onMove: () => moves.inc(),
    onError: (sqlstate) => errors.inc({ sqlstate }),
  }
}
