import type { KeyType } from '../db/keys.ts'
import type { QualifiedName } from '../db/quoting.ts'
import type { ShardedTable } from '../db/tables-file.ts'
import { viaSql } from '../stored/sql/kind-sql.ts'

// The query that reads what the statement analyzer must know of a database's schema, and the types of its JSON result. The
// analyzer decides which tenants' rows a statement can reach, so beside columns and keys it needs all code that a statement can
// set off: views, functions, triggers, policies, rules, operators and casts.
//
// The proxy polls the cheap `CATALOG_FINGERPRINT_SQL`, runs `CATALOG_SQL` when that has changed, and passes the result to
// `parseCatalog` (`catalog.ts`). The query is assembled from one fragment for each field of the `Stored…` types below. A
// `KeyType` is a type that a tenant id can have: bigint (for all integers), uuid or text.

/** What a statement does to a table. Each write also reads. */
export type Access = 'read' | 'insert' | 'update' | 'delete'

/** Code that runs although a statement does not name it. */
export interface Hook {
  /** The description for messages, such as `the trigger audit`. */
  readonly name: string
  /** A list of expressions, or the definition of a rule. */
  readonly source: string | null
  readonly isRule?: boolean
  readonly isTrigger?: boolean
}

/** A policy of row-level security, with its USING expression. */
export interface StoredPolicy {
  readonly name: string
  readonly condition: string
}

/** A function, procedure or aggregate of the application. */
export interface StoredRoutine extends QualifiedName {
  /** The source is empty for a routine that is known to use no table, and null if it is in neither SQL nor PL/pgSQL. */
  readonly source: string | null
  readonly language: string
  readonly isVolatile: boolean
  readonly isTrigger: boolean
  readonly isSecurityDefiner: boolean
  /** The names in the routine's SET clauses, in lower case. */
  readonly ownSettings?: readonly string[]
  readonly parameters?: readonly {
    readonly name: string | null
    readonly type: KeyType | null
    readonly isInput: boolean
  }[]
}

export interface StoredColumn {
  readonly name: string
  /** The key type as which the column's values can be compared. Null for other types, and if `=` may mean something else for it. */
  readonly type: KeyType | null
  /** The application has an = operator between this type and another, such as `uuid = text`. */
  readonly hasMixedEquality?: boolean
  readonly isTimestamptz?: boolean
  readonly isBoolean?: boolean
  readonly notNull: boolean
  /** The column's default comes from a sequence, or is a new UUID. */
  readonly hasGeneratedId: boolean
}

export interface StoredRelation extends QualifiedName {
  /** The relation's OID. */
  readonly id: string
  /** The OID of the root of the partition tree, or the relation's own if it is not a partition. */
  readonly root: string
  /** The tables that inherit from this one, other than partitions. */
  readonly inheritors?: readonly QualifiedName[]
  /** The query of a view. */
  readonly view: string | null
  /** The view has `security_invoker`, so the policies of its reader apply to its tables. */
  readonly isSecurityInvoker?: boolean
  /** The query of a materialized view. */
  readonly materialized?: string | null
  readonly policies?: readonly StoredPolicy[]
  /** A trigger of Meridian gives each row the tenant of the parent row that it refers to. */
  readonly followsParent: boolean
  readonly columns: readonly StoredColumn[]
  /**
   * Unique indexes and exclusion constraints. `isTotal`: it is a valid unique index without a WHERE clause or expressions, so
   * no two rows have the same values in these columns.
   */
  readonly uniques: readonly {
    readonly name: string
    readonly columns: readonly string[]
    readonly isTotal: boolean
    /** The expression, such as `lower(email)`, if it is the only key of a unique index without a WHERE clause. */
    readonly expression?: string | null
    /** The WHERE clause, if it is a valid unique index with one, and without expressions. */
    readonly predicate?: string | null
  }[]
  readonly foreignKeys: readonly {
    readonly columns: readonly string[]
    /** The OID of the referenced table. */
    readonly target: string
    readonly targetColumns: readonly string[]
    readonly isValid: boolean
    /** What a delete, and an update, of the target does to this table. */
    readonly onDelete: Access | null
    readonly onUpdate: Access | null
  }[]
  /** `on` has the accesses of the table that run the hook. */
  readonly hooks: readonly (Hook & { readonly on: readonly Access[] })[]
}

