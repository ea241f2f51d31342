import { LinkedAbort } from '@meridian/loop'
import { MeridianError, messageOf } from '@meridian/topology'
import type { DatabaseAddress } from '../../db/address.ts'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { connectUntil } from '../../db/connections.ts'
import type { Outcome, Watch } from '../../pulse/watch.ts'
import type { PoolMember } from '../../stored/peers.ts'
import type { Session } from '../../streams/session.ts'
import { ENTER } from './enter.ts'
import type { Before } from './enter.ts'
import { connectWork, dropNewIndexes, finishSql, settingsSql } from './journal.ts'
import type { Journal, TransactionJournal } from './journal.ts'
import {
  commitRecordSql,
  holdersSql,
  isUndecided,
  LOGIN_LOCKS,
  NOTE_CHANGE,
  outcomeOf,
  readRecord,
  undoRecord,
} from './record.ts'
import type { MigrationRecord } from './record.ts'
import { settle } from './settle.ts'
import { errorIn } from './wire.ts'

// Crash recovery for `meridian schema run`, whose migration login runs a tool's transaction in every region's database while
// writes are paused. If the login dies after committing in us-east but not in eu-west, the latter must not resume writes with
// the old schema.
//
// The agent that manages each database polls the transaction's record in `meridian.migration`. Once the login has left an
// undecided record, the agent reads the other databases' records. It replays the transaction from the record's journal if one
// has committed, undoes it if none can have, and otherwise keeps writes paused.

const IDLE_POLL_MS = 1_000
const UNDECIDED_POLL_MS = 200
/**
 * How long a login may exceed the limit of its pause before the agent terminates its sessions. A healthy login stops by
 * itself.
 */
const GRACE_MS = 2_000
const PEER_ANSWER_MS_MAX = 3_000

/** Finishes or undoes the transaction that a migration login has left in this database. */
export class MigrationRecovery {
  /** Why the writes are still paused. */
  note: string | undefined
  readonly #config: PoolMember
  readonly #session: Session
  readonly #changed: () => void
  #endedId: string | undefined
  #pauseMs = IDLE_POLL_MS

  /** @param changed called when a transaction has ended here, so the other databases have changed too */
  constructor(config: PoolMember, session: Session, changed: () => void) {
    this.#config = config
    this.#session = session
    this.#changed = changed
  }

  readonly watch: Watch = {
    name: 'the migrations',
    inputs: ['migration'],
    subscribe: (wake) => this.#session.onNews(wake),
    pauseMs: () => this.#pauseMs,
    poll: (signal) => this.#poll(signal),
  }

  async #poll(signal: AbortSignal): Promise<Outcome> {
    this.#pauseMs = IDLE_POLL_MS
    try {
      const record = await this.#session.connections.use(readRecord)
      if (record !== undefined && isUndecided(record)) {
        await this.#resolve(record, signal)
        this.#pauseMs = UNDECIDED_POLL_MS
        return 'found'
      }
      this.note = undefined
      if (record?.id !== this.#endedId) this.#changed()
      this.#endedId = record?.id
      return 'settled'
    } catch (error) {
      signal.throwIfAborted()
      const note = `a migration of \`schema run\` cannot be ended here: ${messageOf(error)}`
      if (note !== this.note) this.#config.log.warn({ reason: messageOf(error) }, 'cannot end a migration')
      this.note = note
      return 'unfinished'
    }
  }

  async #resolve(record: MigrationRecord, given: AbortSignal): Promise<void> {
    const { peers, log } = this.#config
    const { id, state } = record
    // The login is still connected, and decides by itself unless it has overrun its pause.
    if (!record.isLeft) {
      if ((record.overdueMs ?? 0) < GRACE_MS) return
      const end = `select pg_terminate_backend(pid) from (${holdersSql(LOGIN_LOCKS.record)}) holders`
      await this.#session.connections.use((db) => db.query(end))
      return log.warn({ migration: id }, 'sessions ended: a migration login kept the writes paused')
    }
    using over = new LinkedAbort(given)
    const { signal } = over
    try {
      // An `open` record has no journal yet, so no database can have committed.
      const others =
        state === 'open' ? [] : await Promise.all([...peers.values()].map((each) => recordAt(each, signal)))
      const outcome = outcomeOf(record, others)
      if (outcome === undefined) {
        const unreachable = [...peers.keys()].filter((_, at) => others[at] === null)
        const who =
          unreachable.length > 0
            ? `${unreachable.join(', ')} may have committed it, and does not answer`
            : 'it may still commit'
        this.note = `a migration of \`schema run\` is in doubt: ${who}`
        return
      }
      const fields = { step: `migration ${outcome === 'committed' ? 'replay' : 'undo'}`, migration: id }
      log.debug(fields, 'step begun')
      const db = await this.#session.connect(signal)
      const journal = await value<Journal>(db, 'select journal from meridian.migration where id = $1', [id])
      // A journal has either the `steps` of a transaction, or the `indexes` from before a CREATE INDEX CONCURRENTLY. A
      // committed build has finished everywhere, so it needs no replay.
      if (outcome === 'undone') {
        if (journal !== undefined && 'indexes' in journal) await dropNewIndexes(db, journal)
        await undoRecord(db, id)
      } else if (journal !== undefined && 'steps' in journal) await this.#replay(id, journal, signal)
      else await db.query(`${NOTE_CHANGE}; ${commitRecordSql(id)}`)
      log.info(fields, 'step done')
    } finally {
      over.abort(new Error('the work has ended'))
    }
  }

  /**
   * Runs the journal's transaction again, and commits it. Neither the application nor an apply worker has changed a
   * replicated row since the first attempt, so the same statements meet the same rows.
   */
  async #replay(id: string, journal: TransactionJournal, signal: AbortSignal): Promise<void> {
    const { database, log } = this.#config
    this.note = 'it repeats a migration of `schema run` whose commit it has missed'
    const wire = await connectWork(database, 'meridian agent', journal.defaults, signal)
    await wire.run(settingsSql(journal.settings))
    const before = await wire.ask<Before>(ENTER)
    for (const [bytes, code] of journal.steps) {
      const error = errorIn(await wire.send(Buffer.from(bytes, 'base64')))
      // Report only the message, because the details of an error may hold the application's rows.
      if ((error?.code ?? null) !== code)
        throw new MeridianError('UNAVAILABLE', error?.message ?? `a statement no longer fails with ${code}`)
    }
    await wire.use(async (db) => {
      await settle(db, { ...before, sequenceFloors: journal.sequenceFloors }, journal.decisions, journal.offset)
      for (const patch of journal.patches) await db.query(patch)
      // Other databases have committed, so differing rows are only logged. The comparison of replicas finds them later.
      for (const [table, sql, digest] of journal.digests)
        if ((await value(db, sql)) !== digest) log.warn({ table }, 'a repeated migration has left other rows')
      await db.query(`${finishSql(id, journal.hasWritten)}; commit`)
    })
  }
}

/** Reads another database's record. Null if that database does not respond, and undefined if it has no record. */
async function recordAt(address: DatabaseAddress, signal: AbortSignal): Promise<MigrationRecord | undefined | null> {
  const times = { connectTimeoutMs: PEER_ANSWER_MS_MAX, statementTimeoutMs: PEER_ANSWER_MS_MAX }
  return connectUntil(address, { applicationName: 'meridian peer', ...times }, signal)
    .then((db: Database) => readRecord(db))
    .catch(() => null)
}
