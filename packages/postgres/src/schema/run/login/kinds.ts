import { shellWord } from '@meridian/topology'
import { rows } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { formatTable, quoteTable } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { viaColumns, viaOf } from '../../../db/tables-file.ts'
import type { DirectoryTable, ShardedTable, Tables } from '../../../db/tables-file.ts'
import { isSame, readRelations } from '../../../setup/catalog.ts'
import type { ForeignKey, Relation } from '../../../setup/catalog.ts'
import { isHistory, isOfQueueLibrary, isUsers } from '../../../setup/inspect/known-tables.ts'
import { readInstallation } from '../../../stored/installation.ts'
import { OF_APPLICATION } from '../enter.ts'
import type { Before } from '../enter.ts'
import { REDEFINED } from '../settle.ts'
import type { Decision } from '../settle.ts'

// Guesses how to distribute the tables that a migration tool creates through `meridian schema run` (the login), just before
// the transaction commits. The user's options come first, then well-known tables, column names and foreign keys. The kinds
// are:
// - `tenant`: distributed by a tenant column. A child gets that column from its parent, through the foreign key column `via`.
// - `global`: written in one region, and replicated to all. This is the default.
// - `directory`: a global table whose rows belong to tenants. Only the user chooses this, and no guess changes it.
// - `shared`: not replicated, but filled alike in every region.
// - `local`: not replicated, with each region's own rows.

/** The kinds that the user has chosen for new tables, by options such as `--local TABLE`. `tables` lists the tenant tables. */
export type ChosenKinds = Partial<Pick<Tables, 'tables' | 'directory' | 'global' | 'local' | 'shared'>>

/** A table's `kind`, its tenant `column` and `via` if it has them, and `why` it was chosen, in words for the user. */
type Kind = Omit<Decision, 'schema' | 'name'>

interface Candidate extends Relation {
  /** True for a new table, and false for an existing global table that may have gained a tenant. */
  readonly isNew: boolean
  /** The columns that the transaction has added. */
  readonly added: readonly string[]
}

/**
 * Finds the new tables, and the global tables that have gained a column or refer to a table that the transaction has altered.
 * `$1` describes the tables before the transaction, by OID, as `[relfilenode, number of columns, is a partition, ...]`. So `old`
 * is the former number of columns, or NULL for a new table or a former partition. `meridian.listed_table` has the tables that
 * Meridian manages, and an empty `tenant_column` marks a global one.
 */
const CANDIDATES = `
select nspname as schema, relname as name, old is null as "isNew",
  array(select attname::text from pg_attribute where attrelid = c.oid and attnum > coalesce(old, 0) and not attisdropped) as added
from pg_class c join pg_namespace n on n.oid = relnamespace,
  lateral (select case when $1::jsonb -> c.oid::text ->> 2 = 'false' then ($1::jsonb -> c.oid::text ->> 1)::int end as old) before
where relkind in ('r', 'p') and not relispartition and ${OF_APPLICATION}
  and (old is null or c.oid in (select relation from meridian.listed_table where tenant_column = ''
    except select relation from meridian.directory_table) and (
    relnatts > old or c.oid in (select conrelid from pg_constraint where confrelid in (${REDEFINED}))))
order by c.oid`

const named = <T extends QualifiedName>(all: readonly T[] | undefined, table: QualifiedName): T | undefined =>
  all?.find((each) => isSame(each, table))

/**
 * Finds the kinds of the tables that the transaction has made. Tools often add a table's foreign keys in a later transaction,
 * when the table has already become global. So a global table that gains a tenant becomes a tenant table, if it is empty or
 * this login has made it. An older table with rows changes its kind only by the user's choice, and never by a guess.
 *
 * @param made the tables that this login has made global
 * @param hasRows asks a database that holds the global rows, which `db` may lack
 */
export async function decideKinds(
  db: Database,
  before: Before,
  chosenKinds: ChosenKinds,
  made: ReadonlySet<string>,
  hasRows: (table: QualifiedName) => Promise<boolean>,
): Promise<Decision[]> {
  const undecided = []
  for (const table of await rows<Pick<Candidate, 'schema' | 'name' | 'isNew' | 'added'>>(db, CANDIDATES, [
    JSON.stringify(before.tables),
  ])) {
    const mayChangeKind = table.isNew || made.has(quoteTable(table)) || named(chosenKinds.tables, table) !== undefined
    if (mayChangeKind || !(await hasRows(table))) undecided.push(table)
  }
  if (undecided.length === 0) return []
  const relations = await readRelations(db, undecided)
  const candidates = undecided.flatMap((table): Candidate[] => {
    const relation = named(relations, table)
    return relation === undefined ? [] : [{ ...relation, ...table }]
  })
  // The existing tenant tables, each with its tenant column.
  const { keyspace, tables, directory = [] } = await readInstallation(db)
  // The names of tenant columns, most common first. `id` is left out: it is the tenant column of the table of tenants, but
  // most other tables have an unrelated `id`.
  const columns = [...Map.groupBy([...tables, ...directory, ...(chosenKinds.tables ?? [])], ({ column }) => column)]
    .toSorted(([, a], [, b]) => b.length - a.length)
    .flatMap(([column]) => (column === 'id' || column === undefined ? [] : [column]))
  const kinds = new Map(
    candidates.flatMap((table) =>
      [ownKind(table, chosenKinds, columns)].flatMap((kind) => (kind ? [[table, kind] as const] : [])),
    ),
  )
  addChildren(candidates, kinds, tables, columns[0] ?? 'tenant_id')
  return candidates.flatMap((table) => {
    const kind = kinds.get(table) ?? { kind: 'global', why: whyGlobal(table, directory, keyspace) }
    // An existing global table needs a decision only if its rows get tenants.
    const isNeeded = table.isNew || kind.kind === 'tenant' || kind.kind === 'directory'
    return isNeeded ? [{ schema: table.schema, name: table.name, ...kind }] : []
  })
}

