import { fromWireToken } from '@meridian/protocol'
import type { Barrier, ShardPosition } from '@meridian/protocol'
import { compareTokens } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { holds, within } from '../../src/db/key-sets.ts'
import { hasStream, isAheadOf } from '../../src/stored/state-queries.ts'
import { heldForHome } from '../../src/streams/home/home-progress.ts'
import { isReadyToLead } from '../../src/streams/plan/readiness.ts'
import { barriersOf } from '../../src/streams/positions.ts'
import { compare } from './comparer.ts'
import type { Database } from './database.ts'
import { TRANSFER } from './ranges.ts'
import type { Range } from './ranges.ts'
import type { World } from './world.ts'

// Simulates the control plane's side of a transfer, the planned move of a key range to a standby. The owner freezes
// (stops writes) and reports its last position, the barrier. The range changes its owner when the target has reached
// that position.

const TRANSFER_MS_MAX = 35_000

export interface Transfer {
  readonly to: NodeId
  readonly sinceMs: number
  /** If set, the transfer stops just before its commit. */
  isHeld?: boolean
  isReached?: boolean
  barrier?: Barrier | undefined
}

export function abort({ transfers, ranges }: World, range: Range): void {
  transfers.delete(range)
  ranges.freeze(range, false)
}

/**
 * Whether the target has passed the checks before the freeze, as in `Comparer.forTransfer`. A target that is ahead of a
 * restored owner is not compared.
 */
function hasPassed(world: World, target: Database, range: Range): boolean {
  const facts = world.agents.get(target.node)?.facts()
  const assignment = facts?.assignments.find(({ shard }) => shard === range.shard)
  const copies = within(target.copies, range).filter(hasStream)
  const [first] = copies
  if (
    !facts ||
    !assignment ||
    !first ||
    !holds(
      copies.filter(({ stream }) => stream === first.stream),
      range,
    )
  )
    return false
  if (isAheadOf(facts.local, first, facts.peers.get(first.source))) return true
  const isExcused = world.mutant.flaw === 'ready unseen' && typeof facts.peers.get(first.source) !== 'object'
  if (!(isExcused || isReadyToLead(facts, assignment)) || !compare(world, target, first.stream, copies)) return false
  return world.position(target.node, range)?.installing === false
}

/** Whether the target must still wait for global rows, which all tenants read. */
function isHeldForHome({ agents }: World, target: Database, range: Range, position: ShardPosition): boolean {
  const facts = agents.get(target.node)?.facts()
  const assignment = facts?.assignments.find(({ shard }) => shard === range.shard)
  return facts !== undefined && assignment !== undefined && heldForHome(facts, assignment, position) !== undefined
}

/** Advances a transfer by one tick, through its stages: compare, freeze, wait for the barrier, commit. */
export function drive(world: World, range: Range, transfer: Transfer): void {
  if (world.clock.nowMs - transfer.sinceMs > TRANSFER_MS_MAX) return abort(world, range)
  const [source, target] = [world.database(range.owner), world.database(transfer.to)]
  const [position, leader] = [world.position(target.node, range), world.agents.get(source.node)]
  if (position === undefined || position.installing || position.obstacle !== undefined) return
  if (isHeldForHome(world, target, range, position)) return
  if (!range.isFrozen)
    return world.ranges.freeze(range, !!world.position(source.node, range) && hasPassed(world, target, range))
  if (leader && !source.isCut && leader.assignments?.some((it) => it.shard === range.shard && it.epoch === range.epoch))
    transfer.barrier ??= barriersOf(leader.facts(), TRANSFER, new Set([range.shard]))[0]
  const { barrier } = transfer
  if (barrier === undefined || position.lastIndex < barrier.index) return
  if (compareTokens(fromWireToken(position.lastToken), fromWireToken(barrier.token)) < 0) return
  if (source.observe().standing === 'resumed') world.ledger.checkHas(target, source.rowsOf(range), 'after a transfer')
  if (!transfer.isReached && world.ledger.isIntact) world.home.checkReached(target, range, world.ledger)
  transfer.isReached = true
  if (!transfer.isHeld) world.move(range, target.node)
}
