import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { TENANT_TRIGGERS } from '../../stored/fence/tenant-change-sql.ts'

/** Whether the WHEN condition of a trigger of the table $1 calls one of the functions $2. */
const CALLS = `select exists (select from pg_trigger t join pg_depend on classid = 'pg_trigger'::regclass and objid = t.oid
  where tgrelid = to_regclass($1) and refclassid = 'pg_proc'::regclass and refobjid in (select to_regproc(unnest($2::text[]))))`

/**
 * Whether `install` must replace a table's row triggers. Up to 0.5.0, a table had only one of the two triggers for a change of the
 * tenant, and its skip trigger called `meridian.passes_over` itself.
 * Those of 0.6.0 cast an `integer` to `bigint`, and so call `meridian.admit`.
 *
 * @param present the names of the table's triggers
 * @param isInteger the tenant column has the type `integer`
 */
export const hasOldTriggers = async (
  db: Database,
  table: QualifiedName,
  present: readonly string[],
  isInteger: boolean,
): Promise<boolean> =>
  TENANT_TRIGGERS.filter((name) => present.includes(name)).length === 1 ||
  (await value(db, CALLS, [quoteTable(table), ['meridian.passes_over', ...(isInteger ? ['meridian.admit'] : [])]])) ===
    true
