import { messageOf } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { READ_LEASE } from '../../stored/fence/read-lease.ts'
import { BLOCKERS } from '../../stored/sql/blocker-sql.ts'
import type { Examiner } from './examiner.ts'

// Prevents a local transaction from blocking a stream, the subscription that carries all tenants from another region.
//
// An apply worker locks each row as for a delete, before it knows which columns change. So it waits even for a
// transaction that only refers to the row by a foreign key, such as an open insert of an order while the worker updates
// its user. All tenants of the stream wait with it, and no setting of PostgreSQL changes that.

/** How long a stream may wait for transactions of this database, ms. Exact reads and global writes wait with it. */
export const STREAM_WAIT_MS = 3_000
/** Once that limit is reached, how long the blockers get to finish while new transactions are held back. */
const GRACE_MS = 1_000
/** How long Meridian's proxy gets to roll a blocker back, before its backend is terminated. */
const ABORT_MS = 500
/** The longest time for which new transactions are held back. */
const HOLD_MS_MAX = 4_000
const POLL_EVERY_MS = 400
const RECHECK_MS = 25
/** A longer gap between two polls counts as only this much waiting, because nobody knows what happened in it. */
const STEP_MS_MAX = 2_000

interface Blocker {
  readonly subid: number
  readonly worker: number
  /** The apply worker's current transaction. */
  readonly transaction: string
  /** The pid of the backend that blocks the worker. */
  readonly holder: number
  readonly isSuperuser: boolean
}

const ENDABLE = `select subid, worker, transaction, holder, "isSuperuser" from (${BLOCKERS}) blockers,
    lateral (select rolsuper and not current_setting('is_superuser')::boolean as "isSuperuser"
             from pg_stat_activity join pg_roles on pg_roles.oid = usesysid where pid = holder) role
  where may_end and (not "isSuperuser" or has_function_privilege(to_regprocedure('meridian.end_blocker(integer)'), 'execute'))`
/** Finds the table of the row that the backend `$1` waits for. A waiter holds a `tuple` lock on that row. */
const TABLE_OF_ROW = `select relation::regclass::text from pg_locks where pid = $1 and locktype = 'tuple'`

/** How long each lagging subscription may wait for locks, in ms, by its oid. */
type WaitLimits = ReadonlyMap<number, number>

/** Ends the transactions that hold up a stream for too long, as a physical standby does after `max_standby_streaming_delay`. */
export class Blockers {
  readonly #examiner: Pick<Examiner, 'connections' | 'clock' | 'log' | 'signal'>
  /** By subscription, the time it has waited minus the time it has run since. Thus many short waits add up to a long one. */
  #waitedMs = new Map<number, number>()
  #polledMs = -Infinity
  #isPolling = false

  constructor(examiner: Pick<Examiner, 'connections' | 'clock' | 'log' | 'signal'>) {
    this.#examiner = examiner
  }

  /** Updates the waiting times, and ends blockers at the limit. Call it about twice a second. It never rejects. */
  async poll(waitLimits: WaitLimits): Promise<void> {
    const { connections, clock, log, signal } = this.#examiner
    const sinceMs = clock.nowMs() - this.#polledMs
    if (this.#isPolling || sinceMs < POLL_EVERY_MS) return
    this.#isPolling = true
    this.#polledMs = clock.nowMs()
    try {
      const found = waitLimits.size === 0 ? [] : await connections.use((db) => rows<Blocker>(db, ENDABLE))
      const stepMs = Math.min(sinceMs, STEP_MS_MAX)
      const [before, waiting] = [this.#waitedMs, new Map(found.map((each) => [each.subid, each]))]
      this.#waitedMs = new Map([...before].flatMap(([id, ms]) => (ms > stepMs ? [[id, ms - stepMs]] : [])))
      for (const [id, blocker] of waiting) {
        const msMax = waitLimits.get(id)
        if (msMax === undefined) continue
        const waitedMs = Math.min(msMax, (before.get(id) ?? 0) + stepMs)
        this.#waitedMs.set(id, waitedMs)
        if (waitedMs === msMax) await connections.use((db) => this.#endBlockers(db, blocker))
      }
    } catch (error) {
      if (!signal.aborted) log.warn({ reason: messageOf(error) }, 'cannot end a transaction that holds up a stream')
    } finally {
      this.#isPolling = false
    }
  }

  /** Ends the transactions that block the apply worker's current transaction. */
  async #endBlockers(db: Database, { worker, transaction }: Blocker): Promise<void> {
    const { clock, log, signal } = this.#examiner
    const endMs = clock.nowMs() + HOLD_MS_MAX
    const ofWorker = `${ENDABLE} and worker = $1 and transaction = $2`
    /** Waits up to `ms` for the blockers to go, or only for the pid `holder`. Returns one that is still there. */
    const blockerAfter = async (ms: number, holder?: number): Promise<Blocker | undefined> => {
      for (const untilMs = clock.nowMs() + ms; ; await clock.sleep(RECHECK_MS, signal)) {
        const found = await rows<Blocker>(db, ofWorker, [worker, transaction])
        const left = found.find((each) => holder === undefined || each.holder === holder)
        if (left === undefined || clock.nowMs() >= untilMs) return left
      }
    }
    await using _ = await this.#holdNewcomers(db, worker)
    for (
      let next = await blockerAfter(GRACE_MS);
      next !== undefined && clock.nowMs() < endMs;
      next = await blockerAfter(0)
    ) {
      const { holder, isSuperuser } = next
      log.warn({ process: holder }, 'a transaction has held up a stream for too long, and is ended')
      // A client of a proxy then gets 40001, and keeps its connection.
      await db.query('select pg_notify($1, $2)', [READ_LEASE.channel, `abort ${holder}`])
      if ((await blockerAfter(ABORT_MS, holder)) === undefined) continue
      await db.query(`select ${isSuperuser ? 'meridian.end_blocker' : 'pg_terminate_backend'}($1)`, [holder])
      await blockerAfter(ABORT_MS, holder)
    }
  }

  /**
   * Holds new lockers of the contested table back until the result is disposed. A shared row lock overtakes the waiting
   * worker, so overlapping short transactions could starve it. But they do queue behind a request for an EXCLUSIVE
   * table lock, which is made only for that purpose. Plain reads, and transactions that have locked the table already,
   * go on.
   */
  async #holdNewcomers(db: Database, worker: number): Promise<AsyncDisposable | undefined> {
    const table = await value<string>(db, TABLE_OF_ROW, [worker])
    if (table === undefined) return undefined
    const { connections, log } = this.#examiner
    const [queuedPid, over] = [Promise.withResolvers<number | undefined>(), new AbortController()]
    const queue = async (other: Database): Promise<void> => {
      queuedPid.resolve(await value<number>(other, 'select pg_backend_pid()'))
      try {
        await other.query(
          `begin; set local lock_timeout = ${HOLD_MS_MAX}; lock table only ${table} in exclusive mode; rollback`,
        )
      } finally {
        // The throw below makes the pool discard this connection, so a late `pg_terminate_backend` hits no other work.
        over.abort()
      }
      over.signal.throwIfAborted()
    }
    const queued = connections.use(queue).catch((error: unknown) => {
      if (!over.signal.aborted) log.warn({ reason: messageOf(error) }, 'cannot hold new transactions back')
      queuedPid.resolve(undefined)
    })
    const pid = await queuedPid.promise
    return {
      async [Symbol.asyncDispose]() {
        if (!over.signal.aborted) await db.query('select pg_terminate_backend($1)', [pid])
        await queued
      },
    }
  }
}
