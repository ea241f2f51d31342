import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName } from '../../db/quoting.ts'
import { WITH_PARTITIONS } from '../catalog.ts'
import type { Relation } from '../catalog.ts'
import { needing, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'

/** The schemas that the role may not use, among those of the types, functions and operators in columns, constraints and indexes. */
const CLOSED_SCHEMAS = `
with parts (part) as ${WITH_PARTITIONS}, users (classid, objid) as (
  select 'pg_class'::regclass::oid, part from parts
  union all select 'pg_class'::regclass, indexrelid from pg_index join parts on part = indrelid
  union all select 'pg_constraint'::regclass, oid from pg_constraint join parts on part = conrelid
  union all select 'pg_constraint'::regclass, oid from pg_attribute join parts on part = attrelid
    join pg_constraint on contypid = atttypid where not attisdropped)
select distinct nspname as schema
from users join pg_depend using (classid, objid), pg_identify_object(refclassid, refobjid, 0) used
  join pg_namespace n on quote_ident(nspname) = used.schema
where refclassid <> all('{pg_class,pg_constraint}'::regclass[]) and nspname <> $1 and not has_schema_privilege(n.oid, 'usage') order by 1`

/**
 * Reports, for `meridian postgres check`, the schemas that a table depends on and on which `role` lacks USAGE. That is the
 * role of the agent, the process that manages the database, which names the table's types and functions in its own
 * statements.
 */
export async function schemaUsageFindings(db: Database, table: Relation, role: string): Promise<Finding[]> {
  // Earlier releases have installed tables without this right, and their upgrade must go on working.
  const report = table.triggers.some(({ isOurs }) => isOurs) ? warning : refused
  return (await rows<{ schema: string }>(db, CLOSED_SCHEMAS, [table.schema, table.name])).map(({ schema }) => {
    const message = `depends on the schema ${schema}, which ${role} may not use.`
    const grant = `grant usage on schema ${quoteName(schema)} to ${quoteName(role)}`
    return needing(report('rights', formatTable(table), message, grant), 'superuser')
  })
}
