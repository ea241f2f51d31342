import { createHash } from 'node:crypto'
import { inParallel } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import type { Leadership, Operation } from '@meridian/store'
import { EMPTY_KEY, isMeridianError, MeridianError, operationId, regionLeaseKey } from '@meridian/topology'
import type { OperationId, RegionId, Revision } from '@meridian/topology'
import { endlessKey } from '../endless/endless-record.ts'
import type { GlobalView } from '../global-view.ts'
import { asApplied } from '../ownership/ownership-service.ts'
import type { OwnershipService, RevisionGuard } from '../ownership/ownership-service.ts'
import { readersKey } from '../readers/reader-record.ts'
import { synchronousKey } from '../synchronous/synchronous-record.ts'
import { NOT_PAUSED } from '../takeover-pause/pause-record.ts'
import type { Batch } from './takeover-plan.ts'

/** Batches in flight to G at once. None refuses another. But more would only queue at the heir, ahead of its own lease's renewals. */
export const LANES = 8

export interface TakeOrder {
  readonly region: RegionId
  readonly term: bigint
  /** Revision of the region's lease after its loss of authority. */
  readonly modRevision: Revision
  readonly batches: readonly Batch[]
  /** Of the view by which the batches were planned. */
  readonly plannedAt: Revision
  /** An operator took the authority. A pause of takeovers does not apply then. */
  readonly forced: boolean
}

export interface TakeMeans {
  readonly ownership: OwnershipService
  readonly view: GlobalView
  readonly leadership: Leadership
  /** Fails when the record of this server's own region has changed: the region may have been removed. */
  readonly isMember: RevisionGuard
  /** The write of the journal entry after `done` ranges, with `left` still to take. */
  readonly journal: (done: number, left: number) => Operation
  readonly log: Logger
  readonly signal: AbortSignal
}

/**
 * Takes the ranges batch by batch. Each batch is one transaction, which compares the election, the region's lease,
 * the records of endless leases, of a synchronous standby and of the readers of global rows, and every range. Ends early if the election or the lease has changed, or a pause has begun. If ranges of a batch have changed, the next look
 * decides about that batch.
 */
export async function takeBatches(
  { region, term, modRevision, batches, plannedAt, forced }: TakeOrder,
  { ownership, view, leadership, isMember, journal, log, signal }: TakeMeans,
): Promise<{ readonly revision: Revision | undefined; readonly moved: number }> {
  const lease: RevisionGuard = { kind: 'mod-revision', key: regionLeaseKey(region), equals: modRevision }
  const election: RevisionGuard = { kind: 'create-revision', key: leadership.guard.key, equals: leadership.token }
  const total = batches.reduce((sum, { takes }) => sum + takes.length, 0)
  let moved = 0
  let revision: Revision | undefined
  let over = false
  let sent = 0
  await inParallel(batches, { concurrentMax: LANES }, async (batch) => {
    if (over) return
    const { keyspace, pool, takes } = batch
    const keys = pool === undefined ? [] : [endlessKey(region, pool), ...(forced ? [] : [synchronousKey(region, pool)])]
    if (!forced && pool !== undefined && takes.some(({ start }) => start === EMPTY_KEY)) keys.push(readersKey(keyspace))
    const records = keys.map((key) => asApplied(view, key))
    if (records.some(({ equals }) => equals > plannedAt)) return
    const size = takes.length
    sent += size
    const done = sent
    try {
      const outcome = await ownership.mutate(
        takeOperation(region, term, batch),
        {
          kind: 'take-over',
          keyspace,
          from: region,
          takes: takes.map(({ start, target }) => ({ start, target })),
          expected: takes.map(({ start, generation }) => ({ start, generation })),
        },
        signal,
        {
          guards: [election, lease, isMember, ...(forced ? [] : [NOT_PAUSED]), ...records],
          operations: () => [journal(done, total - done)],
          refusal: (key) =>
            key === election.key
              ? new MeridianError('LEADERSHIP_LOST', 'This process is no longer the failover controller.')
              : new MeridianError(
                  'TRANSFER_ENDED',
                  key === NOT_PAUSED.key
                    ? 'takeovers were paused'
                    : `${region} renewed its lease, lost another term, or went on without its standby`,
                ),
        },
      )
      moved += size
      if (revision === undefined || outcome.revision > revision) revision = outcome.revision
    } catch (error) {
      if (!isMeridianError(error)) throw error
      over ||= error.code === 'LEADERSHIP_LOST' || error.code === 'TRANSFER_ENDED'
      log.warn({ err: error, region, ranges: size }, 'ranges of a silent region not taken')
    }
  })
  return { revision, moved }
}

/** The same batch (ranges and generations) has the same id on every server. Any other batch has another id. */
function takeOperation(region: RegionId, term: bigint, { takes }: Batch): OperationId {
  const hash = createHash('sha256')
  for (const { rangeId, generation } of takes) hash.update(`${rangeId}/${generation} `)
  return operationId(`takeover:${region}:${term}:${hash.digest('hex').slice(0, 8)}`)
}
