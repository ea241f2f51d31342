import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { isSame } from '../catalog.ts'
import type { ReplicatedTable } from '../catalog.ts'
import { refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'

/**
 * Reports, for `meridian postgres check`, the tables that pg_partman or TimescaleDB partition by themselves. Logical
 * replication does not carry such DDL to the other regions.
 *
 * @param keyspace Meridian's name for the sharded database, for the command in the advice
 * @param copied the tables that Meridian replicates
 */
export async function extensionFindings(
  db: Database,
  keyspace: string,
  copied: readonly ReplicatedTable[],
): Promise<Finding[]> {
  return [...(await partmanFindings(db, keyspace, copied)), ...(await hypertableFindings(db, copied))]
}

const isReadable = async (db: Database, { schema, name }: QualifiedName): Promise<boolean> =>
  (await value(
    db,
    `select has_schema_privilege(n.oid, 'usage') and has_table_privilege(c.oid, 'select')
     from pg_class c join pg_namespace n on n.oid = relnamespace where nspname = $1 and relname = $2`,
    [schema, name],
  )) === true

async function partmanFindings(db: Database, keyspace: string, copied: readonly ReplicatedTable[]): Promise<Finding[]> {
  const schema = await value<string>(
    db,
    `select nspname from pg_extension join pg_namespace n on n.oid = extnamespace where extname = 'pg_partman'`,
  )
  if (schema === undefined) return []
  const parents = (await isReadable(db, { schema, name: 'part_config' }))
    ? await value<string[]>(db, `select array(select parent_table from ${quoteName(schema)}.part_config)`)
    : undefined
  const message =
    `${parents ? 'gets' : 'may get'} its partitions from pg_partman. Once the database replicates, that maintenance is refused as DDL in one region. ` +
    `Switch its job or background worker off, and schedule: meridian schema run ${keyspace} -- psql -c 'select ${quoteName(schema)}.run_maintenance()'. ` +
    'The procedure run_maintenance_proc does not work there.'
  return copied
    .filter((table) => table.kind === 'p' && (parents?.includes(`${table.schema}.${table.name}`) ?? true))
    .map((table) => warning('partition-manager', formatTable(table), message))
}

/** Refuses hypertables. The general check for INHERITS misses an empty hypertable, which has no chunk yet. */
async function hypertableFindings(db: Database, copied: readonly ReplicatedTable[]): Promise<Finding[]> {
  if (!(await isReadable(db, { schema: '_timescaledb_catalog', name: 'hypertable' }))) return []
  const hypertables = await rows<QualifiedName>(
    db,
    'select schema_name as schema, table_name as name from _timescaledb_catalog.hypertable',
  )
  const message =
    'is a hypertable of TimescaleDB, which logical replication cannot copy. Use declarative partitioning, or list it under "local".'
  return copied
    .filter((table) => hypertables.some((each) => isSame(each, table)))
    .map((table) => refused('kind', formatTable(table), message))
}
