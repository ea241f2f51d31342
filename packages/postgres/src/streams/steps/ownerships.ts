import { token } from '@meridian/topology'
import type { KeyRange, ShardId } from '@meridian/topology'
import { transaction } from '../../db/connection.ts'
import { holds, keysOf, overlapping } from '../../db/key-sets.ts'
import { assertNoClaimDoubts, doubtClaimsAfter } from '../../stored/claims/doubts.ts'
import { durably } from '../../stored/durably.ts'
import { freezeShards, openShards, readFenceRows, removeShards } from '../../stored/fence/fence.ts'
import { hasHome } from '../../stored/home-keys.ts'
import { awaitMixedCommits } from '../../stored/mixed/unfinished.ts'
import { newId } from '../../stored/names.ts'
import { observe } from '../../stored/observe.ts'
import { newPauseBarrier } from '../../stored/pause.ts'
import { isOwnership, ownMark } from '../../stored/state-queries.ts'
import type { Ownership, StillCopy } from '../../stored/state.ts'
import { withHomeLsns } from '../home/applied-lsn.ts'
import { atHome } from '../home/home-copy.ts'
import { homeProgressOf } from '../home/home-progress.ts'
import { passIds } from '../ids/pass-ids.ts'
import { noteTaken } from '../lost/taken-keys.ts'
import { withBarrier, frozen, handedOver, itemOf, begunOrResumed, merged } from '../news.ts'
import type { Moment, OwnershipChange } from '../news.ts'
import { isRunningFor } from '../plan/owner.ts'
import type { ActionOf } from '../plan/step.ts'
import type { StepContext } from './context.ts'
import { putCopiesArguments } from './copies.ts'
import { encodeNews, nextMark, sendHeartbeat } from './marks.ts'
import type { MarkChanges } from './marks.ts'

// The steps by which a database begins, pauses and ends taking the writes of key ranges. Their order ensures that no
// write commits behind a position that standbys take to be final.
//
// An ownership is the unbroken time for which one database writes a range. The fence is the check in the database that
// refuses all other writes. A mark is a heartbeat row that carries announcements to the standbys through replication, and a
// barrier is a mark after which the range has no writes. In a move from us-east to eu-west, us-east runs `freeze`: it
// blocks new writes, waits for the writers, and announces a barrier. When eu-west has applied the barrier it runs `lead`,
// and us-east runs `retire`.

/**
 * This is one statement, because writes wait for it. Each part reads the row of the part before it, which fixes their order.
 *
 * - The announcement is addressed by the publications' row filters, so it fails if one has lost keys since the plan.
 * - With a barrier, the sequence values follow the mark: an apply worker may wait at the mark, and must have written nothing by then.
 */
const ANNOUNCE = `with stored as materialized (select meridian.put_copies($1, $2, $3, $4)),
  checked as materialized (select meridian.assert_filters($4) from stored),
  sent as materialized (select meridian.send_mark($5) from checked)
select case when $6 then meridian.tell_ids() end, meridian.durable() from sent`

/** Changes ownerships, and announces that to the standbys in the same commit. */
function announce(
  { db, self, local }: StepContext,
  change: (at: Moment) => readonly OwnershipChange[],
  mark: MarkChanges = {},
): Promise<void> {
  return transaction(db, async () => {
    const { tables, columns } = local
    const changes = change({ ...(await nextMark(db, { tables, columns, ...mark })), node: self, id: newId() })
    const ownerships = changes.map(({ ownership }) => ownership)
    const items = changes.map((each) => itemOf(local, each))
    await db.query(ANNOUNCE, [
      ...putCopiesArguments(local, ownerships),
      encodeNews({ kind: mark.handover ? 'handover' : 'terms', items }),
      ownerships.some(({ position }) => position.barrier !== undefined),
    ])
  })
}

/**
 * Begins or resumes ownerships: advances the sequences past the former owner's, announces the change, and opens the
 * fence. The announcement comes first, so that every barrier is withdrawn before a write can commit.
 */
