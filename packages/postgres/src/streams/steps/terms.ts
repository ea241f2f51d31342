import { token } from '@meridian/topology'
import type { KeyRange, ShardId } from '@meridian/topology'
import { holds, keysOf, overlapping } from '../../db/key-sets.ts'
import { durably } from '../../stored/durably.ts'
import { freezeShards, openShards, readGates, removeShards } from '../../stored/fence/fence.ts'
import { newId } from '../../stored/names.ts'
import { observe } from '../../stored/observe.ts'
import { newPauseBarrier } from '../../stored/pause.ts'
import { ownMark } from '../../stored/state-queries.ts'
import type { Term } from '../../stored/state.ts'
import { withHomeLsns } from '../home/applied-lsn.ts'
import { homeProgressOf } from '../home/home-progress.ts'
import { noteTaken } from '../lost/taken-keys.ts'
import { barred, frozen, itemOf, led, merged } from '../news.ts'
import type { Moment, TermChange } from '../news.ts'
import { isRunningFor } from '../plan/owner.ts'
import type { ActionOf } from '../plan/step.ts'
import type { StepContext } from './context.ts'
import { storeCopies } from './copies.ts'
import { beat, nextMark, sendMark } from './marks.ts'
import type { MarkChanges } from './marks.ts'

/** Changes terms, and tells the standbys in the same commit. */
function announce(
  { db, self, local }: StepContext,
  change: (at: Moment) => readonly TermChange[],
  mark: MarkChanges = {},
): Promise<void> {
  return durably(db, async () => {
    const { tables, columns, version } = local
    const changes = change({ ...(await nextMark(db, { tables, columns, ...mark })), node: self, id: newId() })
    await storeCopies(
      db,
      local,
      changes.map(({ term }) => term),
    )
    await db.query('select meridian.assert_filters($1)', [version])
    await sendMark(db, {
      kind: mark.handover ? 'handover' : 'terms',
      items: changes.map((each) => itemOf(local, each)),
    })
  })
}

/** The mark takes every barrier back before the first write can commit. */
export async function lead(context: StepContext, steps: readonly ActionOf<'begin' | 'open'>[]): Promise<void> {
  const { db, local, leaseLeft } = context
  const changing = steps.filter(
    ({ duty, parts }) => !holds(parts, duty) || !parts.every((part) => isRunningFor(part, duty)),
  )
  const opening = new Map(steps.filter(({ opens }) => opens).map(({ duty }) => [duty.shard, duty]))
  const resumes = opening.size > 0 && ownMark(local)?.barrier !== null
  if (changing.length > 0 || resumes)
    await announce(
      context,
      (at) => changing.flatMap(({ duty, parts }) => led(at, duty, parts)),
      resumes ? { barrier: null } : {},
    )
  if (opening.size === 0) return
  const shards = [...opening].map(([id, duty]) => ({
    id,
    range: keysOf(duty),
    token: token(duty.generation, duty.epoch),
  }))
  const leaseOf = (id: ShardId): number => {
    const duty = opening.get(id)
    return duty === undefined ? 0 : leaseLeft(duty)
  }
  await openShards(db, shards, leaseOf, { resumes: true })
  await noteTaken(context, steps)
}

const gatesOver = ({ local }: StepContext, ranges: readonly KeyRange[]): ShardId[] => [
  ...new Set(ranges.flatMap((keys) => overlapping(local.gates, keys).map(({ shard }) => shard))),
]

async function drain(
  { db, log, calledOff }: StepContext,
  shards: readonly ShardId[],
  keepsReaders = false,
): Promise<void> {
  const sessions = await freezeShards(db, shards, { keepsReaders, ...(calledOff && { signal: calledOff }) })
  if (sessions > 0) log.warn({ shard: shards[0], sessions }, 'sessions ended: their transactions held up a freeze')
}

export async function freeze(context: StepContext, steps: readonly ActionOf<'freeze'>[]): Promise<void> {
  await drain(
    context,
    gatesOver(
      context,
      steps.map(({ duty }) => duty),
    ),
  )
  // The tenants' last transactions may have seen global rows that came after the plan.
  const { db, local } = context
  const drained = local.hasGlobalRows ? await withHomeLsns(db, await observe(db)) : local
  await announce(context, (at) => {
    const home = homeProgressOf(drained, at.n)
    return steps.flatMap(({ duty, parts }) => parts.map((part) => frozen(at, part, duty, home)))
  })
}

/** Ends terms. Their barrier seals the standbys, so nothing that happens to their keys from now on reaches one. */
export async function retire(context: StepContext, terms: readonly Term[]): Promise<void> {
  const gates = gatesOver(context, terms)
  await drain(context, gates)
  await removeShards(context.db, gates)
  await announce(context, (at) => terms.map((term) => barred(at, term, 'retired')))
}

export const merge = (context: StepContext, steps: readonly ActionOf<'merge'>[]): Promise<void> =>
  announce(context, (at) => steps.map(({ duty, parts }) => merged(at, duty, parts)))

export const handOver = (context: StepContext, { stream, parts }: ActionOf<'hand-over'>): Promise<void> =>
  announce(context, () => parts.map((term) => ({ term })), { handover: { stream } })

/** Stops all writes for a change of the schema. Its barrier holds for the whole stream, and seals no copy. */
export async function pause(context: StepContext): Promise<void> {
  const {
    db,
    local: { tables, columns },
  } = context
  await drain(
    context,
    (await readGates(db)).map(({ shard }) => shard),
    true,
  )
  await durably(db, () => beat(db, { barrier: newPauseBarrier(), tables, columns }))
}
