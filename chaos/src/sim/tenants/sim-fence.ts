import { EndlessKeys, recordEndlessKeys, StopLeases } from '@meridian/agent'
import { silentLogger as log } from '@meridian/loop'
import { StopNoticeServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { EVERY_KEY, nodeId } from '@meridian/topology'
import { KEYSPACE } from '../cluster/plan.ts'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import { pairOf } from './keyed-node.ts'
import type { KeyedNode, NodeLife } from './keyed-node.ts'

const RENEW_EVERY_MS = 500

export type FenceFlaw = 'never shortens' | 'ends the stop first'

/**
 * The fence of a keyed node with one range. It keeps its lease when the node ends, as a database does. The node has the real
 * code of planned stops and endless leases. It always has a copy to open, as if a backup had brought one back.
 */
export class SimFence {
  /** In true time. */
  #untilMs = 0
  #stops: StopLeases | undefined
  readonly #sim: SimCluster
  readonly #node: KeyedNode
  readonly #flaw: FenceFlaw | undefined

  constructor(sim: SimCluster, node: KeyedNode, flaw?: FenceFlaw) {
    this.#sim = sim
    this.#node = node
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
    const endless = new EndlessKeys()
    if (this.#untilMs === Infinity) endless.grant([EVERY_KEY])
    const passOn = (): boolean => {
      const [shard] = led()
      if (shard === undefined || shard.freezeOperation !== '') {
        const isKept =
          shards.size === 0 || [...shards.values()].some((it) => it.role === 'owner' && !it.freezeOperation)
        if (!isKept) this.#untilMs = 0
        return !isKept
      }
      const leftMs = Math.max(leases.validUntil(pairOf(shard)), stops.validUntil(pairOf(shard))) - clock.nowMs()
      if (leftMs <= 0) return false
      const untilMs = endless.has(EVERY_KEY) ? Infinity : this.#sim.nowMs + leftMs
      const keeps =
        this.#flaw === 'never shortens' || (this.#flaw === 'ends the stop first' && this.#untilMs < Infinity)
      this.#untilMs = Math.max(untilMs, keeps ? this.#untilMs : 0)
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
    const { signal } = new AbortController()
    const shorten = (): Promise<boolean> => Promise.resolve(passOn())
    const record = { nodeId: nodeId(name), epoch, keyspace: KEYSPACE, pool, servers, shorten, clock, log }
    Promise.all([renew(), stops.run(signal), recordEndlessKeys(endless, record, signal)]).catch((error: unknown) =>
      this.#sim.fail(name, 'fence', error),
    )
    return [implement(StopNoticeServiceDefinition, { announceStop: () => stops.begin('server').then(() => ({})) })]
  }
}
