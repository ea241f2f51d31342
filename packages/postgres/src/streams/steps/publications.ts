import type { KeyRange, NodeId } from '@meridian/topology'
import { rows, transaction } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { common, minus, union } from '../../db/key-sets.ts'
import { rangesCondition } from '../../db/keys.ts'
import { quoteName } from '../../db/quoting.ts'
import { copiedTables } from '../../db/tables-file.ts'
import { durably } from '../../stored/durably.ts'
import { readInstallation } from '../../stored/installation.ts'
import type { Installation } from '../../stored/installation.ts'
import { ALL_ROWS } from '../../stored/names.ts'
import { filterOf } from '../../stored/state-queries.ts'
import type { Filter } from '../../stored/state.ts'
import { lockPublications } from '../../stored/table-locks.ts'
import { ownRowsOf } from '../../db/own-rows.ts'
import type { ActionOf } from '../plan/step.ts'
import type { StepContext } from './context.ts'
import { nextMark, sendMark } from './marks.ts'
import { outlast } from './outlast.ts'

// The agent's steps that create and change publications. Each subscribing database, or reader, has a publication whose
// row filter selects the tenant keys that it may hold. `meridian.filter` records those keys. A transaction that runs
// while keys are added may be sent only in part, so new keys become `settled`, and usable, only when all older
// transactions have ended.

/** The row filter for each name of a tenant column. */
export function conditionsOf(own: Installation, keys: readonly KeyRange[]): Record<string, string> {
  const columns = new Set(copiedTables(own).map(({ column }) => column))
  return Object.fromEntries([...columns].map((column) => [column, rangesCondition(own.keyType, column, keys)]))
}

/** Creates a publication, or gives it the present tables. Without keys it has all rows. */
export async function publish(db: Database, name: string, keys?: readonly KeyRange[]): Promise<void> {
  await db.query('select meridian.publish($1, $2)', [name, keys && conditionsOf(await readInstallation(db), keys)])
}

/**
 * Creates the publication for an initial copy in the source database. With a `reader`, the agent there maintains its
 * filter.
 */
export async function publishAt(
  source: Database,
  own: Installation,
  name: string,
  keys: readonly KeyRange[],
  reader?: NodeId,
): Promise<void> {
  const rowsOf = ownRowsOf(own.keyType, keys)
  const conditions = Object.fromEntries(copiedTables(own).map(({ column }) => [column, rowsOf(column)]))
  await source.query(
    `with published as materialized (select meridian.publish($1, $2)), recorded as (
       insert into meridian.filter select $1, $3, $4, '[]', meridian.next_version() from published where $3::text is not null)
     select from published`,
    [name, conditions, reader, JSON.stringify(keys)],
  )
}

/** Runs `change` in a transaction that holds the lock for changing publications. */
function withFilters(db: Database, change: (filters: readonly Filter[]) => Promise<void>): Promise<void> {
  return durably(db, async () => {
    await lockPublications(db)
    await change(await rows<Filter>(db, 'select name, reader, keys, settled from meridian.filter'))
  })
}

/** Records a filter. Taking a version number blocks all changes of `meridian.copy` until the commit, so call it last. */
async function storeFilter(db: Database, { name, reader, keys, settled }: Filter, isNarrowed = false): Promise<void> {
  await db.query(
    `insert into meridian.filter values ($1, $2, $3, $4, meridian.next_version()) on conflict (name) do update
     set keys = $3, settled = $4, version = excluded.version, narrowed = case when $5 then excluded.version else filter.narrowed end`,
    [name, reader, JSON.stringify(keys), JSON.stringify(settled), isNarrowed],
  )
}

/** Updates a publication's tables, and adds keys to its filter. {@link awaitOldTransactions} settles them later. */
export function widen(db: Database, { name, reader, added }: ActionOf<'widen-filter'>): Promise<void> {
  if (name === ALL_ROWS) return publish(db, name)
  return withFilters(db, async (filters) => {
    const before = filters.find((each) => each.name === name) ?? (reader && { name, reader, keys: [], settled: [] })
    // The filter has been dropped since the plan, and the step names no reader for a new one.
    if (!before) return
    const keys = union([...before.keys, ...added])
    await publish(db, name, keys)
    await storeFilter(db, { ...before, keys })
  })
}

/**
 * Waits for this database's transactions that are older than a filter, and then settles its keys. PostgreSQL may decode
 * those transactions with the old filter, and some versions then keep using it until the publication changes again.
 */
export async function awaitOldTransactions(context: StepContext, name: string): Promise<void> {
  const { db, local } = context
  await outlast(context, db, 'database')
  await withFilters(db, async (filters) => {
    const [filter, planned] = [filters.find((each) => each.name === name), filterOf(local, name)]
    if (filter === undefined || planned === undefined) return
    await db.query('select meridian.assert_filters($2), meridian.announce($1, meridian.stamp_of($1))', [
      name,
      local.version,
    ])
    await storeFilter(db, { ...filter, settled: planned.keys })
  })
}

/**
 * Removes keys from the publications of one reader, or of all. The same commit sends a mark (heartbeat row) that
 * announces this, so that a reader which still replicates these keys stops treating its rows as current.
 */
export function narrow(db: Database, ranges: readonly KeyRange[], reader?: NodeId): Promise<void> {
  const cuts = union(ranges)
  return withFilters(db, async (filters) => {
    const narrowed = filters
      .filter((filter) => filter.reader === (reader ?? filter.reader) && common(filter.keys, cuts).length > 0)
      .map((filter) => ({ ...filter, keys: minus(filter.keys, cuts), settled: minus(filter.settled, cuts) }))
    if (narrowed.length === 0) return
    for (const { name, keys } of narrowed) await publish(db, name, keys)
    await nextMark(db)
    const to = narrowed.map((filter) => filter.reader)
    await sendMark(db, { kind: 'leave', items: cuts.map((keys) => ({ ...keys, to })) })
    for (const filter of narrowed) await storeFilter(db, filter, true)
  })
}

export async function unpublish(db: Database, name: string): Promise<void> {
  await transaction(db, async () => {
    await lockPublications(db)
    await db.query(`drop publication if exists ${quoteName(name)}`)
    for (const table of ['filter', 'stamp']) await db.query(`delete from meridian.${table} where name = $1`, [name])
  })
}
