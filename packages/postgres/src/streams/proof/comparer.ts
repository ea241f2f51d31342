import { isDeepStrictEqual } from 'node:util'
import { InterruptibleSleep, LinkedAbort } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { ShardPosition } from '@meridian/protocol'
import { getOrInsert, MeridianError, messageOf } from '@meridian/topology'
import type { KeyRange, NodeId } from '@meridian/topology'
import { connectUntil } from '../../db/connections.ts'
import { holds, within } from '../../db/key-sets.ts'
import { whyRowsStayBehind } from '../../setup/install/unlisted.ts'
import { durably } from '../../stored/durably.ts'
import { idOfStream, publicationOf } from '../../stored/names.ts'
import { readOverview } from '../../stored/observe.ts'
import type { Peer } from '../../stored/peers.ts'
import { isAheadOf, isSound, markOf, hasInItsPast, subscriptionOf } from '../../stored/state-queries.ts'
import { UNFENCED } from '../../stored/state.ts'
import type { DatabaseState, Overview, Stream, StreamCopy } from '../../stored/state.ts'
import { copiesOn } from '../plan/copy-index.ts'
import type { Session } from '../session.ts'
import { changeCopies } from '../steps/copies.ts'
import { compareCopies } from './compare-copy.ts'
import type { Difference } from './compare-copy.ts'

// Prevents a standby whose rows have silently diverged from becoming the owner of a range. For example, somebody skips a
// transaction with ALTER SUBSCRIPTION ... SKIP: replication goes on, and only a comparison with the owner shows the missing rows.
//
// `Comparer` runs in the agent, the process that manages the standby's database, and decides when to compare. One comparison is a
// pass. A transfer, the planned move of a range, asks for a pass by polling `forTransfer`. Other passes run in the background.
//
// A stream is a subscription (`steady` is the permanent one), marks are the numbered heartbeat rows in it, and a hole is a run of
// transactions that it has skipped. A copy is the standby's record of its rows of a key range, and is `following` while it is
// complete and replicated. `position.term` identifies the period of ownership that it follows. The copy's field `unproven` is:
//
// - absent: nothing speaks against the rows.
// - `{}`: the copy awaits a comparison.
// - `{ difference }`: the last comparison has failed.
// - with `since`: the copy is in doubt, because its rows were changed by hand. A later comparison that finds the rows equal ends
//   the doubt, unless `lasts` is set too.

const POLL_EVERY_MS = 500
/** A stream that lags by more than this is not compared. */
const BEHIND_MS_MAX = 5_000
/** A transfer that has not polled for this long counts as ended. */
const UNPOLLED_MS_MAX = 15_000
/**
 * A transfer waits until the owner and the other standbys have subscribed to this database, so that they can follow it afterwards
 * (`isReady`). After this time it goes on without that, and they must copy the rows again.
 */
const UNREADY_MS_MAX = 60_000
/** To limit the load on both databases, a background pass is followed by a rest of this many times its duration. */
const REST_FACTOR = 20
/** How many passes for transfers may run at once. */
const RUNNING_MAX = 2
/** After this many failed comparisons in a row, the error is reported to the transfer. */
const FAILURES_MAX = 3
const LOCK_WAIT = `set lock_timeout = '5s'`

export interface ComparerOptions {
  readonly session: Session
  readonly peers: ReadonlyMap<NodeId, Peer>
  /** How long a new copy is replicated before its first background comparison. */
  readonly idleMs: number
  readonly clock: Clock
  readonly log: Logger
}

/** A transfer's request to compare one shard. */
interface TransferRequest {
  readonly operation: string
  readonly copies: readonly StreamCopy[]
  readonly stream: string
  /** The subscription and apply worker under which the comparison was requested. */
  readonly worker: string
  readonly failures: string[]
  readonly firstMs: number
  polledMs: number
  /** `equal`, or what differs. */
  answer?: 'equal' | Difference | undefined
}

