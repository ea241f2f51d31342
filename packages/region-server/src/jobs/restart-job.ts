import { Control, NodeReports, Operations, Processes, RegionCalls } from '@meridian/client'
import { isRunning, RESTART_REGION, untilView } from '@meridian/global'
import type { GlobalView, JobKind, JobRecord } from '@meridian/global'
import type { Clock } from '@meridian/loop'
import { restartRegion } from '@meridian/operations/restart'
import type { RestartClient } from '@meridian/operations/restart'
import { JobServiceDefinition } from '@meridian/protocol'
import type { Router } from '@meridian/router'
import type { ChannelPool } from '@meridian/rpc'
import { counted, isMeridianError, jobKey, regionId } from '@meridian/topology'
import type { OperationId, RegionId } from '@meridian/topology'
import { withProgress } from './job-progress.ts'

export const RESTARTING = 'restart'
/** A run may begin while the server that ran the job before is away, and supervisors pause between restarts. */
const PATIENCE_MS = 120_000

export interface RestartSources {
  readonly globalView: GlobalView
  readonly router: Pick<Router, 'map'>
  readonly pool: ChannelPool
  readonly clock: Clock
}

/** The running restarts of a region, in the order of their first commits. */
export function restartsOf(view: GlobalView, region: RegionId): JobRecord[] {
  const begun = ({ operation }: JobRecord): bigint => view.record(jobKey(operation))?.createRevision ?? 0n
  return [...view.jobs.values()]
    .filter((job) => job.kind === RESTART_REGION && job.order['region'] === region && isRunning(job))
    .toSorted((a, b) => Number(begun(a) - begun(b)))
}

/** What `restartRegion` needs, over the connections of this server. */
export function restartClient(
  { globalView, router, pool }: Omit<RestartSources, 'clock'>,
  region: RegionId,
  operation: OperationId | undefined,
): RestartClient {
  const serversOf = (of: RegionId): readonly string[] => globalView.regions.get(of)?.servers ?? []
  const calls = new RegionCalls(pool, () => serversOf(region), serversOf)
  const processes = new Processes(pool)
  return {
    router,
    control: new Control(calls),
    operations: new Operations(calls),
    nodes: new NodeReports(pool),
    processes: {
      get: (address, options) => processes.get(address, options),
      status: (address, options) => processes.status(address, options),
      // Only its own servers may end the processes of a region, so that a confined region cannot end those of others.
      end: async (address, startedWallMs, options) => {
        await calls
          .of(JobServiceDefinition, options)
          .endForRestart({ operation: operation ?? '', address, startedWallMs })
      },
    },
  }
}

/** Each run finds what is left from the start times of the processes. So a server may restart itself. */
export function restartKind(sources: RestartSources): JobKind {
  const { globalView: view, clock } = sources
  return {
    name: RESTART_REGION,
    run: async (job) => {
      const { record, commit, signal } = job
      const { operation, order } = record
      const region = regionId(order['region'] ?? '')
      const before = new Date(order['before'] ?? '')
      // Two requests at the same moment do not see each other.
      await untilView(view, () => restartsOf(view, region)[0]?.operation === operation, signal)
      signal.throwIfAborted()
      const ended = await withProgress(job, clock, async (tell) => {
        const progress = (note: string): void => tell({ phase: RESTARTING, note })
        const client = restartClient(sources, region, operation)
        const context = { client, clock, signal, report: { note: progress, progress }, timeoutMs: PATIENCE_MS }
        try {
          const { restarted, kept } = await restartRegion({ region, before, dryRun: false }, context)
          const all = counted(restarted.length + kept.length, 'process', 'processes')
          return { phase: 'done', note: `${all} of ${region} started after ${before.toISOString()}` }
        } catch (error) {
          if (signal.aborted || !isMeridianError(error)) throw error
          // It is not tried again: nobody would expect a restart when the region has become whole, hours later.
          const goOn = `meridian region restart ${region} --job --before ${before.toISOString()}`
          return { phase: 'failed', note: `${error.message}. To go on: ${goOn}` }
        }
      })
      await commit(ended)
    },
  }
}
