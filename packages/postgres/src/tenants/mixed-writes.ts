import type { CountMixedWritesRequest, CountMixedWritesResponse } from '@meridian/protocol'
import { invalidField, keyOfTenant, tenantAtOrAbove } from '@meridian/topology'
import type { KeyType } from '@meridian/topology'
import { rows, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { homeTenant } from '../db/keys.ts'
import { formatTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'

// Counts two kinds of transactions that depend on rows being in one database, so that an operator can be warned before a move:
// - A mixed write changes both a tenant's rows and global rows. Those have no tenant, and one region, the home, owns them.
// - A tenant change updates a row from one tenant to another.
//
// Meridian's triggers log them in `meridian.mixed_write` and `meridian.tenant_change`. Every few seconds the agent, the
// process that manages the database, folds these logs into counts by tenant and table. The logs name each tenant by a tag,
// as `/TAG;`. That is the format of `meridian.gates`, the setting in which the triggers track the tenants that a
// transaction has written.

/** A count is deleted this long after its last transaction, so deleted tenants leave nothing behind. */
export const KEPT_MS = 30 * 24 * 3_600_000
const PAGE_MAX = 3_000
/** The tag that stands for further tenants, when a transaction has written more than `meridian.gates` names. */
const UNNAMED = '*'

/** The tag of a tenant: hexadecimal for text, and otherwise its canonical spelling. */
const tagOf = (type: KeyType, tenant: string): string =>
  type === 'text' ? Buffer.from(tenant).toString('hex') : (tenantAtOrAbove(type, keyOfTenant(type, tenant)) ?? tenant)

function tenantOf(type: KeyType, tag: string): string {
  if (tag === UNNAMED) return ''
  return type === 'text' ? Buffer.from(tag, 'hex').toString() : tag
}

// The trigger may fire several times in a transaction. Any session can write these texts, so they are matched, and not cast.
const FOLD = `
with taken as (delete from meridian.mixed_write returning *)
insert into meridian.mixed_count as c
select tag[1], coalesce(pg_partition_root(id[1]::oid), id[1]::oid), count(distinct xid), min(at_ms), max(at_ms)
from taken, regexp_matches(gates, '/([0-9a-f-]*|[*]);', 'g') tag, regexp_matches(globals, ' ([0-9]{1,10});', 'g') id
where tag[1] <> $1 and strpos(cascaded, concat('/', tag[1], ';')) = 0 and length(tag[1]) <= 2048 and id[1]::bigint < 2 ^ 32 group by 1, 2
on conflict (tenant, relation) do update set transactions = c.transactions + excluded.transactions, last_ms = excluded.last_ms`

const FOLD_CHANGES = `
with taken as (delete from meridian.tenant_change returning *)
insert into meridian.tenant_change_count as c
select tag[side], tag[3 - side], relation, count(distinct xid), min(at_ms), max(at_ms)
from taken, regexp_match(tags, '^/([0-9a-f-]*);/([0-9a-f-]*);$') tag, generate_series(1, 2) side
where tag[1] <> tag[2] and length(tags) <= 2048 group by 1, 2, 3
on conflict (tenant, other, relation) do update set transactions = c.transactions + excluded.transactions, last_ms = excluded.last_ms`

/**
 * Moves the logged transactions into the counts. A database that is not the home deletes its counts of mixed writes,
 * because they would lack what happens at the home meanwhile. It keeps the counts of tenant changes.
 *
 * @param isHome undefined while the agent does not know yet
 */
export function foldMixedWrites(db: Database, type: KeyType, isHome: boolean | undefined): Promise<void> {
  return transaction(db, async () => {
    await db.query('lock table meridian.mixed_since in exclusive mode')
    await db.query(FOLD_CHANGES)
    if (isHome === false)
      return void (await db.query(
        'delete from meridian.mixed_write; delete from meridian.mixed_count; delete from meridian.mixed_since',
      ))
    await db.query(FOLD, [tagOf(type, homeTenant(type))])
    if (isHome)
      await db.query('insert into meridian.mixed_since values (true, meridian.now_ms()) on conflict do nothing')
  })
}

const OBSTACLE = `select coalesce(min(meridian.mixed_obstacle(id)), '') from (select unnest($1::oid[]) union select null) tables (id)`

/** Reads one page of the counts. A filter by `tenants` always includes the counts of unnamed tenants. */
export async function readMixedWrites(
  db: Database,
  type: KeyType,
  { tenants, pageToken, tenantChanges = false }: Omit<CountMixedWritesRequest, 'keyspace'>,
): Promise<CountMixedWritesResponse> {
  const [, tag = '', id = '0', otherTag = ''] = /^([\da-f*-]*) (\d{1,10})(?: ([\da-f-]*))?$/.exec(pageToken) ?? []
  if (pageToken !== '' && id === '0')
    throw invalidField('pageToken', 'pageToken: give the nextPageToken of the page before')
  const counts = tenantChanges
    ? 'meridian.tenant_change_count'
    : `(select *, ''::text as other from meridian.mixed_count) m`
  const found = await rows<
    QualifiedName & { tenant: string; other: string; id: string; transactions: number; sinceWallMs: number }
  >(
    db,
    `select tenant, other, relation::text as id, nspname as schema, relname as name, transactions::float8, first_ms::float8 as "sinceWallMs"
     from ${counts} join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace
     where nspname <> 'meridian' and ($1::text[] is null or tenant = any($1)) and (tenant, other, relation) > ($2, $3, $4::oid)
     order by tenant, other, relation limit ${PAGE_MAX}`,
    [tenants.length === 0 ? null : [UNNAMED, ...tenants.map((each) => tagOf(type, each))], tag, otherTag, id],
  )
  const last = found[PAGE_MAX - 1]
  return {
    counts: found.map(({ tenant, other, transactions, sinceWallMs, ...table }) => ({
      tenant: tenantOf(type, tenant),
      table: formatTable(table),
      transactions,
      sinceWallMs,
      ...(tenantChanges && { otherTenant: tenantOf(type, other) }),
    })),
    sinceWallMs: await value<number>(
      db,
      `select greatest(since_ms, meridian.now_ms() - ${KEPT_MS})::float8 from meridian.mixed_since`,
    ),
    obstacle: await value<string>(db, OBSTACLE, [tenantChanges ? [] : found.map((count) => count.id)]),
    nextPageToken: last === undefined ? '' : `${last.tenant} ${last.id} ${last.other}`,
  }
}
