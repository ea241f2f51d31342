import pg from 'pg'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { inGeneral, needing, refused } from './finding.ts'
import type { Finding } from './finding.ts'
import { applicationPath, forOwnerOf, HAS_OWN_PATH, pinPathSql, ROUTINE } from './search-path.ts'
import type { Routine } from './search-path.ts'
import { namesIn } from './unqualified-names.ts'
import type { Names } from './unqualified-names.ts'

// The part of `meridian postgres check` that finds functions that depend on the caller's `search_path`. Apply workers
// ("streams") and restores run with an empty one. So an index on a function that calls `unaccent(x)` without a schema works
// for the application, but stops replication. The fix is ALTER FUNCTION ... SET search_path.

/** A function without a `search_path` of its own, which resolves names on its caller's path. */
interface UnpinnedFunction extends Routine, QualifiedName {
  readonly oid: number
  /** The source text. It is empty for an SQL-standard body, which PostgreSQL has parsed at its creation. */
  readonly body: string
  /** The OIDs of the functions that an SQL-standard body calls. */
  readonly calls: readonly number[]
  /** The OIDs of the argument types, and of their base and element types. */
  readonly types: readonly number[]
  readonly ofExtension: boolean
}

/** An object outside pg_catalog, which an unqualified name finds only through the search path. */
interface Named extends QualifiedName {
  /** The syntactic positions in which a function body would name this object. */
  readonly among: readonly Exclude<keyof Names, 'qualified'>[]
  /** If a built-in object has the same name: the argument types for which this object is chosen instead. */
  readonly overloads: readonly { readonly oid: number; readonly name: string }[] | null
}

const IS_USERS = `n.nspname !~ '^(pg_|information_schema$|meridian$)'`

/**
 * The functions that run when a row of the tables `$1` is read in and stored: those of constraints, generated columns,
 * indexes, partition keys, domains at any depth, and triggers that fire for streams. For a view, those of its query.
 */
const CALLED = `
with recursive used (top, class, id) as (
  select c.oid, 'pg_class'::regclass::oid, part from pg_class c join pg_namespace n on n.oid = relnamespace,
    lateral (select c.oid as part union select relid::oid from pg_partition_tree(c.oid)) parts
  where format('"%s"."%s"', replace(nspname, '"', '""'), replace(relname, '"', '""')) = any($1) and relkind in ('r', 'p', 'm')
  union
  select top, next.* from used, lateral (
    select refclassid, refobjid from pg_depend where classid = class and objid = id and class <> 'pg_proc'::regclass
      and (refclassid in ('pg_proc'::regclass, 'pg_operator'::regclass, 'pg_type'::regclass)
           or class = 'pg_rewrite'::regclass and exists (select from pg_class where oid = refobjid and relkind = 'v'))
    union all select tableoid, oid from pg_constraint where conrelid = id and class = 'pg_class'::regclass and contype = 'c'
    union all select tableoid, oid from pg_constraint where contypid = id and class = 'pg_type'::regclass
    union all select class, indexrelid from pg_index where indrelid = id and class = 'pg_class'::regclass
    union all select d.tableoid, d.oid from pg_attrdef d join pg_attribute on attrelid = adrelid and attnum = adnum
      where adrelid = id and class = 'pg_class'::regclass and attgenerated <> ''
    union all select tableoid, oid from pg_trigger where tgrelid = id and class = 'pg_class'::regclass and tgenabled in ('A', 'R')
    union all select tableoid, oid from pg_rewrite where ev_class = id and class = 'pg_class'::regclass and ev_type = '1'
    union all select 'pg_class'::regclass, typrelid from pg_type where oid = id and class = 'pg_type'::regclass and typrelid <> 0
  ) next)
select distinct on (id) id as oid, nspname as schema, relname as name
from used join pg_class c on c.oid = top join pg_namespace n on n.oid = relnamespace
where class = 'pg_proc'::regclass order by id, nspname, relname`

const UNPINNED_FUNCTIONS = `
select p.oid, nspname as schema, proname as name, ${ROUTINE}, prosrc as body,
       array(select coalesce(oprcode::oid, refobjid) from pg_depend left join pg_operator o on o.tableoid = refclassid and o.oid = refobjid
             where classid = p.tableoid and objid = p.oid and refclassid in (p.tableoid, 'pg_operator'::regclass)) as calls,
       array(select unnest(array[oid, typbasetype, typelem]) from pg_type where oid = any(proargtypes)) as types,
       exists (select from pg_depend where classid = p.tableoid and objid = p.oid and deptype = 'e') as "ofExtension"
from pg_proc p join pg_namespace n on n.oid = pronamespace join pg_language l on l.oid = prolang
where ${IS_USERS} and lanname not in ('c', 'internal') and not ${HAS_OWN_PATH}`

