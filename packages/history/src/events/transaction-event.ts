/** Events of a workload of SQL transactions. Each transaction has one tenant, and inserts a row with its own id. */
export type TransactionEvent = TxnEvent | StoredEvent | ListedEvent | OwnerEvent | DirectEvent | VerifiedEvent

/** The outcome of a transaction, as its client knows it. `failed`: it had no effect. `unknown`: it may have had one. */
export interface TxnEvent {
  readonly kind: 'txn'
  readonly client: string
  readonly t0: number
  readonly tenant: string
  readonly id: string
  readonly status: 'ok' | 'failed' | 'unknown'
  /** Empty if `ok`. */
  readonly error: string
  /** The SQLSTATE. Empty if there is none; absent in older histories. */
  readonly code?: string
}

/** What the owner of a tenant has, in one snapshot that was taken after `t0`. */
export interface StoredEvent {
  readonly kind: 'txn.stored'
  readonly t0: number
  readonly tenant: string
  readonly ids: readonly string[]
  /** A sum that no transaction changes, and what it was in the input. */
  readonly sum: number
  readonly expectedSum: number
}

/** The lost transactions that `quarantine list` names, in all shards. */
export interface ListedEvent {
  readonly kind: 'txn.listed'
  readonly ids: readonly string[]
  readonly complete: boolean
}

/** A tenant has a new owner. The transfer began, or the old owner was killed, at `t0`. */
export interface OwnerEvent {
  readonly kind: 'txn.owner'
  readonly t0: number
  readonly tenant: string
  readonly how: 'transfer' | 'takeover'
  readonly from: string
  readonly to: string
}

/** A transaction was sent to the database of a former owner, without the proxy. `failed`: the fence refused it. */
export interface DirectEvent {
  readonly kind: 'txn.direct'
  readonly region: string
  readonly tenant: string
  readonly status: TxnEvent['status']
  readonly error: string
}

/** A run of `postgres verify` that compared everything. Rows are named by the values of their key, such as `IE 2964574`. */
export interface VerifiedEvent {
  readonly kind: 'txn.verified'
  /** The row that was changed by hand at a standby before. */
  readonly changed: string
  readonly rows: number
  readonly different: readonly string[]
}
