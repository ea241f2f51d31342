// Finds a database that has all tenants of one read, and proves that it has their latest commits, whatever it has of other
// tenants. The rules are in `postgres/src/routing/`, in `latest.ts` and `partial-copy.ts`.
//
// The map only suggests the database. The proof comes from the databases themselves. Each of their owners is asked for a receipt, an
// LSN that covers all its commits so far. The session's database then has to show, for each tenant, that it either may write the
// tenant, or replicates it from an owner whose receipt it has applied. An era is a period in which it deletes no copied rows.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { Holder } from '@meridian/postgres/routing'
import type { Key } from '@meridian/topology'
import { SqlError } from '../../wire/sql-error.ts'
import type { RoutedSession } from '../routed-session.ts'
import type { RouterView } from '../router-view.ts'
import { COPY_EVERY_MS, FIRST_POLLS_EVERY_MS } from './copy-watch.ts'
import type { Era } from './copy-watch.ts'
import { lookUpList, tenantIn } from './owners.ts'
import { queryInSession } from './queries.ts'

/** The result of `COPY_LEASE.sourcesSql`. */
type Sources = readonly (readonly [node: string | null, receipt: number | null])[]

const QUICK_TRIES = COPY_EVERY_MS / FIRST_POLLS_EVERY_MS

/** What one waiting statement has found out about the copies in its present database. */
export class TenantCopies {
  /** Receipts count if they were requested after this time, which is later than the statement's arrival and its probes. */
  #sinceMs: number | undefined
  #proven: { readonly keys: ReadonlySet<Key>; readonly era: Era } | undefined
  /** The database lacks a tenant although the map lists it, or its schema is too old to tell. */
  #isLacking = false
  #misses = 0

  /** Returns the session's database if it has these tenants, or else the nearest owner that has. */
  holderOf(session: RoutedSession, tenants: readonly string[]): Holder | undefined {
    const { destinations, server } = session
    const keys = keysOf(session, tenants)
    if (keys === undefined) return undefined
    const holders = destinations.holdersOf(keys)
    if (!holders.some(({ address }) => address === server.address))
      return holders.toSorted(
        (a, b) => destinations.link(a.address).distanceMs - destinations.link(b.address).distanceMs,
      )[0]
    if (this.#isLacking) return undefined
    const proven = this.#proven?.era === destinations.copyAt(server.address)?.era ? this.#proven?.keys : undefined
    return keys.every((key) => proven?.has(key)) ? 'current' : 'unproven'
  }

  /** Makes one attempt to prove that the session's database has these tenants' latest commits, and pauses if that fails. */
  async prove(router: RouterView, tenants: readonly string[], signal: AbortSignal): Promise<boolean> {
    const { destinations, server, upstream } = router.session
    const keys = keysOf(router.session, tenants) ?? []
    const sinceMs = (this.#sinceMs ??= systemClock.nowMs())
    const { copy } = destinations.watch(server.address, upstream.options.login)
    const owners = [...new Set(keys.map((key) => addressOf(router.session, key)))].filter(
      (each) => each !== server.address,
    )
    destinations.receipts.request(server.address, sinceMs, upstream.options.login, owners)
    const receipts = copy.receiptsSince(sinceMs)
    if (!owners.every((owner) => receipts.some(({ address }) => address === owner))) {
      await copy.next('reader', sinceMs, COPY_EVERY_MS, signal)
      return false
    }
    // The era is read before the query. So a purge of a copy that is given up after the query ends it, and fails the statement.
    const { era } = copy
    const sql = COPY_LEASE.sourcesSql(keys.map((key) => Buffer.from(key, 'latin1').toString('hex')))
    const json = tenantIn((await queryInSession(router, COPY_LEASE.lookUpSql, [lookUpList([sql])]))[0])
    this.#isLacking = json === undefined
    if (json === undefined) return false
    const isApplied = ([node, applied]: Sources[number]): boolean =>
      receipts.some((each) => each.node === node && each.lsn <= (applied ?? -1))
    if ((JSON.parse(json) as Sources).every(isApplied)) {
      this.#proven = { keys: new Set(keys), era }
      return true
    }
    await copy.next('reader', sinceMs, this.#misses++ < QUICK_TRIES ? FIRST_POLLS_EVERY_MS : COPY_EVERY_MS, signal)
    return false
  }
}

/** Returns the address of a key's owner. While it has none, no receipt can be asked for, so the session's own stands in. */
function addressOf({ destinations, server }: RoutedSession, key: Key): string {
  const owner = destinations.find(key)
  return typeof owner === 'string' ? server.address : owner.clientAddress
}

/** Encodes tenants. Returns undefined if one is not valid, as a value that probes have found in a global table may be. */
function keysOf({ destinations }: RoutedSession, tenants: readonly string[]): Key[] | undefined {
  try {
    return [...new Set(tenants)].map((tenant) => destinations.keyOf(tenant))
  } catch (error) {
    if (error instanceof SqlError) return undefined
    throw error
  }
}
