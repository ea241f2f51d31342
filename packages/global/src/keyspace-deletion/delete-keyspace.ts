import type { Clock } from '@meridian/loop'
import type { Operation, Store } from '@meridian/store'
import {
  budgetOf,
  counted,
  decodeRange,
  deletedKey,
  encodeDeleted,
  followedKey,
  formatMs,
  generation,
  keyspaceName,
  keyspacePrefix,
  MeridianError,
  openingKey,
  rangeIsOpen,
  schemaSubject,
  subjectKey,
  UnreadableRecords,
  waitMsOf,
} from '@meridian/topology'
import type { DeletedKeyspace, KeyspaceName, OperationId, RangeDescriptor, RegionId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { JobKind, JobRun, JobStep } from '../job/job-kind.ts'
import { asApplied } from '../ownership/ownership-service.ts'
import { readersKey } from '../readers/reader-record.ts'
import { haveShortened } from '../region-lease/budget-hold.ts'
import { decodeRegionLease, REGION_LEASE_PREFIX } from '../region-lease/region-lease.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'

export const DELETE_KEYSPACE = 'delete-keyspace'

/** Ranges that one commit removes. Each needs two operations. */
const BATCH = 50
/** Pause between two looks at the promises of this region, ms. */
const LOOK_EVERY_MS = 500

export interface DeletionOptions {
  readonly store: Store
  readonly view: GlobalView
  /** Why `region` may still serve without a lease, by a promise of this region. Undefined: it may not. */
  readonly promised: (region: RegionId, signal: AbortSignal) => Promise<string | undefined>
  readonly nodesOf?: NodesOf
  readonly clock: Clock
}

type View = Pick<GlobalView, 'ranges' | 'deleted' | 'budgetHolds' | 'record' | 'mirror'>

/** The tombstone that covers these ranges too. */
function covering(tombstone: DeletedKeyspace, ranges: readonly RangeDescriptor[]): DeletedKeyspace {
  const budgeted = ranges.filter((range) => rangeIsOpen(range) && budgetOf(range) > 0)
  const owners = [...new Set([...(tombstone.owners ?? []), ...budgeted.map(({ owner }) => owner)])]
  const pool = ranges[0]?.pool
  return {
    ...tombstone,
    ...(budgeted.length > 0 && { owners, ...(pool !== undefined && { pool }) }),
    generation: ranges.reduce((most, each) => (each.generation > most ? each.generation : most), tombstone.generation),
    budgetMs: budgeted.reduce((most, each) => Math.max(most, budgetOf(each)), tombstone.budgetMs),
  }
}

function written(view: View, keyspace: KeyspaceName, tombstone: DeletedKeyspace, more: readonly Operation[] = []) {
  const key = deletedKey(keyspace)
  const put: Operation = { kind: 'put', key, value: encodeDeleted(tombstone) }
  return { guards: [asApplied(view, key)], operations: [put, ...more] }
}

/** The first tombstone of a deletion. The job raises it, if the view lacked a change of a range. */
export function tombstoneOf(view: View, keyspace: KeyspaceName, operation: OperationId): DeletedKeyspace {
  const before = view.deleted.get(keyspace)?.generation ?? generation(0)
  return covering({ operation, generation: before, budgetMs: 0, finished: false }, view.ranges.list(keyspace))
}

/** The commit that deletes a keyspace. From then on it is in no view of G, no range of it changes, and none is confirmed. */
export function firstStep(view: View, keyspace: KeyspaceName, operation: OperationId): JobStep {
  // A new keyspace of the name begins without a schema. A rollout that runs ends when it misses its record.
  const key = subjectKey(schemaSubject(keyspace))
  const schema: Operation[] = view.record(key) === undefined ? [] : [{ kind: 'delete', key }]
  const { guards, operations } = written(view, keyspace, tombstoneOf(view, keyspace, operation), schema)
  return { phase: 'remove', guards: [...guards, asApplied(view, key)], operations }
}

/**
 * How long after the first step a leader may still serve, ms. A server that has not applied that step confirms ranges only by a
 * renewal from before it.
 */
export function fenceMs(view: View, keyspace: KeyspaceName, { budgetMs }: DeletedKeyspace): number {
  const unreadable = new UnreadableRecords()
  const leases = [...view.mirror.list(REGION_LEASE_PREFIX)].map(({ key, value }) => {
    const lease = unreadable.read(key, value, decodeRegionLease)
    if (lease === undefined)
      throw new MeridianError('VERSION_MISMATCH', `the length of the lease ${key} cannot be read`)
    return lease.leaseMs
  })
  const holds = [...view.budgetHolds.values()].filter((hold) => hold.keyspace === keyspace)
  return waitMsOf(Math.max(budgetMs, ...leases, ...holds.map((hold) => hold.budgetMs)))
}

/** Removes the records of a deleted keyspace, and frees its name once no leader can serve it (SPEC G15). */
export function keyspaceDeletion(options: DeletionOptions): JobKind {
  return {
    name: DELETE_KEYSPACE,
    abortRefusal:
      'the deletion of a keyspace cannot be aborted: its regions have dropped it. Only a backup has its data',
    run: async (job) => {
      const { view } = options
      const keyspace = keyspaceName(job.record.order['keyspace'] ?? '')
      const stored = view.deleted.get(keyspace)
      if (stored?.operation !== job.record.operation)
        return job.commit({ phase: 'failed', note: `${deletedKey(keyspace)} is missing, or of another deletion` })
      const tombstone = await removeRanges(options, job, keyspace, stored)
      await outlastLeaders(options, job, keyspace, tombstone)
      // Only now: a policy that had not seen the tombstone may have written it after the first step.
      const forget = [followedKey(keyspace), readersKey(keyspace)].map((key): Operation => ({ kind: 'delete', key }))
      await job.commit({ phase: 'done', ...written(view, keyspace, { ...tombstone, finished: true }, forget) })
    },
  }
}

async function removeRanges(
  { store, view }: DeletionOptions,
  { commit, signal }: JobRun,
  keyspace: KeyspaceName,
  stored: DeletedKeyspace,
): Promise<DeletedKeyspace> {
  // The list is final, because every change of a range compares the tombstone.
  const { records } = await store.list(keyspacePrefix(keyspace), { consistency: 'linearizable', signal })
  const ranges = records.map(({ key, value }) => ({ key, range: decodeRange(value) }))
  const tombstone = covering(
    stored,
    ranges.map(({ range }) => range),
  )
  for (let at = 0; at < ranges.length; at += BATCH) {
    const removals = ranges
      .slice(at, at + BATCH)
      .flatMap(({ key, range: { rangeId } }) => (view.openings.has(rangeId) ? [key, openingKey(rangeId)] : [key]))
      .map((key): Operation => ({ kind: 'delete', key }))
    const note = `${counted(Math.max(0, ranges.length - at - BATCH), 'range')} left`
    await commit({ phase: 'remove', note, ...written(view, keyspace, tombstone, removals) })
  }
  return tombstone
}

async function outlastLeaders(
  { view, promised, nodesOf, clock }: DeletionOptions,
  { commit, signal }: JobRun,
  keyspace: KeyspaceName,
  tombstone: DeletedKeyspace,
): Promise<void> {
  const waitMs = fenceMs(view, keyspace, tombstone)
  await commit({
    phase: 'fence',
    note: `waits up to ${formatMs(waitMs)}, until a region that is cut off has stopped serving it`,
  })
  const endMs = clock.nowMs() + waitMs
  await clock.sleep(fenceMs(view, keyspace, { ...tombstone, budgetMs: 0 }), signal)
  // The rest of the budget matters only for a node that has not heard of the deletion.
  const isShortened = (owner: RegionId): boolean =>
    haveShortened(nodesOf?.(owner), tombstone, view.record(deletedKey(keyspace))?.modRevision)
  while (clock.nowMs() < endMs && tombstone.owners?.every(isShortened) !== true)
    await clock.sleep(LOOK_EVERY_MS, signal)
  // A moratorium needs the promise of every region without a gap. So one moment without ours ends it for good.
  for (const region of view.regions.keys())
    while ((await promised(region, signal)) !== undefined) await clock.sleep(LOOK_EVERY_MS, signal)
}
