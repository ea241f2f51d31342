import type { TableKind } from './catalog.ts'
import type { PerDatabase } from './effects.ts'
import { partsOf } from './parts.ts'
import type { ProbePlan } from './probe-plan.ts'
import type { StatementAnalysis } from './analysis.ts'

// Derives from a statement's analysis where tenants must live for the statement to keep working.
//
// A tenant's owner is the one database that may write it; others may have a copy. The home is the database that writes
// global rows, which belong to no tenant. A session "has a tenant" if it has declared one to the proxy. A statement's
// reach is `open` if nothing confines it to certain tenants.

/**
 * What a statement needs of the places of tenants. `inspect` and the previews of moves announce by this. A test of the proxy's
 * `decide` shows that it refuses no statement whose needs are met. A session with a tenant has the needs of rows only
 * for statements that can reach any tenant.
 *
 * - `one-owner`: it locks rows of any tenant, generates an id for one, cannot run on a copy, prepares a transaction, or changes
 *   what all databases must have alike. So its database must own all tenants.
 * - `tenant-at-home`: it writes or locks rows of a tenant, and also what stays behind when the tenant moves.
 * - `rows-of-one-owner`: it writes rows of any tenant. It needs a complete copy, and the rows must have one owner.
 * - `complete-copy`: it may read rows of any tenant. So its database must have a current copy of all of them.
 * - `row-in-copy`: it finds its tenant by a key or a global row, or reads a tenant and cannot go to its owner. So its
 *   database must have the rows.
 * - `at-home`: it uses an advisory lock, LISTEN, NOTIFY or a large object, or holds global rows and cannot leave. So its database must be the home.
 * - `owner-at-home`: the same in a session with a tenant. So the home must own that.
 * - `tenant-with-home`: its transaction writes or locks both a tenant and global rows. So the home must own that tenant.
 * - `mixed-write`: the same, and it writes the global rows. The home counts such transactions for each tenant.
 */
export type Need =
  | 'one-owner'
  | 'tenant-at-home'
  | 'rows-of-one-owner'
  | 'complete-copy'
  | 'row-in-copy'
  | 'at-home'
  | 'owner-at-home'
  | 'tenant-with-home'
  | 'mixed-write'

export interface Needed {
  readonly need: Need
  /** The reason, as a phrase that continues "This statement". */
  readonly why: string
  /**
   * Which database must meet the need `complete-copy` or `row-in-copy`. By default it is the session's database.
   *
   * - `forwarded`: any owner with a copy of all tenants, because the proxy can forward the statement there.
   * - `owner`: also the owner of the tenant that the transaction writes or locks.
   * - `probed`: none, as long as the statement's rows have one owner, because the proxy can ask all owners for them.
   */
  readonly route?: 'forwarded' | 'owner' | 'probed' | undefined
}

/** Describes the use of each thing that databases do not share, as a phrase that continues "This statement". */
export const USES: Readonly<Record<PerDatabase, string>> = {
  locks: 'takes an advisory lock',
  'row-locks': 'locks global rows',
  notify: 'uses LISTEN or NOTIFY',
  ids: 'generates an id in advance with nextval()',
  tables: 'uses a local table',
  'large-objects': 'uses a large object',
  'two-phase': 'prepares a transaction',
  schema: 'changes the schema or a privilege',
  roles: 'makes a change of a role that the agents do not copy',
}

/** Whether the statement writes or locks tables of this kind, or needs their owner for another reason. */
const needsOwnerOf = ({ writes, locks, ownerOnly, homeOnly, unproven }: StatementAnalysis, kind: TableKind): boolean =>
  writes.has(kind) || locks.has(kind) || (kind === 'tenant' ? (ownerOnly ?? unproven) : homeOnly) !== undefined

/**
 * Returns what the statement uses that databases do not share. A lock of global rows does not count if the proxy sends
 * it to the home, as it does in a session without a tenant, and for any statement that writes global rows.
 */
export const usesOf = ({ perDatabase, locks, writes }: StatementAnalysis, hasTenant: boolean): readonly PerDatabase[] =>
  hasTenant && locks.has('global') && !writes.has('global') ? [...perDatabase, 'row-locks'] : perDatabase

/**
 * Returns all needs of a statement.
 *
 * @param regional the things, such as advisory locks, that the session is content to share only within its region
 */
