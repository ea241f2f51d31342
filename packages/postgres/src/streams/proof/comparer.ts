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
import { isAheadOf, isSound, markOf, stillKnows, subscriptionOf } from '../../stored/state-queries.ts'
import { UNFENCED } from '../../stored/state.ts'
import type { DatabaseState, Overview, Stream, StreamCopy } from '../../stored/state.ts'
import { copiesOn } from '../plan/copy-index.ts'
import type { Session } from '../session.ts'
import { changeCopies } from '../steps/copies.ts'
import { compareCopies } from './compare-copy.ts'
import type { Difference } from './compare-copy.ts'

const LOOK_EVERY_MS = 500
/** A stream that is further behind is not compared, ms. */
const BEHIND_MS_MAX = 5_000
/** A transfer that has not asked for so long has ended, ms. */
const ASKED_MS_MAX = 15_000
/** After this time a transfer goes on, although its standbys will have to copy again, ms. */
const UNREADY_MS_MAX = 60_000
/** Unasked, a database rests so many times as long as it has compared. */
const REST_FACTOR = 20
const RUNNING_MAX = 2
/** After so many failures in a row, a transfer is told why. */
const FAILURES_MAX = 3
const LOCK_WAIT = `set lock_timeout = '5s'`

export interface ComparerOptions {
  readonly session: Session
  readonly peers: ReadonlyMap<NodeId, Peer>
  /** How long a new copy follows before it is compared unasked, ms. */
  readonly idleMs: number
  readonly clock: Clock
  readonly log: Logger
}

/** What a transfer wants to know of one shard. */
interface Question {
  readonly operation: string
  readonly copies: readonly StreamCopy[]
  readonly stream: string
  readonly worker: string
  readonly failures: string[]
  readonly firstMs: number
  askedMs: number
  /** `equal`, or what differs. */
  answer?: 'equal' | Difference | undefined
}

/** One pass over copies of one stream. Without questions, nobody has asked for it. */
interface Pass {
  readonly stream: Stream
  readonly copies: readonly StreamCopy[]
  readonly questions: readonly Question[]
  readonly form: string
  readonly stop: LinkedAbort
}

const formOf = ({ tables, columns, schema }: Overview): string => `${tables} ${columns} ${schema.freezes}`

function workerOf(local: Overview, stream: string): string {
  const subscription = subscriptionOf(local, stream)
  return `${subscription?.oid} ${subscription?.worker}`
}

/**
 * Marks show no hole that lies between two of them. But whatever makes one, another reader of the slot, a skipped transaction
 * or a changed publication, also changes this. Undefined: the rows cannot be compared now.
 */
