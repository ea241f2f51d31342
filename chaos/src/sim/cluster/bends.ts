import type { SubjectHandler } from '@meridian/agent'
import type { Rules } from '@meridian/data-node/memory'
import type { Timing } from '@meridian/deploy'
import type { CeilingStore } from '@meridian/hlc'
import type { Router } from '@meridian/router'
import type { StoreRecord, Txn, TxnOutcome } from '@meridian/store'
import type { MeridianError } from '@meridian/topology'
import type { Life } from '../kernel/process.ts'
import type { SimEtcd } from '../store/sim-etcd.ts'

/** The request that a response answers. */
export interface Asked {
  readonly request: unknown
  /** On the caller's own clock. */
  readonly sentLocalMs: number
}

/**
 * A mutant uses these hooks to make the program appear to have a bug. They are between the program and its ports, around
 * its routers, and in the rules of its replicas. The recorder sees what the program requested and received, as in every other run.
 */
export interface Bends {
  readonly timing?: Partial<Timing>
  readonly rules?: Partial<Rules>
  /** Changes a request to the store. */
  readonly txn?: (life: Life, store: string, txn: Txn) => Txn
  /** Delays a transaction before it is sent, ms. */
  readonly txnDelayMs?: (life: Life, store: string, txn: Txn) => number
  /** An answer that replaces the store's own. Undefined: the store is asked. */
  readonly outcome?: (life: Life, store: SimEtcd, txn: Txn) => TxnOutcome | undefined
  /** Changes the result of a linearizable read of one record. */
  readonly read?: (life: Life, store: string, record: StoreRecord) => StoreRecord
  /** Changes the revision of a linearizable read. */
  readonly readAt?: (life: Life, store: SimEtcd) => bigint | undefined
  /** Linearizable reads are answered even if the store has no leader. */
  readonly readsWithoutLeader?: boolean
  /** Only the nearest member of a store is asked, even if it does not reach the leader. */
  readonly asksNearestOnly?: boolean
  /** Changes the term that members report. */
  readonly termOf?: (store: SimEtcd) => bigint
  /** Changes a request before its handler gets it. */
  readonly request?: (server: Life, method: string, request: unknown) => unknown
  /** Changes a response before its caller gets it. */
  readonly received?: (client: Life, method: string, response: unknown, asked: Asked) => unknown
  readonly error?: (client: Life, method: string, error: MeridianError) => MeridianError
  readonly ceiling?: (server: Life, ceiling: CeilingStore) => CeilingStore
  /** Changes the clock reading of a handler of that method, in its first turn. */
  readonly handlerClock?: (server: Life, method: string, nowMs: number) => number
  /** Processes ignore timestamps that arrive in these ways. */
  readonly deafTo?: readonly ('messages' | 'feed' | 'stores')[]
  /** Changes a message for its subscribers; undefined: it is dropped. */
  readonly feed?: (payload: Uint8Array) => Uint8Array | undefined
  /** Wraps what a node does with the orders of rollouts. */
  readonly target?: (node: Life, handler: SubjectHandler) => SubjectHandler
  /** Wraps public methods of a client's router, before it has a map. */
  readonly router?: (router: Router) => void
}