export interface StoredCatalog {
  /**
   * The tables that Meridian manages, from `meridian.listed_table`. `column` is the tenant column, empty for a global table, and
   * null for a shared one. `via` has the foreign key columns through which a child table takes its tenant from a parent row.
   */
  readonly listed: readonly (QualifiedName & { readonly column: string | null } & Pick<ShardedTable, 'via'>)[]
  readonly relations: readonly StoredRelation[]
  readonly routines: readonly StoredRoutine[]
  /** The built-in functions that are not immutable, and implement neither an operator nor the input or output of a type. */
  readonly mutableFunctions: readonly string[]
  /** The built-in functions that return nothing, such as `pg_advisory_lock`. */
  readonly voidFunctions: readonly string[]
  /** Relations and functions of PostgreSQL and Meridian. */
  readonly builtIn: readonly { readonly schema: string; readonly names: readonly string[] }[]
  /**
   * Operators, casts and domain checks, which any expression may run without naming them. The exception is an operator with a
   * `spelling`, such as `<->`, which runs only if the statement's text contains that.
   */
  readonly everywhere: readonly (Hook & {
    readonly spelling: string | null
    /** The name of the operator, of the domain, or of the target of the cast, in lower case. */
    readonly mention?: string | null
  })[]
}

/** Lower OIDs are those of PostgreSQL itself. */
const FIRST_OID = 16_384
/** Extensions in which no function runs SQL, so their functions use no table. */
const PLAIN_EXTENSIONS = `'{btree_gin,btree_gist,citext,cube,earthdistance,fuzzystrmatch,hstore,insert_username,intarray,isn,ltree,moddatetime,
  pg_buffercache,pg_prewarm,pg_stat_statements,pg_trgm,pg_uuidv7,pgcrypto,pgstattuple,plpgsql,seg,sslinfo,unaccent,uuid-ossp,vector}'`
const OF_APPLICATION = `nspname !~ '^pg_(temp|toast)' and nspname not in ('information_schema', 'meridian')`

/** SQL for the rows of a query as a JSON array of objects. */
const list = (query: string): string => `(select coalesce(json_agg(each), '[]') from (${query}) each)`
/** SQL for the names of a table's columns with these attribute numbers, in the same order. */
const columnsAt = (table: string, numbers: string): string =>
  `array(select attname from unnest(${numbers}) with ordinality u (number, place)
         join pg_attribute on attrelid = ${table} and attnum = number order by place)`
/** SQL for the name of the extension to which an object belongs, or NULL. */
const extensionOf = (catalog: string, id: string): string =>
  `(select extname from pg_depend join pg_extension e on e.oid = refobjid
    where classid = '${catalog}'::regclass and objid = ${id} and deptype = 'e' limit 1)`
/**
 * SQL for a text such as `public.f(), public.g()`, which calls each function of the application that an object depends on. This
 * text serves as the object's `source`, so the analyzer can treat a trigger, a default or a cast like any other code.
 */
const callsOf = (catalog: string, id: string): string =>
  `(select coalesce(string_agg(format('%I.%I()', nspname, proname), ', '), '')
    from pg_depend join pg_proc f on f.oid = case refclassid when 'pg_proc'::regclass then refobjid
        when 'pg_operator'::regclass then (select oprcode::oid from pg_operator used where used.oid = refobjid) end
      join pg_namespace s on s.oid = pronamespace
    where classid = '${catalog}'::regclass and objid = ${id} and nspname <> 'meridian')`
/**
 * {@link callsOf} for an object with a stored expression, including a call of `set_config()` in it. PostgreSQL records no
 * dependency on a built-in function, so this searches the expression's `pg_node_tree`.
 */
