import { Processes } from '@meridian/client'
import { knownRegion, RESTART_REGION, toWireJob } from '@meridian/global'
import type { JobStep, Jobs, OwnershipService } from '@meridian/global'
import { restartRegion } from '@meridian/operations/restart'
import type { JobServiceDefinition } from '@meridian/protocol'
import type { RegionView } from '@meridian/region'
import type { HandlersOf } from '@meridian/rpc'
import { MeridianError, wallMsIn } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { askedBy, busyWith } from './job-request.ts'
import { badField } from '../request-fields.ts'
import { restartClient, RESTARTING, restartsOf } from './restart-job.ts'
import type { RestartSources } from './restart-job.ts'

/** Timeout of a call to a process, and how long a plan waits for one that does not answer, ms. */
const ASKED_MS_MAX = 2000
const NO_PLAN = { processes: [], kept: [], warnings: [], lacks: [] }
const SILENT = { note: () => {}, progress: () => {} }

export interface RestartParts extends Pick<RestartSources, 'globalView' | 'clock'> {
  readonly region: RegionId
  readonly regionView: Pick<RegionView, 'nodeRecords'>
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly jobs: Pick<Jobs, 'begin'>
  readonly restarts: Pick<RestartSources, 'router' | 'pool'>
  readonly wallMs: () => number
}

export function restartHandlers(
  parts: () => RestartParts,
): Pick<HandlersOf<typeof JobServiceDefinition>, 'restartRegion' | 'endForRestart'> {
  return {
    restartRegion: async (request, { caller, signal }) => {
      const server = parts()
      const { globalView: view, ownership, jobs, restarts, clock, wallMs } = server
      const region = knownRegion(server, request.region)
      const given = request.before === '' ? undefined : wallMsIn('before', request.before)
      // With a time in the future, a server would restart itself again and again.
      const before = new Date(Math.min(given ?? Infinity, wallMs()))
      const asked = request.validateOnly ? undefined : askedBy(request, caller)
      const first = (): JobStep => {
        const [running] = restartsOf(view, region)
        if (running !== undefined) throw busyWith(running)
        return { phase: RESTARTING }
      }
      const plan = async () => {
        first()
        const client = restartClient({ globalView: view, ...restarts }, region, undefined)
        const context = { client, clock, signal, report: SILENT, timeoutMs: ASKED_MS_MAX }
        const { restarted, kept, warnings, lacks = [] } = await restartRegion({ region, before, dryRun: true }, context)
        return { processes: restarted.map(({ id }) => id), kept: [...kept], warnings: [...warnings], lacks: [...lacks] }
      }
      await ownership.catchUp(signal)
      const planned = asked !== undefined && view.jobs.has(asked.operation) ? NO_PLAN : await plan()
      if (asked === undefined) return { ...planned, operation: undefined }
      const subject = `restart ${region}${given === undefined ? '' : `, what started before ${new Date(given).toISOString()}`}`
      const order = { region, before: before.toISOString() }
      const job = await jobs.begin({ ...asked, kind: RESTART_REGION, order, subject }, first, signal)
      return { ...planned, operation: toWireJob(job) }
    },

    endForRestart: async ({ operation, address, startedWallMs }, { signal }) => {
      const { region, globalView: view, regionView, ownership, restarts } = parts()
      await ownership.catchUp(signal)
      if (restartsOf(view, region)[0]?.operation !== operation)
        throw new MeridianError('FORBIDDEN', `this is not the running restart of ${region}`)
      const nodes = regionView.nodeRecords().map((node) => node.address)
      if (![...nodes, ...(view.regions.get(region)?.servers ?? [])].includes(address))
        throw badField('address', `${region} has no such process`)
      await new Processes(restarts.pool).end(address, startedWallMs, { timeoutMs: ASKED_MS_MAX, signal })
      return {}
    },
  }
}
