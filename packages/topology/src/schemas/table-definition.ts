/** Names are those of the catalog, without quotes. */
export interface TableName {
  readonly schema: string
  readonly name: string
}

export interface ColumnDefinition {
  readonly name: string
  /** Such as `character varying(20)`. */
  readonly type: string
  readonly notNull: boolean
  /** An expression. Empty if it has none. */
  readonly default: string
  /** The clause of an identity or a generated column, or empty. */
  readonly generated: string
  /** The clause, or empty. */
  readonly collation: string
}

export interface ConstraintDefinition {
  readonly name: string
  readonly kind: 'primary' | 'unique' | 'foreign' | 'check' | 'exclusion'
  readonly columns: readonly string[]
  /** What follows its name, such as `PRIMARY KEY (id)`. */
  readonly definition: string
  /** Of a foreign key. */
  readonly references?: TableName & { readonly columns: readonly string[] }
}

/** An index that belongs to no constraint. */
export interface IndexDefinition {
  readonly name: string
  readonly unique: boolean
  /** Its keys, without expressions. */
  readonly columns: readonly string[]
  /** What follows the table, such as `USING btree (id)`. */
  readonly definition: string
}

/** A table in one version of a schema. */
export interface TableDefinition extends TableName {
  /** Empty for a shared or global table. */
  readonly tenantColumn: string
  /** Only the home writes it. Absent for other tables. */
  readonly isGlobal?: true
  readonly columns: readonly ColumnDefinition[]
  readonly constraints: readonly ConstraintDefinition[]
  readonly indexes: readonly IndexDefinition[]
  readonly replicaIdentity: 'default' | 'full' | 'nothing' | 'index'
  /** The index of the replica identity `index`, or empty. */
  readonly identityIndex: string
  /** Such as `RANGE (paid_at)`, or empty. */
  readonly partitionBy: string
  /** At all levels. */
  readonly partitions: readonly TableName[]
  /** The statements that would create it, without partitions, triggers, policies and rights. */
  readonly sql: string
}

/** `orders` or `billing.invoices`, as in the tables file. A name with a dot needs its schema. */
export function tableNameOf(text: string): TableName {
  const dot = text.indexOf('.')
  return dot < 0 ? { schema: 'public', name: text } : { schema: text.slice(0, dot), name: text.slice(dot + 1) }
}

export const tableNameText = ({ schema, name }: TableName): string =>
  schema === 'public' && !name.includes('.') ? name : `${schema}.${name}`
