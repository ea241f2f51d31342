import { formatPlace, isRollingOut, isUnfinished, MeridianError, rangeIsOpen, schemaSubject } from '@meridian/topology'
import type { OwnershipChange, OwnershipCommand, RangeDescriptor, RegionId, SubjectRecord } from '@meridian/topology'

/** Why a region may not get the range because of its schema; follows the name of the region. Undefined: it may. */
export type HeirObjection = (range: RangeDescriptor, region: RegionId) => string | undefined

interface Heir {
  /** As it is before the change. */
  readonly range: RangeDescriptor
  readonly region: RegionId
}

/** The regions that a change lets serve a range that they did not serve, at once or at the end of a transfer. */
export function heirsOf(command: OwnershipCommand, { puts, touched }: OwnershipChange): Heir[] {
  return puts.flatMap((put) => {
    const range = touched.find(({ rangeId }) => rangeId === put.rangeId)
    if (range === undefined || !rangeIsOpen(put)) return []
    if (command.kind === 'begin-transfer') return { range, region: command.target }
    return range.owner === put.owner && rangeIsOpen(range) ? [] : { range, region: put.owner }
  })
}

/** Why no planned transfer of the keyspace may begin. A takeover may, because it is the lesser harm. */
export function unfinishedObstacle(subjects: ReadonlyMap<string, SubjectRecord>, keyspace: string): string | undefined {
  const subject = schemaSubject(keyspace)
  const record = subjects.get(subject)
  if (isRollingOut(record) && record?.hints['run'] !== undefined)
    return `\`schema run\` is changing the schema of ${keyspace}. Wait until it has ended`
  const isHalted = record?.state === 'halted' && record.stage === 'contract'
  if (!isHalted && !isUnfinished(record)) return undefined
  const remedy = `meridian rollout ${isHalted ? 'retry' : 'start'} ${subject}`
  return `the schema of ${keyspace} is unfinished, so its regions may differ. Finish it: ${remedy}`
}

/** The refusal of a change with an heir below the active schema version (T14). */
export function schemaRefusal(heirs: readonly Heir[], objectionTo: HeirObjection): MeridianError | undefined {
  for (const { range, region } of heirs) {
    const objection = objectionTo(range, region)
    if (objection === undefined) continue
    const { keyspace, rangeId, minSchema } = range
    return new MeridianError(
      'SCHEMA_BEHIND',
      `${region} cannot serve ${formatPlace(range)}: it ${objection}. ` +
        `Its nodes catch up by themselves; see what holds them up: meridian rollout status schema/${keyspace}`,
      { details: { keyspace, rangeId: String(rangeId), region, minSchema: String(minSchema?.version ?? 0) } },
    )
  }
  return undefined
}
