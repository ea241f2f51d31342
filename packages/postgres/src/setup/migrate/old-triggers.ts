import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { TENANT_TRIGGERS } from '../../stored/fence/tenant-change-sql.ts'

const CALLS_ADMIT = `select exists (select from pg_trigger t join pg_depend on classid = 'pg_trigger'::regclass and objid = t.oid
  where tgrelid = to_regclass($1) and refclassid = 'pg_proc'::regclass and refobjid = to_regproc('meridian.admit'))`

/**
 * Whether `install` must replace a table's row triggers. Up to 0.5.0, a table had only one of the two triggers for a change of the
 * tenant. Those of 0.6.0 cast an `integer` to `bigint`, and so call `meridian.admit`.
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
  (isInteger && (await value(db, CALLS_ADMIT, [quoteTable(table)])) === true)
