import type { Guard, StoreRecord, Txn } from '@meridian/store'
import type { SimEtcd } from '../store/sim-etcd.ts'

/** The answer of a store when a comparison failed. */
export const refusedBy = ({ cluster }: SimEtcd) =>
  ({ committed: false, revision: cluster.revision, records: [] }) as const

/** The same transaction without the comparisons that `drop` selects. */
export function withoutGuards(txn: Txn, drop: (guard: Guard) => boolean): Txn {
  return txn.guards.some(drop) ? { ...txn, guards: txn.guards.filter((guard) => !drop(guard)) } : txn
}

/** The same transaction with other values for keys that begin with `prefix`. */
export function withValues(txn: Txn, prefix: string, change: (key: string, value: Uint8Array) => Uint8Array): Txn {
  const operations = txn.operations.map((operation) =>
    operation.kind === 'put' && operation.key.startsWith(prefix)
      ? { ...operation, value: change(operation.key, operation.value) }
      : operation,
  )
  return { ...txn, operations }
}

/** The same transaction, whose puts write their values whatever is stored. */
export function withPlainPuts(txn: Txn): Txn {
  const operations = txn.operations.map((each) =>
    each.kind === 'put' && each.rising ? { kind: each.kind, key: each.key, value: each.value } : each,
  )
  return { ...txn, operations }
}

/** The record of renewals, or of a region lease, changed so that no lease is longer than this. */
export function withLease(record: StoreRecord, leaseMs: number): StoreRecord {
  const fields = JSON.parse(Buffer.from(record.value).toString()) as object
  return { ...record, value: Buffer.from(JSON.stringify({ ...fields, leaseMs })) }
}

export const puts = ({ operations }: Txn, prefix: string): boolean =>
  operations.some(({ kind, key }) => kind === 'put' && key.startsWith(prefix))
