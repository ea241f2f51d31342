import { InterruptibleSleep, LinkedAbort } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { ShardPosition } from '@meridian/protocol'
import { MeridianError, messageOf } from '@meridian/topology'
import type { NodeId, ShardId } from '@meridian/topology'
import { connectUntil } from '../connections.ts'
import { publicationName } from '../names.ts'
import { observe } from '../observe.ts'
import type { Peer } from '../peers.ts'
import type { Session } from '../session.ts'
import { hasStream, isAheadOf, ledTerms, markOf, subscriptionOf, UNFENCED } from '../state.ts'
import type { DatabaseState, StreamCopy } from '../state.ts'
import { compareCopy } from './compare-copy.ts'
import type { Difference } from './compare-copy.ts'

const LOOK_EVERY_MS = 500
/** A stream that is further behind is not compared, ms. */
const BEHIND_MS_MAX = 5_000
/** A transfer that has not asked for so long has ended, ms. */
const ASKED_MS_MAX = 15_000
/** Unasked, a database rests so many times as long as it has compared. */
const REST_FACTOR = 20
const RUNNING_MAX = 4
/** After so many failures in a row, a transfer is told why. */
const FAILURES_MAX = 3
const LOCK_WAIT = `set lock_timeout = '5s'`

export interface ComparerOptions {
  readonly session: Session
  readonly peers: ReadonlyMap<NodeId, Peer>
  /** How long a new stream runs before it is compared unasked, ms. */
  readonly idleMs: number
  readonly clock: Clock
  readonly log: Logger
}

/** What is known of the copy of one shard. */
interface Check {
  /** The transfer that asks. */
  readonly operation?: string
  /** When it last asked, or else since when a comparison is due. */
  atMs: number
  readonly failures: string[]
  running?: { readonly stop: LinkedAbort; readonly form: string } | undefined
  result?: { readonly worker: string; readonly difference: Difference | undefined }
}

const formOf = ({ tables, columns, schema }: DatabaseState): string => `${tables} ${columns} ${schema.freezes}`

function workerOf(local: DatabaseState, copy: StreamCopy): string {
  const subscription = subscriptionOf(local, copy)
  return `${subscription?.oid} ${subscription?.worker}`
}

/**
 * Marks show no hole that lies between two of them. But whatever makes one, another reader of the slot, a skipped transaction
 * or a changed publication, also changes this. Undefined: the rows cannot be compared now.
 */
function sourceOf(local: DatabaseState, copy: StreamCopy, owner: Peer['state']): string | undefined {
  if (typeof owner !== 'object' || formOf(owner) !== formOf(local) || local.columns === UNFENCED) return undefined
  const mark = markOf(local, copy.position.term)
  const publication = owner.publications.find(({ name, current }) => current && name === publicationName(copy))
  const isLed = ledTerms(owner).some(({ id }) => id === mark?.term)
  if (!isLed || mark?.hasHole || publication === undefined || !subscriptionOf(local, copy)?.running) return undefined
  return `${workerOf(local, copy)} ${publication.version}`
}

/** Compares a standby's rows with the owner's: before a transfer, and whenever its stream has begun anew. */
export class Comparer {
  readonly #options: ComparerOptions
  readonly #sleep: InterruptibleSleep
  readonly #checks = new Map<ShardId, Check>()
  #restsUntilMs = -Infinity

  constructor(options: ComparerOptions) {
    this.#options = options
    this.#sleep = new InterruptibleSleep(options.clock)
  }

  /** The position as a transfer gets it. Its first question starts the comparison. */
  forTransfer(position: ShardPosition, operation: string): ShardPosition {
    const { session, peers, clock } = this.#options
    if (position.role !== 'follower') return position
    const copy = this.#copies().find(({ shard }) => shard === position.shardId)
    if (copy === undefined) return { ...position, comparison: 'due' }
    // A restored owner has nothing to compare with, and nothing more to send.
    if (isAheadOf(session.state, copy, peers.get(copy.source)?.state))
      return { ...position, comparison: 'passed', behindMs: 0 }
    let check = this.#checks.get(copy.shard)
    if (check?.operation !== operation || (check.result && check.result.worker !== workerOf(session.state, copy))) {
      this.#forget(copy.shard)
      this.#checks.set(copy.shard, (check = { operation, atMs: 0, failures: [] }))
      this.#sleep.interrupt()
    }
    check.atMs = clock.nowMs()
    const { result, running, failures } = check
    if (result?.difference) return { ...position, comparison: 'different', obstacle: result.difference.text }
    if (result) return { ...position, comparison: 'passed' }
    const failure = failures.length < FAILURES_MAX ? undefined : `the rows cannot be compared: ${failures.at(-1)}`
    const comparison = running || this.#running >= RUNNING_MAX ? 'running' : 'due'
    return { ...position, comparison, obstacle: position.obstacle ?? failure }
  }

