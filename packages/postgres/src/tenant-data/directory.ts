import { pollUntil, systemClock } from '@meridian/loop'
import { codeOf, homeTenant, MeridianError } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteName, quoteText } from '../db/quoting.ts'
import { readInstallation } from '../stored/installation.ts'
import { reachMark } from '../streams/verify/reach-mark.ts'
import type { Waiting } from './sole-writer.ts'
import { readCopy } from './tenant-rows.ts'
import type { DirectoryRows } from './tenant-rows.ts'

// Works out how a restore or an erasure changes a tenant's rows in the directory tables. Only the home, the database that writes
// the global rows, may change them. But only the tenant's owner is sure to have the parents by which they belong to the tenant,
// and the rows that refer to them. So the owner computes the changes on its copy, and tries them there. The home then applies
// them if its rows are still the same, as it does for a mixed transaction.

/** The values of a row as text, by column. */
type Image = Readonly<Record<string, string | null>>

/** A change as `meridian.apply_changes` takes it. */
export interface RowChange {
  readonly schema: string
  readonly table: string
  readonly old: Image | null
  readonly new: Image | null
}

/** A directory table, and the rows that the tenant is to have in it. */
export interface WantedRows extends DirectoryRows {
  /** The temporary table that has them. Without one, the tenant is to have none. */
  readonly staged?: string
}

/** The tenant's rows in each table, by their place in it. */
export type PresentRows = Map<WantedRows, Map<string, Image>>

/** Waits until this database has every global row that the home has committed. Returns false if it does not get them in time. */
export async function awaitGlobalRows(db: Database, home: Database, { waitMs, signal }: Waiting): Promise<boolean> {
  if (db === home) return true
  const { keyType } = await readInstallation(db)
  // The home commits the global rows of a mixed transaction a moment after this database has committed the tenant's rows.
  const openSql = 'select array(select id::text from meridian.mixed_request where outcome is null)'
  const open = new Set(await value<string[]>(db, openSql))
  const attempt = async (): Promise<boolean> => {
    if (open.size > 0 && !open.isDisjointFrom(new Set(await value<string[]>(db, openSql)))) return false
    const copy = await readCopy(db, homeTenant(keyType))
    // A stream can be replaced meanwhile, so one attempt takes only a part of the time.
    return copy?.state === 'following' && (await reachMark(home, db, copy.stream, waitMs / 4))
  }
  return pollUntil(attempt, Boolean, { clock: systemClock, signal, everyMs: 100, limitMs: waitMs })
}

/** Adds the rows that belong to the tenant now. The transaction must have called `meridian.replay`, which fixes their texts. */
export async function readPresentRows(db: Database, present: PresentRows): Promise<void> {
  for (const [{ table, condition }, images] of present) {
    const image = await value<string>(db, `select meridian.image_sql($1, 'r')`, [table])
    const sql = `select concat(r.tableoid, r.ctid) as place, ${image} as image from ${table} r where ${condition}`
    for (const row of await rows<{ place: string; image: Image }>(db, sql)) images.set(row.place, row.image)
  }
}

async function readStagedRows(db: Database, { staged, columns }: WantedRows): Promise<Image[]> {
  if (staged === undefined) return []
  const names = columns.map(({ name }) => quoteText(name))
  const texts = columns.map(
    ({ name }) => `case when num_nulls(${quoteName(name)}) = 0 then concat(${quoteName(name)}) collate "C" end`,
  )
  const sql = `select jsonb_object(array[${names.join()}], array[${texts.join()}]) as image from ${staged}`
  return (await rows<{ image: Image }>(db, sql)).map(({ image }) => image)
}

/** The differences between the present and the wanted rows. A row that keeps its key is updated in place. */
export async function planChanges(db: Database, present: PresentRows): Promise<RowChange[]> {
  const changes: RowChange[] = []
  for (const [wanted, images] of present) {
    const { columns, listed } = wanted
    const place = { schema: listed.schema, table: listed.name }
    const keys = columns.some(({ isKey }) => isKey) ? columns.filter(({ isKey, isFixed }) => isKey || isFixed) : columns
    const textOf = (image: Image, some: typeof columns): string => JSON.stringify(some.map(({ name }) => image[name]))
    const unmatched = Map.groupBy(images.values(), (image) => textOf(image, keys))
    for (const image of await readStagedRows(db, wanted)) {
      const old = unmatched.get(textOf(image, keys))?.pop() ?? null
      if (old === null || textOf(old, columns) !== textOf(image, columns)) changes.push({ ...place, old, new: image })
    }
    for (const old of [...unmatched.values()].flat()) changes.push({ ...place, old, new: null })
  }
  return inOrder(changes)
}

/** Deletes come first and inserts last, so that a unique value is freed before another row takes it. */
const inOrder = (changes: readonly RowChange[]): RowChange[] => {
  const rank = (change: RowChange): number => (change.new === null ? 0 : change.old === null ? 2 : 1)
  return changes.toSorted((a, b) => rank(a) - rank(b))
}

/** Applies changes without firing triggers. It fails if one of the old rows is no longer as it was read. */
export async function applyChanges(db: Database, changes: readonly RowChange[]): Promise<void> {
  try {
    await db.query('select meridian.apply_changes($1, false)', [JSON.stringify(changes)])
  } catch (error) {
    if (codeOf(error) !== '40001') throw error
    throw new MeridianError(
      'RANGE_BUSY',
      "another transaction has changed the tenant's directory rows meanwhile. No row was changed. Run the command again",
    )
  }
}

/** Applies the changes, and returns them in the form that has worked. Two rows cannot exchange a unique value in place. */
export async function tryChanges(db: Database, changes: readonly RowChange[]): Promise<readonly RowChange[]> {
  await db.query('savepoint in_place')
  try {
    await applyChanges(db, changes)
    return changes
  } catch (error) {
    if (!['23505', '23P01'].includes(String(codeOf(error)))) throw error
    await db.query('rollback to in_place')
    const halves = changes.flatMap((change) => [
      { ...change, new: null },
      { ...change, old: null },
    ])
    const split = inOrder(halves.filter((half) => (half.old ?? half.new) !== null))
    await applyChanges(db, split)
    return split
  }
}

/** @throws MeridianError INVALID_ARGUMENT unless each staged row belongs to the tenant, now that all rows are written */
export async function checkDirectoryCounts(db: Database, tables: Iterable<WantedRows>): Promise<void> {
  for (const { name, table, condition, staged } of tables) {
    if (staged === undefined) continue
    const sql = `select (select count(*) from ${table} r where ${condition}) = (select count(*) from ${staged})`
    if (await value(db, sql)) continue
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `the export has rows of ${name} that would not belong to the tenant, or the application has just written that table. No row was changed`,
    )
  }
}
