import type { RegionId } from '../ids.ts'
import { formatPlace } from '../keys/integer-key.ts'
import { rangesOverlap } from '../keys/key.ts'
import type { Key } from '../keys/key.ts'
import { counted } from '../text/figures.ts'
import { holderOf, named, OWNERSHIP_BATCH_MAX, refuse } from './ownership-rules.ts'
import type { OnRanges, OwnershipChange, OwnershipContext } from './ownership-rules.ts'
import { rangeIsOpen } from './range-descriptor.ts'
import type { RangeDescriptor } from './range-descriptor.ts'
import type { RangeMap } from './range-map.ts'
import { allowedRegions, checkResidency, forbiddenRegions, mayHold, sameResidency } from './residency.ts'

/** Sets or clears one rule. It moves nothing, so it is refused while an owner or standby would break it. */
export interface SetResidencyCommand extends OnRanges {
  readonly kind: 'set-residency'
  /** A key of the range whose own rule changes. Absent: the rule of the keyspace. */
  readonly key?: Key
  /** From `residencyRule`. Absent: no rule. */
  readonly regions?: readonly RegionId[]
}

/** Ranges for which a refusal says what to move. */
const ADVISED_MAX = 3

/** All ranges that the command changes, with their new rules. @throws MeridianError RESIDENCY_VIOLATION, INVALID_ARGUMENT */
export function withResidency(map: RangeMap, { keyspace, key, regions }: SetResidencyCommand): RangeDescriptor[] {
  const field = key === undefined ? 'keyspaceResidency' : 'residency'
  const changed = (key === undefined ? map.list(keyspace) : [holderOf(map, keyspace, key)]).flatMap((range) => {
    const { [field]: _, ...others } = range
    const next: RangeDescriptor = { ...others, ...(regions && { [field]: regions }) }
    return sameResidency(range, next) ? [] : [next]
  })
  const homeless = changed.find((range) => allowedRegions(range)?.length === 0)
  if (homeless !== undefined) {
    const [own, shared] = [homeless.residency?.join(', '), homeless.keyspaceResidency?.join(', ')]
    refuse('INVALID_ARGUMENT', `no region is left for ${named(homeless)}: it allows ${own}, and its keyspace ${shared}`)
  }
  const broken = changed.filter((range) => forbiddenRegions(range).length > 0)
  if (broken.length === 0) return changed
  const steps = broken.slice(0, ADVISED_MAX).flatMap(movesFirst)
  const more = broken.length > ADVISED_MAX ? `; and the same for ${broken.length - ADVISED_MAX} more` : ''
  const forbidden = [...new Set(broken.flatMap(forbiddenRegions))].toSorted()
  const whole =
    key === undefined
      ? ''
      : '. That is for the whole range: split it first if you mean one tenant, or on PostgreSQL use meridian tenant restrict'
  return refuse(
    'RESIDENCY_VIOLATION',
    `the rule forbids ${forbidden.join(', ')}, with copies of ${counted(broken.length, 'range')}. First: ${steps.join('; then: ')}${more}${whole}`,
    { keyspace, ranges: String(broken.length), forbidden: forbidden.join() },
  )
}

/** The commands that bring a range within its rules. */
function movesFirst(range: RangeDescriptor): string[] {
  const path = formatPlace(range)
  const lawful = [range.owner, ...range.standbys].filter((region) => mayHold(range, region))
  const [owner = allowedRegions(range)?.[0], ...standbys] = lawful
  const kept = `--standbys ${standbys.join() || 'none'}`
  if (!rangeIsOpen(range)) return [`meridian range assign ${path} --to ${owner} ${kept}`]
  return [
    ...(range.status === 'active' ? [] : [`meridian ops wait ${range.operation}`]),
    ...(owner === range.owner ? [] : [`meridian range transfer ${path} --to ${owner}`]),
    `meridian replication set ${path} ${kept}`,
  ]
}

/** Changes at most one batch of ranges. Repeat it until it changes fewer. */
export function setResidency(map: RangeMap, command: SetResidencyCommand, context: OwnershipContext): OwnershipChange {
  const batch = withResidency(map, command).slice(0, OWNERSHIP_BATCH_MAX)
  const puts = batch.map((range) => {
    // A transfer or merge that is under way knows its range by the operation.
    const isCarried = range.status === 'moving' || range.status === 'frozen'
    return { ...range, operation: isCarried ? range.operation : context.operation, stamp: context.stamp }
  })
  const touched = batch.map(({ keyspace, start }) => holderOf(map, keyspace, start))
  return { ok: true, puts, removes: [], touched, nextRangeId: context.nextRangeId }
}

/**
 * The last step of every decision. It refuses a range outside its rules (T13), and notes the regions that a range leaves.
 *
 * @throws MeridianError RESIDENCY_VIOLATION
 */
export function keepingResidency(change: OwnershipChange, { stamp }: OwnershipContext): OwnershipChange {
  const puts = change.puts.map((put): RangeDescriptor => {
    checkResidency(put)
    const left = new Map<RegionId, number>()
    for (const before of change.touched.filter((range) => rangesOverlap(range, put))) {
      for (const { region, untilMs } of before.formerRegions ?? [])
        left.set(region, Math.max(untilMs, left.get(region) ?? 0))
      if (rangeIsOpen(before)) for (const region of [before.owner, ...before.standbys]) left.set(region, stamp.wallMs)
    }
    // A vacant range has no copies in its regions, so they stay in the list.
    if (rangeIsOpen(put)) for (const region of [put.owner, ...put.standbys]) left.delete(region)
    const { formerRegions: _, ...others } = put
    if (left.size === 0) return others
    return { ...others, formerRegions: [...left].map(([region, untilMs]) => ({ region, untilMs })) }
  })
  return { ...change, puts }
}