function whyGlobal(table: Candidate, directory: readonly DirectoryTable[], keyspace: string): string {
  const key = table.foreignKeys.find(({ target }) => named(directory, target))
  if (key === undefined) return 'it has no tenant'
  const command = `meridian schema kind ${keyspace} ${shellWord(formatTable(table))} --to directory --via ${shellWord(key.columns[0] ?? '')}`
  return `it has no tenant. If its rows belong to the tenants of ${formatTable(key.target)}, run: ${command}`
}

/** Whether all these columns are NOT NULL. */
const isRequired = ({ columns }: Relation, names: readonly string[]): boolean =>
  columns.every(({ name, notNull }) => notNull || !names.includes(name))

/** Decides a table's kind without regard to its parents. Undefined leaves it to {@link addChildren}, or to the default. */
function ownKind(table: Candidate, chosenKinds: ChosenKinds, columns: readonly string[]): Kind | undefined {
  const why = 'you said so'
  const hasKey = (via: string): boolean => table.foreignKeys.some((key) => key.columns.includes(via))
  // A chosen directory table is listed as global too, and stays so until it has its column or its foreign keys.
  const chosen = named(chosenKinds.directory, table)
  if (
    chosen &&
    (chosen.via ? viaColumns(chosen).every(hasKey) : table.columns.some(({ name }) => name === chosen.column))
  )
    return { ...chosen, kind: 'directory', why }
  for (const kind of ['global', 'local', 'shared'] as const) if (named(chosenKinds[kind], table)) return { kind, why }
  const { column: chosenColumn = '', via = [] } = named(chosenKinds.tables, table) ?? {}
  const parents = viaColumns({ via }).filter(hasKey)
  // The user's choice of a tenant table takes effect once the table has the chosen foreign key, or gains the chosen column.
  if (parents.length > 0) return { kind: 'tenant', column: chosenColumn, ...viaOf(parents), why }
  if (table.added.includes(chosenColumn)) return { kind: 'tenant', column: chosenColumn, why }
  if (isHistory(table) && table.foreignKeys.length === 0)
    return { kind: 'shared', why: 'it is the history of a migration tool' }
  if (isOfQueueLibrary(table)) return { kind: 'local', why: 'it belongs to a library for queues or caches' }
  if (table.unlogged) return { kind: 'local', why: 'it is unlogged' }
  const column = columns.find((each) => table.added.includes(each))
  // Without a NOT NULL tenant column, a table of user accounts stays global. So does one whose rows outlive their tenant:
  // `nulled` has the columns that a foreign key's SET NULL empties.
  if (column === undefined || !isRequired(table, [column])) {
    if (isUsers(table)) return { kind: 'global', why: 'users need no tenant' }
    if (table.foreignKeys.some(({ nulled }) => nulled.includes(column ?? '')))
      return { kind: 'global', why: `a delete sets ${column} to NULL` }
  }
  return column === undefined ? undefined : { kind: 'tenant', column, why: `it has ${column}` }
}

/**
 * Makes each undecided table that references a tenant table a tenant table too, transitively. NOT NULL foreign keys come first,
 * because they give every row a parent, and so a tenant. A nullable one counts only when none of those is left, and only in a
 * new table. Each of its other keys is then a parent too, because a row with only that parent would otherwise be global.
 *
 * @param column the name of the tenant column that is added to a child
 */
function addChildren(
  candidates: readonly Candidate[],
  kinds: Map<Candidate, Kind>,
  listed: readonly ShardedTable[],
  column: string,
): void {
  // A link is a foreign key from which a table can take its tenant, and `tenant` is the parent's tenant column. A key with SET
  // NULL is no link, because its rows outlive their parent. A key to an existing tenant table (`listed`) is one only if the
  // transaction has added one of its columns, so that an unrelated new column does not change the kind of a global table.
  const linksOf = (table: Candidate): { table: Candidate; key: ForeignKey; tenant: string }[] =>
    table.foreignKeys.flatMap((key) => {
      const parent = named(candidates, key.target)
      const isNew = key.columns.some((name) => table.added.includes(name))
      const kind = parent && kinds.get(parent)
      const tenant =
        (kind?.kind === 'tenant' ? kind.column : undefined) ?? (isNew ? named(listed, key.target)?.column : undefined)
      return tenant === undefined || key.nulled.length > 0 ? [] : [{ table, key, tenant }]
    })
  for (;;) {
    const links = candidates.filter((table) => !kinds.has(table)).flatMap(linksOf)
    const link =
      links.find(({ table, key }) => isRequired(table, key.columns)) ?? links.find(({ table }) => table.isNew)
    if (link === undefined) return
    const { table, key, tenant } = link
    // `own` is set if the foreign key includes the parent's tenant column. The child then has a tenant column already.
    const own = key.columns[key.targetColumns.indexOf(tenant)]
    // A reply belongs to the tenant of its thread.
    const toItself = table.foreignKeys.filter(({ target }) => isSame(target, table))
    const keys = isRequired(table, key.columns) ? [key] : [...linksOf(table).map((each) => each.key), ...toItself]
    const via = [...new Set(keys.flatMap(({ columns }) => columns.slice(0, 1)))]
    const parents = keys.map(({ target, columns }) => `${formatTable(target)} by ${columns[0]}`).join(' or of ')
    kinds.set(
      table,
      own === undefined
        ? { kind: 'tenant', column, ...viaOf(via), why: `it is a child of ${parents}, and gets the column ${column}` }
        : { kind: 'tenant', column: own, why: `${own} is the tenant of ${formatTable(key.target)}` },
    )
  }
}
