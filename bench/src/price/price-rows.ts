import type { PartName } from './price-lines.ts'

/** One row of the price table. */
export interface Row {
  readonly what: string
  readonly part: PartName
  /** The name of the figure in the part's line. */
  readonly figure: string
  /** What the figure is divided by. A part that compares with `plain` has the figures `meridian.NAME` and `plain.NAME`. */
  readonly beside?: 'plain' | 'previous'
  /** The highest value that meets the aim. With `beside`, it is a ratio. */
  readonly aim?: number
}

/** The aims that compare two releases were set against this one, and do not apply to a later one. */
export const AIMS_BASELINE = '0.6.0'

export const ROWS: readonly Row[] = [
  { what: 'CPU of all processes for a read, µs', part: 'cpu', figure: 'readCpuUs', beside: 'plain', aim: 1.3 },
  { what: 'CPU of all processes for a write, µs', part: 'cpu', figure: 'writeCpuUs', beside: 'plain', aim: 1.6 },
  { what: 'median latency of a read, ms', part: 'cpu', figure: 'readMs', beside: 'plain' },
  { what: 'median latency of a write, ms', part: 'cpu', figure: 'writeMs', beside: 'plain' },
  { what: 'writes a second that one standby follows', part: 'standby', figure: 'writesPerSecond', beside: 'plain' },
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
