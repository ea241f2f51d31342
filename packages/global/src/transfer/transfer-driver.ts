import { aborted, InterruptibleSleep, LoopScope, withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { Leadership, Store } from '@meridian/store'
import { isMeridianError } from '@meridian/topology'
import type { OperationId, RangeId, RegionId, ShardId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { hasEnded } from '../journal/journal.ts'
import type { TransferEntry } from '../journal/journal.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { initialTransfer, step } from './transfer-core.ts'
import type { TransferEvent } from './transfer-core.ts'
import { isFrozenStage } from './transfer-findings.ts'
import { TRANSFER_TIMING } from './transfer-state.ts'
import type {
  Barrier,
  NodePlace,
  Position,
  TransferEffect,
  TransferPage,
  TransferState,
  TransferTiming,
} from './transfer-state.ts'
import { commitStep, storedTransfer } from './transfer-steps.ts'
import type { StoredTransfer, TransferStep } from './transfer-steps.ts'

/** How the driver sees the pages of the regions, and asks their nodes. */
export interface TransferPorts {
  /** The region's page of the range, as its feed shows it to this server. */
  page(range: RangeId, region: RegionId): TransferPage | undefined
  /** Calls `listener` after each change of pages. Returns a function that ends this. */
  subscribe(listener: () => void): () => void
  /**
   * Barriers of those shards that the node leads and has frozen for the operation, and whose entries are all decided.
   * The node may wait a while until it has all of them.
   */
  askBarriers(
    node: NodePlace,
    operation: OperationId,
    shards: readonly ShardId[],
    signal: AbortSignal,
  ): Promise<readonly Barrier[]>
  /**
   * @param awaited the node may wait a while until its logs have reached these
   * @param compareFor a standby may compare its data with the owner's, once for this transfer
   */
  askPositions(
    node: NodePlace,
    shards: readonly ShardId[],
    signal: AbortSignal,
    awaited?: readonly Barrier[],
    compareFor?: OperationId,
  ): Promise<readonly Position[]>
}

export interface TransferDriverOptions {
  readonly store: Store
  readonly view: GlobalView
  readonly ownership: OwnershipService
  readonly ports: TransferPorts
  /** Why a region may not get ranges now. Undefined: it may. */
  readonly objection: (region: RegionId) => string | undefined
  readonly timing?: TransferTiming
  readonly clock: Clock
  readonly wallMs: () => number
  readonly log: Logger
}

/** What a server may do with transfers. */
interface Mandate {
  /** Undefined: it is not elected, and only commits the new owner. */
  readonly leadership: Leadership | undefined
  readonly covers: (entry: TransferEntry) => boolean
}

/** Most transfers that run at once. Others wait; the oldest starts first. */
const TRANSFERS_MAX = 16
/** How long to wait for a node's answer, ms. */
const ASK_MS_MAX = 2000
/** Pause after a command without effect, ms. */
const RETRY_MS = 250

/**
 * Continues all transfers of the journal while this server is elected. It keeps nothing that it cannot learn again from
 * the journal and the nodes. So another server can continue at any step. Each step compares the journal, the range and
 * the election.
 */
export class TransferDriver {
  readonly #options: TransferDriverOptions
  readonly #bells = new Set<() => void>()
  #isElected = false

  constructor(options: TransferDriverOptions) {
    this.#options = options
  }

  /** Runs until `signal` aborts. */
  async run(leadership: Leadership, signal: AbortSignal): Promise<void> {
    this.#isElected = true
    try {
      await this.#drive({ leadership, covers: (entry) => !hasEnded(entry) }, () => void leadership.resign(), signal)
    } finally {
      this.#isElected = false
    }
  }

  /**
   * Commits the frozen transfers out of `region` and into it, until `signal` aborts. It is for one server of that region. The elected
   * server may be far away, and writes wait for each of its questions (decision 0048). It asks the nodes from `follow` on, so its
   * connections are open when writes begin to wait.
   */
  async commitFrom(region: RegionId, signal: AbortSignal): Promise<void> {
    const covers = ({ source, target, phase }: TransferEntry): boolean =>
      (source === region || target === region) && (phase === 'follow' || phase === 'freeze') && !this.#isElected
    // After a bug, the transfers are left to the elected server. The other duties of this one must go on.
    const failed = new AbortController()
    await this.#drive({ leadership: undefined, covers }, () => failed.abort(), AbortSignal.any([signal, failed.signal]))
    await aborted(signal)
  }

  async #drive(mandate: Mandate, onFailure: () => void, signal: AbortSignal): Promise<void> {
    const { view, ports, log } = this.#options
    await using scope = new LoopScope(log, onFailure)
    const running = new Set<OperationId>()
    const ring = (): void => {
      for (const bell of this.#bells) bell()
    }
    const ended = AbortSignal.any([signal, scope.signal])
    using stack = new DisposableStack()
    stack.defer(view.subscribe(ring))
    stack.defer(ports.subscribe(ring))
    while (!signal.aborted) {
      const waiting = [...view.journal.values()]
        .filter((entry) => entry.kind === 'transfer')
        .filter((entry) => mandate.covers(entry) && !running.has(entry.operation))
        .toSorted((a, b) => a.startedWallMs - b.startedWallMs)
      for (const entry of waiting.slice(0, Math.max(0, TRANSFERS_MAX - running.size))) {
        running.add(entry.operation)
        scope.start(`transfer ${entry.operation}`, async () => {
          try {
            await new Transfer(this.#options, entry, mandate, (bell) => this.#listen(bell)).run(ended)
          } finally {
            running.delete(entry.operation)
            ring()
          }
        })
      }
      await this.#rung(signal)
    }
  }

  #listen(bell: () => void): () => void {
    this.#bells.add(bell)
    return () => this.#bells.delete(bell)
  }

  #rung(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#bells.delete(wake)
        signal.removeEventListener('abort', wake)
        resolve()
      }
      this.#bells.add(wake)
      signal.addEventListener('abort', wake, { once: true })
      if (signal.aborted) wake()
    })
  }
}

