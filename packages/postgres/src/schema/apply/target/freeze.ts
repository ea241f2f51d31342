import { codeOf, formatMs, MeridianError } from '@meridian/topology'
import { observe } from '../../../stored/observe.ts'
import { END_PAUSE, pauseSql } from '../../../stored/pause.ts'
import { markOf, ownMark } from '../../../stored/state-queries.ts'
import { withShortLockWait, Holders, isLockFailure, stillLocked } from '../../../stored/table-locks.ts'
import { sendHeartbeat } from '../../../streams/steps/marks.ts'
import { READY_LOCK } from '../../status.ts'
import type { SchemaContext } from './context.ts'
import { beforeChange, beforeCommit, beforePause, beforeWilling, lateStreams } from './freeze-rules.ts'
import type { FreezeFacts } from './freeze-rules.ts'
import { recordStep } from './journal.ts'
import type { NumberedStep } from './journal.ts'
import { PeerPoller } from './peer-poller.ts'
import { at, readBefore, runAs, settle } from './statements.ts'
import type { Before } from './statements.ts'

// Runs the DDL of `meridian schema apply` that is unsafe while rows are being replicated. For example, if one database
// renamed a column while rows with the old name were on their way to it, its apply worker would fail. So the DDL runs in a
// freeze, a short pause of writes in all databases.
//
// Each database has an agent, which runs this code. A stream is logical replication between two databases, a mark is a
// heartbeat row in it, and a barrier is the mark that follows a database's last write. A shard is a range of tenants that the
// database writes.

/** The poll interval before the pause. */
const WAITING_MS = 50
/** The poll interval during the pause. */
const PAUSED_MS = 5
/** How long this database's offer to pause its writes lasts unless it is renewed. */
const PAUSE_OFFER_MS = 2_000
/** How often this database may call the freeze off before the migration fails. */
const ATTEMPTS_MAX = 3
/** Between two pauses, writes go on for at least this time, ms. */
const REST_MS = 1_000
/** How long to retry, with writes paused, while other transactions hold locks on the tables. */
const LOCKED_MS_MAX = 1_000
const CANCELED = '57014'

/** Thrown when an attempt to freeze is abandoned. Nothing has changed, so the attempt can be repeated. */
class CalledOff extends Error {
  /** Another database has given up, so this attempt does not count towards {@link ATTEMPTS_MAX}. */
  readonly isByOther: boolean

  constructor(why: string, isByOther = false) {
    super(why)
    this.isByOther = isByOther
  }
}

const offerPauseSql = (ms: number): string => `select setval('meridian.willing_until', meridian.now_ms() + ${ms})`

/**
 * Runs steps in one transaction, while no row is on its way between the databases. The agents agree among themselves:
 *
 * 1. Each offers to pause its writes (is willing), and waits until the others do. Writes go on.
 * 2. Each freezes its shards, and waits for the barriers of the others.
 * 3. Each runs the steps, and commits when all have run them. Then its shards open.
 *
 * A pause ends by itself after `pauseMs`. A database that has missed the commit finds its streams stopped at the barrier,
 * and makes the change there.
 *
 * @throws MeridianError if a step fails, a lock is kept, or the writes were paused three times in vain
 */
export async function applyFrozen(context: SchemaContext, steps: readonly NumberedStep[]): Promise<void> {
  const { db, clock, log, signal } = context
  await using poller = new PeerPoller(context)
  const before = await readBefore(context, steps)
  for (let attempts = 0; ; await clock.sleep(REST_MS, signal)) {
    let pausedMs = Infinity
    try {
      await agree(context, poller, steps)
      pausedMs = clock.nowMs()
      await changeInPause(context, poller, steps, before)
      const tookMs = Math.round(clock.nowMs() - pausedMs)
      return log.info({ step: 'schema freeze', version: steps[0]?.version, tookMs }, 'step done')
    } catch (error) {
      if (!(error instanceof CalledOff)) throw error
      log.warn({ reason: error.message }, 'freeze called off')
      if (!error.isByOther && ++attempts === ATTEMPTS_MAX)
        throw new MeridianError('UNAVAILABLE', `the freeze was called off ${ATTEMPTS_MAX} times: ${error.message}`)
    } finally {
      // If the connection is gone, the pause ends by itself.
      await db.query(END_PAUSE).catch(() => {})
      await context.changed()
    }
  }
}

