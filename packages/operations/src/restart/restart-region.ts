import type { MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import { formatMs, isMeridianError, MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { attempt, callOptions, persistently } from '../context.ts'
import type { OperationContext } from '../context.ts'
import { lacksOf, untilWhole, WHOLE_MS_MAX } from './whole-region.ts'

/** Pause between two looks at the region, ms. */
const LOOK_EVERY_MS = 250
/** Clients connect to a process again within this time, ms. Before that, it should not get the shards of the next one. */
const RECONNECT_MS = 2000
const ASKED_MS_MAX = 2000
/** How long a process may take until it answers again. Supervisors pause between restarts. */
const BACK_MS_MAX = 120_000

/** The part of a client that a restart uses. A region server has these without a client of its own. */
export interface RestartClient extends Pick<MeridianClient, 'control' | 'operations' | 'nodes'> {
  readonly router: Pick<MeridianClient['router'], 'map'>
  readonly processes: Pick<MeridianClient['processes'], 'get' | 'end' | 'status'>
}
type RestartContext = OperationContext<RestartClient>

export interface RestartOrder {
  readonly region: RegionId
  /** Only processes that started before it are restarted. So the same order goes on where it was interrupted. */
  readonly before: Date
  readonly dryRun: boolean
}

export interface RestartResult {
  /** In the order of their restarts. A dry run has those that are due, without `tookMs`. */
  readonly restarted: readonly { readonly id: string; readonly tookMs?: number }[]
  readonly warnings: readonly string[]
  readonly kept: readonly string[]
  /** Of a dry run: what the region lacks before the first process may stop. */
  readonly lacks?: readonly string[]
}

interface Member {
  readonly id: string
  readonly address: string
  readonly startedWallMs: bigint
}

/**
 * Restarts the nodes and servers of a region one by one. The client needs the global map.
 *
 * @throws MeridianError REGION_UNKNOWN; UNAVAILABLE if a process does not come back, or the region does not become whole
 */
export async function restartRegion(
  { region, before, dryRun }: RestartOrder,
  context: RestartContext,
): Promise<RestartResult> {
  const { client, clock, signal, report } = context
  const servers = client.router.map.global.regions.get(region)?.servers
  if (servers === undefined) throw new MeridianError('REGION_UNKNOWN', `There is no region ${region}.`)
  const members = await persistently(context, () => membersOf(context, region, servers))
  const due = members.filter(({ startedWallMs }) => startedWallMs < before.getTime())
  const kept = members.filter((member) => !due.includes(member)).map(({ id }) => id)
  const warnings = await singleServerWarnings(context, region, servers, due)
  for (const text of warnings) report.note(`warning: ${text}`)
  const lacks = (): Promise<string[]> => lacksOf(client, servers, signal)
  if (dryRun) return { restarted: due.map(({ id }) => ({ id })), warnings, kept, lacks: await lacks() }
  const restarted: { id: string; tookMs: number }[] = []
  try {
    await untilWhole(context, lacks, context.timeoutMs)
    for (const member of due) {
      const beganMs = clock.nowMs()
      const count = `${kept.length + restarted.length + 1} of ${members.length}`
      report.progress(`restarting ${member.id} (${count})`)
      await restartOne(context, member)
      if (member !== due.at(-1)) await clock.sleep(RECONNECT_MS, signal)
      await untilWhole(context, lacks, WHOLE_MS_MAX)
      const tookMs = clock.nowMs() - beganMs
      restarted.push({ id: member.id, tookMs })
      report.note(`${member.id} restarted in ${formatMs(tookMs)} (${restarted.length} of ${due.length})`)
    }
  } catch (error) {
    if (restarted.length < due.length)
      report.note(`to go on: meridian region restart ${region} --before ${before.toISOString()}`)
    throw error
  }
  return { restarted, warnings, kept }
}

/** While the only server of a region is away, nobody renews the region lease. */
async function singleServerWarnings(
  context: RestartContext,
  region: RegionId,
  servers: readonly string[],
  due: readonly Member[],
): Promise<string[]> {
  if (servers.length > 1 || !due.some(({ address }) => servers.includes(address))) return []
  const length = await context.client.operations.settings(callOptions(context)).then(
    ({ settings }) => ` (${formatMs(settings.regionLeaseMs)})`,
    (error: unknown) => {
      // The caller may lack the permission to read settings.
      if (!isMeridianError(error)) throw error
      return ''
    },
  )
  return [
    `${region} has one server. If it is not back within the region lease${length}, writes stop, and standbys take over the ` +
      `ranges without the writes that they have not copied. To avoid that, first run: meridian region evacuate ${region}`,
  ]
}

/** First the nodes, then the servers. The controller is the last, so that its duties move only once or twice. */
async function membersOf(
  { client, signal }: RestartContext,
  region: RegionId,
  servers: readonly string[],
): Promise<Member[]> {
  const options = { timeoutMs: ASKED_MS_MAX, signal }
  const { nodes, controller } = await client.control.status(region, options)
  const down = nodes.find(({ status }) => status === 'down')
  if (down !== undefined) {
    const text = `${down.nodeId} is down: wait if it is starting, or give it up with "meridian node decommission ${down.nodeId} --force"`
    throw new MeridianError('UNAVAILABLE', text)
  }
  const addresses = [
    // Nodes of a named pool need not answer `ProcessService`, and may have the only replica of their shards.
    ...nodes
      .filter(({ status, pool }) => status !== 'decommissioned' && pool === undefined)
      .map(({ address }) => address),
    ...servers.filter((server) => server !== controller),
    ...servers.filter((server) => server === controller),
  ]
  return Promise.all(addresses.map(async (address) => ({ address, ...(await client.processes.get(address, options)) })))
}

/** Resolves when the next run of the process answers. */
async function restartOne(context: RestartContext, { address, startedWallMs, id }: Member): Promise<void> {
  const { client, clock, signal } = context
  const options = { timeoutMs: ASKED_MS_MAX, signal }
  await persistently(context, () => client.processes.end(address, startedWallMs, options))
  const isBack = async (): Promise<boolean> => {
    const now = await attempt(signal, () => client.processes.get(address, options))
    return !isMeridianError(now) && now.startedWallMs !== startedWallMs
  }
  if (!(await pollUntil(isBack, Boolean, { clock, signal, everyMs: LOOK_EVERY_MS, limitMs: BACK_MS_MAX })))
    throw new MeridianError('UNAVAILABLE', `${id} has ended, and nothing started it again: start it by hand`)
}
