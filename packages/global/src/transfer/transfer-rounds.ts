import { InterruptibleSleep } from '@meridian/loop'
import type { LoopScope } from '@meridian/loop'
import type { Leadership } from '@meridian/store'
import { getOrInsert, isMeridianError, operationId } from '@meridian/topology'
import type { OperationId, RangeId, RegionId } from '@meridian/topology'
import type { TransferEntry } from '../journal/journal.ts'
import { FreezePace } from './freeze-pace.ts'
import { BATCH, MovePace, UNPACED_MAX } from './move-pace.ts'
import { RunningTransfer } from './running-transfer.ts'
import { SharedCommits } from './shared-commits.ts'
import type { TransferDriverOptions } from './transfer-ports.ts'
import { Questions } from './transfer-questions.ts'
import { TRANSFER_TIMING } from './transfer-state.ts'
import { commitStep, storedTransfer } from './transfer-steps.ts'
import type { StepMeans, StoredTransfer, TransferStep } from './transfer-steps.ts'

/** Most transfers of named pools that run at once. Others wait; the oldest starts first. */
const TRANSFERS_MAX = 1024
/** The same for transfers that share nothing. */
const UNSHARED_MAX = 16
/**
 * Above this number of transfers that share their steps, only the elected server commits them. Otherwise three servers would
 * ask for each barrier, and race for each commit.
 */
const ASSISTED_MAX = 64
/** Most notes of progress that one round commits among many transfers. */
const NOTES_MAX = 16
/** At full pace, for each so many transfers, those that are not frozen let one more beat pass between two questions. */
const TRANSFERS_PER_BEAT = 256
/** Among many transfers, the rest after a round is so many times as long as the round. Commits and pages need the time. */
const REST_FACTOR = 4
/** The pace of many transfers is remembered for this long, so that the next wave of a job need not find it again. */
const PACE_KEPT_MS = 30_000
/** Pause after a command without effect, ms. */
const RETRY_MS = 250

/** What a server may do with transfers. */
export interface Mandate {
  /** Undefined: it is not elected, and only commits the new owner. */
  readonly leadership: Leadership | undefined
  readonly covers: (entry: TransferEntry) => boolean
}

/** Whether a step may wait for a place among the commits. Freezes have a limit of their own, and paused writes never wait. */
const mayWait = ({ shares, isFrozen }: RunningTransfer, { command }: TransferStep): boolean =>
  shares && !isFrozen && command !== 'freeze'

/** Looks at all transfers of a mandate in one round, so that they share their questions, freezes and commits. */
export class TransferRounds {
  readonly #options: Required<TransferDriverOptions> & StepMeans
  readonly #mandate: Mandate
  readonly #scope: LoopScope
  readonly #pause: InterruptibleSleep
  readonly #running = new Map<OperationId, RunningTransfer>()
  #comparison: { readonly id: OperationId; readonly ranges: Set<RangeId> } | undefined
  #freezes = new FreezePace()
  #pace: MovePace
  /** The paced steps that are being committed. */
  #committing = 0
  /** When many transfers last ran. */
  #manyMs = -Infinity
  #ids = 0
  #beat = -1

  constructor(options: TransferDriverOptions, mandate: Mandate, scope: LoopScope) {
    this.#options = { ...options, timing: options.timing ?? TRANSFER_TIMING, commits: new SharedCommits(options.store) }
    this.#mandate = mandate
    this.#scope = scope
    this.#pace = new MovePace(options.view)
    this.#pause = new InterruptibleSleep(options.clock)
  }

