import { EMPTY_KEY, MeridianError } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { rows, rowsOfAll } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { byStart, common, overlapping, union } from '../../db/key-sets.ts'
import { rangeIndexSql } from '../../db/keys.ts'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { isSame, readRelations } from '../../setup/catalog.ts'
import { tablesWith } from '../../stored/home-keys.ts'
import { readInstallation } from '../../stored/installation.ts'
import { ownRowsOf } from '../../db/own-rows.ts'
import { differingParts } from '../verify/compare.ts'
import type { DifferentRow } from '../verify/compare.ts'
import { reachMark } from '../verify/reach-mark.ts'
import { TableRows } from '../verify/table-rows.ts'

// Checks that a standby's copies, its replicated rows of key ranges, equal the rows at the owner, the database that
// writes them. Logical replication diverges silently, for example by skipping an update of a missing row. The standby's
// agent compares one checksum for each table first, and searches only the tables that differ. Shared tables are not
// replicated: the user fills them alike in every region, so they are compared whole.

const LAG_MS_MAX = 30_000

interface ComparedTable {
  readonly table: QualifiedName
  /** The tenant column. A shared table has none, and a global table has `NO_TENANT`. */
  readonly column?: string
  readonly rows: TableRows
}

export interface Difference {
  readonly isShared: boolean
  /** The message for the operator. It is sent to other regions, so it contains no row values. */
  readonly text: string
}

/** A reader of these keys' rows for each table, with one part for each range. Columns not yet replicated are left out. */
export async function tablesOf(db: Database, keys: readonly KeyRange[], withShared: boolean): Promise<ComparedTable[]> {
  const installation = await readInstallation(db)
  const { shared, keyType } = installation
  const tables = tablesWith(installation, keys)
  const listed: (QualifiedName & { readonly column?: string })[] = [...tables, ...(withShared ? shared : [])]
  const relations = await readRelations(db, listed)
  const hidden = await rows<QualifiedName & { column: string }>(
    db,
    `select nspname as schema, relname as name, attname as column from meridian.hidden join pg_class c on c.oid = relation
       join pg_namespace n on n.oid = relnamespace join pg_attribute on attrelid = relation and attnum = number`,
  )
  const rowsOf = ownRowsOf(keyType, keys)
  return listed.map(({ column, ...table }) => {
    const relation = relations.find((each) => isSame(each, table))
    if (relation === undefined) throw new MeridianError('UNAVAILABLE', `the table ${formatTable(table)} is gone`)
    const columns = relation.columns.filter(({ name }) => !hidden.some((it) => isSame(it, table) && it.column === name))
    if (column === undefined) return { table, rows: new TableRows({ ...relation, columns }, 'true') }
    const part = rangeIndexSql(keyType, column, keys.toSorted(byStart))
    return { table, column, rows: new TableRows({ ...relation, columns }, rowsOf(column), part) }
  })
}

/** The checksum of each table, in one round trip. Each table has its own transaction, so that no lock is held for long. */
async function totalsOf(db: Database, tables: readonly ComparedTable[]): Promise<unknown[]> {
  const sql = tables.map((each) => `begin; ${each.rows.totalSql}; commit`)
  return (await rowsOfAll<{ total: string }>(db, sql)).map(({ total }) => total)
}

interface Sides {
  readonly owner: Database
  readonly standby: Database
  /** The name of the subscription that replicates the rows. */
  readonly stream: string
}

/**
 * Finds the copies that differ from the owner's rows, while the owner takes writes. All copies share each scan of a
 * table.
 *
 * @param isCurrent false for a copy that is no longer replicated. It is skipped, because it may rightly differ
 */
export async function compareCopies<C extends KeyRange>(
  { owner, standby, stream }: Sides,
  all: readonly C[],
  withShared: boolean,
  isCurrent: (copy: C) => boolean,
): Promise<[C, Difference][]> {
  const found = new Map<C, Difference>()
  const undecided = (): C[] => all.filter((copy) => !found.has(copy) && isCurrent(copy))
  const parts = partsOf(undecided())
  if (parts.length === 0) return []
  const tables = await tablesOf(standby, parts, withShared)
  const [atOwner, atStandby] = await Promise.all([totalsOf(owner, tables), totalsOf(standby, tables)])
  for (const { table, column, rows: read } of tables.filter((_, at) => atOwner[at] !== atStandby[at])) {
    if (undecided().length === 0) break
    const isShared = column === undefined
    const caughtUp = async (): Promise<void> => {
      // Wait until the standby has applied a heartbeat row (mark) that the owner writes after now.
      if (isShared || (await reachMark(owner, standby, stream, LAG_MS_MAX))) return
      throw new MeridianError('TOO_STALE', 'the stream does not catch up')
    }
    const kinds = await differingParts(
      read,
      { owner, standby, caughtUp, trustsUpdates: !isShared },
      isShared ? 1 : parts.length,
    )
    const judged = parts.map((part, at) => ({ ...part, kind: kinds.get(isShared ? 0 : at) }))
    for (const copy of undecided()) {
      const kind = overlapping(judged, copy).find((part) => part.kind !== undefined)?.kind
      if (kind !== undefined) found.set(copy, differenceOf(table, isShared, kind))
    }
  }
  return [...found]
}

/** The keys of the copies as sorted, disjoint ranges, split at every bound. The copies of two transfers may overlap. */
function partsOf(copies: readonly KeyRange[]): KeyRange[] {
  const bounds = [...new Set(copies.flatMap(({ start, end }) => [start, end]))].toSorted()
  return common(
    bounds.map((start, at) => ({ start, end: bounds[at + 1] ?? EMPTY_KEY })),
    union(copies),
  )
}

function differenceOf(table: QualifiedName, isShared: boolean, kind: DifferentRow['kind']): Difference {
  const name = `the ${isShared ? 'shared ' : ''}table ${formatTable(table)}`
  if (kind === 'unsettled') throw new MeridianError('UNAVAILABLE', `a row of ${name} stays locked at the owner`)
  const what = {
    missing: "lacks rows of the owner's",
    extra: "has rows that the owner's lacks",
    changed: "has other values than the owner's",
  }[kind]
  const remedy = isShared
    ? 'Make it equal in all regions'
    : '`meridian postgres recopy` replaces this copy, which cannot take over until then. Rows that only this copy has are deleted for good, so save them first'
  return { isShared, text: `${name} ${what}. \`meridian postgres verify\` names the rows. ${remedy}` }
}
