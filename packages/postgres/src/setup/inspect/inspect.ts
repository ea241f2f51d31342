import { MeridianError } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { viaOf } from '../../db/tables-file.ts'
import type { DirectoryTable } from '../../db/tables-file.ts'
import { directoryColumnSql, directoryViaSql } from '../../stored/sql/kind-sql.ts'
import { isSame } from '../catalog.ts'
import { findRandomKeys } from './random-keys.ts'
import type { RandomKey } from './random-keys.ts'
import { columnOf, readSchemaGraph } from './schema-graph.ts'
import type { SchemaGraph } from './schema-graph.ts'
import { tableKinds } from './table-kinds.ts'
import type { TableKind } from './table-kinds.ts'
import { findTenant, tenantCandidates } from './tenant.ts'
import type { Candidate } from './tenant.ts'

// The entry point of `meridian postgres inspect`, which proposes a tables file for an existing database. That file gives
// each table a kind: tenant (rows move between regions with their tenant), global (replicated everywhere), local (each
// region has its own rows) or shared (filled alike everywhere by the user). The keyspace is Meridian's name for the sharded
// database.

/** A proposed tables file, with the reason for each table's kind. */
export interface Inspection {
  readonly keyspace: string
  /** The name of the table with one row for each tenant or, if there is none, of the tenant column. */
  readonly tenant: string
  /** The usual name of the tenant column. A table may have another. */
  readonly column: string
  readonly tables: readonly TableKind[]
  /**
   * The primary keys with random values. The file exempts them from claims, the global rows that keep a value unique across
   * regions.
   */
  readonly randomKeys: readonly RandomKey[]
}

const KEYSPACE_CHARS_MAX = 30
const SAMPLE_ROWS = 10_000

/**
 * Proposes tables or columns for the option `--tenant`, which says what a tenant is. It reads only the catalog. `isClear` is
 * true if the first candidate fits far better than the others.
 */
export async function proposeTenants(db: Database): Promise<{ candidates: Candidate[]; isClear: boolean }> {
  return tenantCandidates(await readSchemaGraph(db))
}

/**
 * Gives every table a kind. Besides the catalog, it reads only samples: of each text primary key, to see if it is random, and
 * of each nullable tenant column.
 *
 * @param name the name of the tenants' table or of the tenant column
 * @param keyspace default: derived from the database's name
 * @throws MeridianError INVALID_ARGUMENT if no table would belong to tenants
 */
export async function inspect(db: Database, name: string, keyspace?: string): Promise<Inspection> {
  const graph = await readSchemaGraph(db)
  const tenant = findTenant(graph, name)
  const directory = await chosenDirectory(db)
  const withGlobalRows = await findGlobalRows(db, graph, tableKinds(graph, tenant, directory, []))
  const tables = tableKinds(graph, tenant, directory, withGlobalRows)
  // Any table with a key can be named as the table of the tenants, so that one alone proves nothing.
  const others = tables.filter((table) => tenant.registry === undefined || !isSame(table, tenant.registry.table))
  if (others.length > 0 && !others.some(({ kind }) => kind === 'tenant')) {
    const reasons = others.map((table) => `- ${formatTable(table)}: ${table.reason}`)
    const lines = [`with --tenant ${name}, no table would belong to tenants. Choose another tenant:`, ...reasons]
    throw new MeridianError('INVALID_ARGUMENT', lines.join('\n'))
  }
  const ofTenants = tables.flatMap(({ schema, name, kind, column = tenant.column }) =>
    kind === 'tenant' ? { schema, name, column } : [],
  )
  return {
    keyspace: keyspace ?? keyspaceOf((await value<string>(db, 'select current_database()')) ?? ''),
    // The registry is the table with one row for each tenant, such as `organizations`.
    tenant: tenant.registry === undefined ? tenant.column : formatTable(tenant.registry.table),
    column: tenant.column,
    tables,
    randomKeys: await findRandomKeys(db, ofTenants, graph.relations),
  }
}

/** The tenant tables in whose first rows the tenant column is NULL. A table that the session may not read counts as one. */
async function findGlobalRows(db: Database, graph: SchemaGraph, kinds: readonly TableKind[]): Promise<TableKind[]> {
  const found: TableKind[] = []
  for (const table of kinds.filter(({ kind, via }) => kind === 'tenant' && via === undefined)) {
    const relation = graph.tables.find((each) => isSame(each, table))
    const column = relation && columnOf(relation, table.column)
    if (column?.notNull !== false) continue
    const sample = `select ${quoteName(column.name)} from ${quoteTable(table)} limit ${SAMPLE_ROWS}`
    const sql = `select true from (${sample}) sample (tenant) where tenant is null limit 1`
    if (relation?.isReadable !== true || (await value(db, sql))) found.push(table)
  }
  return found
}

/** The directory tables of an installed database. Unlike the whole installation, every role may read them. */
async function chosenDirectory(db: Database): Promise<DirectoryTable[]> {
  const isInstalled = `select true from pg_tables where (schemaname, tablename) = ('meridian', 'directory_table')`
  if (!(await value(db, isInstalled))) return []
  const found = await rows<QualifiedName & { column: string | null; via: string[] | null }>(
    db,
    `select nspname as schema, relname as name, ${directoryColumnSql('c.oid')} as column, ${directoryViaSql('c.oid')} as via
     from pg_class c join pg_namespace n on n.oid = relnamespace where c.oid in (select relation from meridian.directory_table)`,
  )
  return found.map(({ column, via, ...table }) => ({ ...table, ...(column === null ? viaOf(via ?? []) : { column }) }))
}

function keyspaceOf(database: string): string {
  const words = database.toLowerCase().replaceAll(/[^a-z\d]+/g, '-')
  const name = words
    .replace(/^[^a-z]+/, '')
    .slice(0, KEYSPACE_CHARS_MAX)
    .replace(/-$/, '')
  // The lab (a local trial cluster) names its databases after the keyspace, and each server already has one named postgres.
  return name === '' || name === 'postgres' ? 'app' : name
}
