// Finds nodes that still serve shards under old tokens. For example, a leader gets no assignments any more, and misses the freeze
// and the thaw of an aborted transfer. Its shard takes no writes. `StuckLeaders` replaces it, unless no other node can lead.
// Only the node itself knows under which tokens it serves, so it is asked.
import { withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { isMeridianError, packedOf } from '@meridian/topology'
import type { NodeId, NodeRecord, ShardId } from '@meridian/topology'
import type { RegionController } from '../controller/controller.ts'
import type { RegionView } from '../region-view.ts'

/** The part of a node's position that says under which token it serves. */
interface Served {
  readonly shardId: string
  readonly role: string
  readonly promised?: { readonly generation: bigint; readonly epoch: bigint } | undefined
}

interface StaleLeadersOptions {
  readonly view: Pick<RegionView, 'nodeRecords' | 'locate'>
  readonly controller: Pick<RegionController, 'acting'>
  /** Asks a node for the positions of all its shards. */
  readonly ask: (node: NodeRecord, signal: AbortSignal) => Promise<readonly Served[]>
  readonly clock: Clock
  readonly log: Logger
}

/**
 * A node that serves a shard under an older token than the region's.
 */
export interface StaleLeader {
  readonly nodeId: NodeId
  /** Of the shard that is furthest behind. */
  readonly epochs: number
}

/** Least time between two rounds, ms. */
const ROUND_MS = 10_000
/** Time limit for the answer of one node, ms. */
const ASKED_MS_MAX = 2000
/** A round asks so many nodes in turn, and again as many that the previous round has found. */
const NODES_MAX = 4

/**
 * Only the controller asks, and only nodes that are down, or whose renewals say that they lack a new token (R6). So a healthy region
 * needs no call. No safety depends on the result.
 */
export class StaleLeaders implements Disposable {
  readonly #options: StaleLeadersOptions
  readonly #closed = new AbortController()
  #found: readonly StaleLeader[] = []
  #roundMs = -Infinity
  #turn = 0

  constructor(options: StaleLeadersOptions) {
    this.#options = options
  }

  /** What the last round has found, the furthest behind first. Begins the next round if it is due, and does not wait for it. */
  look(): readonly StaleLeader[] {
    const { clock, log } = this.#options
    if (clock.nowMs() - this.#roundMs >= ROUND_MS) {
      this.#roundMs = clock.nowMs()
      this.#round().catch((error: unknown) => log.warn({ err: error }, 'cannot look for stale leaders'))
    }
    return this.#found
  }

  [Symbol.dispose](): void {
    this.#closed.abort()
  }

  async #round(): Promise<void> {
    const doubted = await this.#doubted()
    const from = this.#turn < doubted.length ? this.#turn : 0
    this.#turn = from + NODES_MAX
    const known = new Set(this.#found.map(({ nodeId }) => nodeId))
    const asked = doubted.filter(({ nodeId }, at) => known.has(nodeId) || (at >= from && at < from + NODES_MAX))
    const answers = await Promise.all(
      asked.map(async (node) => ({ nodeId: node.nodeId, epochs: await this.#ask(node) })),
    )
    this.#found = answers
      .filter(({ epochs }) => epochs > 0)
      .toSorted((a, b) => b.epochs - a.epochs)
      .slice(0, NODES_MAX)
  }

  async #doubted(): Promise<readonly NodeRecord[]> {
    const { view, controller } = this.#options
    const reports = await controller
      .acting((term) => Promise.resolve(term.nodeReports(undefined)))
      .catch((error: unknown) => {
        if (!isMeridianError(error, 'NOT_CONTROLLER')) throw error
      })
    if (reports === undefined) return []
    const current = new Set(reports.filter(({ applied = 0n, due }) => applied >= due).map(({ nodeId }) => nodeId))
    return view.nodeRecords().filter(({ nodeId, duty }) => duty !== 'decommissioned' && !current.has(nodeId))
  }

  async #ask(node: NodeRecord): Promise<number> {
    const { ask, clock, log } = this.#options
    try {
      const positions = await withTimeLimit(clock, ASKED_MS_MAX, (late) => ask(node, late), this.#closed.signal)
      return positions.reduce((most, position) => Math.max(most, this.#epochsBehind(position)), 0)
    } catch (error) {
      log.debug({ err: error, node: node.nodeId }, 'node does not report its positions')
      return 0
    }
  }

  #epochsBehind({ shardId, role, promised }: Served): number {
    const found = role === 'serving' ? this.#options.view.locate(shardId as ShardId) : undefined
    if (found === undefined || promised === undefined) return 0
    const { generation, epoch } = packedOf(found.stored.page).token(found.index)
    if (promised.generation > generation) return 0
    // Epochs begin at 1 in each generation. A node of an older generation has missed at least all of the present one.
    return Number(promised.generation === generation ? epoch - promised.epoch : epoch)
  }
}
