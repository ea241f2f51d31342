// Lets the holder of an advisory lock read all that the previous holder has committed. The lock is granted at the home, the
// database that owns the global tables (those that belong to no tenant). But the holder may read a copy, the logically
// replicated rows in another database. Without a wait, two sessions that increment a counter under the lock could both read the
// same value from their regions' copies.
//
// Each session has one `Freshness`. `held-locks.ts` reports each granted lock to it, and `session-locks.ts` calls `judge`
// before each further statement while the session holds a lock.

import { systemClock } from '@meridian/loop'
import { RUN } from '../routing/admission.ts'
import type { Admission } from '../routing/admission.ts'
import { COPY_EVERY_MS, hasCopyLease } from '../routing/facts/copy-watch.ts'
import type { SessionContext } from '../session/context.ts'
import type { Statement } from '../sql/statements.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { LockSettings } from './lock-settings.ts'

const IS_BEHIND = new SqlError(
  SQLSTATE.notNow,
  'meridian: this session holds an advisory lock, and its database lacks global rows that were committed before',
  'See: meridian status',
)

interface Grant {
  readonly atMs: number
  /** The home's LSN at the time of the grant. */
  readonly lsn: number
  /** The session's isolation level then. `keepsSnapshot` means REPEATABLE READ or SERIALIZABLE. */
  readonly settings: LockSettings
}

/**
 * Remembers when a session last got a lock. `judge` delays a statement that may read global rows, or begins a transaction that
 * keeps one snapshot. Other reads of tenant rows need no delay here, because routing keeps them from any copy that is older than
 * `floorMs`.
 */
export class Freshness {
  #grant: Grant | undefined
  /**
   * A grant that counts only from the next transaction on. The running one keeps its older snapshot, as it would in a single
   * PostgreSQL.
   */
  #deferred: Grant | undefined
  #waitingSinceMs: number | undefined

  /** The time of the last grant. The session may read only a copy that has all commits from before it. */
  get floorMs(): number {
    return this.#grant?.atMs ?? -Infinity
  }

  noteGrant(lsn: number, settings: LockSettings): void {
    const grant = { atMs: systemClock.nowMs(), lsn, settings }
    if (settings.keepsSnapshot) this.#deferred = grant
    else this.#grant = grant
  }

  endTransaction(): void {
    this.#grant = this.#deferred ?? this.#grant
    this.#deferred = undefined
  }

  endStatement(): void {
    this.#waitingSinceMs = undefined
  }

  /** Decides whether a statement of a lock's holder has to wait for replication. */
  judge(session: SessionContext, statement: Statement): Admission {
    const [grant, { destinations, server, upstream }] = [this.#grant, session]
    if (grant === undefined || session.hasFailed) return RUN
    const { copy } = destinations.watch(server.address, upstream.options.login)
    const { view } = copy
    const home = destinations.find(destinations.homeKey)
    // `source` is the home's node name, under which its replication is tracked. It is undefined if the session is at the home, or
    // the home is unknown.
    const source = typeof home === 'string' || home.clientAddress === server.address ? undefined : home.leader
    // `view` is the last poll of the session's database, and `receipts` has the LSN up to which that has applied each source's
    // commits. A source without an entry has no permanent subscription in this database, so there is no LSN to wait for.
    const lacksGlobalRows =
      source !== undefined && (view === undefined || (view.receipts[source] ?? Infinity) < grant.lsn)
    // The copy of other owners' tenants is known to have all commits only up to a time (`leasedAtMs`) before the grant. Waiting
    // is worthwhile only if the copy is complete and keeps up (`hasCopyLease`), because it then gets there in a moment. Any
    // other copy might never catch up, and routing keeps the session from reading it.
    const lacksTenantRows = view !== undefined && view.leasedAtMs < grant.atMs && hasCopyLease(view)
    if (!lacksGlobalRows && !lacksTenantRows) return RUN
    const { sql = '', shape } = statement
    // A statement that may begin a REPEATABLE READ or SERIALIZABLE transaction always waits, because waiting after its snapshot
    // would not help. `isAtomic` marks a single query or data change, and `begins` a text that starts with BEGIN.
    const precedesSnapshot =
      !shape.isAtomic &&
      ((shape.begins && grant.settings.keepsSnapshotByDefault) || /repeatable|serializable/i.test(sql))
    if (!precedesSnapshot && !(lacksGlobalRows && mayReadGlobalRows(session, statement))) return RUN
    // The statement is judged again after each poll of the copy, and fails once it has waited for the proxy's limit, `holdMs`.
    const sinceMs = (this.#waitingSinceMs ??= systemClock.nowMs())
    if (systemClock.nowMs() - sinceMs > upstream.options.holdMs) return { kind: 'refuse', error: IS_BEHIND }
    return { kind: 'wait', until: (signal) => copy.next('reader', sinceMs, COPY_EVERY_MS, signal) }
  }
}

/** Whether a statement uses a global table, or the proxy cannot tell which tables it uses (`isOpaque`). */
function mayReadGlobalRows({ destinations, server }: SessionContext, statement: Statement): boolean {
  const analysis = destinations.catalog.analyze(statement, server)?.analysis
  return analysis === undefined || analysis.isOpaque || analysis.touches.has('global')
}
