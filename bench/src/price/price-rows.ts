// The rows of the table that `meridian bench price` prints, each with its aim: the value that Meridian should reach. A part is
// one measurement, which the file of its name in parts/ explains. In the titles, a claim is the row that reserves a unique
// value in all regions, the home is the region that writes claims and global rows, and the fence is the triggers that refuse
// writes to tenants that a database does not own. A distant write is for a tenant of another region.
import type { PartName } from './price-lines.ts'

/** One row of the price table. */
export interface Row {
  readonly what: string
  readonly part: PartName
  /** The name of the figure in the part's line. */
  readonly figure: string
  /**
   * What the figure is divided by: plain PostgreSQL, the previous release, or another figure of the same line. A part that
   * compares with `plain` has the figures `meridian.NAME` and `plain.NAME`.
   */
  readonly beside?: 'plain' | 'previous' | { readonly figure: string }
  /** The worst value that meets the aim. With `beside`, it is a ratio. */
  readonly aim?: number
  readonly isMoreBetter?: true
  /** The README shows the row too. */
  readonly isHeadline?: true
}

/** The aims that compare two releases were set against this one, and do not apply to a later one. */
export const AIMS_BASELINE = '0.6.0'

const HEADLINE = { beside: 'plain', isHeadline: true } as const

export const ROWS: readonly Row[] = [
  { what: 'CPU of all processes for a read, µs', part: 'cpu', figure: 'readCpuUs', ...HEADLINE, aim: 1.3 },
  { what: 'CPU for a write without a claim, µs', part: 'cpu', figure: 'writeCpuUs', ...HEADLINE, aim: 1.6 },
  { what: 'CPU for a write with a claim, µs', part: 'cpu', figure: 'claimCpuUs', ...HEADLINE, aim: 2.1 },
  { what: 'median latency of a read, ms', part: 'cpu', figure: 'readMs', ...HEADLINE },
  { what: 'median latency of a write without a claim, ms', part: 'cpu', figure: 'writeMs', ...HEADLINE },
  { what: 'median latency of a write with a claim, ms', part: 'cpu', figure: 'claimMs', beside: 'plain' },
  {
    what: 'writes without a claim that one standby follows in a second',
    part: 'standby',
    figure: 'writesPerSecond',
    ...HEADLINE,
    aim: 0.5,
    isMoreBetter: true,
  },
  {
    what: 'writes with a claim that one standby follows in a second',
    part: 'standby',
    figure: 'claimsPerSecond',
    ...HEADLINE,
  },
  {
    what: 'CPU to update an unclaimed column of 10,000 rows, beside the fence alone, ms',
    part: 'update',
    figure: 'claimedMs',
    beside: { figure: 'fencedMs' },
    aim: 1.2,
  },
  { what: 'round trips of a claimed insert away from the home', part: 'claims', figure: 'trips', aim: 2 },
  {
    what: 'such inserts a second from 64 clients, beside 8',
    part: 'claims',
    figure: 'manyPerSecond',
    beside: { figure: 'fewPerSecond' },
    aim: 6,
    isMoreBetter: true,
  },
  { what: 'inserts of these clients that failed', part: 'claims', figure: 'failures' },
  {
    what: 'pause of `ADD COLUMN`, in round trips to the farthest region',
    part: 'migration',
    figure: 'pauseTrips',
    aim: 8,
  },
  { what: 'time of that `schema run`, s', part: 'migration', figure: 'seconds', aim: 12 },
  { what: 'instructions that the fence adds to TPC-B', part: 'fence', figure: 'added', aim: 330_000 },
  { what: 'round trips of a distant write, tenant named', part: 'distant', figure: 'namedTrips', aim: 1.2 },
  { what: 'round trips of a distant write, tenant not named', part: 'distant', figure: 'unnamedTrips', aim: 1.2 },
  { what: 'SQL statements of that write', part: 'distant', figure: 'unnamedStatements', aim: 10 },
  { what: 'round trips of a global write, applications in two regions', part: 'global', figure: 'awayTrips', aim: 3 },
  { what: 'reads that missed the preceding global write', part: 'global', figure: 'staleReads', aim: 0 },
  { what: 'statements of an idle agent in a minute', part: 'idle', figure: 'statements', aim: 900 },
  { what: 'gRPC requests of an idle cluster in a minute', part: 'idle', figure: 'requests', aim: 1200 },
  { what: 'messages on its open gRPC streams in a minute', part: 'idle', figure: 'messages' },
  { what: 'CPU of an idle cluster, % of a core', part: 'idle', figure: 'cpuPercent', beside: 'previous', aim: 0.5 },
  { what: "Meridian's share of a global commit, ms", part: 'commit', figure: 'shareMs', beside: 'previous', aim: 0.7 },
  { what: 'pause of a move away from one writer, ms', part: 'pause', figure: 'awayMs', beside: 'previous', aim: 0.7 },
]