/** Waits, without pausing writes, until this database and its peers are all willing to freeze. */
async function agree(context: SchemaContext, poller: PeerPoller, steps: readonly NumberedStep[]): Promise<void> {
  const { db, clock, signal, limits, note } = context
  const holders = new Holders(steps.flatMap(({ tables }) => tables))
  poller.everyMs = WAITING_MS
  await holders.poll(db)
  let lastUnlockedMs = clock.nowMs()
  let late = { progress: '', sinceMs: clock.nowMs() }
  for (;;) {
    await clock.sleep(WAITING_MS, signal)
    const facts = { local: await observe(db), statuses: poller.statuses }
    const nowMs = clock.nowMs()
    const holder = await holders.poll(db)
    if (holder === undefined) lastUnlockedMs = nowMs
    else if (nowMs - lastUnlockedMs >= limits.lockWaitMs) throw stillLocked(holder, limits.lockWaitMs)
    // Stop waiting for a stream that makes no progress towards its barrier. Its rows will be copied again.
    const awaited = lateStreams(facts)
    const progress = JSON.stringify(awaited.map(({ name }) => markOf(facts.local, name)?.n))
    if (progress !== late.progress) late = { progress, sinceMs: nowMs }
    const isLate = awaited.length > 0 && nowMs - late.sinceMs < 2 * limits.idleMs
    const localObstacle = holder ?? (isLate ? 'its streams catch up' : beforeWilling(facts))
    // `isKnown` means that every peer has been polled once. An offer of 0 ms withdraws the earlier one.
    const offersPause = localObstacle === undefined && poller.isKnown
    await db.query(offerPauseSql(offersPause ? PAUSE_OFFER_MS : 0))
    const why = localObstacle ?? beforePause(facts)
    if (offersPause && why === undefined) return
    if (why !== undefined) note(`waits for the freeze: ${why}`)
  }
}

async function changeInPause(
  context: SchemaContext,
  poller: PeerPoller,
  steps: readonly NumberedStep[],
  before: Before,
): Promise<void> {
  const { db, clock, signal, limits, log } = context
  const endMs = clock.nowMs() + limits.pauseMs
  log.debug({ step: 'schema freeze' }, 'step begun')
  poller.everyMs = PAUSED_MS
  await db.query(`${offerPauseSql(limits.pauseMs)}; ${pauseSql(limits.pauseMs)}`)
  context.note('has paused the writes')
  await context.changed()
  const until = async (read: () => Promise<FreezeFacts>, waitsFor: typeof beforeChange): Promise<FreezeFacts> => {
    for (; ; await clock.sleep(PAUSED_MS, signal)) {
      const facts = await read()
      const why = waitsFor(facts)
      if (why === undefined) return facts
      const whyPeerLeft = beforePause(facts)
      if (whyPeerLeft !== undefined) throw new CalledOff(whyPeerLeft, true)
      if (clock.nowMs() >= endMs) throw new CalledOff(`after ${formatMs(limits.pauseMs)}, ${why}`)
    }
  }
  const read = async (): Promise<FreezeFacts> => ({ local: await observe(db), statuses: poller.statuses })

  const change = async (): Promise<void> => {
    // These row locks keep the database from taking over tenants or resuming writes until this transaction ends.
    await db.query(`select from meridian.schema for update;
      select from meridian.mark where term = '' for update`)
    const facts = await read()
    const changed = beforeChange(facts)
    if (changed !== undefined) throw new CalledOff(changed)
    await db.query('update meridian.schema set freezes = freezes + 1')
    const mark = ownMark(facts.local)
    if (mark !== undefined) await sendHeartbeat(db, { frozen_at: mark.barrier })
    for (const step of steps) {
      await recordStep(db, step, true)
      await db.query(`set local statement_timeout = ${Math.max(1, Math.floor(endMs - clock.nowMs()))}`)
      await at(step.source, () => runAs(db, before.role, step.sql)).catch((error: unknown) => {
        throw error instanceof Error && codeOf(error.cause) === CANCELED ? tooLong(step, limits.pauseMs) : error
      })
    }
    await db.query('set local statement_timeout = 0')
    await at(steps[0]?.source ?? '', () => settle(db, before, 'frozen'))
    // Peers see this lock in `pg_locks`, and learn from it that only the commit is left here.
    await db.query(`select pg_advisory_xact_lock(${READY_LOCK}, 0)`)
    await until(() => Promise.resolve({ ...facts, statuses: poller.statuses }), beforeCommit)
  }

  await until(read, beforeChange)
  const tables = steps.flatMap((step) => step.tables)
  for (const lockedMs = clock.nowMs() + LOCKED_MS_MAX; ;) {
    try {
      return await withShortLockWait(db, tables, change)
    } catch (error) {
      if (!isLockFailure(error)) throw error
      if (clock.nowMs() >= lockedMs) throw new CalledOff('another transaction holds a lock on its tables')
    }
  }
}

const tooLong = ({ source }: NumberedStep, pauseMs: number): MeridianError =>
  new MeridianError(
    'INVALID_ARGUMENT',
    `${source} takes longer than the ${formatMs(pauseMs)} for which writes may be paused. Raise meridian.pause_ms for this database, and try again`,
  )
