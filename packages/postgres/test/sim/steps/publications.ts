import type { KeyRange, NodeId } from '@meridian/topology'
import { common, minus, union } from '../../../src/db/key-sets.ts'
import { ALL_ROWS } from '../../../src/stored/names.ts'
import { filterOf } from '../../../src/stored/state-queries.ts'
import type { Filter } from '../../../src/stored/state.ts'
import type { ActionOf } from '../../../src/streams/plan/step.ts'
import { GLOBAL, isIn } from '../database.ts'
import type { Database } from '../database.ts'
import { assertFilters, awaitOpenTransactions } from './context.ts'
import type { Context, Work } from './context.ts'

// The simulated steps that change publications and their row filters. Keys that are added to a filter count as
// `settled` once all older transactions have ended, because those may be sent only in part.

export function publish({ disk }: Database, name: string, keys: readonly KeyRange[]): void {
  disk.publications = { ...disk.publications, [name]: keys }
}

export function unpublish({ disk }: Database, name: string): void {
  const { [name]: _dropped, ...others } = disk.publications
  disk.publications = others
  disk.filters = disk.filters.filter((each) => each.name !== name)
}

export function storeFilter(db: Database, filter: Filter): void {
  publish(db, filter.name, filter.keys)
  db.disk.filters = [...db.disk.filters.filter(({ name }) => name !== filter.name), filter]
  db.disk.version += 1
}

export function widen(db: Database, { name, reader, added }: ActionOf<'widen-filter'>): void {
  if (name === ALL_ROWS) return publish(db, name, [])
  const before = filterOf(db.observe(), name) ?? (reader && { name, reader, keys: [], settled: [] })
  if (before) storeFilter(db, { ...before, keys: union([...before.keys, ...added]) })
}

export function* awaitOldTransactions(context: Context, name: string): Work {
  const { world, db, local } = context
  if (world.mutant.flaw !== 'no outwait') yield* awaitOpenTransactions(db)
  const [filter, planned] = [filterOf(db.observe(), name), filterOf(local, name)]
  assertFilters(context)
  if (filter && planned) storeFilter(db, { ...filter, settled: planned.keys })
}

/** Removes keys from the filters for one subscriber, or for all, and announces that to them. */
export function narrow(db: Database, ranges: readonly KeyRange[], reader?: NodeId): void {
  const cuts = union(ranges)
  const filters = db.disk.filters.filter(
    (it) => it.reader === (reader ?? it.reader) && common(it.keys, cuts).length > 0,
  )
  if (filters.length === 0) return
  for (const it of filters) storeFilter(db, { ...it, keys: minus(it.keys, cuts), settled: minus(it.settled, cuts) })
  db.disk.narrowed = db.disk.version
  const to = filters.map((it) => it.reader)
  db.sendMark(db.nextMark(), { kind: 'leave', items: cuts.map((keys) => ({ ...keys, to })) })
}

export function* purge({ world, db }: Context, ranges: readonly KeyRange[]): Work {
  narrow(db, ranges)
  const deleted = ranges.flatMap((keys) => db.rowsOf(keys))
  db.commit({ deleted })
  if (ranges.some((keys) => isIn(keys, GLOBAL))) world.home.emptied(db)
  world.ledger.checkDeleted(db, deleted)
  yield
}
