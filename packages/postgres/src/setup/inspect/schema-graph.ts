import { transaction } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteTable } from '../../db/quoting.ts'
import { isSame, readRelations } from '../catalog.ts'
import type { Column, ForeignKey, Relation } from '../catalog.ts'
import { partmanTemplates } from './partman.ts'

// The application's tables as a graph of foreign keys, with helpers for their names. From this graph,
// `meridian postgres inspect` guesses what a tenant is, and which tables belong to tenants.

/** A foreign key. Partitions count as their root. */
export interface Link {
  readonly from: Relation
  readonly to: Relation
  readonly key: ForeignKey
  /** All columns of the key are NOT NULL, so every row has a parent. */
  readonly isRequired: boolean
}

/** The tables of an application, and how they refer to each other. */
export interface SchemaGraph {
  /** All relations, including views and partitions. */
  readonly relations: readonly Relation[]
  /** The tables that `inspect` must classify: all but partitions and the tables of extensions. */
  readonly tables: readonly Relation[]
  /** The tables from which pg_partman copies the properties of new partitions. */
  readonly templates: readonly Relation[]
  /** The foreign keys, except those from a table to itself. */
  readonly links: readonly Link[]
}

/** Builds the graph. It reads only the catalog and the settings of pg_partman. */
export async function readSchemaGraph(db: Database): Promise<SchemaGraph> {
  const relations = await transaction(db, () => readRelations(db), { transaction_read_only: 'on' })
  const tables = relations.filter(({ kind, root, ofExtension }) => 'rp'.includes(kind) && root === null && !ofExtension)
  const roots = new Map(
    relations.map((each) => [quoteTable(each), tables.find((table) => isSame(table, each.root ?? each))]),
  )
  const links = relations.flatMap((relation) =>
    relation.foreignKeys.flatMap((key): Link[] => {
      const [from, to] = [roots.get(quoteTable(relation)), roots.get(quoteTable(key.target))]
      if (from === undefined || to === undefined || from === to) return []
      return [{ from, to, key, isRequired: key.columns.every((name) => columnOf(from, name)?.notNull) }]
    }),
  )
  return { relations, tables, templates: await partmanTemplates(db, tables), links }
}

export const columnOf = ({ columns }: Relation, name: string | undefined): Column | undefined =>
  columns.find((each) => each.name === name)

/** The column of a table's primary key, if that key has only one. */
export function idOf({ indexes }: Relation): string | undefined {
  const columns = indexes.find(({ primary }) => primary)?.columns
  return columns?.length === 1 ? columns[0] : undefined
}

/** In lower case with underscores: `TeamMember` is `team_member`. */
export const snakeCase = (name: string): string => name.replaceAll(/(?<=[a-z\d])(?=[A-Z])/g, '_').toLowerCase()

/** Whether the column is named as frameworks name a reference to the table: `company_id` for `crm_companies`. */
export function isNamedAfter(column: string, table: string): boolean {
  const [, stem] = /^(.+?)_?(?:uu)?id$/.exec(snakeCase(column)) ?? []
  if (stem === undefined) return false
  const forms = [stem, `${stem}s`, `${stem}es`, stem.replace(/y$/, 'ies')]
  return forms.some((form) => `_${snakeCase(table)}`.endsWith(`_${form}`))
}

/** The most frequent value. In a tie, the one that occurs first wins. */
export function mostFrequent<T>(all: readonly T[]): T | undefined {
  return [...Map.groupBy(all, (each) => each)].toSorted(([, a], [, b]) => b.length - a.length)[0]?.[0]
}