/** One comparison of copies of one stream. A background pass has no requests. */
interface Pass {
  readonly stream: Stream
  readonly copies: readonly StreamCopy[]
  readonly requests: readonly TransferRequest[]
  readonly schemaDigest: string
  readonly stop: LinkedAbort
  hasConnected?: true
}

/** Changes with the replicated tables, their columns, and the count of schema changes that have paused all writes (`freezes`). */
const schemaDigestOf = ({ tables, columns, schema }: Overview): string => `${tables} ${columns} ${schema.freezes}`

function workerOf(local: Overview, stream: string): string {
  const subscription = subscriptionOf(local, stream)
  return `${subscription?.oid} ${subscription?.worker}`
}

/**
 * A fingerprint of the stream's subscription, apply worker and publication. A comparison holds while it stays the same.
 * Marks cannot reveal a hole between two of them, but every cause of one changes the fingerprint: another reader of the
 * slot, a skipped transaction, or a changed publication.
 *
 * @returns undefined if the rows cannot be compared now
 */
export function fingerprintOf(
  local: Overview,
  stream: Stream,
  owner: Overview | string | undefined,
): string | undefined {
  const { node, columns } = local
  // The owner must answer, and have the same schema. `UNFENCED` means that a table is gone or lacks Meridian's triggers. `node`
  // is null until an agent has run in this database.
  if (
    typeof owner !== 'object' ||
    schemaDigestOf(owner) !== schemaDigestOf(local) ||
    columns === UNFENCED ||
    node === null
  )
    return undefined
  // An owner that was restored from a backup lacks rows. That difference would bar the one copy that has them from taking over.
  // So the owner must have passed its check for a restore (`resumed`), or still have the last mark that this standby has applied.
  const mark = markOf(local, stream.name)
  if (mark && owner.standing !== 'resumed' && hasInItsPast(owner, mark) !== true) return undefined
  // The publication must have exactly the replicated tables (`current`), and the stream must have left nothing out (`isSound`).
  const publication = owner.publications.find(({ name, current }) => current && name === publicationOf(stream, node))
  if (publication === undefined || !isSound(local, stream.name) || !subscriptionOf(local, stream.name)?.running)
    return undefined
  return `${workerOf(local, stream.name)} ${publication.version}`
}

const following = ({ copies }: DatabaseState, keys: KeyRange): StreamCopy[] =>
  within(copies, keys).filter((copy): copy is StreamCopy => copy.state === 'following')

/** The present parts of a copy, if all of it still follows the same ownership. */
function partsNow(local: DatabaseState, copy: StreamCopy): StreamCopy[] | undefined {
  const parts = following(local, copy).filter(({ position }) => position.term === copy.position.term)
  return holds(parts, copy) ? parts : undefined
}

/** Schedules a standby's comparisons: before a transfer, after an initial copy, and whenever a stream's fingerprint changes. */
export class Comparer {
  readonly #options: ComparerOptions
  readonly #sleep: InterruptibleSleep
  /** The requests of transfers, by shard id. */
  readonly #requests = new Map<string, TransferRequest>()
  readonly #passes = new Set<Pass>()
  /** By stream, since when a background pass has been due. `idleMs` counts from then. */
  readonly #dueMs = new Map<string, number>()
  /** The end of the rest. After a background pass that took 3 s, the next one waits 60 s. */
  #restsUntilMs = -Infinity
  /** The end of the shorter rest for copies in doubt, which is as long as the pass: 3 s in that example. */
  #urgentFromMs = -Infinity

  constructor(options: ComparerOptions) {
    this.#options = options
    this.#sleep = new InterruptibleSleep(options.clock)
  }

