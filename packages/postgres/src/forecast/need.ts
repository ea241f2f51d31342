// Derives where tenants must live for a statement to keep working, by trying the statement out in several placements. For
// example, `select * from jobs for update` needs one database to own all tenants. Proxies report these needs, so that the dry run
// of a move can warn of what it would break. `meridian postgres inspect` lists statements by them.
//
// A tenant's owner is the one database that may write it; others may have a copy, unless a restriction keeps it out of their
// region. The home is the database that writes global rows, which belong to no tenant. A session "has a tenant" if it has
// declared one to the proxy. A statement's reach is `open` if nothing confines it to certain tenants. Pins are the values that do
// confine it, and probes are queries with its own conditions, which find its tenants.

import type { ProbeExtent } from '../routing/facts.ts'
import { USES } from '../routing/per-database.ts'
import type { StatementAnalysis } from '../statements/analysis.ts'
import type { PerDatabase } from '../statements/effects.ts'
import { partsOf } from '../statements/parts.ts'
import { mayProbesNarrow } from './narrowing.ts'
import { selectionOf, tryOut } from './trial.ts'
import type { Circumstances, Outcome, Placement } from './trial.ts'

/**
 * A condition on where tenants live, which must hold for a statement to work. In a session with a tenant, the conditions on rows
 * and copies apply only to statements that can reach any tenant.
 *
 * - `one-owner`: the statement's database must own all tenants. The statement locks rows of any tenant, generates an id for one,
 *   cannot run on a copy, prepares a transaction, or changes what all databases must have alike.
 * - `tenant-at-home`: the tenant must not move away. The statement writes or locks its rows, and also uses something that would
 *   stay behind.
 * - `rows-of-one-owner`: the statement writes rows of any tenant. It needs a copy of all tenants, and the rows must have one
 *   owner.
 * - `complete-copy`: the statement may read rows of any tenant, so its database must have a current copy of all of them.
 * - `row-in-copy`: the statement's database must have the rows. The statement finds its tenant by a key or a global row, or reads
 *   a tenant and cannot go to its owner.
 * - `at-home`: the statement's database must be the home. The statement uses an advisory lock, LISTEN, NOTIFY or a large object,
 *   or writes or locks global rows and cannot leave.
 * - `owner-at-home`: the same in a session with a tenant, so the home must own that tenant.
 * - `tenant-with-home`: the transaction writes or locks both a tenant and global rows, so the home must own that tenant.
 * - `mixed-write`: the same, but the transaction writes the global rows. The home counts such transactions for each tenant.
 *
 * The last two concern whole transactions, so `transaction-needs.ts` finds them, and not this file.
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
   * - `owner`: the session's database, and also the owner of the tenant that the transaction writes or locks. The statement runs
   *   at that owner, and cannot be forwarded from there.
   * - `probed`: none, as long as the statement's rows have one owner, because the proxy can ask all owners for them.
   */
  readonly route?: 'forwarded' | 'owner' | 'probed' | undefined
  /** If the need is not met, probes may still serve the statement, so that it fails only if its rows have two owners. */
  readonly dependsOnRows?: true
}

/**
 * Some other tenant has moved to another region. A placement names the owner of the statement's tenant (`tenantAt`), the home,
 * and the databases that have a copy of all tenants (`complete`). `own` is the session's database, and `other` the second one.
 */
const SPLIT: Placement = { tenantAt: 'own', homeAt: 'own', complete: ['own', 'other'] }
/** The statement's tenant has moved. */
const MOVED: Placement = { ...SPLIT, tenantAt: 'other' }

/** A proxy asks for the needs of every statement, so each analysis is tried out once for each kind of session. */
const KNOWN = new WeakMap<StatementAnalysis, Map<string, readonly Needed[]>>()

/**
 * Returns all needs of a statement.
 *
 * @param regional the things, such as advisory locks, that the session is content to share only within its region
 * @param bond what earlier statements have bound the transaction to. That may keep a read from being forwarded
 */
export function needsOf(
  analysis: StatementAnalysis,
  hasTenant = false,
  regional: readonly PerDatabase[] = [],
  bond?: Circumstances['bond'],
): readonly Needed[] {
  let known = KNOWN.get(analysis)
  if (known === undefined) KNOWN.set(analysis, (known = new Map()))
  const key = `${hasTenant} ${bond} ${regional.join()}`
  let needs = known.get(key)
  if (needs === undefined) known.set(key, (needs = findNeeds(analysis, { hasTenant, regional, bond })))
  return needs
}

