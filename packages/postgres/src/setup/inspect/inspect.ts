import { MeridianError } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable } from '../../db/quoting.ts'
import { readSchemaGraph } from './schema-graph.ts'
import { tableKinds } from './table-kinds.ts'
import type { TableKind } from './table-kinds.ts'
import { findTenant, tenantCandidates } from './tenant.ts'
import type { Candidate } from './tenant.ts'

/** A tables file with its reasons. */
export interface Inspection {
  readonly keyspace: string
  /** The tenants' table, or else the tenant column. */
  readonly tenant: string
  readonly column: string
  readonly tables: readonly TableKind[]
}

const KEYSPACE_CHARS_MAX = 30

/** What `--tenant` could be. It reads only the catalog. */
export async function proposeTenants(db: Database): Promise<{ candidates: Candidate[]; isClear: boolean }> {
  return tenantCandidates(await readSchemaGraph(db))
}

/**
 * Gives every table a kind. It reads only the catalog.
 *
 * @param name of the tenants' table or of the tenant column
 * @param keyspace default: after the database
 * @throws MeridianError INVALID_ARGUMENT if no table would belong to tenants
 */
export async function inspect(db: Database, name: string, keyspace?: string): Promise<Inspection> {
  const graph = await readSchemaGraph(db)
  const tenant = findTenant(graph, name)
  const tables = tableKinds(graph, tenant)
  if (!tables.some(({ kind }) => kind === 'tenant')) {
    const reasons = tables.map((table) => `- ${formatTable(table)}: ${table.reason}`)
    const lines = [`with --tenant ${name}, no table would belong to tenants. Choose another tenant:`, ...reasons]
    throw new MeridianError('INVALID_ARGUMENT', lines.join('\n'))
  }
  return {
    keyspace: keyspace ?? keyspaceOf((await value<string>(db, 'select current_database()')) ?? ''),
    tenant: tenant.home === undefined ? tenant.column : formatTable(tenant.home.table),
    column: tenant.column,
    tables,
  }
}

function keyspaceOf(database: string): string {
  const words = database.toLowerCase().replaceAll(/[^a-z\d]+/g, '-')
  const name = words
    .replace(/^[^a-z]+/, '')
    .slice(0, KEYSPACE_CHARS_MAX)
    .replace(/-$/, '')
  // The lab names its databases after the keyspace, and each server has one named postgres.
  return name === '' || name === 'postgres' ? 'app' : name
}
