import type { Revision } from '@meridian/topology'
import type { Operation, Store } from '../../src/store.ts'
import type { StoreTestbed, TestbedClient } from './testbed.ts'

/** Shared by all groups of the suite. */
export interface SuiteContext {
  testbed(): StoreTestbed
  /** A client without injected faults, to prepare data and to check results. */
  main(): TestbedClient
  /** A prefix that no other test uses, ending in a slash. */
  prefix(): string
}

export const bytes = (text: string): Uint8Array => Buffer.from(text)
export const text = (value: Uint8Array | undefined): string | undefined =>
  value === undefined ? undefined : Buffer.from(value).toString()
export const after = (revision: Revision): Revision => (revision + 1n) as Revision
export const NEVER = 0n as Revision

export const put = (key: string, value: string): Operation => ({ kind: 'put', key, value: bytes(value) })

/** Writes without guards in one transaction. Returns its revision. */
export async function write(store: Store, ...operations: Operation[]): Promise<Revision> {
  const outcome = await store.txn({ guards: [], operations })
  if (!outcome.committed) throw new Error('an unguarded transaction was refused')
  return outcome.revision
}

/** Returns the value or the error of a call. For calls that may correctly succeed or fail. */
export async function settled<T>(call: Promise<T>): Promise<{ value: T } | { error: unknown }> {
  try {
    return { value: await call }
  } catch (error) {
    return { error }
  }
}
