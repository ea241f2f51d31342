import { MeridianError } from '@meridian/topology'
import type { Database } from '../../db/connection.ts'
import type { KeyType } from '../../db/keys.ts'
import { formatTable, quoteName } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { viaColumns } from '../../db/tables-file.ts'
import type { DirectoryTable, Tables } from '../../db/tables-file.ts'
import { readRelations } from '../catalog.ts'
import type { ParentKey, Relation, ReplicatedTable } from '../catalog.ts'
import { refused } from '../check/finding.ts'
import type { Finding } from '../check/finding.ts'
import { findReplicatedTable, findSharded } from '../check/table-findings.ts'
import { keysTo, readParentKey } from './parent-keys.ts'
import { ofParents } from './tenant-of.ts'

// Resolves directory tables, such as `memberships`. They are replicated like global tables, but each row belongs to a
// tenant: by a tenant column, or by a parent row (`via`). Unlike a child table, a directory table gets no further column,
// because no row filter needs one. So the tenant of such a row is found by a join.

/** A directory table, as the catalog has it. */
export interface Directory extends ReplicatedTable {
  /** Builds SQL for the tenant of the row with this alias. It reads the parents' rows, so the database must have them. */
  readonly tenantSql: (row: string) => string
  /** The directory tables and tenant tables that its `via` columns refer to. */
  readonly parents: readonly QualifiedName[]
}

type Lists = Pick<Tables, 'tables' | 'directory'> & { readonly keyType?: KeyType | undefined }

/**
 * Reads the directory tables of an installed database. Parents come before their children.
 *
 * @throws MeridianError CONFIG_INVALID if a table has lost the column or the foreign key that names its tenant
 */
export async function readDirectory(db: Database, lists: Lists): Promise<Directory[]> {
  const { tables, directory = [] } = lists
  if (directory.length === 0) return []
  const hasParents = directory.some(({ via }) => via !== undefined)
  const relations = await readRelations(db, hasParents ? [...directory, ...tables] : directory)
  return (await findDirectory(db, relations, lists)).map((table) => {
    if ('severity' in table) throw new MeridianError('CONFIG_INVALID', `${table.subject} ${table.message}`)
    return table
  })
}

/** Each directory table, or why the tenant of its rows cannot be told. Parents come before their children. */
export async function findDirectory(
  db: Database,
  relations: readonly Relation[],
  { tables, directory = [], keyType }: Lists,
): Promise<(Directory | Finding)[]> {
  const found = new Map<DirectoryTable, Directory | Finding>()
  const find = async (listed: DirectoryTable, path: readonly DirectoryTable[]): Promise<Directory | Finding> => {
    const table = found.get(listed) ?? (await judge(listed, [...path, listed]))
    found.set(listed, table)
    return table
  }
  const judge = async (listed: DirectoryTable, path: readonly DirectoryTable[]): Promise<Directory | Finding> => {
    const table = findReplicatedTable(relations, listed)
    if ('severity' in table) return table
    const refuse = (message: string): Finding => refused('directory', formatTable(table), message)
    const { column } = listed
    if (column !== undefined) {
      const sharded = findSharded(relations, { ...listed, column })
      if ('severity' in sharded) return refuse(sharded.message)
      if (keyType !== undefined && sharded.keyType !== keyType)
        return refuse(`has a tenant of ${sharded.tenant.type}, but the keys are of ${keyType}. Name another "column".`)
      return { ...table, tenantSql: ownColumn(column), parents: [] }
    }
    const links: (ParentKey & Pick<Directory, 'tenantSql'> & { parent: QualifiedName })[] = []
    const keys = keysTo<DirectoryTable>(relations, table, [...directory, ...tables])
    for (const via of viaColumns(listed)) {
      const { key, target } = keys.find((each) => each.key.columns.includes(via)) ?? {}
      if (key === undefined || target === undefined)
        return refuse(
          `has no foreign key on ${via} to a table under "directory" or "tables". Add one, or list the table as global.`,
        )
      if (path.includes(target))
        return refuse(`is its own parent by ${via}. Name a foreign key that leads to a table with a tenant column.`)
      const parent = directory.includes(target)
        ? await find(target, path)
        : { tenantSql: ownColumn(target.column ?? '') }
      if ('severity' in parent) return refuse(`gets its tenant from ${formatTable(target)}, which is refused.`)
      const { schema, name } = target
      links.push({
        ...(await readParentKey(db, table, via, key)),
        tenantSql: parent.tenantSql,
        parent: { schema, name },
      })
    }
    return {
      ...table,
      tenantSql: (row) => ofParents(links, row, ({ tenantSql }, parent) => tenantSql(parent)),
      parents: links.map(({ parent }) => parent),
    }
  }
  for (const listed of directory) await find(listed, [])
  return [...found.values()]
}

const ownColumn =
  (column: string) =>
  (row: string): string =>
    `${row}.${quoteName(column)}`