  async run(signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#sleep.wait(LOOK_EVERY_MS, signal)
      const { session, clock } = this.#options
      const copies = this.#copies()
      for (const [shard, { operation, atMs, running }] of this.#checks) {
        const isOver = operation !== undefined && clock.nowMs() - atMs > ASKED_MS_MAX
        if (isOver || !copies.some((copy) => copy.shard === shard)) this.#forget(shard)
        else if (running && running.form !== formOf(session.state)) running.stop.abort(new Error('the tables changed'))
      }
      for (const copy of copies) this.#look(copy, signal)
    }
  }

  get #running(): number {
    return [...this.#checks.values()].filter(({ running }) => running).length
  }

  #copies(): StreamCopy[] {
    return this.#options.session.state.copies.filter(hasStream).filter(({ state }) => state === 'following')
  }

  #forget(shard: ShardId): void {
    this.#checks.get(shard)?.running?.stop.abort(new Error('nobody needs the comparison'))
    this.#checks.delete(shard)
  }

  #look(copy: StreamCopy, signal: AbortSignal): void {
    const { session, peers, clock, idleMs } = this.#options
    const [local, peer, nowMs] = [session.state, peers.get(copy.source), clock.nowMs()]
    const [mark, source] = [markOf(local, copy.position.term), sourceOf(local, copy, peer?.state)]
    if (!peer || !mark || source === undefined || local.nowMs - mark.wallMs > BEHIND_MS_MAX) return
    const check = this.#checks.get(copy.shard)
    if (check === undefined) {
      // A person may have mended the rows that differed.
      if (mark.compared !== source || mark.difference) this.#checks.set(copy.shard, { atMs: nowMs, failures: [] })
      return
    }
    const isQuiet = this.#running === 0 && local.schema.level % 2 === 0 && mark.level === local.schema.level
    // A stream that was sound and has broken off is the likeliest to have a hole.
    const waitMs = mark.compared && !mark.difference ? 0 : idleMs
    const isDue =
      check.operation === undefined
        ? isQuiet && nowMs >= Math.max(check.atMs + waitMs, this.#restsUntilMs)
        : !check.running && !check.result && this.#running < RUNNING_MAX
    if (isDue) void this.#compare(check, copy, peer, source, signal)
  }

  async #compare(check: Check, copy: StreamCopy, peer: Peer, source: string, ended: AbortSignal): Promise<void> {
    const { session, clock, log } = this.#options
    const [before, begunMs, isAsked] = [session.state, clock.nowMs(), check.operation !== undefined]
    using stop = new LinkedAbort(ended, peer.silence)
    check.running = { stop, form: formOf(before) }
    try {
      const [owner, standby] = await Promise.all([
        connectUntil(peer.address, { applicationName: 'meridian compare' }, stop.signal),
        session.connect(stop.signal),
      ])
      // So the server ends a long reading when it is given up. Some systems lack that setting.
      const settings = `${LOCK_WAIT}; set client_connection_check_interval = '1s'`
      await Promise.all([owner, standby].map((db) => db.query(settings).catch(() => db.query(LOCK_WAIT))))
      const difference = await compareCopy(owner, standby, copy, isAsked)
      const [theirs, ours] = await Promise.all([observe(owner), session.observe()])
      if (sourceOf(ours, copy, theirs) !== source || formOf(ours) !== formOf(before))
        throw new MeridianError('UNAVAILABLE', 'the stream began anew meanwhile')
      await standby.query(
        `insert into meridian.proof (term, compared, difference) values ($1, $2, $3)
         on conflict (term) do update set compared = $2, difference = $3 where not proof.has_hole`,
        [copy.position.term, source, difference?.isShared === false ? difference.text : null],
      )
      await session.observe()
      check.result = { worker: workerOf(ours, copy), difference }
      const fields = { shard: copy.shard, tookMs: Math.round(clock.nowMs() - begunMs), difference: difference?.text }
      log[difference ? 'warn' : 'info'](fields, 'rows compared with the owner')
    } catch (error) {
      check.failures.push(messageOf(error))
      if (!stop.signal.aborted) log.warn({ shard: copy.shard, reason: messageOf(error) }, 'rows not compared')
    }
    stop.abort(new Error('the comparison has ended'))
    check.running = undefined
    if (isAsked) return
    this.#restsUntilMs = clock.nowMs() + REST_FACTOR * (clock.nowMs() - begunMs)
    if (this.#checks.get(copy.shard) === check) this.#forget(copy.shard)
  }
}
