import type { OwnershipServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import {
  deletedKey,
  identityText,
  keyspaceName,
  keyspacePrefix,
  MeridianError,
  operationId,
  rangeIsOpen,
} from '@meridian/topology'
import type { DeletedKeyspace, KeyspaceName, RegionId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { toWireJob } from '../job/job-record.ts'
import type { JobRecord } from '../job/job-record.ts'
import type { JobRequest, Jobs } from '../job/jobs.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { checkedReason } from '../request-checks.ts'
import { DELETE_KEYSPACE, fenceMs, firstStep, tombstoneOf } from './delete-keyspace.ts'

export interface DeletionParts {
  readonly globalView: GlobalView
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly jobs: Pick<Jobs, 'begin'>
}

const NOTHING = { ranges: 0, openRanges: 0, owners: [], standbys: [], fenceMs: 0n }

export function deletionHandlers(
  parts: () => DeletionParts,
): Pick<HandlersOf<typeof OwnershipServiceDefinition>, 'deleteKeyspace'> {
  return {
    deleteKeyspace: async (request, { caller, signal }) => {
      const { globalView: view, ownership, jobs } = parts()
      const operation = operationId(request.operation)
      const keyspace = keyspaceName(request.keyspace)
      const reason = checkedReason(request.reason)
      const requester = caller === undefined ? checkedReason(request.requester) : identityText(caller)
      await ownership.catchUp(signal)
      const earlier = earlierDeletion(view, keyspace)
      if (earlier !== undefined) {
        const job = view.jobs.get(earlier.operation)
        return { ...NOTHING, job: job && toWireJob(job) }
      }
      const ranges = view.ranges.list(keyspace)
      const found = {
        ranges: ranges.length,
        openRanges: ranges.filter(rangeIsOpen).length,
        owners: distinct(ranges.map(({ owner }) => owner)),
        standbys: distinct(ranges.flatMap(({ standbys }) => standbys)),
        fenceMs: BigInt(fenceMs(view, keyspace, tombstoneOf(view, keyspace, operation))),
        pool: ranges[0]?.pool,
      }
      if (request.dryRun) return { ...found, job: undefined }
      if (view.jobs.get(operation)?.kind === DELETE_KEYSPACE) {
        const message = `operation ${operation} was an earlier deletion. The present keyspace ${keyspace} is not deleted: use a new operation id`
        throw new MeridianError('OPERATION_REUSED', message)
      }
      const job = await beginDeletion(view, jobs, keyspace, { operation, reason, requester }, signal)
      return { ...found, job: toWireJob(job) }
    },
  }
}

/** Begins the job, or joins one that deletes the keyspace already. */
export function beginDeletion(
  view: GlobalView,
  jobs: DeletionParts['jobs'],
  keyspace: KeyspaceName,
  request: Pick<JobRequest, 'operation' | 'reason' | 'requester'>,
  signal: AbortSignal,
): Promise<JobRecord> {
  const first = () => {
    const rival = earlierDeletion(view, keyspace)
    if (rival === undefined) return firstStep(view, keyspace, request.operation)
    const joined = view.jobs.get(rival.operation)
    if (joined === undefined) throw new MeridianError('KEYSPACE_UNKNOWN', `keyspace ${keyspace} is deleted already`)
    return joined
  }
  const subject = `delete the keyspace ${keyspace}`
  return jobs.begin({ ...request, kind: DELETE_KEYSPACE, order: { keyspace }, subject }, first, signal)
}

const distinct = (regions: readonly RegionId[]): RegionId[] => [...new Set(regions)].toSorted()

/** The tombstone, if the keyspace is deleted already. Undefined if it can be deleted now. @throws MeridianError if neither */
function earlierDeletion(view: GlobalView, keyspace: KeyspaceName): DeletedKeyspace | undefined {
  if (view.isRestoring)
    throw new MeridianError(
      'RANGE_BUSY',
      'a backup is being restored: wait for its end, or run an interrupted restore again',
    )
  // The generation of such a record is unknown, so a new keyspace could use its tokens again.
  for (const [key, why] of view.unreadable)
    if (key === deletedKey(keyspace) || key.startsWith(keyspacePrefix(keyspace)))
      throw new MeridianError('VERSION_MISMATCH', `keyspace ${keyspace} is not deleted, because of ${key}: ${why}`)
  if (view.ranges.list(keyspace).length === 0) {
    const tombstone = view.deleted.get(keyspace)
    if (tombstone !== undefined) return tombstone
    throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`, { details: { keyspace } })
  }
  return undefined
}
