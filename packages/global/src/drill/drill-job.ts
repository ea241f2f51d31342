import { formatMs, jobKey, keyspaceName, operationId } from '@meridian/topology'
import { untilPayloads } from '../elect-while.ts'
import type { GlobalView } from '../global-view.ts'
import type { JobKind, JobRun, JobStep } from '../job/job-kind.ts'
import type { JobRecord } from '../job/job-record.ts'
import type { Jobs } from '../job/jobs.ts'
import { beginDeletion } from '../keyspace-deletion/handlers.ts'
import { DRILL, orderOf, RUN } from './drill-order.ts'
import { drillsOf, lastDrillKey, lastDrillOf, resultCodec } from './drill-records.ts'
import { healRegions } from './heal-regions.ts'
import type { HealingOptions } from './heal-regions.ts'

/** A drill that was not renewed for so long is abandoned, ms. */
export const DRILL_LEASE_MS = 30_000
const LOOK_EVERY_MS = 500

/** After these, the cluster is as the steps of the drill wanted it. */
const AS_PLANNED: readonly string[] = ['passed', 'void']
const CUT_SHORT: readonly string[] = ['stopped', 'abandoned', 'aborted']

export interface DrillJobOptions extends HealingOptions {
  readonly view: GlobalView
  readonly jobs: () => Pick<Jobs, 'begin'>
  readonly wallMs: () => number
}

export interface DrillEnd {
  readonly verdict: string
  readonly why?: string
  readonly recoveryMs?: number | undefined
  readonly rehearsed?: boolean
}

const endText = ({ verdict, why = '' }: DrillEnd): string => (why === '' ? verdict : `${verdict}: ${why}`)

/** The commit that ends the phase `run`, and records the result. */
export function endStep(view: GlobalView, job: JobRecord, end: DrillEnd, wallMs: number): JobStep {
  const { verdict, why = '', recoveryMs, rehearsed = false } = end
  const { id: operation, name, region } = orderOf(job)
  const endedWallMs = Math.round(wallMs)
  const rehearsedWallMs = rehearsed && verdict === 'passed' ? endedWallMs : lastDrillOf(view, region)?.rehearsedWallMs
  const value = resultCodec.encode({
    operation,
    name,
    verdict,
    ...(why !== '' && { why }),
    endedWallMs,
    ...(recoveryMs !== undefined && { recoveryMs }),
    ...(rehearsedWallMs !== undefined && { rehearsedWallMs }),
  })
  return {
    phase: AS_PLANNED.includes(verdict) ? 'clean' : 'heal',
    note: endText(end),
    operations: view.regions.has(region) ? [{ kind: 'put', key: lastDrillKey(region), value }] : [],
  }
}

/** Waits while the runner renews the drill. Then deletes the drill's keyspace and, unless it went as planned, heals its regions. */
export function drillKind(options: DrillJobOptions): JobKind {
  const { view, wallMs } = options
  return {
    name: DRILL,
    abortStep: (job, why) =>
      job.phase === RUN ? endStep(view, job, { verdict: 'aborted', why }, wallMs()) : undefined,
    run: async (run) => {
      const job = await afterRunner(options, run)
      const { operation, requester } = job
      const order = orderOf(job)
      await untilPayloads(view, [lastDrillKey(order.region)], run.signal)
      const end = lastDrillOf(view, order.region) ?? { verdict: 'abandoned' }
      const note = endText(end)
      const keyspace = keyspaceName(operation)
      if (view.ranges.list(keyspace).length > 0) {
        const deletion = { operation: operationId(`${operation}:delete`), reason: `end of ${operation}`, requester }
        await beginDeletion(view, options.jobs(), keyspace, deletion, run.signal)
      }
      const left = job.phase === 'heal' ? await healRegions(options, order, run, note) : []
      if (left.length > 0) return run.commit({ phase: 'failed', note: `${note}; not healed: ${left.join('; ')}` })
      const phase = end.verdict === 'passed' ? 'done' : CUT_SHORT.includes(end.verdict) ? 'aborted' : 'failed'
      await run.commit({ phase, note })
    },
  }
}

/**
 * Only the monotonic clock of the elected server counts. An outage of the global tier ends its election, so the next one waits
 * for the whole lease again.
 */
async function afterRunner({ view, clock, wallMs }: DrillJobOptions, run: JobRun): Promise<JobRecord> {
  const { operation } = run.record
  let seen = { revision: 0n, atMs: 0 }
  for (;;) {
    const job = view.jobs.get(operation) ?? run.record
    if (job.phase !== RUN) return job
    const revision = view.record(jobKey(operation))?.modRevision ?? -1n
    if (revision !== seen.revision) seen = { revision, atMs: clock.nowMs() }
    const end = (verdict: string, why: string) => run.commit(endStep(view, job, { verdict, why }, wallMs()))
    if (!drillsOf(view).allowed) await end('aborted', 'drills were turned off')
    else if (clock.nowMs() - seen.atMs >= DRILL_LEASE_MS)
      await end('abandoned', `its runner has not renewed it for ${formatMs(DRILL_LEASE_MS)}`)
    else await clock.sleep(LOOK_EVERY_MS, run.signal)
  }
}