/**
 * Tries the statement out in imagined clusters of two databases (`trial.ts`), and turns each refusal into a need. The cases are:
 * another tenant has moved away, the home is elsewhere, some databases lack tenants, and the statement's own tenant has moved.
 * `alone` tries it without regard to the earlier statements of its transaction.
 */
function findNeeds(analysis: StatementAnalysis, circumstances: Circumstances): Needed[] {
  const { hasTenant } = circumstances
  // `bySettings` is the narrower reach that holds once the session has set its tenant, as under row-level security.
  const narrowed = hasTenant ? { ...analysis, ...analysis.bySettings } : analysis
  const alone = (placement: Placement): Outcome => tryOut(analysis, { ...circumstances, bond: undefined }, placement)
  const afterSplit = alone(SPLIT)
  const ofHome = needOfHome(analysis, hasTenant, afterSplit.isRefused, alone)
  // No later move or restriction matters to a statement that the first move breaks.
  const mayNarrow = mayProbesNarrow(analysis, 'remote')
  if (afterSplit.isRefused) {
    const needed: Needed = { need: 'one-owner', why: whyOneOwner(narrowed, afterSplit) }
    // The trial counts on probes only if they are sure to find few tenants. This one assumes that they have.
    const selection: ProbeExtent = mayProbesNarrow(analysis, 'local') ? 'local' : 'remote'
    const lucky = { ...analysis, probePlan: analysis.probePlan && { ...analysis.probePlan, selection } }
    const mayPass = mayNarrow && !tryOut(lucky, { ...circumstances, bond: undefined }, SPLIT).isRefused
    return [mayPass ? { ...needed, dependsOnRows: true } : needed, ...ofHome]
  }

  const needs: Needed[] = []
  const ofRows = needOfRows(narrowed, hasTenant, (placement) => tryOut(analysis, circumstances, placement))
  // A session with a tenant follows it, so the move shows only as the session's being outside its proxy's region.
  const afterMove = alone(hasTenant ? { ...SPLIT, isOutsideRegion: true } : MOVED)
  // Without a session's tenant, `rows-of-one-owner` already says that a move can break the statement.
  if (afterMove.isRefused && (hasTenant || ofRows?.need !== 'rows-of-one-owner'))
    needs.push({ need: 'tenant-at-home', why: useIn(afterMove) ?? whyTenantAtHome(narrowed) })
  if (ofRows !== undefined) needs.push(mayNarrow ? { ...ofRows, dependsOnRows: true } : ofRows)
  return [...needs, ...ofHome]
}

/** Returns the need, if any, of a statement that is refused outside the home wherever its tenant is. */
function needOfHome(
  { regional, homeOnly }: StatementAnalysis,
  hasTenant: boolean,
  needsOneOwner: boolean,
  tryIn: (placement: Placement) => Outcome,
): Needed[] {
  // If the statement needs one owner, `ownsAll` grants that, so that only the place of the home can cause a refusal.
  const outcome = tryIn({ ...SPLIT, homeAt: 'other', ownsAll: needsOneOwner })
  if (!outcome.isRefused) return []
  // A statement that works when its tenant is at the same remote home needs only the two together, and not `at-home`.
  if (!hasTenant && !needsOneOwner && !tryIn({ ...MOVED, homeAt: 'other' }).isRefused) return []
  // `regional` says what ties the statement to its session's database, such as `uses NOTIFY`, and `homeOnly` what ties it to the
  // home.
  const why = [regional, homeOnly ?? 'writes or locks global rows'].filter(Boolean).join(', and ')
  return [{ need: hasTenant ? 'owner-at-home' : 'at-home', why: useIn(outcome) ?? why }]
}

