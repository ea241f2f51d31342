import { quoteName, quoteTable, quoteText } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { NOTING } from '../../../stored/fence/migrating.ts'

// SQL that finds the rows that a migration has written, so that `meridian schema run` can compare them between the regions'
// databases without scanning whole tables while the application's writes are paused.
//
// The fence, Meridian's triggers that normally check who may write a row, then notes each write in `meridian.written`: the
// table (`root`), the partition (`part`), the ctids of the `removed` and the `added` row version, and a hash of the removed
// one. So a table's whole change is two sets: the versions from before the transaction that were removed, and the versions
// that were added and not removed again. Neither needs a key or a scan.

/** What the triggers note: each written row, each row with its tenant, or nothing. */
export type Noting = 'rows' | 'tenants' | 'off'

/**
 * SQL that sets what is noted for the rest of the transaction. It makes the fence's deferred triggers immediate, because
 * PostgreSQL cannot alter a table with pending trigger events. Run it again after DDL, which may create new triggers. Setting
 * a token turns off the compiled fence, a fast path that would not note the rows.
 */
export const noteSql = (noting: Noting): string => `
  set local ${NOTING} = '${noting === 'off' ? '' : noting}'; set local meridian.gates = ''; set local meridian.token = migration;
  do $$ begin
    execute coalesce('set constraints ' || (select string_agg(distinct format('%s.%I', connamespace::regnamespace, conname), ', ')
      from pg_constraint where contype = 't' and conname in ('meridian_write', 'meridian_delete')) || ' immediate', 'select');
  end $$`

/** A `FROM ... WHERE` fragment for this transaction's notes. */
export const ALL_NOTES = 'meridian.written where xid = pg_current_xact_id()'

/** SQL that deletes all notes. They mean nothing once their transaction has ended. */
export const FORGET_NOTES = 'delete from meridian.written'

export const relationSql = (table: QualifiedName): string => `${quoteText(quoteTable(table))}::regclass`

const notesOf = (table: QualifiedName): string => `${ALL_NOTES} and root = ${relationSql(table)}`

/**
 * An SQL condition: this transaction has added the row version at `place`, a table OID and a ctid. `is true` makes PostgreSQL
 * hash the notes. It expects few of them, and would otherwise read them all for each row.
 */
const isNoted = (table: QualifiedName, place: string): string =>
  `((${place}) in (select part, added from ${notesOf(table)} and added is not null)) is true`

/** An SQL condition for the rows that the transaction has added. PostgreSQL fetches them by ctid. */
export const addedSql = (table: QualifiedName): string =>
  `ctid = any(array(select added from ${notesOf(table)} and added is not null)) and ${isNoted(table, 'tableoid, ctid')}`

/** A subquery for the older rows that the transaction has removed: each row's hash, and its tenant under the name `column`. */
export const removedSql = (table: QualifiedName, column: string | null, keyType: string): string =>
  `(select hash as meridian_hash, tenant::${keyType} as ${quoteName(column || 'tenant')} from ${notesOf(table)}
    and removed is not null and not ${isNoted(table, 'part, removed')}) removed`

/** A subquery like {@link removedSql}, for all rows as they were before the transaction. It is wrong after a table rewrite. */
export const formerSql = (table: QualifiedName, column: string | null, keyType: string): string =>
  `(select hashtextextended((former.*)::text collate "C", 0) as meridian_hash, ${column ? quoteName(column) : 'null'}::${keyType}
    from ${quoteTable(table)} former where not ${isNoted(table, 'tableoid, ctid')}
    union all select * from ${removedSql(table, column, keyType)}) former`

/**
 * An SQL aggregate that digests the rows of {@link removedSql} or {@link formerSql}: their count and the sum of their hashes.
 */
export const hashesSql = (condition: string): string =>
  `concat(count(*) filter (where ${condition}), ' ', sum(meridian_hash) filter (where ${condition}))`
