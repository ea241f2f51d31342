import { makeVersion, NO_VERSION, tablePages } from '@meridian/topology'
import type { MadeVersion, TableDefinition, Version } from '@meridian/topology'

/** The next version of the keyspace `shop`, with one table. Reference nodes take any version. */
export function shopVersion(table: string, parent: Version = NO_VERSION, contract = false): MadeVersion {
  const definition: TableDefinition = {
    schema: 'public',
    name: table,
    tenantColumn: 'id',
    columns: [],
    constraints: [],
    indexes: [],
    replicaIdentity: 'full',
    identityIndex: '',
    partitionBy: '',
    partitions: [],
    sql: `CREATE TABLE ${table} ();`,
  }
  return makeVersion({
    subject: 'schema/shop',
    parent,
    contract,
    label: `1.${parent.number}`,
    texts: tablePages([definition]),
  })
}