  /**
   * Adds the state of the comparison to `position`, the standby's progress report for a transfer. The first call starts the
   * comparison. The states are:
   *
   * - `due`: nothing is being compared yet. The transfer waits, but may time out.
   * - `running`: a pass runs, or the rows are equal and only `isReady` is missing. The transfer waits without a time limit.
   * - `passed`: the transfer goes on.
   * - `different`: the transfer aborts.
   *
   * @param operation the id of the transfer
   * @param isReady whether the owner and the other standbys could follow this database without copying the rows again
   */
  forTransfer(position: ShardPosition, keys: KeyRange, operation: string, isReady: () => boolean): ShardPosition {
    const {
      session: { state },
      peers,
      clock,
    } = this.#options
    const copies = following(state, keys)
    // All keys must have complete copies that one stream keeps current (`following`).
    const [first] = copies
    if (
      first === undefined ||
      !holds(
        copies.filter(({ stream }) => stream === first.stream),
        keys,
      )
    )
      return { ...position, comparison: 'due' }
    // The owner was restored from a backup, and this copy has writes that it lacks. A comparison would fail, and block the very
    // transfer that saves those writes. That owner refuses writes, so there is no lag to wait for either.
    if (isAheadOf(state, first, peers.get(first.source)?.state))
      return { ...position, comparison: 'passed', behindMs: 0 }
    const worker = workerOf(state, first.stream)
    // Start over for another transfer, after a restart of the apply worker, or if a copy no longer follows the same owner.
    let request = this.#requests.get(position.shardId)
    if (
      request?.operation !== operation ||
      request.worker !== worker ||
      !request.copies.every((copy) => partsNow(state, copy))
    ) {
      request = { operation, copies, stream: first.stream, worker, failures: [], firstMs: clock.nowMs(), polledMs: 0 }
      this.#requests.set(position.shardId, request)
      this.#sleep.interrupt()
    }
    request.polledMs = clock.nowMs()
    const { answer, failures } = request
    if (answer === 'equal')
      return {
        ...position,
        comparison: isReady() || request.polledMs - request.firstMs > UNREADY_MS_MAX ? 'passed' : 'running',
      }
    if (answer !== undefined) return { ...position, comparison: 'different', obstacle: answer.text }
    const failure = failures.length < FAILURES_MAX ? undefined : `the rows cannot be compared: ${failures.at(-1)}`
    return {
      ...position,
      comparison: this.#transferPasses.length > 0 ? 'running' : 'due',
      obstacle: position.obstacle ?? failure,
    }
  }

  async run(signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#sleep.wait(POLL_EVERY_MS, signal)
      const {
        session: { state },
        clock,
      } = this.#options
      const isOver = ({ polledMs }: TransferRequest): boolean => clock.nowMs() - polledMs > UNPOLLED_MS_MAX
      for (const [shard, request] of this.#requests) if (isOver(request)) this.#requests.delete(shard)
      for (const { requests, schemaDigest, stop } of this.#passes) {
        if (requests.length > 0 && requests.every(isOver)) stop.abort(new Error('nobody needs the comparison'))
        else if (schemaDigest !== schemaDigestOf(state)) stop.abort(new Error('the tables changed'))
      }
      for (const stream of state.streams) if (stream.kind === 'steady') this.#startDuePass(stream, signal)
    }
  }

  get #transferPasses(): Pass[] {
    return [...this.#passes].filter(({ requests }) => requests.length > 0)
  }

