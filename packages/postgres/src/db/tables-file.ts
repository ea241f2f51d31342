import { keyspaceName, messageOf } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { z } from 'zod'
import { NO_TENANT } from './keys.ts'
import { formatTable, quoteTable } from './quoting.ts'
import type { QualifiedName } from './quoting.ts'

// The format of the tables file, in which a user declares how each table is distributed across regions. Commands such as
// `meridian postgres install` read it.
//
// Rows of tenants and global rows, which have no tenant, are streamed (logically replicated) and fenced: triggers refuse writes
// outside the region that owns the row. The region that owns the global rows is the home. A claim reserves a value of a unique
// index for one tenant in all regions.

/** A table whose rows belong to tenants. Of a partitioned table, this is the root. */
export interface ShardedTable extends QualifiedName {
  /** The tenant column. Rows where it is NULL are global rows. */
  readonly column: string
  /**
   * For a child table, a column of the foreign key to its parent, or a list with one for each possible parent. `install` fills
   * the tenant column from there. Read it with {@link viaColumns}.
   */
  readonly via?: string | readonly string[]
}

/** A global table whose rows belong to tenants. It has either a tenant `column`, or `via` as a child table has. */
export interface DirectoryTable extends QualifiedName, Partial<Pick<ShardedTable, 'column' | 'via'>> {}

/** The columns that refer to a table's parents, in the order of the tables file. Empty if it has no `via`. */
export const viaColumns = ({ via = [] }: { readonly via?: ShardedTable['via'] }): readonly string[] =>
  typeof via === 'string' ? [via] : via

/** The `via` of a table with these columns. One column is a string, which earlier releases and scripts expect in JSON. */
export function viaOf(columns: readonly string[]): Pick<ShardedTable, 'via'> {
  const [first, second] = columns
  return first === undefined ? {} : { via: second === undefined ? first : columns }
}

/** What the tables file says. */
export interface Tables {
  /** The name under which the cluster knows the tenants of this database. */
  readonly keyspace: KeyspaceName
  readonly tables: readonly ShardedTable[]
  /** Tables that every region has in full. Meridian compares them, but neither copies nor fences them. */
  readonly shared: readonly QualifiedName[]
  /** Tables that only the home writes, and that every region has a streamed copy of. This includes the directory tables. */
  readonly global?: readonly QualifiedName[]
  /** Those of the global tables whose rows belong to tenants. */
  readonly directory?: readonly DirectoryTable[]
  /** Tables that are never copied or compared. */
  readonly local?: readonly QualifiedName[]
  /**
   * The application's own name for `meridian.key`, the setting in which a session names its tenant. Example:
   * `app.tenant_id`.
   */
  readonly setting?: string
  /** The unique indexes whose values are not claimed (`exempt`), and those that are claimed against the default (`include`). */
  readonly claims?: { readonly exempt: readonly QualifiedName[]; readonly include: readonly QualifiedName[] }
  /** Never in the file. Whether {@link TOMBSTONES} is streamed, as one more global table. */
  readonly hasTombstones?: boolean
  /** Never in the file. Whether {@link CLAIMS} is streamed, as one more global table. */
  readonly hasClaims?: boolean
}

/** The table with the keys of deleted global rows, from which other regions run their ON DELETE actions. */
export const TOMBSTONES: QualifiedName = { schema: 'meridian', name: 'tombstone' }

/** The table that reserves each unique value for one tenant in all regions. */
export const CLAIMS: QualifiedName = { schema: 'meridian', name: 'claim' }

/** The tables that are fenced and streamed. For a global one, the name of the tenant column is empty ({@link NO_TENANT}). */
export const copiedTables = ({
  tables,
  global = [],
  hasTombstones,
  hasClaims,
}: Pick<Tables, 'tables' | 'global' | 'hasTombstones' | 'hasClaims'>): ShardedTable[] => [
  ...tables,
  ...[...global, ...(hasTombstones ? [TOMBSTONES] : []), ...(hasClaims ? [CLAIMS] : [])].map(({ schema, name }) => ({
    schema,
    name,
    column: NO_TENANT,
  })),
]

