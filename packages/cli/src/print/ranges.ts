import { formatTimestamp } from '@meridian/hlc'
import {
  allowedRegions,
  counted,
  EMPTY_KEY,
  formatBound,
  formatKey,
  formatMs,
  loadPolicyOf,
  maxLagOf,
  rangeIsOpen,
  replicasOf,
  spreadOf,
  statedPolicy,
} from '@meridian/topology'
import type { Key, KeyspaceName, RangeDescriptor, RegionId, TakeoverPolicy } from '@meridian/topology'
import { tableLines } from './table.ts'
import type { Layout } from './table.ts'

/** The end of an interval: text for people; null in JSON when there is no end. */
export const endText = (range: Pick<RangeDescriptor, 'end' | 'integerKeys'>): string =>
  range.end === EMPTY_KEY ? '∞' : formatBound(range, range.end)
export const endJson = (end: Key): string | null => (end === EMPTY_KEY ? null : formatKey(end))

/** Null stands for no rule. */
export const residencyJson = (range: RangeDescriptor) => ({
  allowed: allowedRegions(range) ?? null,
  ofRange: range.residency ?? null,
  ofKeyspace: range.keyspaceResidency ?? null,
})

export function rangeJson(range: RangeDescriptor) {
  const { rangeId, keyspace, owner, standbys, generation, status, failover, budgetMs, operation, stamp } = range
  return {
    rangeId,
    keyspace,
    start: formatKey(range.start),
    end: endJson(range.end),
    owner,
    standbys,
    generation,
    status,
    failover,
    budgetMs,
    ...(range.maxLagMs !== undefined && { maxLagMs: range.maxLagMs }),
    ...(maxLagOf(range) === 'any' && { anyLag: true }),
    ...(range.pool !== undefined && { pool: range.pool }),
    ...(range.integerKeys === true && { integerKeys: true }),
    ...(allowedRegions(range) && { residency: residencyJson(range) }),
    ...(range.minSchema && { minSchema: range.minSchema }),
    replicas: replicasOf(range),
    spread: spreadOf(range),
    leaderZones: range.leaderZones ?? [],
    spares: range.spares ?? [],
    ...loadPolicyOf(range),
    operation,
    stamp: formatTimestamp(stamp),
  }
}

/** Ids of ranges whose shards were lost with the store of their owner. Undefined: the server is too old to tell. */
export type LostRanges = ReadonlySet<number> | undefined

export const checkedRangeJson = (range: RangeDescriptor, lost: LostRanges) => ({
  ...rangeJson(range),
  lost: lost?.has(range.rangeId) ?? null,
})

/** What to say beside ranges of which some are lost, or may be. */
export function lostNotes(lost: LostRanges): string[] {
  if (lost === undefined) return ['this server is too old to tell whether a range is lost; see: meridian region list']
  if (lost.size === 0) return []
  return [
    `${counted(lost.size, 'range')} lost with the store of a region, and not served: ` +
      'meridian region failover --even-alive if a standby has a copy; else restore a backup, or meridian range mark-lost',
  ]
}

/** `auto`, `auto, lag 30.0 s`, `auto, any lag`, or `manual 10.0 min`. */
export function policyText(policy: TakeoverPolicy): string {
  const { failover, budgetMs } = policy
  const maxLag = maxLagOf(policy)
  if (failover === 'auto' && maxLag !== undefined)
    return maxLag === 'any' ? 'auto, any lag' : `auto, lag ${formatMs(maxLag)}`
  return budgetMs === 0 ? failover : `${failover} ${formatMs(budgetMs)}`
}

/** What the policy means when the owner's region is lost. */
export function policySentence(policy: TakeoverPolicy): string {
  if (policy.failover === 'manual') {
    const budget = policy.budgetMs === 0 ? 'until its lease ends' : `for ${formatMs(policy.budgetMs)}`
    return `a person decides about a failover, and an owner that is cut off writes on ${budget}`
  }
  const maxLag = maxLagOf(policy)
  if (maxLag === undefined)
    return 'only a synchronous standby that is in step takes over by itself, which loses nothing'
  const loss =
    maxLag === 'any'
      ? 'however many acknowledged writes that loses'
      : `if that loses at most ${formatMs(maxLag)} of acknowledged writes`
  return `a standby takes over by itself, ${loss}`
}

