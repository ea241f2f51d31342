import { isFinal, readOutage } from '@meridian/cli'
import type { CommandContext, OutageReport } from '@meridian/cli'
import type { Recorder } from '@meridian/history'
import { pollUntil } from '@meridian/loop'
import { OutageServiceDefinition } from '@meridian/protocol'
import type { Outage } from '@meridian/protocol'
import type { Cluster } from './cluster.ts'

export const TENANTS_MAX = 10_000
/** A region that has just returned may still list what it has lost. */
const LISTING = { everyMs: 500, limitMs: 60_000 }

const nameOf = ({ keyspace, region, term }: Outage): string => `${keyspace} ${region} ${term}`

const listed = async (cluster: Cluster, signal: AbortSignal): Promise<Outage[]> =>
  (
    await cluster.ask(signal, ({ calls }, call) =>
      calls.of(OutageServiceDefinition, call).listOutages({ ongoingOnly: false }),
    )
  ).outages

/** Pages come in key order. Tenants beyond the limit are added if they could not leave, or have lost transactions. */
async function readWorstToo(get: Parameters<typeof readOutage>[0], outage: Outage): Promise<OutageReport> {
  const report = await readOutage(get, outage, { limit: TENANTS_MAX })
  if (!report.more) return report
  const worst = await Promise.all(
    ['stayed', 'lost'].map((only) => readOutage(get, outage, { only, limit: TENANTS_MAX })),
  )
  const byName = new Map([report, ...worst].flatMap(({ tenants }) => tenants.map((each) => [each.tenant, each])))
  return { ...report, tenants: [...byName.values()] }
}

/** @returns records each outage that has begun since this call, with the tenants that it hit */
export async function watchOutages(
  { clock, signal: starting }: CommandContext,
  cluster: Cluster,
  recorder: Recorder,
): Promise<(signal: AbortSignal) => Promise<void>> {
  const earlier = new Set((await listed(cluster, starting)).map(nameOf))
  return async (signal) => {
    const read = async (): Promise<OutageReport[]> => {
      const outages = (await listed(cluster, signal)).filter((each) => !earlier.has(nameOf(each)))
      const get: Parameters<typeof readOutage>[0] = (page) =>
        cluster.ask(signal, ({ calls }, call) => calls.of(OutageServiceDefinition, call).getOutage(page))
      return Promise.all(outages.toReversed().map((each) => readWorstToo(get, each)))
    }
    const reports = await pollUntil(read, (seen) => seen.every(isFinal), { clock, signal, ...LISTING }).catch(
      (error: unknown) => {
        recorder.record({ kind: 'drill.outage', report: null })
        throw error
      },
    )
    for (const report of reports) recorder.record({ kind: 'drill.outage', report })
  }
}
