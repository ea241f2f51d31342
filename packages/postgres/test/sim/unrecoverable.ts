import { EVERY_KEY } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { common, holds, keysOf, minus, union } from '../../src/db/key-sets.ts'
import { temporaryPublication } from '../../src/stored/names.ts'
import { filterOf, hasStream } from '../../src/stored/state-queries.ts'
import type { StreamCopy } from '../../src/stored/state.ts'
import { splitAtHome } from '../../src/streams/home/home-copy.ts'
import type { Database } from './database.ts'
import type { World } from './world.ts'

// The one exemption from the rule that all key ranges open again: a restore has removed the last complete copy of some
// keys. See "Limits" in docs/postgres/restore.md. A copy is a database's record of its rows of a range. It is `copying`
// until its initial copy has passed to the permanent subscription, and `void` once it is given up.

/** The keys of which no database has recorded a complete copy. */
function keysWithoutCopy({ databases }: World): KeyRange[] {
  const copies = databases.flatMap((db) => db.copies)
  return minus([EVERY_KEY], union(copies.filter(({ state }) => state !== 'void' && state !== 'copying')))
}

const rangesWithoutCopy = (world: World): KeyRange[] =>
  world.ranges.all.filter((range) => holds(keysWithoutCopy(world), range)).map(keysOf)

/** Whether the source has stopped publishing an initial copy. No record shows whether the tables were read before that. */
function isWithdrawn(world: World, copy: StreamCopy): boolean {
  const filter = filterOf(world.database(copy.source).observe(), temporaryPublication(copy.stream))
  return filter !== undefined && !holds(filter.keys, copy)
}

/**
 * The keys whose rows a planner could know to be whole in this database. That includes a finished initial copy, and void
 * global rows, which one transaction replaces. Void rows of tenants may be half deleted, and no record shows whether they are.
 */
const recoverableKeys = (world: World, db: Database): KeyRange[] =>
  db.copies.flatMap((copy): KeyRange | KeyRange[] => {
    if (copy.state === 'void') return copy.isEmpty ? [] : (splitAtHome(db.observe(), copy).home ?? [])
    if (copy.state === 'copying' && isWithdrawn(world, copy)) return []
    return hasStream(copy) && db.disk.subscriptions.get(copy.stream)?.isCopied === false ? [] : copy
  })

/** The keys that may stay closed after the restore that has just happened. */
export const unrecoverableKeys = (world: World): KeyRange[] => [
  ...rangesWithoutCopy(world),
  ...minus([EVERY_KEY], union(world.databases.flatMap((db) => recoverableKeys(world, db)))),
]

/** Whether, after a restore, there is still no complete copy of a whole range or of some unrecoverable keys. */
export const isClosedByRestore = (world: World): boolean =>
  world.ledger.rowsBeforeRestore.size > 0 &&
  (rangesWithoutCopy(world).length > 0 || common(keysWithoutCopy(world), union(world.ledger.unrecoverable)).length > 0)
