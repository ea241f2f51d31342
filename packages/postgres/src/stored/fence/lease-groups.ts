// Each shard (a range of tenants) may be written until the end of its lease, which triggers read from a sequence. A
// database can have thousands of shards, so they share a fixed number of sequences. The shards of one sequence are a group.
//
// Sharing must never extend a lease, or two databases could write one tenant. Example: leases with 8 s and 9 s left share a
// sequence that ends in 8 s, while one with 1 s left gets another, so that it does not stop the first two.

/** How many sequences hold leases. Shards whose leases end at about the same time share one, which has the earliest end. */
export const LEASES = 32
/** The number of an extra sequence with the earliest end of all groups. That end is safe for a shard of any group. */
export const EARLIEST = 0

/** A shard may lose this much of its lease to its group. */
const SLACK_MS = 100
/** While this much is left, a shard may lose up to a third of its lease, because a later renewal regroups it in time. */
const AMPLE_MS = 3_000

export interface Leased {
  /** The number of the shard's present group. Undefined if it has none yet. */
  readonly lease: number | undefined
  readonly untilMs: number
}

interface Group {
  readonly lease: number
  earliestMs: number
  latestMs: number
}

export interface LeaseGroups<T> {
  /** The end of each group's lease. It is never after that of a member. */
  readonly ends: ReadonlyMap<number, number>
  /** The shards that change their group, with the new group. They are kept few, because each needs an update of its row. */
  readonly moved: ReadonlyMap<T, number>
}

/** Assigns shards to groups, at each renewal of the leases. A shard stays in its group if it still fits there. */
export function groupLeases<T extends Leased>(shards: readonly T[], nowMs: number): LeaseGroups<T> {
  const mayShare = (earliestMs: number, latestMs: number): boolean => {
    const [least, most] = [Math.max(0, earliestMs - nowMs), latestMs - nowMs]
    return most - least <= SLACK_MS || (least >= AMPLE_MS && least * 1.5 >= most)
  }
  const canJoin = (group: Group, ms: number): boolean =>
    mayShare(Math.min(group.earliestMs, ms), Math.max(group.latestMs, ms))
  const before = Map.groupBy(shards, ({ lease }) => lease)
  const unusedSequences = Array.from({ length: LEASES }, (_, at) => at + 1).filter((lease) => !before.has(lease))
  const groups: Group[] = []
  const addGroup = (lease: number | undefined, ms: number): Group | undefined =>
    lease === undefined ? undefined : groups[groups.push({ lease, earliestMs: ms, latestMs: ms }) - 1]

  const ungrouped: T[] = []
  for (const [lease, members] of [...before].toSorted(([, a], [, b]) => b.length - a.length)) {
    // Leaving a group can fail running transactions, so the group stays with the members whose leases still run.
    const leased = members.filter(({ untilMs }) => untilMs > nowMs)
    const ends = Float64Array.from(leased.length > 0 ? leased : members, ({ untilMs }) => untilMs).toSorted()
    const medianMs = ends[ends.length >> 1] ?? 0
    // When sequences run short, dissolve a group whose members a larger group can take.
    const shouldDissolve = unusedSequences.length < LEASES / 2 && groups.some((larger) => canJoin(larger, medianMs))
    const group = shouldDissolve ? undefined : addGroup(lease, medianMs)
    for (const member of members) {
      if (group !== undefined && canJoin(group, member.untilMs)) widen(group, member.untilMs)
      else ungrouped.push(member)
    }
  }

  // Place the other shards: in a group with a similar end, else in a new group, else in one that shortens a lease.
  const moved = new Map<T, number>()
  for (const shard of ungrouped.toSorted((a, b) => a.untilMs - b.untilMs)) {
    const { untilMs } = shard
    const group =
      groups.find((each) => canJoin(each, untilMs)) ??
      addGroup(unusedSequences.shift(), untilMs) ??
      nextBelow(groups, untilMs)
    widen(group, untilMs)
    if (group.lease !== shard.lease) moved.set(shard, group.lease)
  }
  return { ends: new Map(groups.map(({ lease, earliestMs }) => [lease, earliestMs])), moved }
}

function widen(group: Group, untilMs: number): void {
  group.earliestMs = Math.min(group.earliestMs, untilMs)
  group.latestMs = Math.max(group.latestMs, untilMs)
}

/** The group that ends last but not after `untilMs`, or else the group that ends first. */
const nextBelow = (groups: readonly Group[], untilMs: number): Group =>
  groups
    .toSorted((a, b) => a.earliestMs - b.earliestMs)
    .reduce((best, each) => (each.earliestMs <= untilMs ? each : best))