const expressionCallsOf = (catalog: string, id: string, tree: string): string =>
  `concat_ws(', ', nullif(${callsOf(catalog, id)}, ''),
    case when strpos(${tree}::text, format(':funcid %s ', 'pg_catalog.set_config(text, text, bool)'::regprocedure::oid)) > 0
      then 'pg_catalog.set_config()' end)`

/** The operand types of the application's own = operators. */
const OWN_EQUALITIES = `select array[oprleft, oprright] as operands from pg_operator o
  where oprname = '=' and oid >= ${FIRST_OID} and ${extensionOf('pg_operator', 'o.oid')} is null`
/**
 * SQL for the OIDs of a column's type and of all types of the same key type, such as int2, int4 and int8. `base` is the column's
 * type, or the base type of its domain.
 */
const KEY_FAMILY = `(atttypid || case when base in ('text'::regtype, 'varchar'::regtype) then '{text,varchar}'
  when base = 'uuid'::regtype then '{uuid}' else '{int2,int4,int8}' end::regtype[]::oid[])`
// The fragments from here to `INHERITORS` are subqueries of `RELATIONS`, in which `c` is the relation's row of `pg_class`.
const COLUMNS = `
  select attname as name, attnotnull as "notNull", atttypid = 'timestamptz'::regtype as "isTimestamptz",
    atttypid = 'bool'::regtype as "isBoolean",
    exists (select from own_equality where operands && ${KEY_FAMILY}) as "hasMixedEquality",
    -- An = of the application may replace the built-in one. Domains and varchar have none, so one fitting operand is enough.
    case when exists (select from own_equality where operands <@ ${KEY_FAMILY}
        or atttypid = any(operands) and (atttypid <> base or base = 'varchar'::regtype)) then null
      when base in ('int2'::regtype, 'int4'::regtype, 'int8'::regtype) then 'bigint' when base = 'uuid'::regtype then 'uuid'
      when base in ('text'::regtype, 'varchar'::regtype) and (select collisdeterministic from pg_collation where oid = attcollation) then 'text' end as type,
    attidentity <> '' or exists (select from pg_attrdef where adrelid = attrelid and adnum = attnum
      and case when attgenerated = '' then pg_get_expr(adbin, 0) ~ '^nextval[(][^()]*[)]$|(random_uuid|uuid\\w*v[147]\\w*)[(][)]$' end) as "hasGeneratedId"
  from pg_attribute, lateral (select coalesce(nullif(typbasetype, 0), oid) as base from pg_type where oid = atttypid) b
  where attrelid = c.oid and attnum > 0 and not attisdropped order by attnum`
/** An exclusion constraint is listed without columns. The slice of `indkey` leaves out INCLUDE columns. */
const UNIQUES = `
  select relname as name, indisvalid and indpred is null and indexprs is null and indisunique and not indisexclusion as "isTotal",
    case when indisvalid and indpred is null and indisunique and indnkeyatts = 1 then pg_get_expr(indexprs, indrelid) end as expression,
    case when indisvalid and indexprs is null and indisunique and not indisexclusion then pg_get_expr(indpred, indrelid) end as predicate,
    case when indisexclusion then '{}' else ${columnsAt('c.oid', '(indkey::int2[])[0:indnkeyatts - 1]')} end as columns
  from pg_index join pg_class x on x.oid = indexrelid where indrelid = c.oid and (indisunique or indisexclusion)`
/** The action codes are `c` for CASCADE, `n` for SET NULL and `d` for SET DEFAULT. */
const FOREIGN_KEYS = `
  select ${columnsAt('conrelid', 'conkey')} as columns, confrelid as target, ${columnsAt('confrelid', 'confkey')} as "targetColumns",
    convalidated as "isValid", case when confdeltype = 'c' then 'delete' when confdeltype in ('n', 'd') then 'update' end as "onDelete",
    case when confupdtype in ('c', 'n', 'd') then 'update' end as "onUpdate"
  from pg_constraint where conrelid = c.oid and contype = 'f'`
