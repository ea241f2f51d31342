import type { KeyRange } from '@meridian/topology'
import { byStart, holds, keysOf, overlapping } from '../../../src/db/key-sets.ts'
import type { FenceRow } from '../../../src/stored/fence/fence.ts'
import { homeProgressOf } from '../../../src/streams/home/home-progress.ts'
import { withBarrier, frozen, itemOf, begunOrResumed } from '../../../src/streams/news.ts'
import type { Moment, OwnershipChange } from '../../../src/streams/news.ts'
import { isRunningFor } from '../../../src/streams/plan/owner.ts'
import type { ActionOf } from '../../../src/streams/plan/step.ts'
import { GLOBAL, isIn } from '../database.ts'
import type { Database } from '../database.ts'
import { assertFilters, newId, storeCopies } from './context.ts'
import type { Context, Work } from './context.ts'

// The simulated steps with which a database begins, pauses (freezes) and ends (retires) its ownership of a key range. A
// fence row permits writes to one shard. Each change reaches the standbys with a mark, a heartbeat row in the
// replication stream.

/**
 * Stores changed ownerships, and sends them to the standbys.
 *
 * @param stream the subscription of an initial copy, if its ranges are to pass to the permanent one at this mark
 */
export function announce(context: Context, change: (at: Moment) => OwnershipChange[], stream?: string): void {
  const { db, local } = context
  const mark = db.nextMark()
  const changes = change({ ...mark, node: db.node, id: newId(db) })
  assertFilters(context)
  storeCopies(
    context,
    changes.map(({ ownership }) => ownership),
  )
  const items = changes.map((each) => itemOf(local, each))
  if (stream === undefined) db.sendMark(mark, { kind: 'terms', items })
  else db.sendMark({ ...mark, handover: { stream, n: mark.n } }, { kind: 'handover', items })
}

const over = (fenceRows: readonly FenceRow[], ranges: readonly KeyRange[]): FenceRow[] =>
  ranges.flatMap((keys) => overlapping(fenceRows, keys))

/**
 * Closes shards for writes and ends their transactions, including those that wait for a synchronous standby.
 *
 * @returns the present fence rows of these shards
 */
export function drain(db: Database, shards: readonly Pick<FenceRow, 'shard'>[]): FenceRow[] {
  db.close(shards)
  const fenceRows = db.disk.fenceRows.filter((fenceRow) => shards.some(({ shard }) => shard === fenceRow.shard))
  for (const each of db.transactions)
    if (each.inserted.some((row) => fenceRows.some((fenceRow) => isIn(fenceRow, row)))) db.transactions.delete(each)
  return fenceRows
}

export function removeFenceRows(db: Database, shards: readonly Pick<FenceRow, 'shard'>[]): void {
  const drained = drain(db, shards)
  db.disk.fenceRows = db.disk.fenceRows.filter((fenceRow) => !drained.includes(fenceRow))
}

export function* lead(context: Context, steps: readonly ActionOf<'begin-ownership' | 'open-fence'>[]): Work {
  const { world, db, leaseEnd } = context
  const changing = steps.filter(
    ({ assignment, parts }) =>
      !holds(
        parts.filter((part) => isRunningFor(part, assignment)),
        assignment,
      ),
  )
  if (changing.length > 0)
    announce(context, (at) => changing.flatMap(({ assignment, parts }) => begunOrResumed(at, assignment, parts)))
  for (const { assignment } of changing) world.ledger.begun(db, assignment)
  if (changing.some(({ assignment }) => isIn(assignment, GLOBAL))) world.home.filled(db)
  yield
  for (const { assignment } of steps.filter(({ opens }) => opens)) {
    removeFenceRows(db, over(db.disk.fenceRows, [assignment]))
    const fenceRow = {
      ...keysOf(assignment),
      shard: assignment.shard,
      token: `g${assignment.generation}.e${assignment.epoch}`,
      isOpen: true,
    }
    db.disk.fenceRows = [...db.disk.fenceRows, fenceRow].toSorted(byStart)
    db.leases.set(assignment.shard, leaseEnd(assignment))
  }
}

export function* freeze(context: Context, steps: readonly ActionOf<'freeze-fence'>[]): Work {
  drain(
    context.db,
    over(
      context.local.fenceRows,
      steps.map(({ assignment }) => assignment),
    ),
  )
  yield
  const { world, db } = context
  announce(context, (at) => {
    const home = world.mutant.flaw === 'no home at the barrier' ? undefined : homeProgressOf(db.observe(), at.n)
    return steps.flatMap(({ assignment, parts }) => parts.map((part) => frozen(at, part, assignment, home)))
  })
  for (const { assignment } of steps) world.home.frozen(db, assignment)
}

export function* retire(context: Context, steps: readonly ActionOf<'retire-ownership'>[]): Work {
  const ownerships = steps.map(({ copy }) => copy)
  removeFenceRows(context.db, over(context.local.fenceRows, ownerships))
  yield
  announce(context, (at) => ownerships.map((ownership) => withBarrier(at, ownership, 'retired')))
}
