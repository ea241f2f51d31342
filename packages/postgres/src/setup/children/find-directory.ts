import { MeridianError } from '@meridian/topology'
import type { Database } from '../../db/connection.ts'
import type { KeyType } from '../../db/keys.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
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
  /** Builds SQL that tests whether the tenant depends on a parent that this database lacks. `tenantSql` is then NULL. */
  readonly isUnknownSql: (row: string) => string
  /** The directory tables and tenant tables that its `via` columns refer to. */
  readonly parents: readonly QualifiedName[]
}

type TenantSource = Pick<Directory, 'tenantSql' | 'isUnknownSql'>
type Link = ParentKey & TenantSource
type Lists = Pick<Tables, 'tables' | 'directory'> & { readonly keyType?: KeyType | undefined }

/**
 * Reads the directory tables of an installed database. Parents come before their children.
 *
 * @throws MeridianError CONFIG_INVALID if a table has lost the column or the foreign key that names its tenant
 */
export async function readDirectory(db: Database, lists: Lists): Promise<Directory[]> {
  const { tables, directory = [] } = lists
  if (directory.length === 0) return []
  const relations = await readRelations(db, [...directory, ...tables])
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
      const better = truerColumn(sharded, column, relations, tables)
      if (better !== undefined)
        return refuse(
          `names ${column} as its tenant, but the tables of tenants show that ${better} is. Correct its "column".`,
        )
      return { ...table, ...byColumn(column), parents: [] }
    }
    const links: (Link & { parent: QualifiedName })[] = []
    const keys = keysTo<DirectoryTable>(relations, table, [...directory, ...tables])
    for (const via of viaColumns(listed)) {
      const { key, target } = keys.find((each) => each.key.columns.includes(via)) ?? {}
      if (key === undefined || target === undefined)
        return refuse(
          `has no foreign key on ${via} to a table under "directory" or "tables". Add one, or list the table as global.`,
        )
      if (path.includes(target))
        return refuse(`is its own parent by ${via}. Name a foreign key that leads to a table with a tenant column.`)
      const parent = directory.includes(target) ? await find(target, path) : byColumn(target.column ?? '')
      if ('severity' in parent) return refuse(`gets its tenant from ${formatTable(target)}, which is refused.`)
      const { schema, name } = target
      links.push({
        ...(await readParentKey(db, table, via, key)),
        tenantSql: parent.tenantSql,
        isUnknownSql: parent.isUnknownSql,
        parent: { schema, name },
      })
    }
    return {
      ...table,
      ...byParents(links),
      parents: links.map(({ parent }) => parent),
    }
  }
  for (const listed of directory) await find(listed, [])
  return [...found.values()]
}

/**
 * Finds another column that plainly holds the tenant, if nothing ties `column` to the tenants. With a wrong column, an erasure
 * would delete another tenant's rows, and keep its own.
 */
function truerColumn(
  table: Relation,
  column: string,
  relations: readonly Relation[],
  tables: Tables['tables'],
): string | undefined {
  const idOf = (of: QualifiedName, name: string): string => `${quoteTable(of)}.${name}`
  const targetsOf = (of: Relation | undefined, name: string): string[] =>
    (of?.foreignKeys ?? []).flatMap(({ columns, target, targetColumns }) =>
      targetColumns.filter((_, at) => columns[at] === name).map((each) => idOf(target, each)),
    )
  const byName = new Map(relations.map((each) => [quoteTable(each), each]))
  const tenantKeys = new Set(
    tables.flatMap((each) => [idOf(each, each.column), ...targetsOf(byName.get(quoteTable(each)), each.column)]),
  )
  const isTenant = (name: string): boolean =>
    [idOf(table, name), ...targetsOf(table, name)].some((id) => tenantKeys.has(id)) ||
    (name !== 'id' && tables.some((each) => each.column === name))
  return isTenant(column) ? undefined : table.columns.find(({ name }) => isTenant(name))?.name
}

const byColumn = (column: string): TenantSource => ({
  tenantSql: (row) => `${row}.${quoteName(column)}`,
  isUnknownSql: () => 'false',
})

/**
 * The first parent that has a tenant gives it. A parent that this database lacks ends the search: it may belong to a tenant of
 * another region, and the row would otherwise be exported and erased with the tenant of its next parent.
 */
function byParents(links: readonly Link[]): TenantSource {
  const tenantBy = (link: Link, row: string): string =>
    ofParents([link], row, ({ tenantSql }, parent) => tenantSql(parent))
  const isUnknownBy = (link: Link, row: string): string => {
    const columns = link.key.columns.map((column) => `${row}.${quoteName(column)}`)
    const isUnknown = ofParents([link], row, ({ isUnknownSql }, parent) => isUnknownSql(parent))
    return `(num_nulls(${columns.join(', ')}) = 0 and ${isUnknown} is not false)`
  }
  return {
    tenantSql: (row) =>
      links.reduceRight(
        (later, link) =>
          later === ''
            ? tenantBy(link, row)
            : `coalesce(${tenantBy(link, row)}, case when not ${isUnknownBy(link, row)} then ${later} end)`,
        '',
      ),
    isUnknownSql: (row) =>
      links.reduceRight(
        (later, link) => `(${tenantBy(link, row)} is null and (${isUnknownBy(link, row)} or ${later}))`,
        'false',
      ),
  }
}
