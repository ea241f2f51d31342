import type { Clock } from '@meridian/loop'
import type { Revision } from '@meridian/topology'
import type { Store } from '../../src/store.ts'

/** One store of an implementation, with faults that the suite can inject into its clients. */
export interface StoreTestbed extends AsyncDisposable {
  readonly clock: Clock
  /** The TTL that elections request, ms: the shortest that the implementation grants. */
  readonly leaseTtlMs: number
  /** A new client with its own faults. The environment disposes it. */
  client(): Promise<TestbedClient>
  /** When it resolves, the history below `revision` is gone. */
  compact(revision: Revision): Promise<void>
}

export interface TestbedClient {
  readonly store: Store
  /** Black hole: no data arrives in either direction, and no connection is closed. */
  isolate(): Promise<void>
  heal(): Promise<void>
  /** Closes its connections once. New connections are accepted. */
  cut(): Promise<void>
  /**
   * Runs `call`. Its first transaction that contains `mention` arrives, but the answer is lost. `arrived` checks
   * through another client if the transaction took effect.
   */
  losingAnswer<T>(call: () => Promise<T>, mention: string, arrived: () => Promise<boolean>): Promise<T>
}
