import { tableKey } from '@meridian/topology'
import type { TableDefinition } from '@meridian/topology'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { isSame } from '../../setup/catalog.ts'
import { Refusal } from './problem.ts'
import { ident, tableIdent } from './statement.ts'

// The in-memory model on which `meridian schema plan` simulates migrations without a database.
//
// The tables of the keyspace are those that Meridian manages. A sharded table has a tenant column, by which its rows are
// placed in regions. A global table is replicated to all regions. A shared table is not replicated, but filled alike
// everywhere.

export type Table = Omit<TableDefinition, 'sql'>
/** `relation` is a view, a sequence, or a table that the keyspace does not list. */
export type ObjectKind = 'relation' | 'type' | 'function' | 'schema' | 'extension'

/** A table before and after a statement. Undefined: it did not exist, or exists no more. */
export interface Change {
  readonly before: Table | undefined
  readonly after: Table | undefined
}

export const objectKey = (kind: ObjectKind, object: QualifiedName): string => `${kind} ${tableKey(object)}`

/** What the planner knows of the databases: the tables of the keyspace, and the names of other objects. */
export class Schema {
  readonly #tables: Map<string, Table>
  readonly objects: Set<string>
  /** The columns added since writes were last paused for a schema change. Rows that are still being replicated may lack them. */
  readonly added: Set<string>
  #changes = new Map<string, Change>()

  constructor(tables: Iterable<Table> = [], objects: Iterable<string> = [], added: Iterable<string> = []) {
    this.#tables = new Map(Array.from(tables, (table) => [tableKey(table), table]))
    this.objects = new Set(objects)
    this.added = new Set(added)
  }

  copy(): Schema {
    return new Schema(this.tables(), this.objects, this.added)
  }

  tables(): MapIterator<Table> {
    return this.#tables.values()
  }

  find(name: QualifiedName): Table | undefined {
    return this.#tables.get(tableKey(name))
  }

  rootOf(partition: QualifiedName): Table | undefined {
    return this.tables().find(({ partitions }) => partitions.some((each) => isSame(each, partition)))
  }

  /** The table that has this index, by itself or as a constraint. */
  withIndex({ schema, name }: QualifiedName): Table | undefined {
    return this.tables().find(
      (table) =>
        table.schema === schema &&
        (table.indexes.some((index) => index.name === name) ||
          table.constraints.some((each) => each.name === name && each.kind !== 'check' && each.kind !== 'foreign')),
    )
  }

  table(name: QualifiedName): Table {
    const found = this.find(name)
    if (found !== undefined) return found
    const root = this.rootOf(name)
    if (root !== undefined)
      throw new Refusal('partition', `${formatTable(name)} is a partition. Change ${formatTable(root)} instead.`)
    const alike = this.tables().find((each) => each.name.toLowerCase() === name.name.toLowerCase())
    const advice =
      alike === undefined
        ? 'If the databases have it, list it with `postgres install`, and run `schema baseline` again.'
        : `There is ${tableIdent(alike)}.`
    throw new Refusal('no-table', `The keyspace has no table ${formatTable(name)}. ${advice}`)
  }

  put(table: Table): void {
    this.#set(table, table)
  }

  remove(name: QualifiedName): void {
    this.#set(name, undefined)
  }

  /** Returns the changes to tables since the last call, and forgets them. */
  takeChanges(): Change[] {
    const changes = [...this.#changes.values()]
    this.#changes = new Map()
    return changes
  }

  #set(name: QualifiedName, after: Table | undefined): void {
    const key = tableKey(name)
    const { before } = this.#changes.get(key) ?? { before: this.#tables.get(key) }
    this.#changes.set(key, { before, after })
    if (after === undefined) this.#tables.delete(key)
    else this.#tables.set(key, after)
  }
}

export const isSharded = (table: Table): boolean => table.tenantColumn !== ''

/** Whether logical replication carries the table's rows. */
export const isCopied = (table: Table): boolean => isSharded(table) || table.isGlobal === true

/** The columns of the table's replica identity. Empty if it has no usable one. */
export function identityOf(table: Table): readonly string[] {
  const { replicaIdentity, identityIndex, constraints, indexes, columns } = table
  if (replicaIdentity === 'full') return columns.map(({ name }) => name)
  if (replicaIdentity === 'nothing') return []
  const key =
    replicaIdentity === 'index'
      ? [...constraints, ...indexes].find(({ name }) => name === identityIndex)
      : constraints.find(({ kind }) => kind === 'primary')
  return key === undefined || /(?<!not )\b(deferrable|deferred)\b/i.test(key.definition) ? [] : key.columns
}

const byName = <T extends { readonly name: string }>(list: readonly T[]): T[] =>
  list.toSorted((a, b) => (a.name < b.name ? -1 : 1))

/** The table's definition as the admin API serves it: with its parts sorted, and with its DDL. */
export function definitionOf(table: Table): TableDefinition {
  const name = tableIdent(table)
  const [constraints, indexes] = [byName(table.constraints), byName(table.indexes)]
  const elements = [
    ...table.columns.map((column) =>
      [
        ident(column.name),
        column.type,
        column.collation,
        column.generated,
        column.default && `DEFAULT ${column.default}`,
        column.notNull ? 'NOT NULL' : '',
      ]
        .filter((part) => part !== '')
        .join(' '),
    ),
    ...constraints.map((each) => `CONSTRAINT ${ident(each.name)} ${each.definition}`),
  ]
  const identity =
    table.replicaIdentity === 'index'
      ? `USING INDEX ${ident(table.identityIndex)}`
      : table.replicaIdentity.toUpperCase()
  const sql = [
    `-- meridian: ${isSharded(table) ? `tenant=${ident(table.tenantColumn)}` : table.isGlobal ? 'global' : 'shared'}`,
    `CREATE TABLE ${name} (\n  ${elements.join(',\n  ')}\n)${table.partitionBy && ` PARTITION BY ${table.partitionBy}`};`,
    ...indexes.map(
      (each) => `CREATE ${each.unique ? 'UNIQUE ' : ''}INDEX ${ident(each.name)} ON ${name} ${each.definition};`,
    ),
    ...(identity === 'DEFAULT' ? [] : [`ALTER TABLE ${name} REPLICA IDENTITY ${identity};`]),
  ].join('\n')
  return { ...table, constraints, indexes, partitions: byName(table.partitions), sql }
}
