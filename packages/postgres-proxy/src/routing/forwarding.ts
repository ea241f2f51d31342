// Chooses the database to which a statement is forwarded, and waits for it, on behalf of `go.ts`. After a tenant is restricted to
// eu-west, the database of us-east lacks its rows, and cannot answer `SELECT count(*) FROM accounts`. If another database that
// owns tenants keeps a copy of every tenant (a complete copy), the transaction is forwarded: it runs there instead.
//
// The statement waits in the proxy until that copy has every commit from before it arrived, and only then leaves. So even a
// REPEATABLE READ snapshot has those commits, and an outage of the other region fails the statement, but not its session.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { Key } from '@meridian/topology'
import type { Admission } from './admission.ts'
import { COPY_EVERY_MS, hasCopyLease, isCurrent } from './facts/copy-watch.ts'
import type { PendingStatement } from './facts/pending-statement.ts'
import type { RoutedSession } from './routed-session.ts'

/** Another database that has the rows of all tenants. */
interface CompleteCopy {
  readonly address: string
  /** An encoded tenant that the database owns, by which a transaction is routed there. */
  readonly key: Key
  /** Whether the database has every commit from before the statement arrived. */
  readonly state: 'current' | 'late'
}

/**
 * Chooses the nearest complete copy whose replication is keeping up, or else the nearest at all.
 *
 * @param sinceMs when the statement arrived
 */
export function completeCopyFor(session: RoutedSession, sinceMs: number): CompleteCopy | undefined {
  const { destinations, server, upstream } = session
  const candidates = destinations.owners
    .filter(({ holdsAll, address }) => holdsAll && address !== server.address)
    .map(({ address, key }) => ({ address, key, view: destinations.watch(address, upstream.options.login).copy.view }))
    // `view` is the last poll of the database. `absent` means that it lacks some tenants, although the control plane lists it as
    // holding all.
    .filter(({ view }) => view?.state !== 'absent')
    .toSorted((a, b) => destinations.link(a.address).distanceMs - destinations.link(b.address).distanceMs)
  // A database has a copy lease if a recent poll has found its copy complete, and at most about 2 s old.
  const chosen = candidates.find(({ view }) => hasCopyLease(view)) ?? candidates[0]
  if (chosen === undefined) return undefined
  const { address, key, view } = chosen
  // The copy must have every commit from before `floorMs`, which is here the statement's arrival.
  const demand = { sinceMs, floorMs: sinceMs, maxAgeMs: COPY_LEASE.ageMs }
  return {
    address,
    key,
    state: view !== undefined && isCurrent(view, systemClock.nowMs(), demand) ? 'current' : 'late',
  }
}

/**
 * Whether a REPEATABLE READ transaction should wait a moment before it goes to the owner of `key`. That is so if this owner is
 * also the complete copy, and is about to get the latest commits. A snapshot taken there too early could not serve a later read
 * of all tenants.
 */
export function isCatchingUp(
  { destinations }: RoutedSession,
  copy: CompleteCopy | undefined,
  key: Key | undefined,
): copy is CompleteCopy {
  if (copy?.state !== 'late' || !hasCopyLease(destinations.copyAt(copy.address)?.view)) return false
  const owner = destinations.find(key)
  return typeof owner !== 'string' && owner.clientAddress === copy.address
}

/** Makes a statement wait for the next poll of a copy that must have every commit from before the statement arrived. */
export function awaitCommits(session: RoutedSession, address: string, pending: PendingStatement): Admission {
  // The wait itself begins only when all earlier messages are answered, which can take a round trip of its own.
  pending.hasten(address)
  const { destinations, upstream } = session
  const until = (signal: AbortSignal): Promise<void> =>
    destinations.watch(address, upstream.options.login).copy.next('reader', pending.sinceMs, COPY_EVERY_MS, signal)
  return { kind: 'wait', until }
}

/**
 * Gets the proof that a copy has every commit from before `sinceMs` in one round trip, where the periodic heartbeats need up to
 * 0.4 s more. It asks the owners for receipts, which are their present LSNs, and polls the copy until it has applied those.
 */
export async function proveCommits(
  { destinations, upstream, ended }: RoutedSession,
  address: string,
  sinceMs: number,
): Promise<void> {
  const { login } = upstream.options
  const { copy } = destinations.watch(address, login)
  // A copy without a lease lags so far that receipts would not arrive sooner. The lease also bounds this loop: it ends once the
  // copy is 2 s old.
  while (!ended.signal.aborted && hasCopyLease(copy.view) && (copy.view?.currentAtMs ?? Infinity) < sinceMs) {
    destinations.receipts.request(address, sinceMs, login)
    await copy.next('reader', sinceMs, COPY_EVERY_MS, ended.signal)
  }
}