  /** Starts a pass for the transfers that wait on this stream, or else a background pass if one is due. */
  #startDuePass(stream: Stream, signal: AbortSignal): void {
    const { session, peers, clock, idleMs } = this.#options
    const [local, peer, nowMs] = [session.state, peers.get(stream.source), clock.nowMs()]
    const [mark, fingerprint] = [markOf(local, stream.name), fingerprintOf(local, stream, peer?.state)]
    if (!peer || !mark || fingerprint === undefined || local.nowMs - mark.wallMs > BEHIND_MS_MAX) return
    // A pass is aborted when the owner stops answering (`peer.silence`).
    const begin = (copies: readonly StreamCopy[], requests: readonly TransferRequest[] = []): void =>
      void this.#pass(
        { stream, copies, requests, schemaDigest: schemaDigestOf(local), stop: new LinkedAbort(signal, peer.silence) },
        peer,
        fingerprint,
      )

    const inProgress = new Set(this.#transferPasses.flatMap(({ requests }) => requests))
    const waiting = [...this.#requests.values()].filter(
      (each) => each.stream === stream.name && !each.answer && !inProgress.has(each),
    )
    if (waiting.length > 0 && this.#transferPasses.length < RUNNING_MAX)
      return begin(
        waiting.flatMap(({ copies }) => copies),
        waiting,
      )

    // `mark.compared` is the fingerprint at the last background pass. If it has changed, all copies of the stream are due. Copies
    // that differed stay unproven and are compared again, because an operator may have repaired the rows.
    const hasNewFingerprint = mark.compared !== fingerprint
    const due = copiesOn(local, stream.name).filter(
      ({ unproven }) => hasNewFingerprint || (unproven && !unproven.lasts),
    )
    if (due.length === 0 && !hasNewFingerprint) return void this.#dueMs.delete(stream.name)
    // A background pass normally waits `idleMs`, and for the rest that follows the previous pass. A stream that was compared
    // before and has restarted is the likeliest to have a hole, so it does not wait `idleMs`. Nor does one without copies, whose
    // pass only stores the fingerprint.
    const waitMs = hasNewFingerprint && (mark.compared || due.length === 0) ? 0 : idleMs
    const restedMs = Math.max(getOrInsert(this.#dueMs, stream.name, () => nowMs) + waitMs, this.#restsUntilMs)
    // Until its doubt has ended, a copy cannot take over automatically in a failover. So it waits only for the shorter rest.
    const isUrgent = due.some(({ unproven }) => unproven?.since !== undefined && !unproven.lasts)
    const atMs = isUrgent ? Math.min(restedMs, this.#urgentFromMs) : restedMs
    // An odd schema level means that a schema change is half done. The mark has the owner's level.
    if (nowMs >= atMs && this.#passes.size === 0 && local.schema.level % 2 === 0 && mark.level === local.schema.level)
      begin(due)
  }

  /** Runs one pass, gives the transfers their answers, and after a background pass sets the rest before the next. */
  async #pass(pass: Pass, peer: Peer, fingerprint: string): Promise<void> {
    const { clock, log } = this.#options
    const { stream, copies, requests } = pass
    const begunMs = clock.nowMs()
    using stop = pass.stop
    this.#passes.add(pass)
    try {
      const answers = await this.#compare(pass, peer, fingerprint)
      for (const request of requests) {
        const own = request.copies.map((copy) => answers.get(copy))
        request.answer = own.every((each) => each === 'equal') ? 'equal' : own.find((each) => typeof each === 'object')
        // The copy is no longer replicated. Expire the request, so that the transfer's next poll starts a new one.
        if (request.answer === undefined) request.polledMs = -Infinity
      }
      const difference = answers.values().find((each) => typeof each === 'object')?.text
      const fields = {
        shard: copies[0]?.shard,
        ranges: copies.length,
        tookMs: Math.round(clock.nowMs() - begunMs),
        difference,
      }
      if (copies.length > 0) log[difference ? 'warn' : 'info'](fields, 'rows compared with the owner')
      this.#sleep.interrupt()
    } catch (error) {
      for (const { failures } of requests) failures.push(messageOf(error))
      if (!stop.signal.aborted) log.warn({ shard: copies[0]?.shard, reason: messageOf(error) }, 'rows not compared')
    }
    stop.abort(new Error('the comparison has ended'))
    this.#passes.delete(pass)
    if (requests.length > 0) return
    this.#dueMs.delete(stream.name)
    if (copies.length === 0) return
    const tookMs = clock.nowMs() - begunMs
    // A connection that has timed out has cost the databases nothing, so it earns no long rest.
    this.#restsUntilMs = clock.nowMs() + (pass.hasConnected === true ? REST_FACTOR : 1) * tookMs
    this.#urgentFromMs = clock.nowMs() + tookMs
  }

  /** Compares the copies and stores the results. A copy whose replication has stopped meanwhile gets no answer. */
  async #compare(pass: Pass, peer: Peer, fingerprint: string): Promise<Map<StreamCopy, 'equal' | Difference>> {
    const { stream, copies, requests, schemaDigest, stop } = pass
    const { session } = this.#options
    // With `clientCheckMs`, PostgreSQL notices a closed connection, and stops the query of an aborted pass.
    const [owner, standby] = await Promise.all([
      connectUntil(peer.address, { applicationName: 'meridian compare', clientCheckMs: 1_000 }, stop.signal),
      session.connect(stop.signal, { clientCheckMs: 1_000 }),
    ])
    pass.hasConnected = true
    await Promise.all([owner, standby].map((db) => db.query(LOCK_WAIT)))
    const answers = new Map<StreamCopy, 'equal' | Difference>(copies.map((copy) => [copy, 'equal']))
    const isCurrent = (copy: StreamCopy): boolean => {
      if (partsNow(session.state, copy) === undefined) answers.delete(copy)
      return answers.has(copy)
    }
    // A transfer would leave behind the rows of tables that Meridian does not replicate. That is no fault of this copy, so it is
    // reported like a difference in a shared table (`isShared`), which fails the transfer without flagging the copy.
    const unlisted = requests.length > 0 ? await whyRowsStayBehind(owner) : undefined
    if (unlisted !== undefined) return new Map(copies.map((copy) => [copy, { isShared: true, text: unlisted }]))
    const differences = await compareCopies(
      { owner, standby, stream: stream.name },
      copies,
      // Only a transfer also compares the shared tables, which the user fills alike in every region.
      requests.length > 0,
      isCurrent,
    )
    const [theirs, ours] = await Promise.all([readOverview(owner), session.observe()])
    if (fingerprintOf(ours, stream, theirs) !== fingerprint || schemaDigestOf(ours) !== schemaDigest)
      throw new MeridianError('UNAVAILABLE', 'the subscription restarted, or its source changed, during the comparison')
    for (const [copy, difference] of differences) if (isCurrent(copy)) answers.set(copy, difference)
    await session.forSteps.use((db) =>
      durably(db, async () => {
        // Only a background pass covers all copies that are due, so only it stores the fingerprint. Polls return it as
        // `mark.compared`.
        if (requests.length === 0)
          await db.query(
            'insert into meridian.proof (id, compared) values ($1, $2) on conflict (id) do update set compared = $2',
            [idOfStream(stream.name), fingerprint],
          )
        if (copies.some((copy) => partsToUpdate(ours, copy, answers.get(copy)).length > 0))
          await changeCopies(db, (state) => copies.flatMap((copy) => partsToUpdate(state, copy, answers.get(copy))))
      }),
    )
    await session.observe()
    return answers
  }
}

/** The parts of a copy whose `unproven` changes with this answer. Without an answer, they are flagged for a later pass. */
function partsToUpdate(state: DatabaseState, copy: StreamCopy, answer: TransferRequest['answer']): StreamCopy[] {
  if (answer === undefined)
    return following(state, copy).flatMap((part) => (part.unproven ? [] : [{ ...part, unproven: {} }]))
  // A difference in a shared table (`isShared`) is no fault of this copy.
  const unproven = answer === 'equal' || answer.isShared ? undefined : { difference: answer.text }
  // A doubt that arose during the comparison stays: the rows may have been read before the change that caused it.
  const staysInDoubt = ({ unproven: doubt }: StreamCopy): boolean =>
    doubt?.lasts === true || (doubt?.since !== undefined && doubt.since !== copy.unproven?.since)
  return (partsNow(state, copy) ?? []).flatMap((part) =>
    staysInDoubt(part) || isDeepStrictEqual(part.unproven, unproven) ? [] : [{ ...part, unproven }],
  )
}