/** Returns what a statement needs once restrictions have left its database, or all databases, without some tenants. */
function needOfRows(
  analysis: StatementAnalysis,
  hasTenant: boolean,
  tryIn: (placement: Placement) => Outcome,
): Needed | undefined {
  const { reach, why = 'reads rows of any tenant' } = analysis
  // No copy is needed without a tenant table. In a session with a tenant, none is needed either unless the statement may read
  // others.
  if (reach === 'none' || (hasTenant && (reach !== 'open' || analysis.onlyInserts === true))) return undefined
  // Probes must serve the statement when no database has all rows. A session's own tenant is in its own database.
  const isProbed = (): boolean =>
    (hasTenant ? [SPLIT] : [SPLIT, MOVED]).every((each) => !tryIn({ ...each, complete: [] }).isRefused)
  if (mayWriteSeveralTenants(analysis))
    return { need: 'rows-of-one-owner', why, route: isProbed() ? 'probed' : undefined }

  // In both trials only the other database has all tenants. The statement's tenant is in the session's database in the first, and
  // in the other one in the second. `needsOthers` means that the statement ran, but had to be forwarded, or other databases had
  // to be asked for its rows. A statement that misses rows even at its own tenant's owner needs a complete copy.
  const ofLocalTenant = tryIn({ ...SPLIT, complete: ['other'] })
  const ofRestrictedTenant = tryIn({ ...MOVED, complete: ['other'] })
  if (ofLocalTenant.isRefused || ofLocalTenant.needsOthers === true) {
    // Now find which database needs that copy (`Needed.route`). If the second trial is refused, a copy elsewhere does not help,
    // so it is the session's database. Otherwise the first trial decides. A plain read of all tenants ran there, by being
    // `forwarded`. An UPDATE of one tenant that reads all was refused, because it must stay at that tenant's `owner`.
    // `targetPins` name the tenants of such a write. A session with a tenant is at their owner, whatever the second trial says.
    const runsAtOwner = !ofRestrictedTenant.isRefused || (hasTenant && analysis.targetPins !== undefined)
    const route = !runsAtOwner ? undefined : ofLocalTenant.isRefused ? 'owner' : 'forwarded'
    return { need: 'complete-copy', why, route: isProbed() ? 'probed' : route }
  }
  const { isRefused, needsOthers } = ofRestrictedTenant
  // There is no need if the statement does without the copy, or if the move alone breaks it, even with a complete copy.
  if (!(isRefused || needsOthers === true) || tryIn(MOVED).isRefused) return undefined
  return { need: 'row-in-copy', why: whyRowInCopy(analysis), route: isRefused ? undefined : 'forwarded' }
}

/** Whether a statement may write tenants of two owners, which a database refuses. Only the rows that it finds can tell. */
function mayWriteSeveralTenants(analysis: StatementAnalysis): boolean {
  const { reach, writes, targetPins, copyTenant, insertsOneRow } = analysis
  // Not if values name the written tenants (`targetPins`), and not for a COPY FROM (`copyTenant`), which has its own need.
  if (reach !== 'open' || !writes.has('tenant') || (targetPins ?? copyTenant) !== undefined) return false
  // One row has one owner. So, most likely, have rows to which global rows lead by ids or unique values (the selection `local`).
  return insertsOneRow !== true && selectionOf(analysis) !== 'local'
}

/** Describes the feature that databases do not share, if the statement was refused for one. */
function useIn({ refusal }: Outcome): string | undefined {
  const use = refusal?.use
  return use === 'schema' ? `${USES.schema} without meridian schema run` : use && USES[use]
}

/**
 * `unproven` describes something that is not known to work on a copy, `ownerOnly` a read that only the owner can serve, such as
 * that of `xmin`, and `why` the reason why the statement may reach any tenant.
 */
function whyOneOwner({ unproven, ownerOnly, why }: StatementAnalysis, outcome: Outcome): string {
  return useIn(outcome) ?? unproven ?? `${ownerOnly ?? 'locks rows'}, and ${why}`
}

/** Describes what a statement uses that does not move with its tenant, as a clause to append. */
function andWhatStays({ regional, homeOnly, writes, locks }: StatementAnalysis): string {
  const global = writes.has('global') ? 'writes global rows' : locks.has('global') ? 'locks global rows' : undefined
  const other = regional ?? homeOnly ?? global
  return other === undefined ? '' : `, and ${other}`
}

function whyTenantAtHome(analysis: StatementAnalysis): string {
  if (analysis.copyTenant !== undefined) return 'uses COPY FROM, which cannot go to another region'
  const verb = analysis.writes.has('tenant') ? 'writes' : 'locks'
  // The first part is the statement's write, or else the whole statement. It has a `why` if it may reach any tenant.
  return partsOf(analysis)[0]?.why ?? `${verb} rows of a tenant${andWhatStays(analysis)}`
}

function whyRowInCopy(analysis: StatementAnalysis): string {
  // A pin with a `key` is a unique value of a row, as in `where id = 7`, whose tenant the proxy must look up.
  const key = analysis.pins.find((pin) => pin.key)?.key
  if (key !== undefined) return `names its tenant only by ${key.table}.${key.column}`
  if (analysis.why !== undefined) return 'names its tenants only indirectly'
  return `reads rows of a tenant${andWhatStays(analysis)}`
}
