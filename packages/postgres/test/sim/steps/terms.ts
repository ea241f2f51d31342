import type { KeyRange } from '@meridian/topology'
import { byStart, holds, keysOf, overlapping } from '../../../src/db/key-sets.ts'
import type { Gate } from '../../../src/stored/fence/fence.ts'
import { homeProgressOf } from '../../../src/streams/home/home-progress.ts'
import { barred, frozen, itemOf, led } from '../../../src/streams/news.ts'
import type { Moment, TermChange } from '../../../src/streams/news.ts'
import { isRunningFor } from '../../../src/streams/plan/owner.ts'
import type { ActionOf } from '../../../src/streams/plan/step.ts'
import { GLOBAL, isIn } from '../database.ts'
import type { Database } from '../database.ts'
import { assertFilters, newId, storeCopies } from './context.ts'
import type { Context, Work } from './context.ts'

/** @param stream that is handed over */
export function announce(context: Context, change: (at: Moment) => TermChange[], stream?: string): void {
  const { db, local } = context
  const mark = db.nextMark()
  const changes = change({ ...mark, node: db.node, id: newId(db) })
  assertFilters(context)
  storeCopies(
    context,
    changes.map(({ term }) => term),
  )
  const items = changes.map((each) => itemOf(local, each))
  if (stream === undefined) db.sendMark(mark, { kind: 'terms', items })
  else db.sendMark({ ...mark, handover: { stream, n: mark.n } }, { kind: 'handover', items })
}

const over = (gates: readonly Gate[], ranges: readonly KeyRange[]): Gate[] =>
  ranges.flatMap((keys) => overlapping(gates, keys))

/** It ends their transactions, also those that wait for a standby. @returns the present gates of these shards */
export function drain(db: Database, shards: readonly Pick<Gate, 'shard'>[]): Gate[] {
  db.close(shards)
  const gates = db.disk.gates.filter((gate) => shards.some(({ shard }) => shard === gate.shard))
  for (const each of db.transactions)
    if (each.inserted.some((row) => gates.some((gate) => isIn(gate, row)))) db.transactions.delete(each)
  return gates
}

export function removeGates(db: Database, shards: readonly Pick<Gate, 'shard'>[]): void {
  const drained = drain(db, shards)
  db.disk.gates = db.disk.gates.filter((gate) => !drained.includes(gate))
}

export function* lead(context: Context, steps: readonly ActionOf<'begin' | 'open'>[]): Work {
  const { world, db, leaseEnd } = context
  const changing = steps.filter(
    ({ duty, parts }) =>
      !holds(
        parts.filter((part) => isRunningFor(part, duty)),
        duty,
      ),
  )
  if (changing.length > 0) announce(context, (at) => changing.flatMap(({ duty, parts }) => led(at, duty, parts)))
  for (const { duty } of changing) world.ledger.begun(db, duty)
  if (changing.some(({ duty }) => isIn(duty, GLOBAL))) world.home.filled(db)
  yield
  for (const { duty } of steps.filter(({ opens }) => opens)) {
    removeGates(db, over(db.disk.gates, [duty]))
    const gate = { ...keysOf(duty), shard: duty.shard, token: `g${duty.generation}.e${duty.epoch}`, isOpen: true }
    db.disk.gates = [...db.disk.gates, gate].toSorted(byStart)
    db.leases.set(duty.shard, leaseEnd(duty))
  }
}

export function* freeze(context: Context, steps: readonly ActionOf<'freeze'>[]): Work {
  drain(
    context.db,
    over(
      context.local.gates,
      steps.map(({ duty }) => duty),
    ),
  )
  yield
  const { world, db } = context
  announce(context, (at) => {
    const home = world.mutant.flaw === 'no home at the barrier' ? undefined : homeProgressOf(db.observe(), at.n)
    return steps.flatMap(({ duty, parts }) => parts.map((part) => frozen(at, part, duty, home)))
  })
  for (const { duty } of steps) world.home.frozen(db, duty)
}

export function* retire(context: Context, steps: readonly ActionOf<'retire'>[]): Work {
  const terms = steps.map(({ copy }) => copy)
  removeGates(context.db, over(context.local.gates, terms))
  yield
  announce(context, (at) => terms.map((term) => barred(at, term, 'retired')))
}
