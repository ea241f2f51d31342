/** How many sequences hold leases. Shards whose leases end at about the same time share one, which has the earliest end. */
export const LEASES = 32
/** One more sequence has the earliest end of all groups. It holds for a shard in whichever group it is. */
export const EARLIEST = 0

/** A shard may lose this much of its lease to its group. */
const SLACK_MS = 100
/** Or up to a third, while this much is left: a later renewal parts them in time. */
const AMPLE_MS = 3_000

export interface Leased {
  /** Its group so far. */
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
  /** Those who get another group. They are few, because each is a change of the fence. */
  readonly moved: ReadonlyMap<T, number>
}

export function groupLeases<T extends Leased>(shards: readonly T[], nowMs: number): LeaseGroups<T> {
  const mayShare = (earliestMs: number, latestMs: number): boolean => {
    const [least, most] = [Math.max(0, earliestMs - nowMs), latestMs - nowMs]
    return most - least <= SLACK_MS || (least >= AMPLE_MS && least * 1.5 >= most)
  }
  const fits = (group: Group, ms: number): boolean =>
    mayShare(Math.min(group.earliestMs, ms), Math.max(group.latestMs, ms))
  const before = Map.groupBy(shards, ({ lease }) => lease)
  const free = Array.from({ length: LEASES }, (_, at) => at + 1).filter((lease) => !before.has(lease))
  const groups: Group[] = []
  const found = (lease: number | undefined, ms: number): Group | undefined =>
    lease === undefined ? undefined : groups[groups.push({ lease, earliestMs: ms, latestMs: ms }) - 1]

  const strays: T[] = []
  for (const [lease, members] of [...before].toSorted(([, a], [, b]) => b.length - a.length)) {
    // Leaving a group can fail running transactions, so it stays with those who have a lease.
    const leased = members.filter(({ untilMs }) => untilMs > nowMs)
    const ends = Float64Array.from(leased.length > 0 ? leased : members, ({ untilMs }) => untilMs).toSorted()
    const medianMs = ends[ends.length >> 1] ?? 0
    const isSpare = free.length < LEASES / 2 && groups.some((larger) => fits(larger, medianMs))
    const group = isSpare ? undefined : found(lease, medianMs)
    for (const member of members) {
      if (group !== undefined && fits(group, member.untilMs)) widen(group, member.untilMs)
      else strays.push(member)
    }
  }

  const moved = new Map<T, number>()
  for (const stray of strays.toSorted((a, b) => a.untilMs - b.untilMs)) {
    const { untilMs } = stray
    const group =
      groups.find((each) => fits(each, untilMs)) ?? found(free.shift(), untilMs) ?? nextBelow(groups, untilMs)
    widen(group, untilMs)
    if (group.lease !== stray.lease) moved.set(stray, group.lease)
  }
  return { ends: new Map(groups.map(({ lease, earliestMs }) => [lease, earliestMs])), moved }
}

function widen(group: Group, untilMs: number): void {
  group.earliestMs = Math.min(group.earliestMs, untilMs)
  group.latestMs = Math.max(group.latestMs, untilMs)
}

/** The lowest, if none is below. */
const nextBelow = (groups: readonly Group[], untilMs: number): Group =>
  groups
    .toSorted((a, b) => a.earliestMs - b.earliestMs)
    .reduce((best, each) => (each.earliestMs <= untilMs ? each : best))
