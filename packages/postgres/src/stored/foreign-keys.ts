import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { NO_TENANT } from '../db/keys.ts'
import { quoteName } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { isEnforcedSql } from './global/key-sql.ts'

// Reads the foreign keys between replicated tables. PostgreSQL checks a key within one database, so whoever asks about rows
// that lie in two databases builds the queries from these parts.

/** One end of a foreign key. */
interface KeyEnd {
  /** The listed table, which is the root of a partition. */
  readonly table: QualifiedName
  /** The quoted name of the table or partition that the key names. */
  readonly relation: string
  /** The tenant column. Empty for a global table, and so for a directory table. */
  readonly tenant: string
  readonly isDirectory: boolean
}

export interface ListedKey {
  readonly name: string
  readonly child: KeyEnd
  readonly parent: KeyEnd
  /** `operator` compares the parent's column with the child's. */
  readonly columns: readonly Readonly<Record<'own' | 'ownType' | 'theirs' | 'theirType' | 'operator', string>>[]
  readonly isValidated: boolean
  /** A row without a tenant can refer by this key. It cannot if the key includes the row's tenant column. */
  readonly isOfGlobalRows: boolean
}

const endSql = (listed: string, relation: string): string => `(
  select json_build_object('table', json_build_object('schema', nspname, 'name', relname), 'relation', ${relation}::regclass::text,
    'tenant', ${listed}.tenant_column, 'isDirectory', ${listed}.tenant_column = '${NO_TENANT}' and t.oid in (select relation from meridian.directory_table))
  from pg_class t join pg_namespace n on n.oid = relnamespace where t.oid = ${listed}.relation)`

const KEYS = `
select conname as name, ${endSql('child', 'conrelid')} as child, ${endSql('parent', 'confrelid')} as parent, convalidated as "isValidated",
  (select json_agg(json_build_object('own', c.attname, 'ownType', format_type(c.atttypid, c.atttypmod), 'theirs', p.attname,
       'theirType', format_type(p.atttypid, p.atttypmod), 'operator', format('operator(%s.%s)', oprnamespace::regnamespace, oprname)) order by n)
   from unnest(conkey, confkey, conpfeqop) with ordinality k (ours, theirs, operator, n) join pg_operator o on o.oid = operator
     join pg_attribute c on (c.attrelid, c.attnum) = (conrelid, ours) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)) as columns,
  child.tenant_column = '${NO_TENANT}' or exists (select from pg_attribute
    where attrelid = conrelid and attname = child.tenant_column and not attnotnull and attnum <> all(conkey)) as "isOfGlobalRows"
from pg_constraint fk
  join meridian.listed_table child on child.relation = coalesce(pg_partition_root(conrelid), conrelid) and child.tenant_column is not null
  join meridian.listed_table parent on parent.relation = coalesce(pg_partition_root(confrelid), confrelid) and parent.tenant_column is not null
where contype = 'f' and conparentid = 0 and ${isEnforcedSql('fk')}
order by child.relation::text collate "C", conname`

/** Reads the enforced foreign keys whose two tables are tenant tables or global tables. */
export const readListedKeys = (db: Database): Promise<ListedKey[]> => rows<ListedKey>(db, KEYS)

/** Whether a row without a tenant can refer to a tenant's row by this key. */
export const leadsToTenants = ({ isOfGlobalRows, parent }: ListedKey): boolean =>
  isOfGlobalRows && parent.tenant !== NO_TENANT

/** The condition that joins the referring row `c` to the referenced row `p`. */
export const joinOf = ({ columns }: ListedKey): string =>
  columns.map(({ own, theirs, operator }) => `p.${quoteName(theirs)} ${operator} c.${quoteName(own)}`).join(' and ')

/** The referring columns, as SQL on the row `c`. */
export const ownColumnsOf = ({ columns }: ListedKey): string =>
  columns.map(({ own }) => `c.${quoteName(own)}`).join(', ')

/** A condition that the row `c` of the key's table has no tenant. */
export const isGlobalRowOf = ({ child }: ListedKey): string =>
  child.tenant === NO_TENANT ? 'true' : `c.${quoteName(child.tenant)} is null`
