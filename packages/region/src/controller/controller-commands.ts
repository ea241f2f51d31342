import { LinkedAbort, withTimeLimit } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import {
  canGetReplicas,
  checkFitToLead,
  chooseLeader,
  compareTokens,
  encodeNode,
  factsOf,
  fitToLead,
  inability,
  invalidField,
  MeridianError,
  nodeCan,
  nodeKey,
  nodesById,
  nodesIn,
  shardAt,
  shardToken,
} from '@meridian/topology'
import type { InPool, NodeDuty, NodeId, RegionId, ShardId } from '@meridian/topology'
import type { ControllerEvent } from './controller-core.ts'
import type { Journal } from '../explain/recent-decisions.ts'
import type { NodeHoldings } from '../pages/shard-counts.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import { vacate } from '../pages/page-leaders.ts'
import type { PageTxn } from '../pages/page-world.ts'
import type { RegionView, StoredNode } from '../region-view.ts'
import type { TermWriter } from './term-writer.ts'
import type { Turns } from './turns.ts'

export interface ControllerCommandsOptions {
  readonly region: RegionId
  readonly view: RegionView
  readonly ranges: OwnedRanges
  /** W_N, ms: how long to wait for a node that may still hold a lease. */
  readonly nodeWaitMs: () => number
  readonly clock: Clock
  readonly writer: TermWriter
  readonly turns: Turns
  /** Aborts when the leadership is over. */
  readonly ended: AbortSignal
  readonly tell: (event: ControllerEvent) => void
  readonly journal: Journal
  /** Starts the next round now. */
  readonly ring: () => void
}

/** Time that a hand-over may take in addition to W_N: two commits, and the views that apply them. */
const HAND_OVER_SLACK_MS = 5000

/** Why something was done that no rule asked for. */
const ASKED = 'somebody asked for it'

/** Requests of people and other servers to the controller. They run one at a time, between its rounds (see `Turns`). */
export class ControllerCommands {
  readonly #options: ControllerCommandsOptions

  constructor(options: ControllerCommandsOptions) {
    this.#options = options
  }

  /**
   * Moves the leader of a shard to `target`, or to the best other replica. If the old leader is alive, this takes two
   * commits. After the first, the shard has no leader (epoch + 1). After the second, the target leads (epoch + 2). The
   * second one waits until the old leader answers no lease reads any more (R6).
   *
   * @param why for the journal
   * @throws MeridianError OUTCOME_UNKNOWN if the second commit was not seen in time. It will still follow.
   */
  async handOver(id: ShardId, target: NodeId | undefined, signal: AbortSignal, why = ASKED): Promise<void> {
    const { view, clock, nodeWaitMs, turns, writer, tell, ring, ended, journal } = this.#options
    // The token under which the shard has no leader; undefined if there is nothing to do.
    const nobodys = await turns.take(signal, async (either) => {
      const found = view.shard(id)
      if (found === undefined) throw new MeridianError('SHARD_UNKNOWN', `No page here has shard ${id}.`)
      const { stored, shard } = found
      if (stored.page.role === 'standby') {
        throw new MeridianError(
          'NOT_OWNER_REGION',
          `Shard ${id} is led by another region; this one holds a standby copy.`,
        )
      }
      const nodes = view.nodeRecords()
      const leader = shard.status === 'assigned' ? shard.leader : undefined
      const range = this.#options.ranges.get(stored.page.rangeId) ?? stored.page
      const fit = fitToLead(shard.replicas, nodesById(nodes), range)
      // A draining node leads only if a shard has lost its leader.
      const chosen = target ?? chooseLeader(fit, nodes.filter(canGetReplicas), view.load, leader)?.nodeId
      const node = chosen && view.nodes.get(chosen)?.node
      if (chosen === undefined)
        throw new MeridianError(
          'NOT_ENOUGH_NODES',
          `Shard ${id} has no other replica that serves${fit.length < shard.replicas.length ? ' and has its schema version' : ''}.`,
        )
      if (node === undefined) throw new MeridianError('NODE_UNKNOWN', `There is no node ${chosen}.`)
      if (!shard.replicas.includes(chosen)) {
        throw invalidField('target', `Node ${chosen} is no replica of shard ${id}.`)
      }
      if (!canGetReplicas(node))
        throw new MeridianError('UNAVAILABLE', `Node ${chosen} is ${node.status === 'up' ? node.duty : node.status}.`)
      if (shard.status === 'assigned' && leader === chosen && shard.leaderNodeEpoch === node.nodeEpoch) return undefined
      checkFitToLead(shard, chosen, nodesById(nodes), range)
      const vacant = shard.status === 'assigned' ? vacate(stored.page, found.index) : stored.page
      const token = shardToken(vacant, shardAt(vacant, found.index))
      tell({ kind: 'leader-requested', shardId: id, leaderRequest: { target: chosen, token } })
      if (shard.status === 'assigned') {
        const txn: PageTxn = {
          purpose: 'lead',
          why,
          expects: new Map([[stored.page.rangeId, stored.modRevision]]),
          puts: [vacant],
          deletes: [],
          shards: 1,
        }
        if (!(await writer.writePages(txn, either)))
          throw new MeridianError('RANGE_BUSY', `Shard ${id} changed just now.`)
      }
      const nodesOf = leader === undefined ? [chosen] : [leader, chosen]
      journal.note({ shardId: id, nodes: nodesOf }, `leadership of shard ${id}: ${nodesOf.join(' -> ')}`, why)
      ring()
      return token
    })
    if (nobodys === undefined) return
    // The view may still show the old leader, under a lower token.
    const isLed = (): boolean => {
      const found = view.shard(id)
      if (found === undefined || found.shard.status !== 'assigned') return false
      return compareTokens(shardToken(found.stored.page, found.shard), nobodys) > 0
    }
    using either = new LinkedAbort(signal, ended)
    try {
      await withTimeLimit(clock, nodeWaitMs() + HAND_OVER_SLACK_MS, (over) => view.seen(over, isLed), either.signal)
    } catch (cause) {
      throw new MeridianError('OUTCOME_UNKNOWN', `The new leader of shard ${id} was not seen in time.`, { cause })
    }
  }

