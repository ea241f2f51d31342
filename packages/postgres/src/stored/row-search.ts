// The faults of older minor versions of PostgreSQL by which an apply worker misses the row of an update or a delete, or takes
// another row. It reports no error, so the standby would differ from its owner while it counts as in sync. Example: during
// CREATE INDEX CONCURRENTLY on a table without a key, the worker searches the unfinished index, and skips the deletes of all rows
// that the index lacks. `assumptions.ts` and `sql/changes-sql.ts` put the copies in doubt wherever such a fault can act.
//
// In the SQL, `c` is the row of `pg_class` for a replicated table or a partition.

const VERSION = `current_setting('server_version_num')::integer`

/** SQL: the worker may search an index that is invalid, or that REINDEX or DROP INDEX CONCURRENTLY is just replacing. */
export const TRUSTS_ANY_INDEX = `${VERSION} <@ any('{"[160000,160016)","[170000,170012)","[180000,180007)"}'::int4range[])`

/** The index of the replica identity, or else of the primary key. */
const KEY = `(select indexrelid from pg_index where indrelid = c.oid and indisvalid and indimmediate
  and (indisprimary or indisreplident and c.relreplident = 'i') order by indisreplident desc limit 1)`

/**
 * The index that the worker searches, or NULL. Without a key, it takes the oldest one that is not partial, and begins with a
 * replicated column. Only later versions can search other kinds than B-trees, so such an index counts only while it is invalid.
 */
export const SEARCHED_INDEX = `coalesce(${KEY}, (
  select min(indexrelid) from pg_index join pg_class i on i.oid = indexrelid join pg_am on pg_am.oid = i.relam
    join pg_attribute on attrelid = indrelid and attnum = indkey[0]
  where indrelid = c.oid and indislive and indpred is null and attgenerated = ''
    and (amname = 'btree' or not indisvalid and amname not in ('gin', 'brin'))))`

export const SEARCHES_INVALID_INDEX = `${TRUSTS_ANY_INDEX} and exists (select from pg_index where indexrelid = ${SEARCHED_INDEX} and not indisvalid)`

/** A GiST index has only the bounds of a multirange, and before 18.7 the worker takes the first row with these bounds. */
export const SEARCHES_LOSSY_INDEX = `${VERSION} between 180000 and 180006 and exists (
  select from pg_index join pg_opclass on pg_opclass.oid = any(indclass) where indexrelid = ${KEY} and indisexclusion and opcintype = 'anymultirange'::regtype)`

/** Before 15.3, the worker compares dropped and generated columns too, and so finds no row in a table without a key. */
export const COMPARES_UNSENT_COLUMNS = `${VERSION} < 150003 and c.relkind = 'r' and ${KEY} is null
  and exists (select from pg_attribute where attrelid = c.oid and (attisdropped or attgenerated <> ''))`