/** A query for the {@link Named} objects whose names are in `$1`. */
const NAMED = `
with objects (among, name, space, types) as (
  select '{called}', proname, pronamespace, proargtypes::oid[] from pg_proc
  union all select '{called}', oprname, oprnamespace, array[oprleft, oprright] from pg_operator
  union all select '{read}', relname, relnamespace, null from pg_class where relkind in ('r', 'p', 'v', 'm', 'f')
  union all select '{constants}', relname, relnamespace, null from pg_class where relkind = 'S'
  union all select '{typed}', typname, typnamespace, null from pg_type
  union all select '{typed}', collname, collnamespace, null from pg_collation
  union all select '{constants}', cfgname, cfgnamespace, null from pg_ts_config
  union all select '{constants}', dictname, dictnamespace, null from pg_ts_dict),
wanted as (select *, bool_or(space = 'pg_catalog'::regnamespace) over (partition by among, name) as is_built_in from objects where name = any($1))
select among::text[], name, nspname as schema, case when is_built_in then (
         select coalesce(json_agg(json_build_object('oid', oid::int8, 'name', typname)), '[]') from pg_type
         where oid = any(types) and (typnamespace <> 'pg_catalog'::regnamespace or not exists (
           select from pg_depend where deptype = 'e' and classid = 'pg_type'::regclass and objid = any(types)))) end as overloads
from wanted join pg_namespace n on n.oid = space where ${IS_USERS} order by 2, 3`

const EFFECT = 'Streams and restores have an empty search path, so they would fail there, or get other values.'

/**
 * Functions that these tables call for each row, and that need the application's search path. Their text is read, because a
 * call would show nothing of an empty table, or of a branch that no row has taken yet.
 */
export async function pathFindings(db: Database, tables: readonly QualifiedName[]): Promise<Finding[]> {
  const called = await rows<QualifiedName & { oid: number }>(db, CALLED, [tables.map(quoteTable)])
  const unpinned = called.length === 0 ? [] : await rows<UnpinnedFunction>(db, UNPINNED_FUNCTIONS)
  const found: Finding[] = []
  for (const table of called) {
    const routine = unpinned.find(({ oid }) => oid === table.oid)
    if (routine === undefined) continue
    const needed = await neededBy(db, routine, unpinned)
    const [first] = needed
    if (first === undefined) continue
    const path = await applicationPath(db, routine.owner)
    const isFound = ({ name }: Named): boolean =>
      needed.some((each) => each.name === name && path.includes(each.schema))
    const guessed = new Set(needed.filter((each) => !isFound(each)).map(({ schema }) => schema))
    const message = `runs for the rows of ${formatTable(table)}, and names ${first.name} without its schema. ${EFFECT}`
    const finding = inGeneral(
      refused('function-path', routine.signature, message, pinPathSql(routine, [...path, ...guessed])),
      `runs for the rows of a table, and has a name without its schema. ${EFFECT}`,
      first.name,
    )
    found.push(forOwnerOf(routine, guessed.size > 0 || routine.ofExtension ? needing(finding, 'review') : finding))
  }
  return found
}

/**
 * Whether planning a query of one of the tables fails. The planner inlines the functions of indexes and partition keys, so
 * one that needs a search path keeps Meridian from reading the table at all.
 */
export async function failsWithoutPath(db: Database, tables: readonly QualifiedName[]): Promise<boolean> {
  for (const table of tables) {
    try {
      await db.query(`explain select from ${quoteTable(table)} where ctid > '(0,0)'`)
    } catch (error) {
      if (!(error instanceof pg.DatabaseError)) throw error
      // An error without a context means a missing table or privilege, which other findings report.
      if (error.where !== undefined) return true
    }
  }
  return false
}

/** The objects that a function names without a schema, itself or in the functions that it calls. */
async function neededBy(db: Database, routine: UnpinnedFunction, all: readonly UnpinnedFunction[]): Promise<Named[]> {
  const needed: Named[] = []
  const reached = new Set([routine])
  for (const { body, calls, types } of reached) {
    const names = namesIn(body)
    const words = [...names.called, ...names.read, ...names.typed, ...names.constants]
    const qualified = [...names.qualified].map((name) => name.slice(name.indexOf('.') + 1))
    const isChosen = ({ overloads }: Named): boolean =>
      overloads?.some(({ oid, name }) => types.includes(oid) || qualified.includes(name)) ?? true
    for (const named of await rows<Named>(db, NAMED, [words]))
      if (named.among.some((kind) => names[kind].has(named.name)) && isChosen(named)) needed.push(named)
    for (const other of all)
      if (calls.includes(other.oid) || names.qualified.has(`${other.schema}.${other.name}`)) reached.add(other)
  }
  return needed
}
