import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import { isSame, readRelations } from '../catalog.ts'
import type { ReplicatedTable, Relation } from '../catalog.ts'
import { needing, refused } from './finding.ts'
import type { Finding } from './finding.ts'
import { accessFindings } from './table-findings.ts'

// A helper for the check of sequences in `meridian postgres check`. The user fills shared tables alike in every region, and
// local tables have each region's own rows. The check runs as the role of the agent, the process that manages the database.

/**
 * Reads the tables that are not replicated, but whose ids matter in every region: the shared tables, and the local tables to which
 * a replicated table refers. The findings name the rights that the agent lacks on them, and on the schemas of all local tables.
 */
export async function readUncopiedTables(
  db: Database,
  { shared, local = [] }: Tables,
  copied: readonly ReplicatedTable[],
): Promise<{ tables: Relation[]; findings: Finding[] }> {
  if (shared.length + local.length === 0) return { tables: [], findings: [] }
  const role = (await value<string>(db, 'select current_user')) ?? ''
  const targets = copied.flatMap(({ foreignKeys }) => foreignKeys.map(({ target }) => target))
  const names = [...shared, ...local.filter((table) => targets.some((target) => isSame(target, table)))]
  const tables = (await readRelations(db, names)).filter(({ root }) => root === null)
  const findings: Finding[] = []
  for (const table of tables.filter(({ isReadable }) => !isReadable))
    findings.push(...(await accessFindings(db, table, role)))
  const closed = await rows<{ schema: string }>(
    db,
    `select nspname as schema from pg_namespace
     where nspname = any($1) and nspname <> all($2) and not has_schema_privilege(oid, 'usage') order by 1`,
    [local, tables].map((list) => list.map(({ schema }) => schema)),
  )
  for (const { schema } of closed) {
    const grant = `grant usage on schema ${quoteName(schema)} to ${quoteName(role)}`
    const message = `has local tables, and ${role} may not use it.`
    findings.push(needing(refused('rights', `schema ${schema}`, message, grant), 'superuser'))
  }
  return { tables, findings }
}
