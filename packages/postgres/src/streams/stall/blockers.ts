import { messageOf } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { READ_LEASE } from '../../stored/fence/read-lease.ts'
import { BLOCKERS } from '../../stored/sql/blocker-sql.ts'
import type { Examiner } from './examiner.ts'

// A worker locks each row as for a delete, before it knows which columns change. So it waits even for a transaction that
// only refers to the row by a foreign key, and all tenants of its stream wait with it. No setting of PostgreSQL changes that.

/** How long a stream may wait for transactions of this database, ms. If it is synchronous, every commit of its source waits too. */
export const STREAM_WAIT_MS = { asynchronous: 10_000, synchronous: 3_000 }
/** After that: how long they get to finish while no new ones come, and how long a proxy gets to roll one back, ms. */
const GRACE_MS = 1_000
const ABORT_MS = 500
/** New transactions are held back for at most so long, ms. */
const HOLD_MS_MAX = 4_000
const LOOK_EVERY_MS = 400
const POLL_MS = 25
/** A longer time between two looks counts as this, because nobody knows what has happened in it. */
const STEP_MS_MAX = 2_000

interface Blocker {
  readonly subid: number
  readonly worker: number
  /** The worker's. */
  readonly transaction: string
  readonly holder: number
  readonly isSuperuser: boolean
}

const ENDABLE = `select subid, worker, transaction, holder, "isSuperuser" from (${BLOCKERS}) blockers,
    lateral (select rolsuper and not current_setting('is_superuser')::boolean as "isSuperuser"
             from pg_stat_activity join pg_roles on pg_roles.oid = usesysid where pid = holder) role
  where may_end and (not "isSuperuser" or has_function_privilege(to_regprocedure('meridian.end_blocker(integer)'), 'execute'))`
/** Who waits for a row holds the lock on its place. */
const TABLE_OF_ROW = `select relation::regclass::text from pg_locks where pid = $1 and locktype = 'tuple'`

/** A subscription that is behind, and how long it may wait, ms. */
type Patience = ReadonlyMap<number, number>

/** Ends the transactions that hold up a stream for too long, as a physical standby does after `max_standby_streaming_delay`. */
export class Blockers {
  readonly #examiner: Pick<Examiner, 'connections' | 'clock' | 'log' | 'signal'>
  /** By subscription: the time it has waited, less the time it has run since. So many short waits count as a long one. */
  #waitedMs = new Map<number, number>()
  #lookedMs = -Infinity
  #isLooking = false

  constructor(examiner: Pick<Examiner, 'connections' | 'clock' | 'log' | 'signal'>) {
    this.#examiner = examiner
  }

  /** Call it about twice a second. It never rejects. */
  async look(behind: Patience): Promise<void> {
    const { connections, clock, log, signal } = this.#examiner
    const sinceMs = clock.nowMs() - this.#lookedMs
    if (this.#isLooking || sinceMs < LOOK_EVERY_MS) return
    this.#isLooking = true
    this.#lookedMs = clock.nowMs()
    try {
      const found = behind.size === 0 ? [] : await connections.use((db) => rows<Blocker>(db, ENDABLE))
      const stepMs = Math.min(sinceMs, STEP_MS_MAX)
      const [before, waiting] = [this.#waitedMs, new Map(found.map((each) => [each.subid, each]))]
      this.#waitedMs = new Map([...before].flatMap(([id, ms]) => (ms > stepMs ? [[id, ms - stepMs]] : [])))
      for (const [id, blocker] of waiting) {
        const msMax = behind.get(id)
        if (msMax === undefined) continue
        const waitedMs = Math.min(msMax, (before.get(id) ?? 0) + stepMs)
        this.#waitedMs.set(id, waitedMs)
        if (waitedMs === msMax) await connections.use((db) => this.#free(db, blocker))
      }
    } catch (error) {
      if (!signal.aborted) log.warn({ reason: messageOf(error) }, 'cannot end a transaction that holds up a stream')
    } finally {
      this.#isLooking = false
    }
  }

  /** Clears the way for the present transaction of that worker. */
  async #free(db: Database, { worker, transaction }: Blocker): Promise<void> {
    const { clock, log, signal } = this.#examiner
    const endMs = clock.nowMs() + HOLD_MS_MAX
    const ofWorker = `${ENDABLE} and worker = $1 and transaction = $2`
    /** @returns one that is in the way after that time. With a process, only that one counts */
    const after = async (ms: number, holder?: number): Promise<Blocker | undefined> => {
      for (const untilMs = clock.nowMs() + ms; ; await clock.sleep(POLL_MS, signal)) {
        const found = await rows<Blocker>(db, ofWorker, [worker, transaction])
        const left = found.find((each) => holder === undefined || each.holder === holder)
        if (left === undefined || clock.nowMs() >= untilMs) return left
      }
    }
    await using _ = await this.#holdNewcomers(db, worker)
    for (let next = await after(GRACE_MS); next !== undefined && clock.nowMs() < endMs; next = await after(0)) {
      const { holder, isSuperuser } = next
      log.warn({ process: holder }, 'a transaction has held up a stream for too long, and is ended')
      // A client of a proxy then gets 40001, and keeps its connection.
      await db.query('select pg_notify($1, $2)', [READ_LEASE.channel, `abort ${holder}`])
      if ((await after(ABORT_MS, holder)) === undefined) continue
      await db.query(`select ${isSuperuser ? 'meridian.end_blocker' : 'pg_terminate_backend'}($1)`, [holder])
      await after(ABORT_MS, holder)
    }
  }

  /**
   * A shared lock on a row passes the worker that waits for it, so short transactions could keep it waiting for ever. They do
   * queue behind this request for the table, which is never used. Plain reads and those who have the table already go on.
   */
  async #holdNewcomers(db: Database, worker: number): Promise<AsyncDisposable | undefined> {
    const table = await value<string>(db, TABLE_OF_ROW, [worker])
    if (table === undefined) return undefined
    const { connections, log } = this.#examiner
    const [known, over] = [Promise.withResolvers<number | undefined>(), new AbortController()]
    const queue = async (other: Database): Promise<void> => {
      known.resolve(await value<number>(other, 'select pg_backend_pid()'))
      try {
        await other.query(
          `begin; set local lock_timeout = ${HOLD_MS_MAX}; lock table only ${table} in exclusive mode; rollback`,
        )
      } finally {
        // The connection is not lent again, so its process can be ended at any time.
        over.abort()
      }
      over.signal.throwIfAborted()
    }
    const queued = connections.use(queue).catch((error: unknown) => {
      if (!over.signal.aborted) log.warn({ reason: messageOf(error) }, 'cannot hold new transactions back')
      known.resolve(undefined)
    })
    const pid = await known.promise
    return {
      async [Symbol.asyncDispose]() {
        if (!over.signal.aborted) await db.query('select pg_terminate_backend($1)', [pid])
        await queued
      },
    }
  }
}
