import { approvalText, checkedOrder, endApprovals, withSecondPerson } from '@meridian/global'
import type { SecondPersonParts } from '@meridian/global'
import type {
  BackupServiceDefinition,
  BeginDrillRequest,
  BeginRestoreRequest,
  DeleteKeyspaceRequest,
  DrillServiceDefinition,
  DropMemberRequest,
  FailOverRegionRequest,
  OwnershipServiceDefinition,
  RegionServiceDefinition,
} from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { MeridianError, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'

// The calls that need a second person: what is approved, and when the approval ends.

type RegionCalls = Pick<
  HandlersOf<typeof RegionServiceDefinition>,
  'failOverRegion' | 'removeRegion' | 'readmitRegion' | 'dropMember'
>
type DeletionCalls = Pick<HandlersOf<typeof OwnershipServiceDefinition>, 'deleteKeyspace'>
type DrillCalls = Pick<HandlersOf<typeof DrillServiceDefinition>, 'beginDrill'>
type RestoreCalls = Pick<HandlersOf<typeof BackupServiceDefinition>, 'beginRestore' | 'endRestore'>

const WITHOUT_MAX = 64

export function regionCallsOfTwo(
  parts: () => SecondPersonParts & { readonly region: RegionId },
  calls: RegionCalls,
): RegionCalls {
  const dropText = ({ name, regional }: DropMemberRequest): string =>
    `remove the etcd member ${name} of ${regional ? parts().region : 'the global tier'}`
  const drop = withSecondPerson(parts, 'member:change', dropText, calls.dropMember)
  return {
    failOverRegion: withSecondPerson(
      parts,
      'region:failover',
      (request) => (request.dryRun ? undefined : failOverText(request)),
      calls.failOverRegion,
    ),
    removeRegion: withSecondPerson(
      parts,
      'region:remove',
      ({ region, dryRun }) => (dryRun ? undefined : removeText(region)),
      calls.removeRegion,
      { manyCalls: true },
    ),
    readmitRegion: async (request, call) => {
      if (!request.dryRun) await endApprovals(parts(), 'region:remove', removeText(request.region), call.signal)
      return calls.readmitRegion(request, call)
    },
    dropMember: async (request, call) => {
      // A repeated `region replace` asks again for members that are gone. That needs no second approval.
      const planned = await calls.dropMember({ ...request, dryRun: true }, call)
      return request.dryRun || planned.steps.length === 0 ? planned : drop(request, call)
    },
  }
}

export function deletionOfTwo(parts: () => SecondPersonParts, calls: DeletionCalls): DeletionCalls {
  const text = ({ keyspace }: DeleteKeyspaceRequest): string => `delete the keyspace ${keyspace}`
  const approved = withSecondPerson(parts, 'keyspace:delete', text, calls.deleteKeyspace)
  return {
    deleteKeyspace: async (request, call) => {
      // What is deleted already, or cannot be deleted, needs no approval.
      const planned = await calls.deleteKeyspace({ ...request, dryRun: true }, call)
      return request.dryRun || planned.ranges === 0 ? planned : approved(request, call)
    },
  }
}

export function drillOfTwo(parts: () => SecondPersonParts, calls: DrillCalls): DrillCalls {
  const text = (request: BeginDrillRequest): string => approvalText(checkedOrder(request))
  const approved = withSecondPerson(parts, 'drill:run', text, calls.beginDrill)
  return {
    beginDrill: async (request, call) => {
      // What has begun already, or cannot begin, needs no approval.
      const planned = await calls.beginDrill({ ...request, dryRun: true }, call)
      if (request.dryRun) return planned
      return planned.drill === undefined ? approved(request, call) : calls.beginDrill(request, call)
    },
  }
}

export function restoreCallsOfTwo(parts: () => SecondPersonParts, calls: RestoreCalls): RestoreCalls {
  return {
    // An interrupted restore serves nothing, so it may begin again without a new approval.
    beginRestore: withSecondPerson(parts, 'backup:restore', restoreText, calls.beginRestore, { manyCalls: true }),
    endRestore: async (request, call) => {
      await endApprovals(parts(), 'backup:restore', undefined, call.signal)
      return calls.endRestore(request, call)
    },
  }
}

const removeText = (region: string): string => `remove ${regionId(region)}`

/** Each option that adds to the harm is part of it. */
function failOverText({ region, poweredOff, evenAlive, evenStranded, target }: FailOverRegionRequest): string {
  const options = [
    poweredOff && '--powered-off',
    evenAlive && '--even-alive',
    evenStranded && '--even-stranded',
    target !== undefined && `--to ${regionId(target)}`,
  ]
  return ['fail over', regionId(region), ...options.filter(Boolean)].join(' ')
}

function restoreText({ source }: BeginRestoreRequest): string {
  if (source === undefined) return 'restore any backup (the request does not say which one)'
  const { backup, checksum, without } = source
  if (!/^[\w-]{1,64}$/.test(backup) || !/^[0-9a-f]{32}$/.test(checksum) || without.length > WITHOUT_MAX) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `a restore names its backup (at most 64 letters, digits and "-"), its checksum (32 hex digits), and at most ${WITHOUT_MAX} regions`,
    )
  }
  const options = without.length === 0 ? [] : ['--without', ...without.map(regionId).toSorted()]
  return [`restore the backup ${backup} (checksum ${checksum})`, ...options].join(' ')
}