export async function lead(
  context: StepContext,
  steps: readonly ActionOf<'begin-ownership' | 'open-fence'>[],
): Promise<void> {
  const { db, local, leaseLeft } = context
  // A shard needs no announcement if all its keys have running ownerships that match the assignment.
  const changing = steps.filter(
    ({ assignment, parts }) => !holds(parts, assignment) || !parts.every((part) => isRunningFor(part, assignment)),
  )
  // A barrier in the database's own mark is left from `pause`, and is withdrawn before any shard opens.
  const hasBarrier = ownMark(local)?.barrier !== null
  const resumes = hasBarrier && steps.some(({ opens }) => opens)
  await passIds(
    context,
    changing.flatMap(({ parts }) => parts.flatMap((part) => (isOwnership(part) ? [] : [part.position]))),
  )
  const home = changing.flatMap(({ parts }) => atHome<Ownership | StillCopy>(local, parts) ?? [])[0]
  if (home !== undefined) await doubtClaimsAfter(db, home.position, isOwnership(home))
  if (changing.length > 0 || resumes)
    await announce(
      context,
      (at) => changing.flatMap(({ assignment, parts }) => begunOrResumed(at, assignment, parts)),
      resumes ? { barrier: null } : {},
    )
  // Also open a shard that lacked only the lease, the region's time-limited right to write, if that has arrived since the
  // plan.
  const opened = steps.filter(
    ({ opens, lacksLease, assignment }) => opens || (lacksLease && !hasBarrier && assignment.leased),
  )
  if (opened.length === 0) return
  const opening = new Map(opened.map(({ assignment }) => [assignment.shard, assignment]))
  const shards = [...opening].map(([id, assignment]) => ({
    id,
    range: keysOf(assignment),
    token: token(assignment.generation, assignment.epoch),
  }))
  const leaseOf = (id: ShardId): number => {
    const assignment = opening.get(id)
    return assignment === undefined ? 0 : leaseLeft(assignment)
  }
  await openShards(db, shards, leaseOf, { resumes: true })
  await noteTaken(context, opened)
}

const fenceRowsOver = ({ local }: StepContext, ranges: readonly KeyRange[]): ShardId[] => [
  ...new Set(ranges.flatMap((keys) => overlapping(local.fenceRows, keys).map(({ shard }) => shard))),
]

/**
 * Blocks new writes to these shards, and waits for running ones. Sessions that take too long are terminated.
 *
 * @param keepsReaders proxies may go on reading the shards here, because no other database will open them
 */
async function drain(
  { db, log, calledOff, graceMs }: StepContext,
  shards: readonly ShardId[],
  keepsReaders = false,
): Promise<void> {
  const sessions = await freezeShards(db, shards, { keepsReaders, graceMs, ...(calledOff && { signal: calledOff }) })
  if (sessions > 0) log.warn({ shard: shards[0], sessions }, 'sessions ended: their transactions held up a freeze')
}

export async function freeze(context: StepContext, steps: readonly ActionOf<'freeze-fence'>[]): Promise<void> {
  if (steps.some(({ assignment }) => hasHome(context.local.keyType, assignment))) await assertNoClaimDoubts(context.db)
  await drain(
    context,
    fenceRowsOver(
      context,
      steps.map(({ assignment }) => assignment),
    ),
  )
  const { db, local } = context
  if (local.hasGlobalRows) await awaitMixedCommits(db, context.calledOff)
  // The barrier records which global (tenantless) rows the new owner needs. Read the state again, because the tenants'
  // last transactions may have seen global rows that arrived after the plan.
  const drained = local.hasGlobalRows ? await withHomeLsns(db, await observe(db)) : local
  await announce(context, (at) => {
    const home = homeProgressOf(drained, at.n)
    return steps.flatMap(({ assignment, parts }) => parts.map((part) => frozen(at, part, assignment, home)))
  })
}

/**
 * Ends ownerships. Standbys stop applying these keys at the barrier, so no later change here, such as a purge, reaches
 * them.
 */
export async function retire(context: StepContext, ownerships: readonly Ownership[]): Promise<void> {
  const fenceRows = fenceRowsOver(context, ownerships)
  await drain(context, fenceRows)
  await removeShards(context.db, fenceRows)
  if (context.local.hasGlobalRows) await awaitMixedCommits(context.db)
  await announce(context, (at) => ownerships.map((ownership) => withBarrier(at, ownership, 'retired')))
}

export const merge = (context: StepContext, steps: readonly ActionOf<'merge-ownerships'>[]): Promise<void> =>
  announce(context, (at) => steps.map(({ assignment, parts }) => merged(at, assignment, parts)))

/** Sends the mark at which a standby switches ranges from the temporary subscription that copied them to its permanent one. */
export const handOver = (context: StepContext, { stream, parts }: ActionOf<'hand-over-keys'>): Promise<void> =>
  announce(context, (at) => parts.map((ownership) => handedOver(at, ownership)), { handover: { stream } })

/**
 * Stops all writes for a schema change. This barrier covers the whole database, and detaches no range from its
 * subscription.
 */
export async function pause(context: StepContext): Promise<void> {
  const {
    db,
    local: { tables, columns },
  } = context
  await drain(
    context,
    (await readFenceRows(db)).map(({ shard }) => shard),
    true, // keepsReaders
  )
  await durably(db, () => sendHeartbeat(db, { barrier: newPauseBarrier(), tables, columns }))
}
