import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { claimedIndexNames, readClaimSettings } from '../../stored/claims/settings.ts'
import { SKIP_REASONS, spanningIndexesSql, uniqueIndexesSql } from '../../stored/claims/unique-index-sql.ts'
import type { SkipCause, SkippedIndex } from '../../stored/claims/unique-index-sql.ts'
import { oidsOf } from '../catalog.ts'
import type { Sharded } from '../catalog.ts'
import { inGeneral, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { readUniqueRules } from './unique-rules.ts'

// The part of `meridian postgres check` about the unique indexes of tenant tables. Each region writes its own tenants, and
// replicates them to other regions, their standbys. So with `UNIQUE (email)`, two regions can each accept the same address, and
// then cannot apply each other's row. The indexes are judged by the queries that also choose which of them are claimed.

interface UniqueIndex {
  /** As `postgres claims` shows it. */
  readonly name: string
  /** The name without schema and quotes. */
  readonly bareName: string
  /** The table or partition that has the index. */
  readonly table: QualifiedName
  /** The position of its tenant table in the parameters, from 1. */
  readonly position: number
  readonly isDeferrable: boolean
  readonly skipped: SkipCause | null
  /** Why its values cannot be claimed. */
  readonly obstacle: string | null
}

const LISTED = `select relation::regclass, tenant_column, position from unnest($1::text[], $2::name[]) with ordinality t (name, tenant_column, position),
  lateral (${oidsOf('array[t.name]')}) found (relation)`

const INDEXES = `select u.name, x.relname as "bareName", json_build_object('schema', nspname, 'name', c.relname) as table, position::int,
    not indimmediate as "isDeferrable", skipped, obstacle
  from (${uniqueIndexesSql(LISTED)}) u join (${LISTED}) listed using (relation) left join (${spanningIndexesSql(LISTED)}) s using (name)
    join pg_index using (indexrelid) join pg_class x on x.oid = indexrelid join pg_class c on c.oid = indrelid
    join pg_namespace n on n.oid = c.relnamespace order by position, x.relname`

/** Warns of the unique indexes and exclusion constraints that two regions can violate together, and names those that need no claims. */
export async function checkUniqueIndexes(
  db: Database,
  tables: readonly Sharded[],
): Promise<{ findings: Finding[]; skipped: SkippedIndex[] }> {
  const indexes = await rows<UniqueIndex>(db, INDEXES, [
    tables.map(quoteTable),
    tables.map(({ tenant }) => tenant.name),
  ])
  const [claimed, settings] = [await claimedIndexNames(db), await readClaimSettings(db)]
  const [findings, skipped]: [Finding[], SkippedIndex[]] = [[], []]
  for (const index of indexes) {
    const table = tables[index.position - 1]
    if (table === undefined || (index.skipped === null && claimed.includes(index.name))) continue
    const cause = index.skipped ?? ((await hasPlannedParent(db, table, index)) ? 'parent' : null)
    if (cause !== null) skipped.push({ index: index.name, reason: SKIP_REASONS[cause] })
    if (cause === null || cause === 'exclusion')
      findings.push(unprotectedFinding(table, index, settings?.exempt.includes(index.name) === true))
  }
  return { findings, skipped }
}

/** Whether the index includes the foreign key of a child table, whose parent may still lack its tenant column. */
async function hasPlannedParent(db: Database, table: Sharded, { bareName }: UniqueIndex): Promise<boolean> {
  if (table.via?.isPending !== true) return false
  const rule = (await readUniqueRules(db, table)).find(({ name }) => name === bareName)
  return table.via.key.columns.every((name) => rule?.equalColumns.includes(name))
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
  return inGeneral(found, `has a constraint or an index that ${message}`, index.bareName)
}

function claimsClause(obstacle: string | null, isExempt: boolean): string {
  if (isExempt) return '. It is exempt from claims'
  return obstacle === null
    ? ', unless `meridian postgres claims` protects it'
    : `. It cannot be claimed, because ${obstacle}`
}