export const TABLES_MAX = 1_000
const PARENTS_MAX = 32
const NAME_BYTES_MAX = 63

const name = z
  .string()
  .refine((text) => text !== '' && !text.includes('\0') && Buffer.byteLength(text) <= NAME_BYTES_MAX, {
    error: `a name has 1 to ${NAME_BYTES_MAX} bytes`,
  })
const place = { schema: name.default('public'), name }

/** `orders` and `billing.invoices` are short for the mapping, which also takes names that contain a dot. */
function expanded(entry: unknown): unknown {
  if (typeof entry !== 'string') return entry
  const dot = entry.indexOf('.')
  return dot < 0 ? { name: entry } : { schema: entry.slice(0, dot), name: entry.slice(dot + 1) }
}

const names = z
  .array(z.preprocess(expanded, z.strictObject(place)))
  .max(TABLES_MAX)
  .nullish()

const viaList = z.preprocess(
  (via) => (Array.isArray(via) ? (via as unknown[]) : [via]),
  z
    .array(name)
    .min(1, 'name at least one column')
    .max(PARENTS_MAX)
    .refine((columns) => new Set(columns).size === columns.length, { error: 'a column is listed twice' }),
)
const withTenants = z
  .array(z.preprocess(expanded, z.strictObject({ ...place, column: name.optional(), via: viaList.optional() })))
  .max(TABLES_MAX)

/** The schema of the tables file. Names are those of the catalog: case matters, and they have no quotes. */
export const tablesFile: z.ZodType<Tables> = z
  .strictObject({
    keyspace: z.string().transform((text, context) => {
      try {
        return keyspaceName(text)
      } catch (error) {
        context.addIssue(messageOf(error))
        return z.NEVER
      }
    }),
    // The tenant column of each table that does not name its own.
    column: name,
    tables: withTenants.min(1, 'list at least one table'),
    directory: withTenants.nullish(),
    shared: names,
    global: names,
    local: names,
    claims: z.strictObject({ exempt: names, include: names }).nullish(),
    setting: z
      .string()
      .regex(/^(?!meridian\.)[a-z_]\w{0,62}(\.[a-z_]\w{0,62}){1,3}$/i, 'write a name with a dot, such as app.tenant_id')
      .transform((text) => text.toLowerCase())
      .optional(),
  })
  .transform((file, context) => {
    const seen = new Set<string>()
    for (const list of ['tables', 'directory', 'global', 'local', 'shared'] as const) {
      for (const [index, table] of (file[list] ?? []).entries()) {
        if (seen.has(quoteTable(table)))
          context.addIssue({ code: 'custom', path: [list, index], message: `${formatTable(table)} is listed twice` })
        seen.add(quoteTable(table))
      }
    }
    const directory = (file.directory ?? []).map(({ column, via, ...table }, at): DirectoryTable => {
      const message = 'a directory table has "column" or "via", and not both'
      if (column !== undefined && via !== undefined)
        context.addIssue({ code: 'custom', path: ['directory', at], message })
      return { ...table, ...(via === undefined ? { column: column ?? file.column } : viaOf(via)) }
    })
    const global = [...(file.global ?? []), ...directory.map((table) => ({ schema: table.schema, name: table.name }))]
    const [exempt, include] = [file.claims?.exempt ?? [], file.claims?.include ?? []]
    const exempted = new Set(exempt.map(quoteTable))
    for (const [at, index] of include.entries()) {
      const message = `${formatTable(index)} is listed under exempt too`
      if (exempted.has(quoteTable(index)))
        context.addIssue({ code: 'custom', path: ['claims', 'include', at], message })
    }
    return {
      keyspace: file.keyspace,
      tables: file.tables.map(({ via = [], ...table }) => ({
        ...table,
        column: table.column ?? file.column,
        ...viaOf(via),
      })),
      shared: file.shared ?? [],
      ...((file.global ?? directory.length > 0) && { global }),
      ...(directory.length > 0 && { directory }),
      ...(file.local && { local: file.local }),
      ...(exempt.length + include.length > 0 && { claims: { exempt, include } }),
      ...(file.setting !== undefined && { setting: file.setting }),
    }
  })
