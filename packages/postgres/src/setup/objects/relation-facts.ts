import { shownName } from '../../stored/assumptions.ts'
import { HAS_TENANT } from '../../stored/sql/child-sql.ts'
import { facts, ofApplication, sorted } from './fact-sql.ts'

// Catalog queries for tables, views and their parts, which Meridian compares between the regions' databases to detect
// schema drift. They read the common table expression `relations`, whose column `object` is a name such as
// `the table orders`.
//
// Each query returns facts: properties with a name (`what`). `exact` values must be equal, and `printed` ones are
// normalized first. With `needs: ['object']`, a fact is compared only if both databases have the relation.

/**
 * The query for `relations`. Tables count only if the user's tables file lists them. `$1` has those that are replicated or
 * filled alike everywhere. `$2` has the local tables, in which each region has its own rows, and may have its own
 * partitions.
 *
 * @param nouns an SQL `VALUES` list of each compared `relkind` and its name
 */
export const relationsSql = (nouns: string): string => `
  with recursive partitioned (oid) as (
    select unnest($1::oid[]) union select inhrelid from partitioned join pg_inherits on inhparent = oid
  ), listed as (table partitioned union select unnest($2::oid[]))
  select o.*, name, concat('the ', case when relispartition then 'partition' else noun end, ' ', name) as object
  from pg_class o join (${nouns}) kinds (kind, noun) on kind = relkind::text, ${shownName('o')} name
  where ${ofApplication('relnamespace', 'relowner')} and case
    when relkind in ('r', 'p') then o.oid in (table listed)
    when relkind = 'S' then not exists (select from pg_depend
      where classid = o.tableoid and objid = o.oid and deptype = 'a' and refobjid not in (table listed))
    else true end`

/** SQL for the OIDs of Meridian's functions. It also works before `install`. */
export const OUR_FUNCTIONS = `(select oid from pg_proc where pronamespace = to_regnamespace('meridian'))`

export const RELATIONS: string = facts({
  what: 'object',
  // The options of a view decide whose rights apply. The options of a table only tune its storage.
  exact: `relkind, case when relkind = 'v' then regexp_replace(${sorted('reloptions')}, '=(on|yes|1)\\M', '=true', 'g') end`,
  printed: 'pg_get_expr(relpartbound, 0, true)',
  from: 'relations',
})

export const ROW_SECURITY: string = facts({
  what: `'the row security of ' || name`,
  needs: ['object'],
  exact: 'relforcerowsecurity',
  from: 'relations where relrowsecurity',
})

/** The order of the columns counts, because `SELECT *` and `INSERT` without a column list depend on it. */
export const COLUMNS: string = facts({
  what: `'the columns of ' || name`,
  needs: ['object'],
  exact: 'array_agg(row(attname, attnotnull, attidentity, attgenerated) order by attnum)',
  printed: `string_agg(concat(format_type(atttypid, atttypmod), ' ', attcollation::regcollation), ', ' order by attnum)`,
  from: `relations r join pg_attribute on attrelid = r.oid
    where attnum > 0 and not attisdropped and not relispartition and relkind <> 'S' group by name, object`,
})

export const DEFAULTS: string = facts({
  what: `format('the %s of %s.%s', case attgenerated when '' then 'default' else 'expression' end, name, attname)`,
  needs: ['object'],
  // Without the table's OID, the function takes no lock. Only a generation expression refers to columns.
  printed: `pg_get_expr(adbin, case attgenerated when '' then 0 else adrelid end, true)`,
  from: `relations r join pg_attrdef on adrelid = r.oid join pg_attribute on (attrelid, attnum) = (adrelid, adnum)
    where not relispartition`,
})

