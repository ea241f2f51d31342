import { withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { GetLoadResponse } from '@meridian/protocol'
import { leaderAt, nodeCan, sum } from '@meridian/topology'
import type { NodeId, NodeRecord, Page, ShardId } from '@meridian/topology'
import { isLargeRegion } from '../region-timing.ts'
import type { RegionView } from '../region-view.ts'
import { LoadTable } from './load-table.ts'
import { loadAfter } from './shard-load.ts'
import type { ShardLoad } from './shard-load.ts'
import { isSlow, slownessAfter } from './slow-nodes.ts'
import type { NodeSpeed, Slowness } from './slow-nodes.ts'

/**
 * Asks a node what it has served.
 *
 * @param large shards whose middle by size is wanted
 * @throws MeridianError if the node does not answer, or does not know the request
 */
export type AskLoad = (node: NodeRecord, large: readonly ShardId[], signal: AbortSignal) => Promise<GetLoadResponse>

export interface LoadSurveyOptions {
  readonly view: Pick<RegionView, 'nodeRecords' | 'locate'>
  readonly ask: AskLoad
  /** The server through which a node is asked. Absent: all are asked in the same way. */
  readonly askerOf?: ((node: NodeRecord) => string) | undefined
  /** Whether something may be done because of this load of a shard of the page. See `LoadTable.notable`. */
  readonly isNotable: (load: ShardLoad, page: Page) => boolean
  readonly clock: Clock
  readonly log: Logger
}

/** What a node reported last. Requests and bytes are those of the shards that it leads. */
export interface NodeFigures extends NodeSpeed {
  readonly atMs: number
  readonly cpuMs: number
  /** Cores that it used since the report before. */
  readonly cores: number
  readonly requestsPerS: number
  readonly bytes: number
}

/** Time limit for the answer of one node, ms. */
const ASKED_MS_MAX = 2000
const NODES_AT_ONCE = 4
/** Pause per node and per shard, ms. A large region is measured less often, and costs the controller no more CPU time. */
const NODE_MS = 10
const SHARD_MS = 0.2
/**
 * A large region also pauses this many times as long as the answers took. They are slow if they need a handshake, or if a server is
 * busy. After a partition, the survey would otherwise compete with the renewals of the nodes that return.
 */
const PAUSE_PER_ANSWER = 10

/** Measures the load of the shards and nodes of a region, outside of consensus. No safety depends on the figures. */
export class LoadSurvey {
  readonly #options: LoadSurveyOptions
  readonly #shards = new LoadTable()
  #nodes: ReadonlyMap<NodeId, NodeFigures> = new Map()
  #slowness: ReadonlyMap<NodeId, Slowness> = new Map()
  #beganMs = -Infinity

  constructor(options: LoadSurveyOptions) {
    this.#options = options
  }

  get shards(): Pick<LoadTable, 'get' | 'notable'> {
    return this.#shards
  }

  get nodes(): ReadonlyMap<NodeId, NodeFigures> {
    return this.#nodes
  }

  get slow(): ReadonlyMap<NodeId, Slowness> {
    return new Map([...this.#slowness].filter(([, slowness]) => isSlow(slowness)))
  }

  /** Asks every node that is up once. @param large by their leader, see `AskLoad` */
  async measure(large: ReadonlyMap<NodeId, readonly ShardId[]>, signal: AbortSignal): Promise<void> {
    const { view, clock, ask, askerOf, log } = this.#options
    const beganMs = clock.nowMs()
    const up = view.nodeRecords().filter((node) => node.status === 'up' && nodeCan(node, 'load'))
    const nodes = new Map<NodeId, NodeFigures>()
    const late = new Map<NodeId, NodeSpeed>()
    /** @returns the number of shards */
    const hear = async (node: NodeRecord): Promise<number> => {
      const { nodeId } = node
      const askedMs = clock.nowMs()
      try {
        const asking = (abort: AbortSignal) => ask(node, large.get(nodeId) ?? [], abort)
        const report = await withTimeLimit(clock, ASKED_MS_MAX, asking, signal)
        // It has read whole shards for this answer, so the time says nothing about its health.
        const answerMs = large.has(nodeId) ? (this.#nodes.get(nodeId)?.answerMs ?? 0) : clock.nowMs() - askedMs
        nodes.set(nodeId, this.#take(node, report, answerMs))
        return report.shards.length
      } catch (error) {
        signal.throwIfAborted()
        log.debug({ err: error, node: nodeId }, 'node does not report its load')
        if (clock.nowMs() - askedMs >= ASKED_MS_MAX / 2) late.set(nodeId, { syncMs: 0, answerMs: ASKED_MS_MAX })
        return 0
      }
    }
    for (let at = 0; at < up.length; at += NODES_AT_ONCE) {
      const askedMs = clock.nowMs()
      const shards = await Promise.all(up.slice(at, at + NODES_AT_ONCE).map(hear))
      const yieldMs = isLargeRegion(up.length) ? PAUSE_PER_ANSWER * (clock.nowMs() - askedMs) : 0
      await clock.sleep(NODE_MS * shards.length + SHARD_MS * sum(shards) + yieldMs, signal)
    }
    // A shard may be missing once, while its leader changes.
    this.#shards.forgetBefore(this.#beganMs)
    this.#beganMs = beganMs
    this.#nodes = nodes
    // A node is compared only with those of the same server. Otherwise a busy server would make all its nodes look slow.
    const groups = Map.groupBy(up, (node) => askerOf?.(node)).values()
    const speedOf = ({ nodeId }: NodeRecord): [NodeId, NodeSpeed][] => {
      const speed = late.get(nodeId) ?? nodes.get(nodeId)
      return speed === undefined ? [] : [[nodeId, speed]]
    }
    this.#slowness = new Map(groups.flatMap((group) => slownessAfter(this.#slowness, new Map(group.flatMap(speedOf)))))
  }

  #take({ nodeId, nodeEpoch }: NodeRecord, { shards, cpuMs, syncMs }: GetLoadResponse, answerMs: number): NodeFigures {
    const { view, clock, isNotable } = this.#options
    const atMs = clock.nowMs()
    const source = `${nodeId} ${nodeEpoch}`
    const loads = shards.flatMap((counts) => {
      // A node speaks only for the shards that it leads.
      const id = counts.shardId as ShardId
      const found = view.locate(id)
      if (found === undefined || leaderAt(found.stored.page, found.index) !== nodeId) return []
      const load = loadAfter(this.#shards.get(id), { counts, source, atMs })
      this.#shards.set(id, load, isNotable(load, found.stored.page))
      return load
    })
    const before = this.#nodes.get(nodeId)
    return {
      atMs,
      syncMs,
      answerMs,
      cpuMs,
      cores: before === undefined ? 0 : Math.max(0, cpuMs - before.cpuMs) / (atMs - before.atMs),
      requestsPerS: sum(loads.map(({ requestsPerS }) => requestsPerS)),
      bytes: sum(loads.map(({ counts }) => counts.bytes)),
    }
  }
}
