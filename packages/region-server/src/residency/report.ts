import { toWireRange } from '@meridian/protocol'
import type {
  DataCopy,
  Exposure,
  FindCopiesResponse,
  GlobalReferences,
  RangeResidency,
  UnaskedPlace,
} from '@meridian/protocol'
import { allowedRegions, mayHold, regionId } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { isUnconfirmed } from './exposures.ts'
import type { GlobalRows } from './global-references.ts'

export const NOT_RESTRICTED = [
  'The bounds of ranges and shards are keys. They are in all regions and routers.',
  'Audit records, logs, metrics and traces may name such bounds. They are in all regions.',
  'Global rows of PostgreSQL, such as users and sessions, are in every region of their keyspace. The rule of a tenant or range does not restrict them. The report names their tables, and counts rows only if they have a foreign key to a restricted row.',
  'The values in a statement, and the keys of advisory locks, can pass through the databases of other regions. They reach a log that records statements, or if PostgreSQL cannot prepare the statement.',
  'What a client reads is wherever that client is. So are backups and exports that a command writes on its own machine.',
  'The report does not see disks of removed nodes and regions, free space in files, backups outside the backup places, or WAL archives and unlisted tables of PostgreSQL.',
]

/**
 * Compares what the regions have found with the rules. Pure.
 *
 * @param answers for the spans of `ranges`, in their order
 * @param globalRows for each of `ranges`, what forbidden regions have of it in global tables
 * @param exposed the exposures that reach a region that the range forbids; undefined if they are not known
 */
export function judgeResidency(
  ranges: readonly RangeDescriptor[],
  answers: ReadonlyMap<RegionId, FindCopiesResponse>,
  unasked: readonly UnaskedPlace[],
  globalRows: readonly (GlobalRows | undefined)[] = [],
  exposed: (range: RangeDescriptor) => readonly Exposure[] | undefined = () => [],
): RangeResidency[] {
  const found = Map.groupBy(
    [...answers].flatMap(([region, { copies }]) => copies.map((copy) => ({ ...copy, region }))),
    ({ span }) => span,
  )
  return ranges.map((range, at) => {
    const copies = (found.get(at) ?? []).map(({ region, kind, holders, holderCount }): DataCopy => ({
      region,
      kind: kind === 'replica' ? roleOf(range, region) : kind,
      holders,
      holderCount,
      forbidden: !mayHold(range, region),
    }))
    return {
      range: toWireRange(range),
      state: stateOf(range, copies, unasked, globalRows[at]?.globalReferences, exposed(range)),
      copies,
      globalReferences: globalRows[at]?.globalReferences,
      directory: globalRows[at]?.directory,
      formerRegions: (range.formerRegions ?? []).map(({ region, untilMs }) => ({ region, untilWallMs: untilMs })),
    }
  })
}

/** A region learns a moment later that it has lost a range. */
const roleOf = ({ owner, standbys }: RangeDescriptor, region: RegionId): string =>
  region === owner ? 'owner' : standbys.includes(region) ? 'standby' : 'leftover'

function stateOf(
  range: RangeDescriptor,
  copies: readonly DataCopy[],
  unasked: readonly UnaskedPlace[],
  references: GlobalReferences | undefined,
  exposures: readonly Exposure[] | undefined,
): string {
  if (allowedRegions(range) === undefined) return 'unrestricted'
  if (copies.some(({ forbidden }) => forbidden) || references?.tables.length) return 'violated'
  if (exposures?.some(isUnconfirmed)) return 'unconfirmed'
  if (references?.unknown || exposures === undefined) return 'unknown'
  const mayHide = ({ region, pool }: UnaskedPlace): boolean =>
    region === '' || (!mayHold(range, regionId(region)) && (pool === undefined || pool === (range.pool ?? '')))
  return unasked.some(mayHide) ? 'unknown' : 'met'
}
