import type { ConstraintDefinition } from '@meridian/topology'
import type { QualifiedName } from '../../db/quoting.ts'
import { isSame } from '../../setup/catalog.ts'
import type { Schema, Table } from '../definitions/schema.ts'
import { withRenamed } from '../definitions/statement.ts'
import { foreignKeyText, withChanged } from '../definitions/table-parts.ts'

// Simulates DROP and RENAME on the migration planner's in-memory model of the schema. As in PostgreSQL, the change also
// reaches indexes, constraints, and the foreign keys of other tables. No database is touched.

type Reference = NonNullable<ConstraintDefinition['references']>

const withKey = (key: ConstraintDefinition, change: Partial<ConstraintDefinition>): ConstraintDefinition => ({
  ...key,
  ...change,
  definition: foreignKeyText({ ...key, ...change }) + key.definition.slice(foreignKeyText(key).length),
})

/** Edits each foreign key that references `target`. If `edit` returns undefined, the foreign key is dropped. */
function editReferences(
  schema: Schema,
  target: QualifiedName,
  edit: (reference: Reference) => Reference | undefined,
): void {
  const points = ({ references }: ConstraintDefinition): boolean =>
    references !== undefined && isSame(references, target)
  for (const table of schema.tables().toArray()) {
    if (!table.constraints.some(points)) continue
    const constraints = table.constraints.flatMap((key) => {
      if (key.references === undefined || !points(key)) return [key]
      const references = edit(key.references)
      return references === undefined ? [] : [withKey(key, { references })]
    })
    if (JSON.stringify(constraints) !== JSON.stringify(table.constraints)) schema.put({ ...table, constraints })
  }
}

export function dropTable(schema: Schema, table: Table): void {
  schema.remove(table)
  editReferences(schema, table, () => undefined)
}

export function renameTable(schema: Schema, table: Table, name: string): void {
  schema.remove(table)
  schema.put({ ...table, name })
  editReferences(schema, table, (reference) => ({ ...reference, name }))
}

export function dropColumn(schema: Schema, table: Table, column: string): void {
  // A trial rename shows whether an expression uses the column: it changes the definition only then.
  const stays = ({ columns, definition, kind }: { columns: readonly string[]; definition: string; kind?: string }) =>
    !columns.includes(column) && (kind === 'foreign' || withRenamed(definition, column, `${column}_`) === definition)
  schema.put({
    ...table,
    columns: table.columns.filter(({ name }) => name !== column),
    constraints: table.constraints.filter(stays),
    indexes: table.indexes.filter(stays),
  })
  editReferences(schema, table, (reference) => (reference.columns.includes(column) ? undefined : reference))
}

export function renameColumn(schema: Schema, table: Table, from: string, to: string): void {
  const names = (columns: readonly string[]): string[] => columns.map((name) => (name === from ? to : name))
  const text = (sql: string): string => sql && withRenamed(sql, from, to)
  const renamed = <T extends { columns: readonly string[]; definition: string }>(part: T): T => ({
    ...part,
    columns: names(part.columns),
    definition: text(part.definition),
  })
  schema.put({
    ...table,
    columns: withChanged(table, from, { name: to }).columns.map((each) => ({
      ...each,
      generated: text(each.generated),
    })),
    constraints: table.constraints.map((each) =>
      each.kind === 'foreign' ? withKey(each, { columns: names(each.columns) }) : renamed(each),
    ),
    indexes: table.indexes.map(renamed),
    partitionBy: text(table.partitionBy),
  })
  editReferences(schema, table, (reference) => ({ ...reference, columns: names(reference.columns) }))
}

/** Renames an index or a constraint. */
export function renamePart(schema: Schema, table: Table, from: string, to: string): void {
  const renamed = <T extends { name: string }>(part: T): T => (part.name === from ? { ...part, name: to } : part)
  schema.put({
    ...table,
    constraints: table.constraints.map(renamed),
    indexes: table.indexes.map(renamed),
    identityIndex: table.identityIndex === from ? to : table.identityIndex,
  })
}

/** Drops an index or a constraint. With `CASCADE`, dropping a unique one also drops the foreign keys that depend on it. */
export function dropPart(schema: Schema, table: Table, name: string, cascades: boolean): void {
  const key = [
    ...table.constraints.filter(({ kind }) => kind === 'primary' || kind === 'unique'),
    ...table.indexes.filter(({ unique }) => unique),
  ].find((each) => each.name === name)
  schema.put({
    ...table,
    constraints: table.constraints.filter((each) => each.name !== name),
    indexes: table.indexes.filter((each) => each.name !== name),
  })
  const set = (columns: readonly string[]): string => JSON.stringify(columns.toSorted())
  if (cascades && key !== undefined)
    editReferences(schema, table, (reference) => (set(reference.columns) === set(key.columns) ? undefined : reference))
}
