import { StopLeases } from '@meridian/agent'
import { silentLogger as log } from '@meridian/loop'
import { StopNoticeServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { nodeId } from '@meridian/topology'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import { pairOf } from './keyed-node.ts'
import type { KeyedNode, NodeLife } from './keyed-node.ts'

const RENEW_EVERY_MS = 500

export type FenceFlaw = 'never shortens' | 'ends the stop first' | 'opens without a copy'

/**
 * The fence of a keyed node with one range. It keeps its lease when the node ends, as a database does. The node has the real
 * code of planned stops. Of copies it knows only whether there is one: the simulation of the agent has the rest.
 */
export class SimFence {
  /** In true time. */
  #untilMs = 0
  #stops: StopLeases | undefined
  readonly #sim: SimCluster
  readonly #node: KeyedNode
  readonly #holders: Set<string>
  readonly #flaw: FenceFlaw | undefined

  /** @param holders the nodes with a complete copy; all fences share it */
  constructor(sim: SimCluster, node: KeyedNode, holders: Set<string>, flaw?: FenceFlaw) {
    this.#sim = sim
    this.#node = node
    this.#holders = holders
    this.#flaw = flaw
    node.onLife = (life) => this.#begin(life)
  }

  get isOpen(): boolean {
    return this.#untilMs > this.#sim.nowMs
  }

  /** What the node does at SIGTERM, before it ends. */
  async leave(): Promise<void> {
    await this.#stops?.begin('node')
  }

  #begin({ life, pool, servers, leases, epoch, led }: NodeLife): Service[] {
    const { clock } = life
    const { name, shards } = this.#node
    const passOn = (): boolean => {
      const [shard] = led()
      const mayOpen = this.#holders.has(name) || this.#flaw === 'opens without a copy'
      if (shard === undefined || shard.freezeOperation !== '' || !mayOpen) {
        const isKept =
          shards.size === 0 || [...shards.values()].some((it) => it.role === 'owner' && !it.freezeOperation)
        if (!isKept) this.#untilMs = 0
        // Its rows stand still now, so an owner without a copy can fetch them.
        if (!isKept && this.#holders.has(name))
          for (const { nodes } of this.#sim.plans) this.#holders.add(nodes[0] ?? '')
        return !isKept
      }
      const leftMs = Math.max(leases.validUntil(pairOf(shard)), stops.validUntil(pairOf(shard))) - clock.nowMs()
      if (leftMs <= 0) return false
      const isSole = this.#holders.size === 1 && shard.learners.length === 0
      const untilMs = isSole ? Infinity : this.#sim.nowMs + leftMs
      const keeps =
        this.#flaw === 'never shortens' || (this.#flaw === 'ends the stop first' && this.#untilMs < Infinity)
      this.#untilMs = Math.max(untilMs, keeps ? this.#untilMs : 0)
      for (const learner of shard.learners) this.#holders.add(learner.nodeId)
      return true
    }
    let count = 0
    const stops: StopLeases = new StopLeases({
      nodeId: nodeId(name),
      epoch,
      fence: 'fence',
      newId: () => `${life.number}x${++count}`,
      pool,
      servers,
      ledPairs: () => led().map(pairOf),
      isLeased: () => shards.size > 0 && led().every((shard) => leases.check(pairOf(shard), clock.nowMs())),
      passOn: () => Promise.resolve(passOn()),
      clock,
      log,
    })
    this.#stops = stops
    const renew = async (): Promise<void> => {
      for (; ; await clock.sleep(RENEW_EVERY_MS)) passOn()
    }
    Promise.all([renew(), stops.run(new AbortController().signal)]).catch((error: unknown) =>
      this.#sim.fail(name, 'fence', error),
    )
    return [implement(StopNoticeServiceDefinition, { announceStop: () => stops.begin('server').then(() => ({})) })]
  }
}