/**
 * The relation's triggers, policies, rules, defaults, domains and check constraints that run code, each with the accesses that
 * fire it. The bits of `tgtype` are 4 for INSERT, 8 for DELETE, 16 for UPDATE and 32 for TRUNCATE, which counts as a delete.
 *
 * In `polcmd`, `a` is INSERT, `w` UPDATE and `d` DELETE. In `ev_type`, 2 is UPDATE, 3 INSERT, and 1 the SELECT rule of a view.
 */
const HOOKS = `select *, starts_with(name, 'the rule ') as "isRule", starts_with(name, 'the trigger ') as "isTrigger" from (
  select 'the trigger ' || tgname as name, ${expressionCallsOf('pg_trigger', 't.oid', 'tgqual')} as source,
      array_remove(array[case when tgtype & 4 > 0 then 'insert' end, case when tgtype & 40 > 0 then 'delete' end,
                         case when tgtype & 16 > 0 then 'update' end], null) as on
    from pg_trigger t where tgrelid = c.oid and not tgisinternal and tgenabled <> 'D'
  union all select 'the policy ' || polname, concat_ws(', ', pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid)),
      case polcmd when 'a' then '{insert}' when 'w' then '{update}' when 'd' then '{delete}' else '{read}'::text[] end
    from pg_policy where polrelid = c.oid and c.relrowsecurity
  union all select 'the rule ' || rulename, pg_get_ruledef(oid), case ev_type when '2' then '{update}' when '3' then '{insert}' else '{delete}'::text[] end
    from pg_rewrite where ev_class = c.oid and ev_type <> '1'
  union all select 'a default', ${expressionCallsOf('pg_attrdef', 'd.oid', 'adbin')}, '{insert,update}' from pg_attrdef d where adrelid = c.oid
  union all select 'the domain ' || contypid::regtype, ${expressionCallsOf('pg_constraint', 'k.oid', 'conbin')}, '{insert,update}'
    from pg_attribute join pg_constraint k on contypid = atttypid where attrelid = c.oid and atttypid >= ${FIRST_OID}
  union all select 'the constraint ' || conname, ${expressionCallsOf('pg_constraint', 'k.oid', 'conbin')}, '{insert,update}'
    from pg_constraint k where conrelid = c.oid and contype = 'c') hooks where source is distinct from ''`
const POLICIES = `
  select polname as name, pg_get_expr(polqual, polrelid) as condition
  from pg_policy where polrelid = c.oid and c.relrowsecurity and polqual is not null order by polname`
const INHERITORS = `
  select s.nspname as schema, h.relname as name from pg_inherits join pg_class h on h.oid = inhrelid
    join pg_namespace s on s.oid = h.relnamespace where inhparent = c.oid and c.relkind = 'r'`
/** A subquery of `ROUTINES`: the parameters of one routine. */
const PARAMETERS = `
  select proargnames[place] as name, coalesce(proargmodes[place], 'i') in ('i', 'b') as "isInput",
    case when id in ('int2'::regtype, 'int4'::regtype, 'int8'::regtype) then 'bigint' when id = 'uuid'::regtype then 'uuid'
      when id in ('text'::regtype, 'varchar'::regtype) then 'text' end as type
  from unnest(coalesce(proallargtypes, proargtypes::oid[])) with ordinality u (id, place) where lanname in ('sql', 'plpgsql') order by place`
const VOID_FUNCTIONS = `
  select proname from pg_proc where oid < ${FIRST_OID} and pronamespace = 'pg_catalog'::regnamespace
  group by proname having bool_and(prorettype = 'void'::regtype)`

/** Functions with the types `internal`, `cstring` or `trigger` are left out: they serve PostgreSQL itself, as for type input. */
const MUTABLE_FUNCTIONS = `
  select distinct proname from pg_proc where oid < ${FIRST_OID} and pronamespace = 'pg_catalog'::regnamespace and provolatile <> 'i'
    and not (proargtypes::oid[] || prorettype) && '{internal,cstring,trigger}'::regtype[]::oid[]
    and oid not in (select oprcode::oid from pg_operator where oid < ${FIRST_OID} union all select typsend::oid from pg_type)`