/** `NOT NULL` is compared with the columns, because only PostgreSQL 18 stores it as a constraint. */
export const CONSTRAINTS: string = facts({
  what: `format('the constraint %s on %s', conname, name)`,
  needs: ['object'],
  printed: `regexp_replace(pg_get_constraintdef(k.oid, true), ' NOT VALID$', '')`,
  from: `relations r join pg_constraint k on conrelid = r.oid
    where contype not in ('n', 't') and conparentid = 0 and coninhcount = 0 and conname <> '${HAS_TENANT}'`,
})

/**
 * Only unique indexes are compared, because others change no result. Each database may also have its own replica identity index.
 */
export const UNIQUE_INDEXES: string = facts({
  what: `format('the unique index %s on %s', i.relname, name)`,
  needs: ['object'],
  printed: 'pg_get_indexdef(indexrelid, 0, true)',
  from: `relations r join pg_index on indrelid = r.oid join pg_class i on i.oid = indexrelid
    where indisunique and indisready and not i.relispartition and i.relname !~ '_(tenant_identity|ccnew|ccold)[0-9]*$'
      and not exists (select from pg_constraint where conrelid = r.oid and conindid = indexrelid and contype in ('p', 'u'))`,
})

export const PARENTS: string = facts({
  what: `'the parent of ' || name`,
  needs: ['object'],
  printed: 'inhparent::regclass',
  from: 'relations r join pg_inherits on inhrelid = r.oid',
})

export const PARTITION_KEYS: string = facts({
  what: `'the partition key of ' || name`,
  needs: ['object'],
  printed: 'pg_get_partkeydef(oid)',
  from: `relations where relkind = 'p'`,
})

export const POLICIES: string = facts({
  what: `format('the policy %s on %s', polname, name)`,
  needs: ['object'],
  exact: `polcmd, polpermissive, polqual is null, ${sorted('array(select pg_get_userbyid(nullif(id, 0)) from unnest(polroles) id)')}`,
  printed: 'pg_get_expr(polqual, polrelid, true), pg_get_expr(polwithcheck, polrelid, true)',
  from: 'relations r join pg_policy on polrelid = r.oid',
})

export const TRIGGERS: string = facts({
  what: `format('the trigger %s on %s', tgname, name)`,
  needs: ['object'],
  exact: 'tgenabled',
  printed: 'case when tgparentid = 0 then pg_get_triggerdef(t.oid, true) end',
  from: `relations r join pg_trigger t on tgrelid = r.oid
    where not tgisinternal and tgenabled <> 'D' and tgfoid not in ${OUR_FUNCTIONS}`,
})

/** `DISABLE TRIGGER ALL` switches foreign keys off, and leaves their definitions as they are. */
export const DISABLED_CONSTRAINTS: string = facts({
  what: `'the disabled foreign keys of ' || name`,
  needs: ['object'],
  from: `relations where oid in (select tgrelid from pg_trigger where tgisinternal and tgenabled = 'D')`,
})

export const RULES: string = facts({
  what: `case ev_type when '1' then 'the query of ' || name else format('the rule %s on %s', rulename, name) end`,
  needs: ['object'],
  exact: 'ev_enabled',
  printed: 'pg_get_ruledef(w.oid, true)',
  from: `relations r join pg_rewrite w on ev_class = r.oid where ev_enabled <> 'D'`,
})

/** Each region has its own start, bounds and current value, so that no two regions generate the same id. */
export const SEQUENCES: string = facts({
  what: `'the type of the sequence ' || name`,
  needs: ['object'],
  exact: 'seqtypid, seqcycle',
  from: 'relations r join pg_sequence on seqrelid = r.oid',
})

export const FOREIGN_TABLES: string = facts({
  what: `'the source of ' || name`,
  needs: ['object'],
  exact: `srvname, ${sorted('ftoptions')},
    array(select ${sorted('attfdwoptions')} from pg_attribute where attrelid = r.oid and attnum > 0 and not attisdropped order by attnum)`,
  from: 'relations r join pg_foreign_table on ftrelid = r.oid join pg_foreign_server s on s.oid = ftserver',
})