const USUAL_POLICIES: ReadonlySet<string | undefined> = new Set(
  [statedPolicy({}), statedPolicy({ failover: 'auto' }), statedPolicy({ maxLag: 'any' })].map(policyText),
)

const STATUS_TONES = { vacant: 'faint', active: 'good', moving: 'title', frozen: 'bad' } as const

export function rangeLines(ranges: readonly RangeDescriptor[], layout: Layout, lost?: LostRanges): string[] {
  if (ranges.length === 0) return ['no ranges']
  // Usually all ranges have one policy, without a figure of their own. Then the column is left out, so that keys have more room.
  const [policy, ...others] = new Set(ranges.map(policyText))
  const anyPolicy = others.length > 0 || !USUAL_POLICIES.has(policy)
  const anyPool = ranges.some(({ pool }) => pool !== undefined)
  const anySchema = ranges.some(({ minSchema }) => minSchema !== undefined)
  return tableLines(
    [
      { title: 'range', align: 'right' },
      { title: 'keyspace', wrap: true },
      { title: 'start', wrap: true },
      { title: 'end', wrap: true },
      { title: 'owner' },
      { title: 'standbys', wrap: true },
      { title: 'gen', align: 'right' },
      { title: 'status' },
      ...(anyPolicy ? [{ title: 'failover' }] : []),
      ...(anyPool ? [{ title: 'pool' }] : []),
      ...(anySchema ? [{ title: 'min schema' }] : []),
    ],
    ranges.map((range) => [
      String(range.rangeId),
      range.keyspace,
      formatBound(range, range.start),
      endText(range),
      range.owner,
      range.standbys.join(' '),
      String(range.generation),
      lost?.has(range.rangeId) === true
        ? { text: 'lost', tone: 'bad' }
        : { text: range.status, tone: STATUS_TONES[range.status] },
      ...(anyPolicy ? [policyText(range)] : []),
      ...(anyPool ? [range.pool ?? '-'] : []),
      ...(anySchema ? [String(range.minSchema?.version ?? '-')] : []),
    ]),
    layout,
  )
}

/** Summary of one keyspace. */
export interface KeyspaceSummary {
  readonly keyspace: KeyspaceName
  readonly ranges: number
  /** Open ranges that are not lost, including those in transfer. */
  readonly active: number
  readonly vacant: number
  /** Null if that is not known. */
  readonly lost: number | null
  /** Ranges by owner. */
  readonly owners: Readonly<Record<RegionId, number>>
}

/** In order of name. */
export function summarizeKeyspaces(ranges: readonly RangeDescriptor[], lostRanges?: LostRanges): KeyspaceSummary[] {
  const groups = Map.groupBy(ranges, (range) => range.keyspace)
  return [...groups.entries()]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([keyspace, members]) => {
      const open = members.filter(rangeIsOpen).length
      const lost = lostRanges === undefined ? null : members.filter(({ rangeId }) => lostRanges.has(rangeId)).length
      const owners: Record<RegionId, number> = {}
      for (const { owner } of members) owners[owner] = (owners[owner] ?? 0) + 1
      return {
        keyspace,
        ranges: members.length,
        active: open - (lost ?? 0),
        vacant: members.length - open,
        lost,
        owners,
      }
    })
}

export function keyspaceLines(summaries: readonly KeyspaceSummary[], layout: Layout): string[] {
  if (summaries.length === 0) return ['no keyspaces; create one with: meridian keyspace create NAME --owner REGION']
  return tableLines(
    [
      { title: 'keyspace' },
      { title: 'ranges', align: 'right' },
      { title: 'active', align: 'right' },
      { title: 'vacant', align: 'right' },
      { title: 'owners', wrap: true },
    ],
    summaries.map(({ keyspace, ranges, active, vacant, owners }) => [
      keyspace,
      String(ranges),
      String(active),
      String(vacant),
      Object.entries(owners)
        .map(([owner, count]) => `${owner} ${count}`)
        .join(', '),
    ]),
    layout,
  )
}
