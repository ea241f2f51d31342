import { setMaxListeners } from 'node:events'
import type { Clock, Logger, TlsIdentity } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { checkKey, checkTxn } from '../limits.ts'
import type {
  LeaseId,
  Listing,
  ListOptions,
  MemberChange,
  ReadOptions,
  Store,
  StoreLease,
  StoreMember,
  StoreRecord,
  StoreStatus,
  Txn,
  TxnOutcome,
  WatchEvent,
  WatchOptions,
} from '../store.ts'
import { EtcdEndpoint } from './endpoint.ts'
import { Endpoints } from './endpoints.ts'
import { grantLease, renewLease, revokeLease } from './lease.ts'
import { getRecord, listRecords } from './read.ts'
import { makeRoom } from './room.ts'
import { NewestRevision } from './newest-revision.ts'
import { changeMembers, clusterMembers, moveLeader } from './members.ts'
import { storeStatus } from './status.ts'
import { commitTxn } from './txn.ts'
import type { WatchContext } from './watch.ts'
import { watchEtcd } from './watch.ts'

export interface EtcdStoreOptions {
  /**
   * Client URLs of members of one cluster, nearest first, such as 'http://127.0.0.1:2379'. Use http for all or https
   * for all.
   */
  readonly endpoints: readonly string[]
  /** The same list as it is now, if members join while the store is open. Must be cheap. */
  readonly laterEndpoints?: () => readonly string[]
  readonly clock: Clock
  readonly log: Logger
  /** Time limit of one call, with all attempts and the wait for a connection, ms. Default 5000. */
  readonly requestTimeoutMs?: number
  /** Records per page of `list`. Default 10 000. */
  readonly listPageRecords?: number
  /** Uniform in [0, 1), for reconnects with jitter. Default Math.random. */
  readonly random?: () => number
  /** Needed for https. */
  readonly tls?: TlsIdentity | undefined
  /** Called with each transaction when it begins, to measure it. Must not throw. */
  readonly onTxn?: (outcome: Promise<TxnOutcome>) => void
}

/**
 * A client of one etcd cluster. It connects on the first call. So if the cluster is down, calls fail with UNAVAILABLE,
 * but this function succeeds. Throws CONFIG_INVALID for invalid endpoints.
 */
export async function openEtcdStore(options: EtcdStoreOptions): Promise<Store> {
  for (const endpoint of options.endpoints) {
    if (!/^https?:\/\/[^/]+$/.test(endpoint)) {
      throw new MeridianError(
        'CONFIG_INVALID',
        `${JSON.stringify(endpoint)} is not an etcd endpoint; expected http://host:port`,
      )
    }
  }
  const schemes = new Set(options.endpoints.map((endpoint) => new URL(endpoint).protocol))
  if (schemes.size !== 1) {
    throw new MeridianError('CONFIG_INVALID', 'Give at least one etcd endpoint; use http for all, or https for all.')
  }
  return new EtcdStore(options)
}

/** What calls to one cluster share. @param closed aborts when no more calls are made */
export function contextOf(options: EtcdStoreOptions, closed: AbortSignal): WatchContext {
  const { laterEndpoints, clock, log, tls, random = Math.random, requestTimeoutMs = 5000 } = options
  const open = (url: string): EtcdEndpoint => new EtcdEndpoint(url, tls, false)
  const endpoints = new Endpoints(
    options.endpoints.map(open),
    clock,
    random,
    laterEndpoints && { urls: laterEndpoints, open },
  )
  // Every running call adds a listener to it.
  setMaxListeners(0, closed)
  return { endpoints, newest: new NewestRevision(clock), clock, log, requestTimeoutMs, closed, tls, random }
}

class EtcdStore implements Store {
  readonly #context: WatchContext
  readonly #closing = new AbortController()
  readonly #pageRecords: number
  readonly #onTxn: EtcdStoreOptions['onTxn']

  constructor(options: EtcdStoreOptions) {
    this.#pageRecords = options.listPageRecords ?? 10_000
    this.#onTxn = options.onTxn
    this.#context = contextOf(options, this.#closing.signal)
  }

  async get(key: string, options: ReadOptions = {}): Promise<StoreRecord | undefined> {
    checkKey(key)
    return getRecord(this.#context, key, options)
  }

  async list(prefix: string, options: ListOptions = {}): Promise<Listing> {
    return listRecords(this.#context, prefix, options, this.#pageRecords)
  }

  async txn(txn: Txn, signal?: AbortSignal): Promise<TxnOutcome> {
    checkTxn(txn)
    const outcome = commitTxn(this.#context, txn, signal)
    this.#onTxn?.(outcome)
    return outcome
  }

  watch(options: WatchOptions): AsyncIterable<WatchEvent> {
    return watchEtcd(this.#context, options)
  }

  async grantLease(ttlMs: number, signal?: AbortSignal): Promise<StoreLease> {
    return grantLease(this.#context, ttlMs, signal)
  }

  async renewLease(id: LeaseId, signal?: AbortSignal): Promise<number | undefined> {
    return renewLease(this.#context, id, signal)
  }

  async revokeLease(id: LeaseId, signal?: AbortSignal): Promise<void> {
    return revokeLease(this.#context, id, signal)
  }

  async status(signal?: AbortSignal): Promise<StoreStatus> {
    return storeStatus(this.#context, signal)
  }

  async members(signal?: AbortSignal): Promise<readonly StoreMember[]> {
    return clusterMembers(this.#context, signal)
  }

  async moveLeader(memberId: string, signal?: AbortSignal): Promise<void> {
    return moveLeader(this.#context, memberId, signal)
  }

  async changeMembers(change: MemberChange, signal?: AbortSignal): Promise<void> {
    return changeMembers(this.#context, change, signal)
  }

  async makeRoom(revision: Revision, signal?: AbortSignal): Promise<void> {
    return makeRoom(this.#context, revision, signal)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort(new Error('closed'))
    this.#context.endpoints.close()
  }
}
