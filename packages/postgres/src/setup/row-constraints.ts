import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { HAS_TENANT } from '../stored/sql/child-sql.ts'

// A stored row can violate a constraint, as after `ADD CHECK (balance >= 0) NOT VALID`. PostgreSQL checks each row that it
// inserts, so no other database can copy such a row. This file finds such constraints for `meridian postgres check`, for
// status warnings, and for the trial that runs before a standby (a region that replicates the rows) replaces its copy.

/** A CHECK or NOT NULL constraint of a table, of one of its partitions, or of a domain that its columns contain. */
export interface RowConstraint {
  readonly name: string
  readonly isValidated: boolean
  /** The result for an unchanged row can change, as with `CHECK (expires > now())`. */
  readonly isMutable: boolean
  /** An SQL condition for the rows that violate the constraint. It also works in another database with the same table. */
  readonly violation: string
}

const IS_CHECKED = `conname <> '${HAS_TENANT}' and to_jsonb(k) ->> 'conenforced' is distinct from 'false'`

/**
 * A condition on `pg_constraint`: the expression uses a function or operator that is not immutable, a keyword such as
 * `CURRENT_DATE`, or a cast from text to a date or time, as in `'now'::text::date`. It searches the stored expression tree,
 * because `pg_depend` omits built-in functions.
 */
export const IS_MUTABLE = `(contype = 'c' and (
  conbin::text ~ '[{]SQLVALUEFUNCTION |:resulttype (1082|1083|1114|1184|1266) :resultcollid 0 :coerceformat'
  or exists (select from regexp_matches(conbin::text, ':(?:op)?funcid ([0-9]+)', 'g') called
             where (select provolatile <> 'i' from pg_proc where oid = called[1]::oid))))`

/** What a constraint that is not immutable can cause, and the remedy. It follows the constraint's name. */
export const MUTABLE_RISK =
  'is not immutable. If a stored row can violate it later, as with CHECK (expires > now()), no standby can copy that row. ' +
  'In that case, replace the constraint with a trigger'

/**
 * SQL for the common table expressions `part` and `contained`: the partitions of some tables, and the user-defined types that
 * their columns contain at any depth. `query` selects the values of that type from one row. It locks no table.
 */
const withContents = (tables: string): string => `
with recursive part (oid) as (
  ${tables} union select inhrelid from part join pg_inherits on inhparent = part.oid
), contained (type, query) as (
  select atttypid, format('select %I as value', attname) from pg_attribute where attrelid in (${tables}) and attnum > 0 and atttypid >= 16384
  union select inner_type, format(form, query, field) from contained join pg_type t on t.oid = type, lateral (
    values (typbasetype, '%s', null::name), (typelem, 'select unnest(value) as value from (%s) v', null)
    union all select atttypid, 'select (value).%2$I as value from (%1$s) v where num_nulls(value) = 0', attname
      from pg_attribute where attrelid = typrelid and attnum > 0
    union all select rngtypid, 'select unnest(value) as value from (%s) v', null from pg_range where rngmultitypid = t.oid
    union all select rngsubtype, 'select %2$I(value) as value from (%1$s) v where num_nulls(%2$I(value)) = 0', unnest('{lower,upper}'::name[])
      from pg_range where rngtypid = t.oid
  ) inside (inner_type, form, field) where inner_type >= 16384
)`

const CONSTRAINTS_SQL = `${withContents('select $1::regclass::oid')}
select conname as name, convalidated as "isValidated", ${IS_MUTABLE} as "isMutable", concat(
    case contype when 'c' then format('not (%s)', pg_get_expr(conbin, conrelid))
      else (select format('num_nulls(%I) > 0', attname) from pg_attribute where attrelid = conrelid and attnum = conkey[1]) end,
    case when conrelid <> $1::regclass then format(' and tableoid in (select relid from pg_partition_tree(to_regclass(%L)))', conrelid::regclass) end
  ) as violation
from part join pg_constraint k on conrelid = part.oid
where (contype = 'c' or contype = 'n' and not convalidated) and coninhcount = 0 and ${IS_CHECKED}
union all
select conname, convalidated, ${IS_MUTABLE}, format('exists (select from (%s) v where not (%s))', query, pg_get_expr(conbin, 0))
from contained join pg_constraint on contypid = type where contype = 'c' order by 1`

/** Reads the constraints that stored rows may violate. A validated CHECK is one of them, because it may call a function such as `now()`. */
export const readRowConstraints = (db: Database, table: QualifiedName): Promise<RowConstraint[]> =>
  rows<RowConstraint>(db, CONSTRAINTS_SQL, [quoteTable(table)])

type ListedConstraint = Record<'name' | 'kind' | 'subject', string>

/** A query for the constraints that apply to replicated rows and meet a condition on `pg_constraint`. */
const listedConstraintsSql = (
  condition: string,
): string => `${withContents('select relation::oid from meridian.listed_table where tenant_column is not null')}
select quote_ident(conname) as name, case contypid when 0 then 'TABLE' else 'DOMAIN' end as kind,
  case contypid when 0 then conrelid::regclass::text else contypid::regtype::text end as subject
from pg_constraint k where ${condition} and contype in ('c', 'n') and coninhcount = 0 and ${IS_CHECKED}
  and (conrelid in (table part) or contypid in (select type from contained)) order by 3, 1`

/** Describes each NOT VALID constraint that applies to replicated rows, with the remedy. It reads only the catalog. */
export async function notValidWarnings(db: Database): Promise<string[]> {
  const found = await db.query<ListedConstraint>({
    name: 'meridian not valid',
    text: listedConstraintsSql('not convalidated'),
  })
  return found.rows.map(
    ({ name, kind, subject }) =>
      `the constraint ${name} of ${subject} is NOT VALID, and no standby can copy a row that violates it. ` +
      `Correct such rows (\`meridian postgres check\` finds them), and run in every region: ALTER ${kind} ${subject} VALIDATE CONSTRAINT ${name}`,
  )
}

/** Describes the NOT VALID constraints, and those that are not immutable. `status` omits the latter, because many are harmless. */
export async function rowConstraintWarnings(db: Database): Promise<string[]> {
  const mutable = await rows<ListedConstraint>(db, listedConstraintsSql(IS_MUTABLE))
  return [
    ...(await notValidWarnings(db)),
    ...mutable.map(({ name, subject }) => `the constraint ${name} of ${subject} ${MUTABLE_RISK}`),
  ]
}