  /**
   * Sets the duty of a node. The controller then moves leaders and replicas step by step (R16). Repeating the call
   * changes nothing.
   *
   * @param forced decommission the node even if it holds replicas: they count as lost, and are made anew elsewhere
   * @returns the numbers of shards that the node leads and holds now
   * @throws MeridianError NODE_UNKNOWN; NODE_DECOMMISSIONED; NOT_ENOUGH_NODES if the other nodes could not take over
   *   its shards; NODE_BUSY for a decommission without `forced` while the node holds replicas
   */
  setDuty(id: NodeId, duty: NodeDuty, forced: boolean, signal: AbortSignal): Promise<NodeHoldings> {
    const { view, writer, turns, ring, journal } = this.#options
    return turns.take(signal, async (either) => {
      const { node, modRevision } = this.checkDuty(id, duty, forced)
      const holdings = view.counts.holdings(id)
      if (node.duty === duty) return holdings
      const guards = [{ kind: 'mod-revision' as const, key: nodeKey(id), equals: modRevision }]
      const put = { kind: 'put' as const, key: nodeKey(id), value: encodeNode({ ...node, duty }) }
      if (!(await writer.commit(guards, [put], either)))
        throw new MeridianError('UNAVAILABLE', `The record of node ${id} changed just now.`)
      journal.note({ nodes: [id] }, `duty of node ${id}: ${node.duty} -> ${duty}`, ASKED)
      ring()
      return holdings
    })
  }

  /** Changes nothing. @returns the node as it is @throws MeridianError as `setDuty` */
  checkDuty(id: NodeId, duty: NodeDuty, forced: boolean): StoredNode {
    const { view } = this.#options
    const stored = view.nodes.get(id)
    if (stored === undefined) throw new MeridianError('NODE_UNKNOWN', `There is no node ${id}.`)
    const { node } = stored
    const holdings = view.counts.holdings(id)
    if (node.duty === duty) return stored
    if (node.duty === 'decommissioned')
      throw new MeridianError('NODE_DECOMMISSIONED', `Node ${id} was decommissioned. This cannot be undone.`)
    const isRelieved = duty === 'draining' || duty === 'leaving'
    if (isRelieved && holdings.led > 0 && !nodeCan(node, 'replicas')) throw inability(node, 'replicas')
    const others = nodesIn(view.nodeRecords(), node).filter(
      (other) => other.nodeId !== id && canGetReplicas(other),
    ).length
    // The last node of a named pool may go once the pool's ranges have left the region.
    const isSpare = node.pool !== undefined && holdings.held === 0
    const needed = !isRelieved || isSpare ? 0 : duty === 'draining' ? 1 : mostReplicas(this.#options, node)
    if (others < needed) {
      throw new MeridianError('NOT_ENOUGH_NODES', `At least ${needed} other nodes must serve; ${others} do.`, {
        details: { needed: String(needed), up: String(others) },
      })
    }
    if (duty === 'decommissioned' && holdings.held > 0 && !forced) {
      throw new MeridianError(
        'NODE_BUSY',
        `Node ${id} still holds ${holdings.held} replicas. Wait until they have moved.`,
        {
          details: { held: String(holdings.held) },
        },
      )
    }
    return stored
  }
}

/** The highest number of replicas that a shard of the pool has here. */
function mostReplicas({ view, ranges }: ControllerCommandsOptions, { pool }: InPool): number {
  const own = [...view.pages.values()].filter(({ page }) => ranges.get(page.rangeId)?.pool === pool)
  return Math.max(1, ...own.flatMap(({ page }) => [...factsOf(page).replicaCounts]))
}
