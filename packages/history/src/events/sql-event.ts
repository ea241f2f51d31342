/** Events of the workload that makes every kind of write on PostgreSQL. Its transfers are events of the kind `txn`. */
export type SqlEvent =
  | SqlWorkloadEvent
  | SqlOperationEvent
  | SqlEndEvent
  | SqlStoredEvent
  | SqlListedEvent
  | SqlResidencyEvent
  | SqlLeftoversEvent
  | SqlClaimsEvent
  | SqlVerifiedEvent

/** Each write inserts a row that is named by its id, so that it can be found afterwards. */
export type SqlWrite =
  | 'insert'
  | 'routed-insert'
  | 'unique'
  | 'mixed'
  | 'global'
  | 'counter'
  | 'register'
  | 'restricted'
type SqlRead = 'sum' | 'next-request' | 'search' | 'register-read'

/** The tables of the workload: rows of tenants, rows of tenants with a unique value, and global rows. */
export type SqlTable = 'entries' | 'values' | 'users'

/** One session that repeats one operation. */
export interface SqlLane {
  readonly operation: SqlWrite | SqlRead
  /** The region whose proxy it uses. */
  readonly region: string
  /** The region that first owned its tenant, or `global rows`, `restricted tenant` or `all tenants`. */
  readonly range: string
}

/** Recorded when the load begins. Earlier operations only warm the sessions up. */
interface SqlWorkloadEvent {
  readonly kind: 'sql.workload'
  readonly lanes: readonly SqlLane[]
  /** The regions that have a database. */
  readonly regions: readonly string[]
  /** The sum of all accounts. */
  readonly total: number
  /** `regions` may store its rows. Null if the workload has no such tenant. */
  readonly restricted: { readonly tenant: string; readonly regions: readonly string[] } | null
  /** The databases are in synchronous mode, so the workload makes no mixed transactions. */
  readonly synchronous: boolean
}

/** An operation as its client saw it. `failed`: it had no effect. `unknown`: it may have had one. */
export interface SqlOperationEvent extends SqlLane {
  readonly kind: 'sql'
  readonly id: string
  readonly t0: number
  readonly status: 'ok' | 'failed' | 'unknown'
  /** The SQLSTATE. Empty if `ok`, or if the connection failed without one. */
  readonly code: string
  readonly error: string
  /** The unique value, the name of the counter or register, or the id of the write that a next request or a search looks for. */
  readonly subject?: string
  /** The number that it wrote or read. */
  readonly value?: number
}

/** All faults have ended. Each lane must now succeed once more. */
interface SqlEndEvent {
  readonly kind: 'sql.end'
}

/** The rows that the owner has after the last write, each with its name, and its number or unique value. */
interface SqlStoredEvent {
  readonly kind: 'sql.stored'
  readonly table: SqlTable
  readonly range: string
  readonly rows: readonly (readonly [string, string | null])[]
}

/** The names of the rows in the quarantine. */
interface SqlListedEvent {
  readonly kind: 'sql.listed'
  readonly rows: readonly (readonly [SqlTable, string])[]
  readonly complete: boolean
}

/** The number of the restricted tenant's rows in a database that must have none. */
interface SqlResidencyEvent {
  readonly kind: 'sql.residency'
  readonly region: string
  readonly rows: number
}

/** What a database still has after all sessions of the workload have ended. */
interface SqlLeftoversEvent {
  readonly kind: 'sql.leftovers'
  readonly region: string
  /** The names of prepared transactions. */
  readonly prepared: readonly string[]
  /** The sessions that hold a lock of the workload. */
  readonly locks: readonly string[]
}

/** For each tenant: its claims at the home, and its unique values at its owner. */
interface SqlClaimsEvent {
  readonly kind: 'sql.claims'
  readonly tenants: readonly { readonly tenant: string; readonly claims: number; readonly values: number }[]
}

/** The result of `postgres verify`. */
interface SqlVerifiedEvent {
  readonly kind: 'sql.verified'
  readonly rows: number
  readonly differences: readonly string[]
  /** The keys of rows that refer to a missing global row. */
  readonly orphans: readonly string[]
  readonly unchecked: readonly string[]
}