export function needsOf(
  analysis: StatementAnalysis,
  hasTenant = false,
  regional: readonly PerDatabase[] = [],
): Needed[] {
  const needs: Needed[] = []
  // In a session with a tenant, a confined statement or a mere INSERT is assumed to use only that tenant's rows.
  const usesOnlySessionTenant =
    hasTenant && ((analysis.bySettings ?? analysis).reach !== 'open' || analysis.onlyInserts === true)
  for (const part of usesOnlySessionTenant
    ? []
    : partsOf(hasTenant ? { ...analysis, ...analysis.bySettings, unproven: undefined } : analysis)) {
    const need = hasTenant && part.reach !== 'open' ? undefined : needOfRows(part)
    if (need !== undefined) needs.push({ need, why: reasonOf(part, need), route: routeOf(analysis, need) })
  }
  if (!hasTenant && analysis.regional !== undefined && needsOwnerOf(analysis, 'global'))
    needs.push({
      need: 'at-home',
      why: `${analysis.regional}, and ${analysis.homeOnly ?? 'writes or locks global rows'}`,
    })
  if (hasTenant && analysis.writes.has('local') && analysis.localNames?.length && !regional.includes('tables'))
    needs.push({ need: 'tenant-at-home', why: USES.tables })
  for (const use of usesOf(analysis, hasTenant)) {
    const worksAtOwner = use === 'ids' || use === 'two-phase'
    if (regional.includes(use) || (hasTenant && worksAtOwner)) continue
    const needsOneOwner = worksAtOwner || use === 'schema' || use === 'roles'
    const need = needsOneOwner ? 'one-owner' : hasTenant ? 'owner-at-home' : 'at-home'
    const why = use === 'schema' ? `${USES.schema} without meridian schema run` : USES[use]
    if (!needs.some((each) => each.need === need)) needs.push({ need, why })
  }
  return needs
}

/** Returns where probes are likely to find a statement's tenants, if they serve it outside a transaction block too. */
const selectionOf = ({ probePlan, writes }: StatementAnalysis): ProbePlan['selection'] =>
  writes.size === 0 || (writes.size === 1 && probePlan?.hasOnlyTarget === true) ? probePlan?.selection : undefined

function routeOf(analysis: StatementAnalysis, need: Need): Needed['route'] {
  if (selectionOf(analysis) !== undefined && (need === 'complete-copy' || need === 'rows-of-one-owner')) return 'probed'
  if (need !== 'complete-copy' && need !== 'row-in-copy') return undefined
  const { regional, perDatabase, unproven, targetPins, writes, bySettings } = analysis
  if (need === 'complete-copy' && (targetPins !== undefined || writes.has('tenant'))) return 'owner'
  const mayUseTemporaryTable = (bySettings?.conditions?.length ?? 0) > 0
  const isBound = (regional ?? unproven) !== undefined || perDatabase.length > 0
  return isBound || mayUseTemporaryTable || needsOwnerOf(analysis, 'global') ? undefined : 'forwarded'
}

function needOfRows(analysis: StatementAnalysis): Need | undefined {
  const { reach, pins, writes, locks, regional, ownerOnly, unproven } = analysis
  if (reach === 'none') return unproven === undefined ? undefined : 'one-owner'
  const isFoundLocally = selectionOf(analysis) === 'local' && analysis.targetPins === undefined
  if (reach === 'open' && !isFoundLocally) {
    if (locks.has('tenant') || (ownerOnly ?? unproven) !== undefined) return 'one-owner'
    // COPY FROM STDIN needs no copy of other tenants, but cannot be replayed at another owner.
    if (analysis.copyTenant !== undefined) return 'tenant-at-home'
    const hasOneOwner = analysis.insertsOneRow === true && regional === undefined && !needsOwnerOf(analysis, 'global')
    return writes.has('tenant') && !hasOneOwner ? 'rows-of-one-owner' : 'complete-copy'
  }
  // The statement also uses something that does not move with its tenant, such as a local table or global rows.
  const staysBehind = regional !== undefined || needsOwnerOf(analysis, 'global')
  if (staysBehind && needsOwnerOf(analysis, 'tenant')) return 'tenant-at-home'
  return staysBehind || reach === 'open' || pins.some(({ key }) => key) ? 'row-in-copy' : undefined
}

function reasonOf(
  { why, regional, writes, pins, ownerOnly, homeOnly, unproven, copyTenant }: StatementAnalysis,
  need: Need,
): string {
  const key = pins.find((pin) => pin.key)?.key
  if (need === 'row-in-copy' && key) return `names its tenant only by ${key.table}.${key.column}`
  if (need === 'row-in-copy' && why !== undefined) return 'names its tenants only indirectly'
  if (need === 'one-owner') return unproven ?? `${ownerOnly ?? 'locks rows'}, and ${why}`
  if (copyTenant !== undefined) return 'uses COPY FROM, which cannot go to another region'
  const other = regional ?? homeOnly ?? (writes.has('global') ? 'writes global rows' : 'locks global rows')
  const verb = writes.has('tenant') ? 'writes' : need === 'row-in-copy' ? 'reads' : 'locks'
  return why ?? `${verb} rows of a tenant, and ${other}`
}
