import { MeridianError } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { isSame, readRelations } from '../../check/catalog.ts'
import { rows } from '../../connection.ts'
import type { Database } from '../../connection.ts'
import { readInstallation } from '../../install/installation.ts'
import { rangesCondition } from '../../keys.ts'
import { formatTable } from '../../quoting.ts'
import type { QualifiedName } from '../../quoting.ts'
import { firstDifference } from '../../verify/compare.ts'
import { reachMark } from '../../verify/reach-mark.ts'
import { TableRows } from '../../verify/table-rows.ts'

const LAG_MS_MAX = 30_000

interface ComparedTable {
  readonly table: QualifiedName
  /** That of the tenant. A shared table has none. */
  readonly column?: string
  readonly rows: TableRows
}

export interface Difference {
  readonly isShared: boolean
  /** For people. It goes to other regions, so it has no values of rows. */
  readonly text: string
}

/** The rows of these keys in each sharded table, without the columns that no stream carries yet. */
export async function tablesOf(db: Database, keys: readonly KeyRange[], withShared: boolean): Promise<ComparedTable[]> {
  const { tables, shared, keyType } = await readInstallation(db)
  const listed: (QualifiedName & { readonly column?: string })[] = [...tables, ...(withShared ? shared : [])]
  const relations = await readRelations(db, listed)
  const hidden = await rows<QualifiedName & { column: string }>(
    db,
    `select nspname as schema, relname as name, attname as column from meridian.hidden join pg_class c on c.oid = relation
       join pg_namespace n on n.oid = relnamespace join pg_attribute on attrelid = relation and attnum = number`,
  )
  return listed.map(({ column, ...table }) => {
    const relation = relations.find((each) => isSame(each, table))
    if (relation === undefined) throw new MeridianError('UNAVAILABLE', `the table ${formatTable(table)} is gone`)
    const columns = relation.columns.filter(({ name }) => !hidden.some((it) => isSame(it, table) && it.column === name))
    const condition = column === undefined ? 'true' : rangesCondition(keyType, column, keys)
    return { table, ...(column !== undefined && { column }), rows: new TableRows({ ...relation, columns }, condition) }
  })
}

/** One round trip for all tables. Each has its own transaction, so that no lock is held for long. */
async function totalsOf(db: Database, tables: readonly ComparedTable[]): Promise<unknown[]> {
  const sql = tables.map((each) => `begin; ${each.rows.totalSql}; commit`).join(';')
  return [await db.query<{ total: string }>(sql)].flat().flatMap((result) => result.rows.map(({ total }) => total))
}

interface Sides {
  readonly owner: Database
  readonly standby: Database
  /** The one that brings the rows. */
  readonly stream: string
}

/**
 * Those of a standby's copies that differ from the owner's rows. All are compared in one pass, and halved only if that
 * finds something.
 *
 * @param isCurrent false for a copy that has stopped following since: it may differ
 */
export async function compareCopies<C extends KeyRange>(
  sides: Sides,
  all: readonly C[],
  withShared: boolean,
  isCurrent: (copy: C) => boolean,
): Promise<[C, Difference][]> {
  const copies = all.filter(isCurrent)
  const difference = copies.length === 0 ? undefined : await compareRows(sides, copies, withShared)
  if (difference === undefined) return []
  if (difference.isShared || copies.length === 1) return copies.map((copy) => [copy, difference])
  const half = Math.ceil(copies.length / 2)
  return [
    ...(await compareCopies(sides, copies.slice(0, half), withShared, isCurrent)),
    ...(await compareCopies(sides, copies.slice(half), withShared, isCurrent)),
  ]
}

/** The first table in which the rows of these keys differ, while the owner takes writes. */
async function compareRows(
  { owner, standby, stream }: Sides,
  keys: readonly KeyRange[],
  withShared: boolean,
): Promise<Difference | undefined> {
  const tables = await tablesOf(standby, keys, withShared)
  const [ours, theirs] = await Promise.all([totalsOf(owner, tables), totalsOf(standby, tables)])
  for (const { table, column, rows: read } of tables.filter((_, at) => ours[at] !== theirs[at])) {
    const isShared = column === undefined
    const caughtUp = async (): Promise<void> => {
      if (isShared || (await reachMark(owner, standby, stream, LAG_MS_MAX))) return
      throw new MeridianError('TOO_STALE', 'the stream does not catch up')
    }
    const row = await firstDifference(read, { owner, standby, caughtUp, trustsUpdates: !isShared })
    if (row === undefined) continue
    const name = `the ${isShared ? 'shared ' : ''}table ${formatTable(table)}`
    if (row.kind === 'unsettled') throw new MeridianError('UNAVAILABLE', `a row of ${name} stays locked at the owner`)
    const what = {
      missing: "lacks rows of the owner's",
      extra: "has rows that the owner's lacks",
      changed: "has other values than the owner's",
    }[row.kind]
    const remedy = isShared
      ? 'Make it equal in all regions'
      : '`meridian postgres recopy` replaces this copy, which cannot take over until then'
    return { isShared, text: `${name} ${what}. \`meridian postgres verify\` names the rows. ${remedy}` }
  }
  return undefined
}