type Ask = Exclude<TransferEffect, { kind: 'command' }>

class Transfer {
  readonly #options: TransferDriverOptions
  readonly #operation: OperationId
  readonly #mandate: Mandate
  readonly #listen: (bell: () => void) => () => void
  readonly #timing: TransferTiming
  #state: TransferState
  /** Lasts until something changes, but at most until it is time to ask again. */
  readonly #pause: InterruptibleSleep
  readonly #askedMs = new Map<string, number>()
  readonly #asking = new Set<string>()

  constructor(
    options: TransferDriverOptions,
    entry: TransferEntry,
    mandate: Mandate,
    listen: (bell: () => void) => () => void,
  ) {
    this.#options = options
    this.#operation = entry.operation
    this.#mandate = mandate
    this.#listen = listen
    this.#pause = new InterruptibleSleep(options.clock)
    this.#timing = options.timing ?? TRANSFER_TIMING
    this.#state = initialTransfer(entry, options.clock.nowMs(), this.#timing)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { view, clock, ports, objection, log } = this.#options
    const { leadership, covers } = this.#mandate
    await using scope = new LoopScope(log)
    const ended = AbortSignal.any([signal, scope.signal])
    using stack = new DisposableStack()
    stack.defer(this.#listen(() => this.#pause.interrupt()))
    while (!signal.aborted) {
      const stored = storedTransfer(view, this.#operation)
      if (stored === undefined || !covers(stored.entry)) return
      const { entry } = stored
      const facts = {
        entry,
        range: view.range(entry.rangeId),
        source: ports.page(entry.rangeId, entry.source),
        target: ports.page(entry.rangeId, entry.target),
        objection: objection(entry.target),
      }
      const effects = this.#tell({ kind: 'observed', nowMs: clock.nowMs(), facts })
      const command = effects.find((effect) => effect.kind === 'command')
      for (const effect of effects) if (effect.kind !== 'command') this.#ask(effect, scope, ended)
      if (command === undefined || (leadership === undefined && command.command !== 'commit')) {
        await this.#pause.wait(this.#everyMs, signal).catch(() => {})
        this.#tell({ kind: 'settled' })
        continue
      }
      try {
        await this.#commit(stored, command, signal)
      } catch (error) {
        if (signal.aborted) return
        if (!isMeridianError(error)) throw error
        log.debug({ err: error, operation: entry.operation, command: command.command }, 'step of a transfer failed')
        await clock.sleep(RETRY_MS, signal).catch(() => {})
      }
      this.#tell({ kind: 'settled' })
    }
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

  #tell(event: TransferEvent): readonly TransferEffect[] {
    const [state, effects] = step(this.#state, event)
    this.#state = state
    return effects
  }

  get #everyMs(): number {
    return isFrozenStage(this.#state.phase) ? this.#timing.frozenEveryMs : this.#timing.followEveryMs
  }

  /** Asks each node one question at a time, and not more often than the timing allows. */
  #ask(effect: Ask, scope: LoopScope, signal: AbortSignal): void {
    const { clock, ports, log } = this.#options
    // A question from before the freeze must not delay the next one.
    const key = `${effect.kind} ${effect.node.nodeId}${isFrozenStage(this.#state.phase) ? ' frozen' : ''}`
    const nowMs = clock.nowMs()
    if (this.#asking.has(key) || nowMs - (this.#askedMs.get(key) ?? -Infinity) < this.#everyMs) return
    this.#asking.add(key)
    this.#askedMs.set(key, nowMs)
    scope.start(key, async () => {
      try {
        const { node, shards } = effect
        if (effect.kind === 'ask-positions') {
          const awaited = shards.flatMap((shard) => this.#state.barriers.get(shard) ?? [])
          const compareFor = this.#state.phase === 'follow' ? this.#operation : undefined
          const ask = (late: AbortSignal) => ports.askPositions(node, shards, late, awaited, compareFor)
          const positions = await withTimeLimit(clock, ASK_MS_MAX, ask, signal)
          this.#tell({ kind: 'positions', node: node.nodeId, asked: shards, positions })
        } else {
          const ask = (late: AbortSignal) => ports.askBarriers(node, this.#operation, shards, late)
          this.#tell({ kind: 'barriers', barriers: await withTimeLimit(clock, ASK_MS_MAX, ask, signal) })
        }
      } catch (error) {
        // The driver goes on asking this node until a time limit of the transfer ends that.
        if (!signal.aborted) log.debug({ err: error, node: effect.node }, 'a node did not answer')
      } finally {
        this.#asking.delete(key)
        this.#pause.interrupt()
      }
    })
  }
}
