import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import { claimedWritesSql } from '../../stored/claims/claimed-writes.ts'
import type { ClaimedIndex } from '../../stored/claims/claimed-writes.ts'
import {
  choicesOf,
  claimedIndexNames,
  CLAIMS_ON,
  readClaimSettings,
  withChoices,
} from '../../stored/claims/settings.ts'
import type { ClaimChoices, ClaimSettings } from '../../stored/claims/settings.ts'
import {
  SKIP_REASONS,
  spanningIndexesSql,
  uniqueIndexesSql,
  UUID_KEY_REASON,
} from '../../stored/claims/unique-index-sql.ts'
import type { SkipCause, SkippedIndex } from '../../stored/claims/unique-index-sql.ts'
import { LISTED_IN_PARAMETERS as LISTED } from '../catalog.ts'
import type { Sharded } from '../catalog.ts'
import { inGeneral, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { readUniqueRules } from './unique-rules.ts'

// The part of `meridian postgres check` about the unique indexes of tenant tables. Each region writes its own tenants, and
// replicates them to other regions, their standbys. So with `UNIQUE (email)`, two regions can each accept the same address, and
// then cannot apply each other's row.
//
// A claim prevents that: it is a global row that reserves a value for one tenant. One database, the home, writes all global rows.
// An index is claimed if its values get claims, skipped if Meridian makes none for its kind of index, and exempt if the user has
// opted out in the tables file. The indexes are judged by the same queries that choose which of them are claimed.

/** What claims will do once the tables file is installed. */
export interface ClaimPlan {
  readonly claimed: readonly ClaimedIndex[]
  /** The indexes without claims in which two regions can accept the same value, if the application gives it twice. */
  readonly unclaimed: readonly UnclaimedIndex[]
}

interface UnclaimedIndex extends SkippedIndex {
  /** Set if the reason is that claims are off in the whole keyspace. */
  readonly areClaimsOff?: true
}

interface UniqueIndex extends Omit<ClaimedIndex, 'index'> {
  /** The name as `meridian postgres claims` shows it: quoted where needed, and with its schema unless that is `public`. */
  readonly name: string
  /** The name without schema and quotes. */
  readonly bareName: string
  /** The table or partition that has the index. */
  readonly table: QualifiedName
  /** The position of its tenant table in the parameters, from 1. */
  readonly position: number
  readonly isDeferrable: boolean
  /** Why this kind of index gets no claims, such as that it includes the tenant column. Null for an index that needs them. */
  readonly skipped: SkipCause | null
  /** Why the index cannot get claims although it needs them, or null. */
  readonly obstacle: string | null
}

/**
 * The query for {@link UniqueIndex}: all unique indexes and exclusion constraints of the tenant tables (`u`). Those in which
 * rows of different tenants can conflict (`s`) may have an obstacle. `$1` has the tables' quoted names, and `$2` their tenant
 * columns.
 */
const INDEXES = `select u.name, x.relname as "bareName", json_build_object('schema', nspname, 'name', c.relname) as table, position::int,
    not indimmediate as "isDeferrable", skipped, obstacle, ${claimedWritesSql('pg_index')}
  from (${uniqueIndexesSql(LISTED)}) u join (${LISTED}) listed using (relation) left join (${spanningIndexesSql(LISTED)}) s using (name)
    join pg_index using (indexrelid) join pg_class x on x.oid = indexrelid join pg_class c on c.oid = indrelid
    join pg_namespace n on n.oid = c.relnamespace order by position, x.relname`

/**
 * Warns of the unique indexes and exclusion constraints that two regions can violate together, names those that need no claims,
 * and tells which will be claimed. A database that is not installed yet is taken for the first of a new keyspace.
 */
export async function checkUniqueIndexes(
  db: Database,
  tables: readonly Sharded[],
  file: Tables,
  isInstalled: boolean,
): Promise<{ findings: Finding[]; skipped: SkippedIndex[]; plan: ClaimPlan }> {
  const indexes = await rows<UniqueIndex>(db, INDEXES, [
    tables.map(quoteTable),
    tables.map(({ tenant }) => tenant.name),
  ])
  // `choices` are the indexes that the tables file exempts from claims, or includes although they are exempt by default.
  const [claimedNow, choices] = [await claimedIndexNames(db), await choicesOf(db, file)]
  // A new keyspace starts with claims on. An installed database has no settings if claims were never switched on or off.
  const stored = isInstalled ? await readClaimSettings(db) : CLAIMS_ON
  const settings = stored && withChoices(stored, choices)
  // Claims need a home, which exists only if there are global rows: in a global table, or with NULL as their tenant.
  // `hasGlobalRows` decides this at the installation, but needs privileges that the checking role may still lack.
  const hasHome = (file.global ?? []).length > 0 || tables.some(({ tenant }) => !tenant.notNull)
  // If a listed table is unusable, its indexes are missing here, so a choice of one of them would be refused wrongly.
  const findings = tables.length === file.tables.length ? choiceFindings(choices, indexes, stored) : []
  const [skipped, unclaimed, claimed]: [SkippedIndex[], UnclaimedIndex[], ClaimedIndex[]] = [[], [], []]
  for (const index of indexes) {
    const { name, writes, isUuidKey } = index
    const table = tables[index.position - 1]
    if (table === undefined) continue
    const isClaimedNow = claimedNow.includes(name)
    // `parent`: the index includes a foreign key to a tenant's row, so rows of different tenants do not conflict in it.
    const cause = index.skipped ?? (!isClaimedNow && (await hasPlannedParent(db, table, index)) ? 'parent' : null)
    if (cause !== null) {
      skipped.push({ index: name, reason: SKIP_REASONS[cause] })
      // `uuid` is a primary key with a generated UUID. It is still unprotected if the application supplies the values.
      if (cause === 'uuid') unclaimed.push({ index: name, reason: SKIP_REASONS[cause] })
      if (cause === 'exclusion') findings.push(unprotectedFinding(table, index, false))
      continue
    }
    const reason = whyUnclaimed(index, settings, hasHome)
    if (reason === undefined) claimed.push({ index: name, writes, isUuidKey })
    else unclaimed.push({ index: name, reason, ...(reason === CLAIMS_ARE_OFF && { areClaimsOff: true }) })
    // A uuid primary key that is exempt by default needs no warning. Any other index gets one until it is actually claimed.
    if (reason === UUID_KEY_REASON) skipped.push({ index: name, reason })
    else if (reason !== undefined || !isClaimedNow) findings.push(unprotectedFinding(table, index, reason === EXEMPT))
  }
  return { findings, skipped, plan: { claimed, unclaimed } }
}

const EXEMPT = 'it is exempt'
const CLAIMS_ARE_OFF = 'claims are off'

/** Returns why an index that needs claims will have none, or undefined if it will be claimed. */
function whyUnclaimed(
  { name, isUuidKey, obstacle }: UniqueIndex,
  settings: ClaimSettings | undefined,
  hasHome: boolean,
): string | undefined {
  if (settings?.exempt.includes(name)) return EXEMPT
  // If the settings have the list `includedUuidKeys`, primary keys of type uuid are claimed only if they are in it.
  if (isUuidKey && settings?.includedUuidKeys?.includes(name) === false) return UUID_KEY_REASON
  if (settings?.isOn !== true) return CLAIMS_ARE_OFF
  return obstacle ?? (hasHome ? undefined : 'the keyspace has no global table')
}

/** Refuses a choice of the tables file that would have no effect, because its author relies on it. */
function choiceFindings(
  { exempt, include }: ClaimChoices,
  indexes: readonly UniqueIndex[],
  stored: ClaimSettings | undefined,
): Finding[] {
  // A name that the database has stored already may be that of an index which a migration has since renamed or dropped.
  const known = [...(stored?.exempt ?? []), ...(stored?.includedUuidKeys ?? [])]
  return [...exempt, ...include].flatMap((name) => {
    const refuse = (why: string): Finding[] => [refused('claims', name, `is listed under "claims", but ${why}.`)]
    const index = indexes.find((each) => each.name === name)
    if (stored === undefined)
      return refuse(
        'this keyspace has never had claims. Remove that key, and run meridian postgres claims with --on and --exempt',
      )
    if (index === undefined)
      return known.includes(name) ? [] : refuse('no tenant table has a unique index of that name. Correct the name')
    const obstacle = index.skipped === null ? index.obstacle : SKIP_REASONS[index.skipped]
    return include.includes(name) && obstacle !== null ? refuse(`it cannot be claimed, because ${obstacle}`) : []
  })
}

/**
 * Whether the index includes the foreign key (`via`) by which a child table will get its tenant from a parent row. Such an
 * index needs no claims. The query above can miss that before the installation, when the parent may still lack its tenant
 * column.
 */
async function hasPlannedParent(db: Database, table: Sharded, { bareName }: UniqueIndex): Promise<boolean> {
  if (table.via?.isPending !== true) return false
  const rule = (await readUniqueRules(db, table)).find(({ name }) => name === bareName)
  // `equalColumns` are those that must be equal for two rows to conflict in the index.
  // With several parents, the children of a global one can belong to different tenants.
  const { parents } = table.via
  return parents
    .filter(({ parent }) => parents.length === 1 || parent.tenant.notNull)
    .some(({ key }) => key.columns.every((name) => rule?.equalColumns.includes(name)))
}

function unprotectedFinding({ tenant }: Sharded, index: UniqueIndex, isExempt: boolean): Finding {
  const isExclusion = index.skipped === 'exclusion'
  const lack = isExclusion ? `${tenant.name} WITH =` : tenant.name
  const what = isExclusion ? 'rows that conflict' : 'the same value'
  const effect = index.isDeferrable
    ? 'both rows reach every database, because it is deferrable. Only check and verify show that'
    : 'standbys stop following these tenants'
  const claims = isExclusion ? '' : claimsClause(index.obstacle, isExempt)
  const message = `lacks ${lack}, so it holds only within a region${claims}. If two regions write ${what}, ${effect}.`
  const found = warning('unique-across-tenants', formatTable(index.table), `${index.bareName} ${message}`)
  // The second form lacks the index's name, so that a report can group similar findings.
  return inGeneral(found, `has a constraint or an index that ${message}`, index.bareName)
}

function claimsClause(obstacle: string | null, isExempt: boolean): string {
  if (isExempt) return '. It is exempt from claims'
  return obstacle === null
    ? ', unless `meridian postgres claims` protects it'
    : `. It cannot be claimed, because ${obstacle}`
}
