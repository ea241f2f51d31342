import { MeridianError } from '@meridian/topology'
import type { Database } from '../../../db/connection.ts'
import { formatTable } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { TRUNCATE_TRIGGER } from '../../../stored/fence/fence-sql.ts'

// The last safety check of `meridian schema apply`, inside the transaction of a migration step. It compares the catalog
// before and after the DDL, and rejects a change that would stop logical replication (the streams) or make regions differ.
// For example, a DROP ... CASCADE may remove a replicated column that the plan never mentioned.
//
// The gate is the commit that makes the new schema version active. Until then, new columns are hidden: left out of
// publications. A freeze is a pause of all writes, in which replication has caught up.

export interface ColumnShape {
  readonly number: number
  readonly name: string
  readonly type: string
  /** The SQL expression that a row gets if it omits the column: the column's default, the type's default, or `null`. */
  readonly fallback: string
  readonly isConstant: boolean
  /** The column has a default of its own, rather than one from its type. */
  readonly hasDefault: boolean
  readonly isGenerated: boolean
  readonly isHidden: boolean
}

/** The properties of a replicated table on which replication depends. */
export interface TableShape extends QualifiedName {
  readonly oid: number
  readonly isDropped: boolean
  readonly columns: readonly ColumnShape[]
  /** The table and all its partitions have a replica identity, which includes the tenant column if there is one. */
  readonly hasTenantIdentity: boolean
  readonly hasFullIdentity: boolean
  /** The partitions that do not have Meridian's TRUNCATE trigger yet. */
  readonly newPartitions: readonly QualifiedName[]
}

/**
 * When DDL runs: before the gate, after it, in a freeze, or as an undo. Only a freeze allows drops, renames and type changes.
 */
export type Moment = 'expand' | 'contract' | 'frozen' | 'revert'

const SHAPES = `
with locked as (
  select coalesce(pg_partition_root(relation), relation) as oid from pg_locks where pid = pg_backend_pid()
)
select t.relation::oid::int8::float8 as oid, n.nspname as schema, c.relname as name, c.oid is null as "isDropped",
  (select coalesce(json_agg(each order by number), '[]') from (
     select attnum as number, attname as name, format_type(atttypid, atttypmod) as type,
       coalesce(pg_get_expr(adbin, adrelid), pg_get_expr(typdefaultbin, 0), 'null') as fallback,
       attidentity = '' and tree !~ 'SQLVALUEFUNCTION' and not exists (
         select from regexp_matches(tree, ':(?:op)?funcid (\\d+)', 'g') id
         where (select provolatile from pg_proc where oid = id[1]::oid) <> 'i') as "isConstant",
       atthasdef as "hasDefault", attgenerated <> '' as "isGenerated",
       exists (select from meridian.hidden where relation = attrelid and number = attnum) as "isHidden"
     from pg_attribute join pg_type y on y.oid = atttypid left join pg_attrdef on adrelid = attrelid and adnum = attnum,
       coalesce(adbin::text, typdefaultbin::text, '') tree
     where attrelid = c.oid and attnum > 0 and not attisdropped) each) as columns,
  parts.*
from meridian.listed_table t left join pg_class c on c.oid = t.relation left join pg_namespace n on n.oid = c.relnamespace,
  lateral (
    select bool_and(p.relreplident = 'f' or exists (
             select from pg_index join pg_attribute on attrelid = indrelid and attnum = any((indkey::int2[])[0:indnkeyatts - 1])
             where indrelid = p.oid and t.tenant_column in (attname, '') and indimmediate
               and case p.relreplident when 'd' then indisprimary when 'i' then indisreplident end))
           and exists (select from pg_attribute where attrelid = c.oid and t.tenant_column in (attname, '')) as "hasTenantIdentity",
           bool_or(p.relreplident = 'f') as "hasFullIdentity",
           coalesce(json_agg(json_build_object('schema', (select nspname from pg_namespace where oid = p.relnamespace), 'name', p.relname))
             filter (where not exists (select from pg_trigger where tgrelid = p.oid and tgname = '${TRUNCATE_TRIGGER}')), '[]') as "newPartitions"
    from pg_class p where p.oid = any(array(select relid::oid from pg_partition_tree(c.oid)) || c.oid)) parts
where t.tenant_column is not null and (pg_current_xact_id_if_assigned() is null or t.relation in (select oid from locked))`

/**
 * Reads the shapes of all replicated tables or, once the transaction has written, of those that it has locked. Other sessions
 * wait for those locks, so the query is prepared and has no parameters: it is planned once, in the call before the DDL.
 */
export async function readShapes(db: Database): Promise<TableShape[]> {
  return (await db.query<TableShape>({ name: 'meridian shapes', text: SHAPES })).rows
}

export const addedColumns = (before: readonly TableShape[], table: TableShape): ColumnShape[] => {
  const old = before.find(({ oid }) => oid === table.oid)?.columns ?? table.columns
  return table.columns.filter(({ number }) => !old.some((each) => each.number === number))
}

/**
 * Checks what the statements have really done, whatever their plan says.
 *
 * @throws MeridianError INVALID_ARGUMENT if the change would stop replication, or make the regions differ
 */
export function assertHarmless(before: readonly TableShape[], after: readonly TableShape[], moment: Moment): void {
  for (const table of after) {
    const old = before.find(({ oid }) => oid === table.oid)
    const harm = old && harmOf(old, table, moment)
    if (old !== undefined && harm !== undefined)
      throw new MeridianError('INVALID_ARGUMENT', `the sharded table ${formatTable(old)} ${harm}`)
  }
}

function harmOf(old: TableShape, table: TableShape, moment: Moment): string | undefined {
  const now = ({ number }: ColumnShape): ColumnShape | undefined => table.columns.find((each) => each.number === number)
  if (moment !== 'frozen') {
    if (table.isDropped || formatTable(table) !== formatTable(old)) return 'may be dropped or renamed only in a freeze'
    const changed = old.columns.find(
      (column) => !column.isHidden && (now(column)?.name !== column.name || now(column)?.type !== column.type),
    )
    if (changed !== undefined) return `may lose or change its column ${changed.name} only in a freeze`
  }
  if (table.isDropped) return undefined
  if (!table.hasTenantIdentity)
    return 'would lack its tenant column in the replica identity, so updates would fail. Keep a key that has it, or any key of a global table'
  const added = addedColumns([old], table).filter(({ isGenerated }) => !isGenerated)
  // In a freeze, a later statement may have replaced the default that the old rows got. The planner has judged that one.
  const varying = added.find(({ isConstant, hasDefault }) => !isConstant && !(moment === 'frozen' && hasDefault))
  if (varying !== undefined)
    return `would get other values of ${varying.name} in each region. Add the column with a constant default, or none`
  if (moment !== 'expand') return undefined
  const [hidden] = [...added, ...table.columns.filter(({ isHidden, isGenerated }) => isHidden && !isGenerated)]
  if (hidden !== undefined && table.hasFullIdentity)
    return `has REPLICA IDENTITY FULL, so its streams cannot leave out ${hidden.name}. Put the line "-- meridian: freeze" before the statement`
  const redefined = old.columns.find((column) => column.isHidden && now(column)?.fallback !== column.fallback)
  if (redefined !== undefined)
    return `would get other values of ${redefined.name} in each region. Give the default in ADD COLUMN, or in a later version`
  if (table.newPartitions.length > old.newPartitions.length) return 'may get a partition only after the gate'
  return undefined
}
