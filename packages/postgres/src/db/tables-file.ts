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
  /** Only in the file: the column of a foreign key to the parent, from which `install` fills the tenant column. */
  readonly via?: string
}

/** What the tables file says. */
export interface Tables {
  /** The name under which the cluster knows the tenants of this database. */
  readonly keyspace: KeyspaceName
  readonly tables: readonly ShardedTable[]
  /** Tables that every region has in full. Meridian compares them, but neither copies nor fences them. */
  readonly shared: readonly QualifiedName[]
  /** Tables that only the home writes, and that every region has a streamed copy of. */
  readonly global?: readonly QualifiedName[]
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
    tables: z
      .array(z.preprocess(expanded, z.strictObject({ ...place, column: name.optional(), via: name.optional() })))
      .min(1, 'list at least one table')
      .max(TABLES_MAX),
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
    for (const list of ['tables', 'global', 'local', 'shared'] as const) {
      for (const [index, table] of (file[list] ?? []).entries()) {
        if (seen.has(quoteTable(table)))
          context.addIssue({ code: 'custom', path: [list, index], message: `${formatTable(table)} is listed twice` })
        seen.add(quoteTable(table))
      }
    }
    const [exempt, include] = [file.claims?.exempt ?? [], file.claims?.include ?? []]
    const exempted = new Set(exempt.map(quoteTable))
    for (const [at, index] of include.entries()) {
      const message = `${formatTable(index)} is listed under exempt too`
      if (exempted.has(quoteTable(index)))
        context.addIssue({ code: 'custom', path: ['claims', 'include', at], message })
    }
    return {
      keyspace: file.keyspace,
      tables: file.tables.map(({ via, ...table }) => ({
        ...table,
        column: table.column ?? file.column,
        ...(via !== undefined && { via }),
      })),
      shared: file.shared ?? [],
      ...(file.global && { global: file.global }),
      ...(file.local && { local: file.local }),
      ...(exempt.length + include.length > 0 && { claims: { exempt, include } }),
      ...(file.setting !== undefined && { setting: file.setting }),
    }
  })
