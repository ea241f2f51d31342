import type { DrillServiceDefinition, Permission } from '@meridian/protocol'
import type { Call, HandlersOf } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { identityText, keyspaceName, MeridianError, operationId } from '@meridian/topology'
import type { Identity } from '@meridian/topology'
import { allowing, subjectsOf } from '../access/roles.ts'
import type { GlobalView } from '../global-view.ts'
import type { JobStep } from '../job/job-kind.ts'
import { toWireJob } from '../job/job-record.ts'
import type { JobRecord } from '../job/job-record.ts'
import type { Jobs } from '../job/jobs.ts'
import { asApplied } from '../ownership/ownership-service.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { checkedReason, knownRegion } from '../request-checks.ts'
import { pauseOf, pauseText } from '../takeover-pause/pause-record.ts'
import { endStep } from './drill-job.ts'
import { checkedOrder, DRILL, drillJob, RUN, storedOrder } from './drill-order.ts'
import { DRILLS_KEY, drillsCodec, drillsOf } from './drill-records.ts'
import type { DrillsRecord } from './drill-records.ts'

export interface DrillParts {
  readonly globalStore: Store
  readonly globalView: GlobalView
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly jobs: Pick<Jobs, 'begin' | 'change'>
  readonly wallMs: () => number
}

/** The runner uses the ordinary calls. A drill does not begin if one of them would be refused halfway. */
export const DRILL_PERMISSIONS: readonly Permission[] = [
  'drill:run',
  'status:read',
  'map:read',
  'keyspace:create',
  'range:change',
  'range:transfer',
  'region:evacuate',
  'data:read',
  'data:write',
  'quarantine:read',
]
const VERDICTS: readonly string[] = ['passed', 'failed', 'void', 'stopped', 'abandoned']

const written = (view: GlobalView, record: DrillsRecord) => ({
  guards: [asApplied(view, DRILLS_KEY)],
  operations: [{ kind: 'put', key: DRILLS_KEY, value: drillsCodec.encode(record) } as const],
})

export function drillHandlers(parts: () => DrillParts): HandlersOf<typeof DrillServiceDefinition> {
  /** Only in the phase `run`. */
  const change = async (id: string, { signal }: Call, step: (job: JobRecord) => JobStep) => {
    const next = (job: JobRecord): JobStep | undefined => {
      if (job.kind !== DRILL) throw new MeridianError('INVALID_ARGUMENT', `${id} is no drill`)
      return job.phase === RUN ? step(job) : undefined
    }
    return { drill: toWireJob(await parts().jobs.change(operationId(id), next, signal)) }
  }
  return {
    getDrills: () => {
      const { globalView: view } = parts()
      const job = drillJob(view)
      return Promise.resolve({ allowed: drillsOf(view).allowed, drill: job && toWireJob(job) })
    },

    allowDrills: async ({ allowed }, { signal }) => {
      const { globalStore, globalView: view, ownership } = parts()
      await ownership.catchUp(signal)
      if (drillsOf(view).allowed === allowed) return {}
      const outcome = await globalStore.txn(written(view, { ...drillsOf(view), allowed }), signal)
      if (!outcome.committed)
        throw new MeridianError('RANGE_BUSY', 'a drill began, or the setting changed, just now; try again')
      await view.mirror.waitFor(outcome.revision, signal)
      return {}
    },

    beginDrill: async (request, { caller, signal }) => {
      const server = parts()
      const { globalView: view, ownership, jobs } = server
      await ownership.catchUp(signal)
      if (request.dryRun) {
        const known = request.operation === '' ? undefined : view.jobs.get(operationId(request.operation))
        if (known?.kind === DRILL) return { drill: toWireJob(known) }
        checkCanBegin(view, caller)
        return { drill: undefined }
      }
      const order = checkedOrder(request)
      const { id, name, region, otherRegions } = order
      for (const each of [region, ...otherRegions]) knownRegion(server, each)
      const first = (): JobStep => {
        checkCanBegin(view, caller)
        if (view.ranges.list(keyspaceName(id)).length > 0)
          throw new MeridianError('OPERATION_REUSED', `there is a keyspace ${id}, which this drill would delete`)
        return { phase: RUN, ...written(view, { ...drillsOf(view), latest: id }) }
      }
      const job = {
        operation: id,
        kind: DRILL,
        order: storedOrder(order, view.drained),
        subject: `drill ${name} in ${region}`,
        reason: checkedReason(request.reason),
        requester: caller === undefined ? checkedReason(request.requester) : identityText(caller),
      }
      return { drill: toWireJob(await jobs.begin(job, first, signal)) }
    },

    // Only the time of the record changes, which the audit log leaves out.
    renewDrill: ({ operation }, call) =>
      change(operation, call, (job) => {
        checkIsRunner(job, call.caller)
        return { phase: RUN, note: job.note }
      }),

    endDrill: async ({ operation, verdict, recoveryMs, rehearsed }, call) => {
      if (!VERDICTS.includes(verdict))
        throw new MeridianError('INVALID_ARGUMENT', `a verdict is one of: ${VERDICTS.join(', ')}`)
      const { globalView, wallMs } = parts()
      return change(operation, call, (job) => {
        if (verdict === 'abandoned') return endStep(globalView, job, { verdict }, wallMs())
        checkIsRunner(job, call.caller)
        return endStep(globalView, job, { verdict, recoveryMs, rehearsed }, wallMs())
      })
    },
  }
}

function checkIsRunner({ operation, requester }: JobRecord, caller: Identity | undefined): void {
  if (caller !== undefined && identityText(caller) !== requester)
    throw new MeridianError('FORBIDDEN', `${requester} runs ${operation}. To end it: meridian ops abort ${operation}`)
}

function checkCanBegin(view: GlobalView, caller: Identity | undefined): void {
  if (!drillsOf(view).allowed)
    throw new MeridianError('FORBIDDEN', 'drills are off in this cluster. To allow them: meridian config set drills on')
  if (caller !== undefined) checkPermissions(view, caller)
  const pause = pauseOf(view)
  if (pause !== undefined) throw new MeridianError('REGION_BUSY', `no drill begins while ${pauseText(pause)}`)
  const other = drillJob(view)
  if (other === undefined) return
  const { operation, subject, requester, phase, note } = other
  const message =
    phase === RUN
      ? `${subject} of ${requester} is running. Wait for it, or end it: meridian ops abort ${operation}`
      : `${subject} is not cleaned up yet (${note}). Wait for it: meridian ops wait ${operation}`
  throw new MeridianError('RANGE_BUSY', message, { details: { operation } })
}

function checkPermissions({ access }: GlobalView, caller: Identity): void {
  const subjects = subjectsOf(caller)
  const missing = DRILL_PERMISSIONS.filter((permission) => {
    const allowed = allowing(access, subjects, permission)
    return allowed === undefined || allowed.onlyIn !== undefined
  })
  if (missing.length === 0) return
  throw new MeridianError(
    'FORBIDDEN',
    `for a drill, ${subjects.join(', ')} also needs these permissions, in all regions: ${missing.join(', ')}. ` +
      'The roles global-operator and application have them together. Ask a security officer; see: meridian access grant --help',
  )
}
