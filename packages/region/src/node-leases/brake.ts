import { isPartition } from '@meridian/topology'
import type { NodeId, ZoneId } from '@meridian/topology'
import { isInGrace, noteReturns } from './recovery.ts'
import type { Recovery } from './recovery.ts'

/**
 * The brake on mass failover: it prevents that many nodes are declared dead at once (safety 4.9). If many nodes fall
 * silent within one W_N, the usual cause is a partition or a fault of this server, not their death. Declaring them dead
 * would make the outage worse. The loss of a whole zone is one failure, so its nodes are declared dead together.
 */
export interface Brake {
  /** Since when the brake is on, when the next node may be declared dead, and whether it holds a partition. Undefined: it is off. */
  readonly on: { readonly sinceMs: number; readonly nextMs: number; readonly isHolding?: boolean } | undefined
  /** Nodes that were declared dead within the last W_N, oldest first. */
  readonly fallen: readonly { readonly atMs: number; readonly zone: ZoneId }[]
  /** Set while the brake is on or a partition begins, and during the grace period after it. */
  readonly recovery?: Recovery
}

export const BRAKE_OFF: Brake = { on: undefined, fallen: [] }

/**
 * After this time, ms, the brake lets all silent nodes be declared dead, because it cannot tell them from dead ones. It covers a
 * partition of a minute, and the time that the first nodes need to return.
 */
const BRAKE_MS_MAX = 70_000
/** Fewer nodes may well be one machine. They are not held, because their small region would fail over a minute later. */
const HELD_NODES_MIN = 5

export interface ZonedNode {
  readonly nodeId: NodeId
  readonly zone: ZoneId
}

export interface BrakeSight {
  readonly nowMs: number
  /** Silent for W_N, longest silence first. */
  readonly silent: readonly ZonedNode[]
  /**
   * The nodes that have missed a renewal, including the silent ones. Nodes that are cut off together become silent one after
   * another, because each renewed at another time. Only this list shows the size of the fault when the first of them does.
   */
  readonly missing: readonly ZonedNode[]
  /** Nodes that are not declared dead, including the silent ones. */
  readonly up: readonly ZonedNode[]
  readonly waitMs: number
  /** While the brake is on, one node may be declared dead per this time, ms. It is also the length of a grace period. */
  readonly slowStartEveryMs: number
  /** How many nodes can be declared dead at once. */
  readonly most: number
}

/**
 * The new state of the brake, and the nodes that may be declared dead now. "Lost" means missing, or declared dead within
 * the last W_N.
 *
 * - While missing nodes are returning, none is declared dead: see `recovery.ts`.
 * - If half of all nodes are lost, this is a partition, and the brake is on for all of them. If they are at least five, it
 *   holds them all, and the first returns do not end that.
 * - Otherwise the nodes of a lost zone are declared dead.
 * - For the other nodes, the brake is on while at least three of them and more than a tenth are lost.
 * - A brake that does not hold lets one node be declared dead per `slowStartEveryMs`.
 * - After `BRAKE_MS_MAX`, all silent nodes are declared dead.
 */
export function braked(before: Brake, sight: BrakeSight): readonly [Brake, readonly NodeId[]] {
  const { nowMs, silent, missing, up, waitMs, slowStartEveryMs, most } = sight
  const fallen = before.fallen.filter(({ atMs }) => nowMs - atMs < waitMs)
  const recovery = before.recovery && noteReturns(before.recovery, missing.length, nowMs, slowStartEveryMs)
  if (recovery?.grace !== undefined && isInGrace(recovery, nowMs)) {
    const on = { sinceMs: before.on?.sinceMs ?? nowMs, nextMs: recovery.grace.untilMs }
    return [{ on: silent.length === 0 ? undefined : on, fallen, recovery }, []]
  }
  const isHalf = isPartition(missing.length + fallen.length, up.length + fallen.length)
  const isLarge = isHalf && missing.length >= HELD_NODES_MIN
  // A partition can heal before any node is silent. Its last nodes to return need the grace period too.
  if (silent.length === 0)
    return [
      { on: undefined, fallen, ...(isLarge && { recovery: { missing: recovery?.missing ?? missing.length } }) },
      [],
    ]
  const isHolding = before.on?.isHolding === true || isLarge
  // A zone counts as lost only by its silent nodes. By then, a partition that reaches beyond the zone has shown its whole size.
  const zones = isHalf || isHolding ? new Set<ZoneId>() : lostZones([...silent, ...fallen], [...up, ...fallen])
  const outside = <T extends { readonly zone: ZoneId }>(nodes: readonly T[]): readonly T[] =>
    zones.size === 0 ? nodes : nodes.filter(({ zone }) => !zones.has(zone))
  const lost = outside(missing).length + outside(fallen).length
  const excessive = isExcessive(lost, outside(up).length + outside(fallen).length)
  const free = (excessive ? silent.filter(({ zone }) => zones.has(zone)) : silent).slice(0, most)
  const giveUp = (
    nodes: readonly ZonedNode[],
    on: Brake['on'],
    grace?: Recovery['grace'],
  ): readonly [Brake, readonly NodeId[]] => {
    const stillMissing = nodes.length === 0 && recovery ? recovery.missing : missing.length - nodes.length
    return [
      {
        on,
        fallen: [...fallen, ...nodes.map(({ zone }) => ({ atMs: nowMs, zone }))],
        ...(on && { recovery: { missing: stillMissing, ...(grace && { grace }) } }),
      },
      nodes.map(({ nodeId }) => nodeId),
    ]
  }
  if (!excessive) return giveUp(free, undefined)
  const on = before.on ?? { sinceMs: nowMs, nextMs: nowMs + slowStartEveryMs }
  const endMs = on.sinceMs + BRAKE_MS_MAX
  // The last grace period is kept, or nodes that come and go could delay each batch anew.
  if (nowMs >= endMs) return giveUp(silent.slice(0, most), on, recovery?.grace)
  // The last grace period is forgotten, so that the end of the partition gets a whole one.
  if (isHolding) return giveUp([], { ...on, nextMs: endMs, isHolding })
  if (free.length > 0) return giveUp(free, on)
  if (nowMs < on.nextMs) return giveUp([], on, recovery?.grace)
  return giveUp(silent.slice(0, 1), { ...on, nextMs: Math.min(endMs, nowMs + slowStartEveryMs) })
}

/** Whether more nodes are lost than independent failures explain, or even so many that it is a partition. */
export function isExcessive(lost: number, of: number): boolean {
  return (lost >= 3 && lost * 10 > of) || isPartition(lost, of)
}

/** Zones that lost at least nine tenths of their nodes. A few nodes that still answer do not change the verdict. */
function lostZones(
  lost: readonly { readonly zone: ZoneId }[],
  all: readonly { readonly zone: ZoneId }[],
): ReadonlySet<ZoneId> {
  const of = countByZone(all)
  return new Set(
    [...countByZone(lost)].filter(([zone, count]) => count * 10 >= (of.get(zone) ?? 0) * 9).map(([zone]) => zone),
  )
}

function countByZone(nodes: readonly { readonly zone: ZoneId }[]): ReadonlyMap<ZoneId, number> {
  const counts = new Map<ZoneId, number>()
  for (const { zone } of nodes) counts.set(zone, (counts.get(zone) ?? 0) + 1)
  return counts
}
