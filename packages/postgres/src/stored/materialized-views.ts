import { EVERY_KEY } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import pg from 'pg'
import { transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { common, union } from '../db/key-sets.ts'
import type { KeyType } from '../db/keys.ts'
import { quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { homeKeys } from './home-keys.ts'
import { LOCK_TIMEOUT } from './table-locks.ts'

// Logical replication does not carry materialized views, so the agent that manages a database refreshes them itself, following
// the refreshes in the home region (the one that writes the rows without a tenant). This file reads the views and records whose
// rows each may contain, as ranges of tenant keys. Without that, a view would keep a tenant's data after the tenant has left
// the region and its rows are deleted.

/** What the agent knows about the rows in a materialized view. */
export interface RefreshRecord {
  /** The keys whose rows may be in the view. */
  readonly keys: readonly KeyRange[]
  /** Identifies the refresh at the home that these rows repeat. Empty if that is unknown. */
  readonly source: string
  /** The agent has emptied the view or tried to, and has to populate it again. */
  readonly emptied: boolean
}

export interface MaterializedView extends QualifiedName {
  readonly oid: number
  readonly owner: number
  readonly isPopulated: boolean
  /** Changes with each refresh, also with a concurrent one. */
  readonly version: string
  /** The statement that lets the agent refresh the view. Null if the agent has that right. */
  readonly grant: string | null
  /** The OIDs of the relations that its query reads, directly or through other views. */
  readonly reads: readonly number[]
  /** It reads a tenant table, or calls a function that may do so. */
  readonly readsTenants: boolean
  readonly readsGlobal: boolean
  readonly readsLocal: boolean
  readonly readsForeign: boolean
  /** Null until the agent has seen the view populated. */
  readonly record: RefreshRecord | null
}

/** Lists the materialized views without locking them. It also works before `install`. */
export const MATERIALIZED_VIEWS_SQL = `
select c.oid, nspname as schema, relname as name, relowner as owner, relispopulated as "isPopulated", c.xmin::text as version,
  case when not pg_has_role(relowner, 'usage') then case
    when (select rolsuper from pg_roles where oid = relowner) then format('alter materialized view %s owner to %I', c.oid::regclass, current_user)
    else format('grant %s to %I', relowner::regrole, current_user) end end as grant
from pg_class c join pg_namespace n on n.oid = relnamespace where relkind = 'm' order by 2, 3`

/** A view reads more relations than each view that it is built on, so the result has the order for a refresh. */
const WITH_DEPENDENCIES_SQL = `
select v.*, d.*, (select to_json(r) from meridian.materialized_view r where relation = v.oid) as record
from (${MATERIALIZED_VIEWS_SQL}) v, lateral (
  with recursive used (catalog, oid) as (
    select 'pg_class'::regclass::oid, v.oid
    union select refclassid, refobjid from used
      left join pg_rewrite w on catalog = 'pg_class'::regclass and ev_class = used.oid and ev_type = '1'
      join pg_depend on classid = coalesce(w.tableoid, nullif(catalog, 'pg_class'::regclass)) and objid = coalesce(w.oid, used.oid)
  ), relations as (select oid from used where catalog = 'pg_class'::regclass),
  listed as (select tenant_column from relations join meridian.listed_table on relation = coalesce(pg_partition_root(oid), oid))
  select array(table relations) as reads,
    exists (select from listed where tenant_column <> '')
      or exists (select from used join pg_proc p using (oid) join pg_language l on l.oid = prolang
        where catalog = p.tableoid and prosqlbody is null and (lanname not in ('c', 'internal') or proretset)) as "readsTenants",
    exists (select from listed where tenant_column = '') as "readsGlobal",
    exists (select from relations join meridian.local_table on relation = coalesce(pg_partition_root(oid), oid)) as "readsLocal",
    exists (select from relations join pg_foreign_table on oid in (ftrelid, pg_partition_root(ftrelid))) as "readsForeign") d
order by cardinality(reads), v.oid`

/** Reads the materialized views. Each comes after the views that it is built on. */
export async function readMaterializedViews(db: Database): Promise<MaterializedView[]> {
  return (await db.query<MaterializedView>({ name: 'meridian materialized views', text: WITH_DEPENDENCIES_SQL })).rows
}

/** The keys whose rows the query of a view can read. */
export function keysReadBy({ readsTenants, readsGlobal }: MaterializedView, keyType: KeyType): KeyRange[] {
  if (readsTenants) return [EVERY_KEY]
  return readsGlobal ? [homeKeys(keyType)] : []
}

/** Stores the record of a view, and deletes the records of dropped views. */
export async function storeRecord(db: Database, oid: number, { keys, source, emptied }: RefreshRecord): Promise<void> {
  await db.query(
    `with dropped as (delete from meridian.materialized_view where relation <> $1::oid and not exists (select from pg_class where oid = relation))
     insert into meridian.materialized_view values ($1::oid, $2, $3, $4)
     on conflict (relation) do update set keys = $2, source = $3, emptied = $4`,
    [oid, JSON.stringify(keys), source, emptied],
  )
}

/** The keys whose rows may be in any materialized view. A view without a record may have all rows that it can read. */
export async function keysInMaterializedViews(db: Database, keyType: KeyType): Promise<KeyRange[]> {
  const views = (await readMaterializedViews(db)).filter(({ isPopulated, record }) => isPopulated || record?.emptied)
  return union(views.flatMap((view) => view.record?.keys ?? keysReadBy(view, keyType)))
}

/**
 * Empties the materialized views that may have rows of deleted keys. Until `MaterializedViewWatch` populates a view
 * again, reading it is an error, and never a partial answer. A view that cannot be emptied, as under a lock, is only
 * recorded: the watch refreshes or reports it, and replication does not wait for that.
 */
export async function emptyMaterializedViews(
  db: Database,
  keyType: KeyType,
  deleted: readonly KeyRange[],
): Promise<void> {
  for (const view of await readMaterializedViews(db)) {
    const readable = keysReadBy(view, keyType)
    const affected = common(union(deleted), readable)
    if (!view.isPopulated || affected.length === 0) continue
    const keys = union([...(view.record?.keys ?? readable), ...affected])
    await storeRecord(db, view.oid, { keys, source: '', emptied: true })
    const empty = `refresh materialized view ${quoteTable(view)} with no data`
    await transaction(db, () => db.query(empty), { lock_timeout: LOCK_TIMEOUT }).catch((error: unknown) => {
      if (!(error instanceof pg.DatabaseError)) throw error
    })
  }
}