/** The query for {@link StoredRelation}. `zz_meridian_via` is the trigger that gives a row the tenant of its parent row. */
const RELATIONS = `
  select c.oid as id, nspname as schema, relname as name, coalesce(pg_partition_root(c.oid)::oid, c.oid) as root,
    ${list(INHERITORS)} as inheritors, ${list(POLICIES)} as policies, case when relkind = 'm' then pg_get_viewdef(c.oid) end as materialized,
    coalesce(reloptions && '{security_invoker=true,security_invoker=on,security_invoker=1}', false) as "isSecurityInvoker",
    case when relkind = 'v' then pg_get_viewdef(c.oid) end as view,
    exists (select from pg_trigger where tgrelid = c.oid and tgname = 'zz_meridian_via') as "followsParent",
    ${list(COLUMNS)} as columns, ${list(UNIQUES)} as uniques, ${list(FOREIGN_KEYS)} as "foreignKeys", ${list(HOOKS)} as hooks
  from pg_class c join pg_namespace n on n.oid = relnamespace
  where c.oid >= ${FIRST_OID} and relkind in ('r', 'p', 'v', 'm', 'f', 'S') and ${OF_APPLICATION}`
/**
 * The query for {@link StoredRoutine}. The three branches of `source` are:
 * - Empty, for a routine that uses no table: one of {@link PLAIN_EXTENSIONS}, or an immutable one of an extension or in C.
 * - For an aggregate, calls of its support functions.
 * - For SQL and PL/pgSQL, the parameters' defaults and the body.
 */
const ROUTINES = `
  select nspname as schema, proname as name, lanname as language, provolatile = 'v' as "isVolatile", prosecdef as "isSecurityDefiner",
    prorettype = 'trigger'::regtype as "isTrigger", ${list(PARAMETERS)} as parameters,
    array(select lower(split_part(setting, '=', 1)) from unnest(proconfig) setting) as "ownSettings", case
      when extension = any(${PLAIN_EXTENSIONS}) or provolatile = 'i' and prokind <> 'a' and (extension is not null or lanname in ('c', 'internal')) then ''
      when prokind = 'a' then ${callsOf('pg_proc', 'p.oid')}
      when lanname in ('sql', 'plpgsql') then concat_ws(E'\\n;', pg_get_expr(proargdefaults, 0), prosrc, pg_get_function_sqlbody(p.oid)) end as source
  from pg_proc p join pg_namespace n on n.oid = pronamespace join pg_language l on l.oid = prolang,
    lateral (select ${extensionOf('pg_proc', 'p.oid')} as extension) e
  where p.oid >= ${FIRST_OID} and ${OF_APPLICATION}`
/** The query for `builtIn`. A function that the application has created in `pg_catalog` does not count. */
const BUILT_IN = `
  select nspname as schema, array(select relname from pg_class where relnamespace = n.oid and relkind in ('r', 'v', 'S')
    union select proname from pg_proc where pronamespace = n.oid and (oid < ${FIRST_OID} or nspname <> 'pg_catalog')) as names
  from pg_namespace n where nspname in ('pg_catalog', 'information_schema', 'meridian')`