  /** Until the scope ends. */
  async run(): Promise<void> {
    const { view, ports, clock } = this.#options
    using stack = new DisposableStack()
    stack.defer(view.subscribe(this.#ring))
    stack.defer(ports.subscribe(this.#ring))
    for (;;) {
      const begunMs = clock.nowMs()
      this.#admit()
      this.#round()
      const tookMs = clock.nowMs() - begunMs
      if (this.#running.size > UNSHARED_MAX && tookMs > 0)
        await clock.sleep(Math.min(RETRY_MS, REST_FACTOR * tookMs), this.#scope.signal)
      const everyMs = Math.min(...this.#running.values().map((transfer) => transfer.everyMs))
      await this.#pause.wait(Math.ceil(everyMs - (clock.nowMs() % everyMs)), this.#scope.signal)
      // A busy event loop makes the next round late.
      this.#pace.delayed(clock.nowMs() - begunMs - RETRY_MS - everyMs)
    }
  }

  readonly #ring = (): void => this.#pause.interrupt()

  /** Makes `#running` agree with the journal. */
  #admit(): void {
    const { view, clock, timing } = this.#options
    const { leadership } = this.#mandate
    const covered = this.#covered()
    const coveredIds = new Set(covered.map(({ operation }) => operation))
    const begin = (entry: TransferEntry, ways: Pick<RunningTransfer, 'shares' | 'compareFor'>): unknown =>
      this.#running.set(entry.operation, new RunningTransfer(entry, ways, clock.nowMs(), timing))
    for (const [operation, transfer] of this.#running) {
      const entry = view.journal.get(operation)
      const { pausedMs } = transfer.state
      if (entry?.kind === 'transfer' && transfer.isFrozen && pausedMs !== undefined)
        this.#freezes.ended(entry, clock.nowMs() - pausedMs)
      if (entry?.kind !== 'transfer' || !coveredIds.has(operation)) this.#running.delete(operation)
      else if (entry.thaws !== transfer.entry.thaws) begin(entry, transfer)
    }
    if (this.#running.size > UNPACED_MAX) this.#manyMs = clock.nowMs()
    if (this.#running.size <= 1 && clock.nowMs() - this.#manyMs > PACE_KEPT_MS) {
      this.#freezes = new FreezePace()
      this.#pace = new MovePace(view)
    }
    const waiting = covered
      .filter((entry) => !this.#running.has(entry.operation))
      .toSorted((a, b) => a.startedWallMs - b.startedWallMs)
    let unshared = this.#count(({ shares }) => !shares)
    // Without the election, a few questions before the freeze are enough to open the connections.
    const sharedMax = leadership === undefined ? UNSHARED_MAX : TRANSFERS_MAX
    for (const entry of waiting) {
      const shares = this.#shares(entry)
      const isFull = shares ? this.#running.size - unshared >= sharedMax : unshared >= UNSHARED_MAX
      if (isFull && entry.phase !== 'freeze') continue
      begin(entry, { shares, compareFor: shares ? leadership && this.#comparisonOf(entry) : entry.operation })
      if (!shares) unshared += 1
    }
  }

  /** The transfers that this server looks after. */
  #covered(): TransferEntry[] {
    const { leadership, covers } = this.#mandate
    const covered: TransferEntry[] = []
    for (const entry of this.#options.view.journal.values())
      if (entry.kind === 'transfer' && covers(entry)) covered.push(entry)
    if (leadership !== undefined) return covered
    const unshared = covered.filter((entry) => !this.#shares(entry))
    return covered.length - unshared.length > ASSISTED_MAX ? unshared : covered
  }

  #shares({ rangeId }: TransferEntry): boolean {
    return this.#options.view.range(rangeId)?.pool !== undefined
  }

  #round(): void {
    const { view, ports, clock, timing, objection } = this.#options
    const nowMs = clock.nowMs()
    const isPaced = this.#count(({ shares }) => shares) > UNPACED_MAX
    const allowance = isPaced ? this.#pace.allowance(nowMs) : Infinity
    const perBeat = (TRANSFERS_PER_BEAT * this.#pace.batch) / BATCH.most
    const stride = Math.max(1, Math.ceil(this.#running.size / perBeat))
    const beat = stride * Math.floor(nowMs / timing.followEveryMs / stride)
    // Among many, only paused transfers look at each change of a page.
    const areAllDue = beat !== this.#beat || this.#running.size <= UNSHARED_MAX
    this.#beat = beat
    const questions = new Questions(nowMs, beat)
    const objections = new Map<RegionId, string | undefined>()
    const freezeId = this.#newId('freeze')
    let frozen = this.#count((transfer) => transfer.isPaused || view.range(transfer.entry.rangeId)?.status === 'frozen')
    const window = Math.min(this.#freezes.window, allowance)
    // Each batch costs the nodes a pass over all their ranges, so a new one waits until half of the places are free.
    const frozenMax = isPaced && frozen > window / 2 ? 0 : window
    const committingMax = this.#committing > allowance / 2 ? 0 : allowance
    let notes = 0
    const hasRoomFor = ({ command }: TransferStep): boolean =>
      this.#committing < (command === 'abort' ? BATCH.most : committingMax) &&
      (command !== 'note' || notes++ < NOTES_MAX)
    for (const [operation, transfer] of this.#running) {
      const hasNews = transfer.isHeldBack ? this.#committing < committingMax : transfer.hasNews
      const isDue = areAllDue || hasNews || transfer.isPaused || view.journal.get(operation) !== transfer.entry
      const stored = isDue ? storedTransfer(view, operation) : undefined
      if (stored === undefined) continue
      const entry = (transfer.entry = stored.entry)
      const facts = {
        entry,
        range: view.range(entry.rangeId),
        source: ports.page(entry.rangeId, entry.source),
        target: ports.page(entry.rangeId, entry.target),
        objection: getOrInsert(objections, entry.target, objection),
        isCrowded: transfer.shares && frozen >= frozenMax,
        // A server that cannot thaw goes on asking.
        usualMs: this.#mandate.leadership
          ? Math.max(this.#freezes.usualMs, ...transfer.roundTripsMs.values())
          : Infinity,
      }
      transfer.isHeldBack = false
      for (const effect of transfer.tell({ kind: 'observed', nowMs, facts })) {
        if (effect.kind !== 'command') questions.add(transfer, effect)
        else if (this.#mandate.leadership === undefined && effect.command !== 'commit')
          transfer.tell({ kind: 'settled' })
        else if (isPaced && mayWait(transfer, effect) && !hasRoomFor(effect)) {
          transfer.tell({ kind: 'settled' })
          transfer.isHeldBack = effect.command !== 'note'
        } else {
          transfer.isFreezing = effect.command === 'freeze'
          if (transfer.isFreezing) frozen += 1
          const step = transfer.isFreezing && transfer.shares ? { ...effect, freezeId } : effect
          this.#scope.start(`transfer ${operation}`, (signal) => this.#perform(transfer, stored, step, signal))
        }
      }
    }
    this.#scope.start('questions', (signal) => questions.ask(this.#options, this.#pace, this.#ring, signal))
  }

  #count(fits: (transfer: RunningTransfer) => boolean): number {
    return this.#running.values().filter(fits).toArray().length
  }

  /** No other call returns it, on any elected server. */
  #newId(kind: string): OperationId {
    const { wallMs } = this.#options
    return operationId(`${kind}:${this.#mandate.leadership?.token ?? 0}:${Math.round(wallMs())}:${++this.#ids}`)
  }

  /** A node compares a shard once for each id. So transfers share one until a range comes a second time. */
  #comparisonOf({ rangeId }: TransferEntry): OperationId {
    if (this.#comparison?.ranges.has(rangeId) !== false || this.#running.size === 0)
      this.#comparison = { id: this.#newId('compare'), ranges: new Set() }
    this.#comparison.ranges.add(rangeId)
    return this.#comparison.id
  }

  async #perform(
    transfer: RunningTransfer,
    stored: StoredTransfer,
    step: TransferStep,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, log } = this.#options
    const [begunMs, places] = [clock.nowMs(), mayWait(transfer, step) ? 1 : 0]
    this.#committing += places
    try {
      await this.#commit(stored, step, signal)
    } catch (error) {
      if (!isMeridianError(error)) throw error
      log.debug({ err: error, operation: stored.entry.operation, command: step.command }, 'step of a transfer failed')
      await clock.sleep(RETRY_MS, signal)
    }
    this.#committing -= places
    this.#pace.took('commit', clock.nowMs() - begunMs)
    transfer.isFreezing = false
    transfer.tell({ kind: 'settled' })
    this.#ring()
  }

  /** Resolves when the view shows the step. */
  async #commit(stored: StoredTransfer, command: TransferStep, signal: AbortSignal): Promise<void> {
    const { view, log } = this.#options
    const { leadership } = this.#mandate
    try {
      const revision = await commitStep(this.#options, stored, command, leadership, signal)
      const { operation, rangeId, source, target } = stored.entry
      const { phase, note } = command
      if (command.command !== 'note') log.info({ operation, rangeId, source, target, phase, note }, 'transfer')
      await view.mirror.waitFor(revision, signal)
    } catch (error) {
      if (!isMeridianError(error, 'SCHEMA_BEHIND') || leadership === undefined) throw error
      // The target has missed a gate since the transfer began. Writes must not wait until it has caught up.
      await this.#commit(
        stored,
        { command: 'abort', phase: 'aborting', note: error.message, abortCause: 'refused' },
        signal,
      )
    }
  }
}
