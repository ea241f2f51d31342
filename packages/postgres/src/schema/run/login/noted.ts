import { quoteName, quoteTable, quoteText } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { NOTING } from '../../../stored/fence/migrating.ts'

// The fence notes each row that the transaction writes. So its whole change of a table is two sets: the versions from before
// the transaction that it has removed, and those that it has added and not removed again. Neither needs a key or a scan.

/** `tenants` also notes the tenant of each row. */
export type Noting = 'rows' | 'tenants' | 'off'

/**
 * For the rest of the transaction. The triggers of the fence are deferred, and PostgreSQL alters no table for which one
 * waits, so they now fire at once. Run it again after DDL, which may bring new ones. A token switches the compiled fence off.
 */
export const noteSql = (noting: Noting): string => `
  set local ${NOTING} = '${noting === 'off' ? '' : noting}'; set local meridian.gates = ''; set local meridian.token = migration;
  do $$ begin
    execute coalesce('set constraints ' || (select string_agg(distinct format('%s.%I', connamespace::regnamespace, conname), ', ')
      from pg_constraint where contype = 't' and conname in ('meridian_write', 'meridian_delete')) || ' immediate', 'select');
  end $$`

/** For `from`. */
export const ALL_NOTES = 'meridian.written where xid = pg_current_xact_id()'

/** Those of a transaction that has ended mean nothing. */
export const FORGET_NOTES = 'delete from meridian.written'

export const relationSql = (table: QualifiedName): string => `${quoteText(quoteTable(table))}::regclass`

const notesOf = (table: QualifiedName): string => `${ALL_NOTES} and root = ${relationSql(table)}`

/** `is true` makes PostgreSQL hash the notes. It expects few, and would else read all of them for each row. */
const isNoted = (table: QualifiedName, place: string): string =>
  `((${place}) in (select part, added from ${notesOf(table)} and added is not null)) is true`

/** A condition for the rows that the transaction has added. PostgreSQL fetches them by their places. */
export const addedSql = (table: QualifiedName): string =>
  `ctid = any(array(select added from ${notesOf(table)} and added is not null)) and ${isNoted(table, 'tableoid, ctid')}`

/** For `from`: the `hash` of each removed row, and its tenant under the name of its column. */
export const removedSql = (table: QualifiedName, column: string | null, keyType: string): string =>
  `(select hash as meridian_hash, tenant::${keyType} as ${quoteName(column || 'tenant')} from ${notesOf(table)}
    and removed is not null and not ${isNoted(table, 'part, removed')}) removed`

/** Like {@link removedSql}, for all rows from before the transaction. It is wrong for a table that was rewritten since. */
export const formerSql = (table: QualifiedName, column: string | null, keyType: string): string =>
  `(select hashtextextended((former.*)::text collate "C", 0) as meridian_hash, ${column ? quoteName(column) : 'null'}::${keyType}
    from ${quoteTable(table)} former where not ${isNoted(table, 'tableoid, ctid')}
    union all select * from ${removedSql(table, column, keyType)}) former`

/** The digest of {@link removedSql} or {@link formerSql}. */
export const hashesSql = (condition: string): string =>
  `concat(count(*) filter (where ${condition}), ' ', sum(meridian_hash) filter (where ${condition}))`
