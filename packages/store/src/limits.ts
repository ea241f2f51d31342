import { MeridianError } from '@meridian/topology'
import type { Txn } from './store.ts'
import { STORE_OPERATIONS_MAX, VALUE_BYTES_MAX } from './store.ts'

/**
 * Limits that every implementation checks before it sends anything. So tests with the memory store meet the limits of
 * etcd too.
 */
export const StoreLimits = {
  valueBytesMax: VALUE_BYTES_MAX,
  /** Limit for the operations of a transaction, for its guards, and for the keys that it reads on refusal. */
  txnOperationsMax: STORE_OPERATIONS_MAX,
  /** Limit for the keys and values of a transaction together. etcd's default is 1.5 MiB for the encoded request. */
  txnBytesMax: 1_400_000,
  keyBytesMax: 4096,
} as const

/**
 * Throws INVALID_ARGUMENT, VALUE_TOO_LARGE or REQUEST_TOO_LARGE; nothing has happened then. Callers that write many
 * records (pages, above all) must limit their batches by `txnBytesMax` as well as by number.
 */
export function checkTxn(txn: Txn): void {
  const parts = [txn.guards.length, txn.operations.length, txn.onRefusalRead?.length ?? 0]
  // For etcd, a rising put is a transaction inside this one, whose part counts too.
  const most = Math.max(...parts) + Number(txn.operations.some((each) => each.kind === 'put' && each.rising))
  if (most > StoreLimits.txnOperationsMax) {
    throw new MeridianError(
      'REQUEST_TOO_LARGE',
      `The transaction has ${most} parts of one kind; the limit is ${StoreLimits.txnOperationsMax}.`,
    )
  }
  let bytes = 0
  for (const guard of txn.guards) {
    checkKey(guard.key)
    bytes += guard.key.length
    if (guard.kind === 'value-below') bytes += guard.bound.length
    if (guard.kind === 'value-equals') bytes += guard.value.length
  }
  for (const key of txn.onRefusalRead ?? []) {
    checkKey(key)
    bytes += key.length
  }
  const written = new Set<string>()
  for (const operation of txn.operations) {
    checkKey(operation.key)
    if (written.has(operation.key)) {
      throw new MeridianError(
        'INVALID_ARGUMENT',
        `The transaction writes the key ${JSON.stringify(operation.key)} twice.`,
      )
    }
    written.add(operation.key)
    bytes += operation.key.length
    if (operation.kind !== 'put') continue
    if (operation.value.length > StoreLimits.valueBytesMax) {
      throw new MeridianError(
        'VALUE_TOO_LARGE',
        `The value of ${operation.key} has ${operation.value.length} bytes; the limit is ${StoreLimits.valueBytesMax}.`,
      )
    }
    bytes += operation.value.length
  }
  if (bytes > StoreLimits.txnBytesMax) {
    throw new MeridianError(
      'REQUEST_TOO_LARGE',
      `The transaction has ${bytes} bytes; the limit is ${StoreLimits.txnBytesMax}.`,
    )
  }
}

/** Printable ASCII only: such keys have the same order as text and as bytes. Listings and watches need this. */
export function checkKey(key: string): void {
  if (!/^[\x20-\x7e]+$/.test(key)) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${JSON.stringify(key.slice(0, 80))} is not a valid key: use printable ASCII only.`,
    )
  }
  if (key.length > StoreLimits.keyBytesMax) {
    throw new MeridianError(
      'KEY_TOO_LARGE',
      `The store key has ${key.length} bytes; the limit is ${StoreLimits.keyBytesMax}.`,
    )
  }
}