export function sourceOf(local: Overview, stream: Stream, owner: Overview | string | undefined): string | undefined {
  const { node, columns } = local
  if (typeof owner !== 'object' || formOf(owner) !== formOf(local) || columns === UNFENCED || node === null)
    return undefined
  // A restored owner lacks rows. That difference would bar the one copy that has them from taking over.
  const mark = markOf(local, stream.name)
  if (mark && owner.standing !== 'resumed' && stillKnows(owner, mark) !== true) return undefined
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

/** Compares a standby's rows with the owner's: before a transfer, after a first copy, and whenever their stream has begun anew. */
export class Comparer {
  readonly #options: ComparerOptions
  readonly #sleep: InterruptibleSleep
  /** By shard. */
  readonly #questions = new Map<string, Question>()
  readonly #passes = new Set<Pass>()
  /** Since when copies of each stream wait for an unasked pass. */
  readonly #dueMs = new Map<string, number>()
  #restsUntilMs = -Infinity
  /** The end of the shorter rest that holds for copies in doubt. */
  #urgentFromMs = -Infinity

  constructor(options: ComparerOptions) {
    this.#options = options
    this.#sleep = new InterruptibleSleep(options.clock)
  }

  /**
   * The position as a transfer gets it. Its first question starts the comparison.
   *
   * @param isReady while it is false, the transfer is kept waiting, for a limited time
   */
  forTransfer(position: ShardPosition, keys: KeyRange, operation: string, isReady: () => boolean): ShardPosition {
    const {
      session: { state },
      peers,
      clock,
    } = this.#options
    const copies = following(state, keys)
    const [first] = copies
    if (
      first === undefined ||
      !holds(
        copies.filter(({ stream }) => stream === first.stream),
        keys,
      )
    )
      return { ...position, comparison: 'due' }
    // A restored owner has nothing to compare with, and nothing more to send.
    if (isAheadOf(state, first, peers.get(first.source)?.state))
      return { ...position, comparison: 'passed', behindMs: 0 }
    const worker = workerOf(state, first.stream)
    let question = this.#questions.get(position.shardId)
    if (
      question?.operation !== operation ||
      question.worker !== worker ||
      !question.copies.every((copy) => partsNow(state, copy))
    ) {
      question = { operation, copies, stream: first.stream, worker, failures: [], firstMs: clock.nowMs(), askedMs: 0 }
      this.#questions.set(position.shardId, question)
      this.#sleep.interrupt()
    }
    question.askedMs = clock.nowMs()
    const { answer, failures } = question
    if (answer === 'equal')
      return {
        ...position,
        comparison: isReady() || question.askedMs - question.firstMs > UNREADY_MS_MAX ? 'passed' : 'running',
      }
    if (answer !== undefined) return { ...position, comparison: 'different', obstacle: answer.text }
    const failure = failures.length < FAILURES_MAX ? undefined : `the rows cannot be compared: ${failures.at(-1)}`
    return {
      ...position,
      comparison: this.#asked.length > 0 ? 'running' : 'due',
      obstacle: position.obstacle ?? failure,
    }
  }

  async run(signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#sleep.wait(LOOK_EVERY_MS, signal)
      const {
        session: { state },
        clock,
      } = this.#options
      const isOver = ({ askedMs }: Question): boolean => clock.nowMs() - askedMs > ASKED_MS_MAX
      for (const [shard, question] of this.#questions) if (isOver(question)) this.#questions.delete(shard)
      for (const { questions, form, stop } of this.#passes) {
        if (questions.length > 0 && questions.every(isOver)) stop.abort(new Error('nobody needs the comparison'))
        else if (form !== formOf(state)) stop.abort(new Error('the tables changed'))
      }
      for (const stream of state.streams) if (stream.kind === 'steady') this.#look(stream, signal)
    }
  }

  get #asked(): Pass[] {
    return [...this.#passes].filter(({ questions }) => questions.length > 0)
  }

  #look(stream: Stream, signal: AbortSignal): void {
    const { session, peers, clock, idleMs } = this.#options
    const [local, peer, nowMs] = [session.state, peers.get(stream.source), clock.nowMs()]
    const [mark, source] = [markOf(local, stream.name), sourceOf(local, stream, peer?.state)]
    if (!peer || !mark || source === undefined || local.nowMs - mark.wallMs > BEHIND_MS_MAX) return
    const begin = (copies: readonly StreamCopy[], questions: readonly Question[] = []): void =>
      void this.#pass(
        { stream, copies, questions, form: formOf(local), stop: new LinkedAbort(signal, peer.silence) },
        peer,
        source,
      )

    const taken = new Set(this.#asked.flatMap(({ questions }) => questions))
    const open = [...this.#questions.values()].filter(
      (each) => each.stream === stream.name && !each.answer && !taken.has(each),
    )
    if (open.length > 0 && this.#asked.length < RUNNING_MAX)
      return begin(
        open.flatMap(({ copies }) => copies),
        open,
      )

    // A person may have mended rows that differed, so they stay unproven.
    const isAnew = mark.compared !== source
    const due = copiesOn(local, stream.name).filter(({ unproven }) => isAnew || (unproven && !unproven.lasts))
    if (due.length === 0 && !isAnew) return void this.#dueMs.delete(stream.name)
    // A stream that was sound and has broken off is the likeliest to have a hole.
    const waitMs = isAnew && (mark.compared || due.length === 0) ? 0 : idleMs
    const restedMs = Math.max(getOrInsert(this.#dueMs, stream.name, () => nowMs) + waitMs, this.#restsUntilMs)
    // A copy in doubt cannot take over, so it does not wait for the rest to end.
    const isUrgent = due.some(({ unproven }) => unproven?.since !== undefined && !unproven.lasts)
    const atMs = isUrgent ? Math.min(restedMs, this.#urgentFromMs) : restedMs
    if (nowMs >= atMs && this.#passes.size === 0 && local.schema.level % 2 === 0 && mark.level === local.schema.level)
      begin(due)
  }

  async #pass(pass: Pass, peer: Peer, source: string): Promise<void> {
    const { clock, log } = this.#options
    const { stream, copies, questions } = pass
    const begunMs = clock.nowMs()
    using stop = pass.stop
    this.#passes.add(pass)
    try {
      const answers = await this.#compare(pass, peer, source)
      for (const question of questions) {
        const own = question.copies.map((copy) => answers.get(copy))
        question.answer = own.every((each) => each === 'equal') ? 'equal' : own.find((each) => typeof each === 'object')
        // Its copy has stopped following. The transfer's next question begins anew.
        if (question.answer === undefined) question.askedMs = -Infinity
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
      for (const { failures } of questions) failures.push(messageOf(error))
      if (!stop.signal.aborted) log.warn({ shard: copies[0]?.shard, reason: messageOf(error) }, 'rows not compared')
    }
    stop.abort(new Error('the comparison has ended'))
    this.#passes.delete(pass)
    if (questions.length > 0) return
    this.#dueMs.delete(stream.name)
    if (copies.length === 0) return
    const tookMs = clock.nowMs() - begunMs
    this.#restsUntilMs = clock.nowMs() + REST_FACTOR * tookMs
    this.#urgentFromMs = clock.nowMs() + tookMs
  }

  /** Stores what it finds. A copy that has stopped following meanwhile gets no answer. */
  async #compare(
    { stream, copies, questions, form, stop }: Pass,
    peer: Peer,
    source: string,
  ): Promise<Map<StreamCopy, 'equal' | Difference>> {
    const { session } = this.#options
    const [owner, standby] = await Promise.all([
      connectUntil(peer.address, { applicationName: 'meridian compare' }, stop.signal),
      session.connect(stop.signal),
    ])
    // So the server ends a long reading when it is given up. Some systems lack that setting.
    const settings = `${LOCK_WAIT}; set client_connection_check_interval = '1s'`
    await Promise.all([owner, standby].map((db) => db.query(settings).catch(() => db.query(LOCK_WAIT))))
    const answers = new Map<StreamCopy, 'equal' | Difference>(copies.map((copy) => [copy, 'equal']))
    const isCurrent = (copy: StreamCopy): boolean => {
      if (partsNow(session.state, copy) === undefined) answers.delete(copy)
      return answers.has(copy)
    }
    const unlisted = questions.length > 0 ? await whyRowsStayBehind(owner) : undefined
    if (unlisted !== undefined) return new Map(copies.map((copy) => [copy, { isShared: true, text: unlisted }]))
    const differences = await compareCopies(
      { owner, standby, stream: stream.name },
      copies,
      questions.length > 0,
      isCurrent,
    )
    const [theirs, ours] = await Promise.all([readOverview(owner), session.observe()])
    if (sourceOf(ours, stream, theirs) !== source || formOf(ours) !== form)
      throw new MeridianError('UNAVAILABLE', 'the stream or its source began anew meanwhile')
    for (const [copy, difference] of differences) if (isCurrent(copy)) answers.set(copy, difference)
    await session.forSteps.use((db) =>
      durably(db, async () => {
        if (questions.length === 0)
          await db.query(
            'insert into meridian.proof (id, compared) values ($1, $2) on conflict (id) do update set compared = $2',
            [idOfStream(stream.name), source],
          )
        if (copies.some((copy) => judged(ours, copy, answers.get(copy)).length > 0))
          await changeCopies(db, (state) => copies.flatMap((copy) => judged(state, copy, answers.get(copy))))
      }),
    )
    await session.observe()
    return answers
  }
}

/** The parts of a copy that an answer changes. Without an answer, they are still to be compared. */
function judged(state: DatabaseState, copy: StreamCopy, answer: Question['answer']): StreamCopy[] {
  if (answer === undefined)
    return following(state, copy).flatMap((part) => (part.unproven ? [] : [{ ...part, unproven: {} }]))
  const unproven = answer === 'equal' || answer.isShared ? undefined : { difference: answer.text }
  // The rows may have been read before the change that a later doubt is about.
  const staysInDoubt = ({ unproven: doubt }: StreamCopy): boolean =>
    doubt?.lasts === true || (doubt?.since !== undefined && doubt.since !== copy.unproven?.since)
  return (partsNow(state, copy) ?? []).flatMap((part) =>
    staysInDoubt(part) || isDeepStrictEqual(part.unproven, unproven) ? [] : [{ ...part, unproven }],
  )
}
