import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { KeyType } from '../db/keys.ts'
import { quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { ROW_TRIGGERS } from '../stored/fence/fence-sql.ts'

// Reads the application's tables from the system catalogs in one query, with their columns, unique indexes, foreign keys
// and triggers. Setup, schema changes and replication all work with these types.
//
// A table is "listed" if the user's tables file names it. Each row of a tenant (or sharded) table belongs to the tenant in
// its tenant column. A global table has no such column, and is replicated to every region. The fence is Meridian's set of
// triggers that refuse writes to rows that this database does not own.

export interface Column {
  readonly name: string
  /** The type as SQL writes it, such as `character varying(20)`. */
  readonly type: string
  /** The name of a built-in type, such as `int8`. */
  readonly builtIn: string | null
  /** The name of the built-in type, also if the column has a domain over that type. */
  readonly base: string | null
  readonly notNull: boolean
  /** The generation expression, if this is a generated column. */
  readonly generated: string | null
  /** `GENERATED ALWAYS AS IDENTITY`: no update may set it. */
  readonly isFixed: boolean
  /** The column's default generates a new uuid. */
  readonly generatesUuid: boolean
  /** The column has a nondeterministic collation, which can treat different bytes as equal. */
  readonly isInexact: boolean
  /** The labels of an enum column, in their order. */
  readonly labels: readonly string[]
  /** The sequence behind the column's default, its domain's default or its identity. */
  readonly sequence: QualifiedName | null
}

/** A valid unique index, or an exclusion constraint. */
export interface UniqueIndex {
  readonly name: string
  /** The key columns, without expressions and `INCLUDE` columns. */
  readonly columns: readonly string[]
  readonly primary: boolean
  /** The index is the table's replica identity. */
  readonly identity: boolean
  /** The index could be the replica identity, if its columns are NOT NULL. */
  readonly usable: boolean
}

export interface ForeignKey {
  readonly name: string
  readonly columns: readonly string[]
  readonly target: QualifiedName
  readonly targetColumns: readonly string[]
  /** The columns that an action `SET NULL` of this key empties. */
  readonly nulled: readonly string[]
  /** A delete of the target changes or deletes the row. */
  readonly hasDeleteAction: boolean
}

/** A table, partition or view of the application. */
export interface Relation extends QualifiedName {
  /** The value of `pg_class.relkind`. */
  readonly kind: string
  readonly owner: string
  /** The connected role has the rights of the owner. */
  readonly owned: boolean
  readonly unlogged: boolean
  /** The partitioned table at the top, for a partition. */
  readonly root: QualifiedName | null
  /** The table has a parent or a child by `INHERITS`. */
  readonly inherits: boolean
  /** The table has REPLICA IDENTITY FULL. */
  readonly fullIdentity: boolean
  /** The table's row security policies apply to the connected role, even with the privileges of the owner. */
  readonly forcesPolicies: boolean
  /** The connected role can read all its rows. */
  readonly isReadable: boolean
  readonly ofExtension: boolean
  /** The tenant column, as the table's fence triggers read it. Null if the table has no such trigger, or is a global table. */
  readonly fencedBy: string | null
  readonly columns: readonly Column[]
  readonly indexes: readonly UniqueIndex[]
  readonly foreignKeys: readonly ForeignKey[]
  /** `enabled` is `tgenabled`. `isOurs` marks Meridian's triggers, whose functions are in the schema `meridian`. */
  readonly triggers: readonly {
    readonly name: string
    readonly enabled: string
    readonly isOurs: boolean
    /** It fires before each inserted row. */
    readonly isBeforeInsert: boolean
  }[]
}

/** The foreign key that a `via` column of the tables file stands for. */
export interface ParentKey {
  readonly column: string
  readonly key: ForeignKey
  /** Builds the join condition between a row and its parent, from their aliases. */
  readonly joins: (row: string, parent: string) => string
  /** The key refers to its own table, as that of a reply does. The `parent` of a {@link Via} is then that table without `via`. */
  readonly isOwn?: boolean
}

/** How a child table gets its tenant: Meridian fills its tenant column from the first parent row that has a tenant. */
export interface Via {
  readonly parents: readonly (ParentKey & { readonly parent: Sharded })[]
  /** The tenant column as it is now, if it exists. */
  readonly present: Column | undefined
  /** `install` has added the tenant column, or will add it. So the application does not know it. */
  readonly isAdded: boolean
  /** `meridian postgres install` has yet to fill the tenant column, and to set the replica identity. */
  readonly isPending: boolean
}

/** A tenant table or global table that can be fenced and replicated. */
export interface ReplicatedTable extends Relation {
  /** The tenant column. A global table has none. */
  readonly tenant?: Column
  readonly via?: Via
  /** The table's partitions at all levels. */
  readonly partitions: readonly Relation[]
}

/** A listed table that can be sharded. */
export interface Sharded extends ReplicatedTable {
  readonly tenant: Column
  /** The type of the tenant ids: bigint (for any integer type), uuid or text. */
  readonly keyType: KeyType
}

export const isSame = (a: QualifiedName, b: QualifiedName): boolean => a.schema === b.schema && a.name === b.name

/** SQL for the schema and name of the relation with this OID, as JSON. */
const named = (oid: string): string =>
  `(select json_build_object('schema', relnamespace_.nspname, 'name', rel_.relname) from pg_class rel_
    join pg_namespace relnamespace_ on relnamespace_.oid = rel_.relnamespace where rel_.oid = ${oid})`
/** SQL for the names of a table's columns, from an array of their attribute numbers, in that order. */
const columnsAt = (table: string, numbers: string): string =>
  `array(select attname from unnest(${numbers}) with ordinality u (number, place)
         join pg_attribute on attrelid = ${table} and attnum = number order by place)`
/** SQL for the rows of a query as a JSON array of objects. */
const list = (query: string): string => `(select coalesce(json_agg(each), '[]') from (${query}) each)`

/** SQL for the oids of the table with the schema `$1` and the name `$2`, and of its partitions. It needs no right on the schema. */
export const WITH_PARTITIONS = `(
  select part from pg_class top join pg_namespace place on place.oid = top.relnamespace,
    lateral (select top.oid as part union select relid::oid from pg_partition_tree(top.oid)) parts
  where place.nspname = $1 and top.relname = $2)`

/**
 * A query for the OIDs of relations. Unlike `to_regclass`, it needs no right on their schemas.
 *
 * @param names SQL for an array of names as `quoteTable` writes them
 */
export const oidsOf = (names: string): string => `
  select found.oid from unnest(${names}) given (name), parse_ident(given.name) parts, pg_class found, pg_namespace place
  where place.oid = found.relnamespace and place.nspname = parts[1]::name and found.relname = parts[2]::name`

/**
 * A query that stands in for `meridian.listed_table`, where an installation records its tables and their tenant columns. It
 * takes the quoted names from $1 and the tenant columns from $2, and `position` counts from 1.
 */
export const LISTED_IN_PARAMETERS = `select relation::regclass, tenant_column, position
  from unnest($1::text[], $2::name[]) with ordinality t (name, tenant_column, position), lateral (${oidsOf('array[t.name]')}) found (relation)`

/**
 * The query for {@link Column}. Like the three below, it is a subquery of `readRelations`, in which `c` is the table's
 * `pg_class` row. The three branches for `sequence` look at the column's identity, its default, and its domain's default.
 */
const COLUMNS = `
  select a.attname as name, format_type(a.atttypid, a.atttypmod) as type, a.attnotnull as "notNull", a.attidentity = 'a' as "isFixed",
         (select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = c.oid and adnum = a.attnum and a.attgenerated <> '') as generated,
         exists (select from pg_attrdef where adrelid = c.oid and adnum = a.attnum
                 and case when a.atttypid = 'uuid'::regtype then pg_get_expr(adbin, adrelid) ~ '(random_uuid|uuid\\w*v[147]\\w*)[(][)]$' end) as "generatesUuid",
         exists (select from pg_collation where oid = a.attcollation and not collisdeterministic) as "isInexact",
         array(select enumlabel from pg_enum where enumtypid = a.atttypid order by enumsortorder) as labels,
         (select b.typname from pg_type t join pg_type b on b.oid in (t.oid, t.typbasetype)
          where t.oid = a.atttypid and b.typnamespace = 'pg_catalog'::regnamespace limit 1) as base,
         (select typname from pg_type where oid = a.atttypid and typnamespace = 'pg_catalog'::regnamespace) as "builtIn",
         ${named(`(select seqrelid from (
            select d.objid from pg_depend d where d.classid = 'pg_class'::regclass and d.refclassid = d.classid
              and d.refobjid = c.oid and d.refobjsubid = a.attnum and d.deptype = 'i'
            union all
            select d.refobjid from pg_attrdef f join pg_depend d on d.classid = 'pg_attrdef'::regclass and d.objid = f.oid
              where f.adrelid = c.oid and f.adnum = a.attnum and d.refclassid = 'pg_class'::regclass
            union all
            select d.refobjid from pg_depend d
              where d.classid = 'pg_type'::regclass and d.objid = a.atttypid and d.refclassid = 'pg_class'::regclass
           ) used join pg_sequence on seqrelid = used.objid limit 1)`)} as sequence
  from pg_attribute a where a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped order by a.attname`
/** The query for {@link UniqueIndex}. A deferrable index (not `indimmediate`) cannot be a replica identity. */
const INDEXES = `
  select x.relname as name, ${columnsAt('c.oid', '(i.indkey::int2[])[0:i.indnkeyatts - 1]')} as columns,
         i.indisprimary as primary,
         i.indimmediate and case c.relreplident when 'd' then i.indisprimary when 'i' then i.indisreplident else false end as identity,
         i.indisunique and i.indimmediate and i.indpred is null and i.indexprs is null as usable
  from pg_index i join pg_class x on x.oid = i.indexrelid
  where i.indrelid = c.oid and i.indisvalid and (i.indisunique or i.indisexclusion) order by 1`
/** SQL for `confdelsetcols`. It goes through JSON, because `inspect` also reads PostgreSQL 14, which lacks this column. */
const SET_COLUMNS = `translate(to_jsonb(k) ->> 'confdelsetcols', '[]', '{}')::int2[]`
/**
 * The query for {@link ForeignKey}. The action codes are `n` for SET NULL, `a` for NO ACTION and `r` for RESTRICT. `conparentid
 * = 0` leaves out the copies of a constraint that PostgreSQL makes for partitions.
 */
const FOREIGN_KEYS = `
  select k.conname as name, ${columnsAt('k.conrelid', 'k.conkey')} as columns, ${named('k.confrelid')} as target,
         ${columnsAt('k.confrelid', 'k.confkey')} as "targetColumns",
         ${columnsAt('k.conrelid', `case when confupdtype = 'n' then conkey when confdeltype = 'n' then coalesce(${SET_COLUMNS}, conkey) end`)} as nulled,
         confdeltype not in ('a', 'r') as "hasDeleteAction"
  from pg_constraint k where k.conrelid = c.oid and k.contype = 'f' and k.conparentid = 0 order by 1`
const TRIGGERS = `
  select tgname as name, tgenabled as enabled, tgtype & 7 = 7 as "isBeforeInsert", (select nspname = 'meridian' from pg_proc p
           join pg_namespace home on home.oid = pronamespace where p.oid = tgfoid) as "isOurs"
  from pg_trigger where tgrelid = c.oid and not tgisinternal`

/**
 * Reads all tables and views outside the schemas of PostgreSQL and Meridian, sorted by name. `fencedBy` is found as the column
 * on which the fence's first trigger depends, through its WHEN condition.
 *
 * @param only reads just these tables and their partitions, even in the schema `meridian`
 */
export function readRelations(db: Database, only?: readonly QualifiedName[]): Promise<Relation[]> {
  return rows<Relation>(
    db,
    `select n.nspname as schema, c.relname as name, c.relkind as kind, r.rolname as owner,
            pg_has_role(c.relowner, 'usage') as owned, c.relpersistence = 'u' as unlogged,
            case when c.relispartition then ${named('pg_partition_root(c.oid)')} end as root,
            c.relkind = 'r' and not c.relispartition
              and exists (select from pg_inherits where c.oid in (inhrelid, inhparent)) as inherits,
            c.relreplident = 'f' as "fullIdentity",
            c.relforcerowsecurity and row_security_active(c.oid) as "forcesPolicies",
            has_schema_privilege(n.oid, 'usage') and has_table_privilege(c.oid, 'select')
              and not row_security_active(c.oid) as "isReadable",
            exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e') as "ofExtension",
            (select a.attname from pg_trigger t join pg_depend d on d.classid = 'pg_trigger'::regclass and d.objid = t.oid
               join pg_attribute a on a.attrelid = c.oid and d.refobjid = c.oid and a.attnum = d.refobjsubid and a.attnum > 0
             where t.tgrelid = c.oid and t.tgname = '${ROW_TRIGGERS[0]}' limit 1) as "fencedBy",
            ${list(COLUMNS)} as columns, ${list(INDEXES)} as indexes, ${list(FOREIGN_KEYS)} as "foreignKeys",
            ${list(TRIGGERS)} as triggers
     from pg_class c join pg_namespace n on n.oid = c.relnamespace join pg_roles r on r.oid = c.relowner
     where c.relkind in ('r', 'p', 'v', 'm', 'f') and n.nspname !~ '^pg_' and n.nspname <> 'information_schema'
       and (n.nspname <> 'meridian' or $1::text[] is not null)
       and ($1::text[] is null or coalesce(pg_partition_root(c.oid), c.oid) in (${oidsOf('$1::text[]')}))
     order by 1, 2`,
    [only?.map(quoteTable)],
  )
}