const typeName = (id: string): string => `(select lower(typname) from pg_type named where named.oid = ${id})`
/** The query for `everywhere`: the application's operators, casts, domain constraints and domain defaults. */
const EVERYWHERE = `
  select 'the operator ' || oprname as name,
      ${callsOf('pg_operator', 'o.oid')} as source,
      -- PostgreSQL runs some operators that the text does not name: for LIKE, BETWEEN, IN or sorting, and as negators
      -- or commutators.
      case when oprname not in ('=', '<>', '<', '>', '<=', '>=', '~~', '!~~', '~~*', '!~~*', '~', '!~') and oprnegate = 0
        and oprcom in (0, o.oid) and not exists (select from pg_amop where amopopr = o.oid) then oprname end as spelling,
      oprname::text as mention
    from pg_operator o where oid >= ${FIRST_OID} and ${extensionOf('pg_operator', 'o.oid')} is null
  union all select 'a cast to ' || casttarget::regtype, ${callsOf('pg_cast', 'k.oid')}, null, ${typeName('casttarget')}
    from pg_cast k where oid >= ${FIRST_OID} and ${extensionOf('pg_cast', 'k.oid')} is null
  union all select 'the domain ' || contypid::regtype, ${expressionCallsOf('pg_constraint', 'k.oid', 'conbin')}, null, ${typeName('contypid')}
    from pg_constraint k where contypid >= ${FIRST_OID}
  union all select 'the domain ' || t.oid::regtype, ${expressionCallsOf('pg_type', 't.oid', 'typdefaultbin')}, null, null
    from pg_type t where oid >= ${FIRST_OID} and typdefaultbin is not null`

const catalogSql = (listed: string): string =>
  `with own_equality as materialized (${OWN_EQUALITIES})
   select json_build_object('listed', ${listed}, 'relations', ${list(RELATIONS)}, 'routines', ${list(ROUTINES)},
     'builtIn', ${list(BUILT_IN)}, 'mutableFunctions', array(${MUTABLE_FUNCTIONS}),
     'voidFunctions', array(${VOID_FUNCTIONS}), 'everywhere', ${list(EVERYWHERE)})::text`

const LISTED =
  list(`select nspname as schema, relname as name, tenant_column as column, coalesce(${viaSql('c.oid')}, '{}') as via
        from meridian.listed_table join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace`)

/** Returns one JSON text, for `parseCatalog`. Any role may run it in a database where Meridian is installed. */
export const CATALOG_SQL = catalogSql(LISTED)

/** {@link CATALOG_SQL} for a database where Meridian is not installed. Its `listed` is empty. */
export const UNLISTED_CATALOG_SQL = catalogSql(`'[]'::json`)

/** SQL that matches the application's relations. Temporary ones change all the time, and the analyzer ignores them. */
const ofTable = (column: string): string =>
  `${column} in (select oid from pg_class where oid >= ${FIRST_OID} and relpersistence <> 't')`
/** The catalog rows on which the analysis depends. Their count and the sum of their `xmin` make the fingerprint. */
const VERSIONED = [
  `pg_class where ${ofTable('oid')}`,
  `pg_attribute where attrelid >= ${FIRST_OID} and attnum > 0 and ${ofTable('attrelid')}`,
  `pg_index where ${ofTable('indrelid')}`,
  `pg_attrdef where ${ofTable('adrelid')}`,
  `pg_constraint where contypid >= ${FIRST_OID} or ${ofTable('conrelid')}`,
  `pg_trigger where ${ofTable('tgrelid')}`,
  `pg_rewrite where ${ofTable('ev_class')}`,
  `pg_namespace where ${OF_APPLICATION}`,
  `pg_proc where oid >= ${FIRST_OID} and pronamespace in (select oid from pg_namespace where ${OF_APPLICATION})`,
  `pg_type where oid >= ${FIRST_OID} and typtype = 'd'`,
  `pg_operator where oid >= ${FIRST_OID}`,
  `pg_cast where oid >= ${FIRST_OID}`,
  'pg_policy',
  'meridian.listed_table',
]

/**
 * Returns a fingerprint that changes whenever the result of {@link CATALOG_SQL} may, and is far cheaper. Read it before the
 * catalog, so that a schema change between the two reads causes another reload instead of being missed.
 */
export const CATALOG_FINGERPRINT_SQL = `select concat_ws(' ', ${VERSIONED.map(
  (rows) => `(select count(*) || ':' || coalesce(sum(xmin::text::int8), 0) from ${rows})`,
).join(', ')})`
