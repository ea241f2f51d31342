import type { CommandContext } from '@meridian/cli'
import type { PredictedEvent } from '@meridian/history'
import { pollUntil } from '@meridian/loop'
import type { PredictRegionLossResponse, RangeLoss } from '@meridian/protocol'
import { counted, EMPTY_KEY, isMeridianError, MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { whyNoDrill } from '../faults/session.ts'
import type { Drill } from '../file/drill-file.ts'
import {
  awaitsAutomaticTakeover,
  failsOverByHand,
  isFault,
  isWhole,
  mayLoseWrites,
  needsLab,
  stepText,
} from '../file/step-kinds.ts'
import { findProxies, PROXIES_ADVICE } from '../workload/postgres/proxies.ts'
import type { Cluster } from './cluster.ts'

const CRASHING: readonly unknown[] = [undefined, 'server', 'controller', 'node', 'agent', 'leader']
/** A lab that has just started is still making its first copies, and a server may not see its own lease in the map yet, ms. */
const SETTLE_MS_MAX = 20_000

export const DRILL_ID = /^drill-[0-9a-f]{8}$/

/** The keyspace of the last drill may still be there, while the servers delete it. */
const isOfUsers = ({ range }: Pick<RangeLoss, 'range'>): boolean => !DRILL_ID.test(range?.keyspace ?? '')

export interface Terms {
  readonly isLab: boolean
  readonly acceptLoss: boolean
  /** The lab was started for this drill, so nobody depends on its ranges. */
  readonly isOwnLab?: boolean
}

/** What forbids the drill, whatever the state of the cluster is. */
export function refusalsOf({ steps, region, lab }: Drill, { isLab, acceptLoss, isOwnLab = false }: Terms): string[] {
  if (lab.synchronous && !isOwnLab) return ['lab.synchronous cannot change a cluster that runs: use --lab']
  if (isLab) return []
  const refusals = steps.flatMap((step, at) => {
    const which = `step ${at + 1}, ${stepText(step)},`
    if (needsLab(step))
      return [`${which} needs a lab: use --lab, or one of lose, silence, isolate, crash, evacuate, run`]
    if (step.name === 'crash' && !CRASHING.includes(step.with.process))
      return [`${which} is not possible: only servers and nodes can crash. Use a step run`]
    return mayLoseWrites(step) && !acceptLoss
      ? [`${which} can lose writes of real users: use silence, or allow it with --accept-loss`]
      : []
  })
  return region === '$follower' ? ['name the region under test: --set region=REGION', ...refusals] : refusals
}

/** @throws MeridianError REGION_UNKNOWN, also for a region that a step names */
export async function regionUnderTest(context: CommandContext, drill: Drill, cluster: Cluster): Promise<RegionId> {
  const { signal, options } = context
  for (const region of regionsNamed(drill)) cluster.known(region)
  if (!drill.region.startsWith('$')) return cluster.known(drill.region)
  if (drill.region === '$home') {
    const [proxy] = (await findProxies(options)).all
    if (proxy === undefined)
      throw new MeridianError('CONFIG_INVALID', `$home needs a known PostgreSQL proxy; name the region by its id`)
    const first = await cluster.ask(signal, ({ control }, call) =>
      control.lookup(proxy.keyspace, EMPTY_KEY, false, call),
    )
    return cluster.known(first.owner)
  }
  const leader = await cluster.globalLeader(signal)
  return (
    (drill.region === '$follower' ? cluster.regions.findLast((region) => region !== leader) : undefined) ??
    cluster.known(leader)
  )
}

function regionsNamed({ steps, workload, stopIf }: Drill): string[] {
  const inSteps = steps.flatMap((step) => {
    if (step.name === 'return') return [step.with]
    const fields = Object.entries(typeof step.with === 'object' ? step.with : {})
    return fields.flatMap(([field, value]) => (['region', 'from', 'to'].includes(field) ? [String(value)] : []))
  })
  const outside = stopIf.flatMap(({ unavailable }) => unavailable.outside ?? [])
  return [...inSteps, ...outside, ...(workload.from === 'all' ? [] : workload.from)].filter((id) => !id.startsWith('$'))
}

/** The regions that faults may hit. Who has a role other than `$region` is known only later, so that may be any. */
export function regionsHit({ steps }: Pick<Drill, 'steps'>, cluster: Cluster, tested: RegionId): RegionId[] {
  const hit = steps.flatMap((step) => {
    if (!isFault(step.name) || typeof step.with !== 'object' || !('region' in step.with)) return []
    if (step.with.region === '$region') return [tested]
    return step.with.region.startsWith('$') ? cluster.regions : [cluster.known(step.with.region)]
  })
  return [...new Set(hit)].toSorted()
}

/** Why the drill should not begin now. Changes nothing. */
export async function obstaclesTo(
  context: CommandContext,
  cluster: Cluster,
  drill: Drill,
  region: RegionId,
  { isLab, isOwnLab = false }: Terms,
): Promise<string[]> {
  const { signal } = context
  const forbidden = isLab ? undefined : await whyNoDrill(context, cluster.places)
  const unwell = await Promise.all(cluster.regions.map((each) => troublesOf(context, cluster, each, region)))
  const obstacles = [...(forbidden === undefined ? [] : [forbidden]), ...unwell.flat()]
  const lost = regionsHit({ steps: drill.steps.filter(isWhole) }, cluster, region)
  const { from } = drill.workload
  if (from !== 'all' && from.every((each) => lost.some((id) => id === (each === '$region' ? region : each))))
    obstacles.push('only clients outside a lost region can measure an outage: add one to workload.from')
  for (const each of lost) {
    const loss = await whatIf(cluster, each, signal)
    obstacles.push(...forbiddenTakeovers(drill, each, loss, isLab))
    if (!isOwnLab)
      obstacles.push(...dangersOf(each, loss, failsOverByHand(drill), isLab || awaitsAutomaticTakeover(drill)))
  }
  if (isOwnLab) return obstacles
  if (drill.workload.kind === 'postgres' && (await findProxies(context.options)).all.length === 0)
    obstacles.push(
      `no PostgreSQL proxy is known; ${isLab ? 'start the lab with: meridian up --postgres' : PROXIES_ADVICE}`,
    )
  const running = await cluster.ask(signal, ({ operations }, call) => operations.list(false, call))
  for (const { kind, operation } of running)
    if (!['drill', 'delete-keyspace'].includes(kind)) obstacles.push(`${kind} ${operation} is running: wait for it`)
  const evacuated = regionsHit({ steps: drill.steps.filter(({ name }) => name === 'evacuate') }, cluster, region)
  for (const each of evacuated) obstacles.push(...(await stayingIn(cluster, each, signal)))
  return obstacles
}

/** As `obstaclesTo`, but a lab gets some time to settle. */
export function lastingObstaclesTo(
  context: CommandContext,
  cluster: Cluster,
  drill: Drill,
  region: RegionId,
  terms: Terms,
): Promise<string[]> {
  return pollUntil(
    () => obstaclesTo(context, cluster, drill, region, terms),
    (found) => found.length === 0 || !terms.isLab,
    { clock: context.clock, signal: context.signal, everyMs: 1000, limitMs: SETTLE_MS_MAX },
  )
}

/** Why the servers of a lab would refuse. Until the runner turns drills on, they would only say that these are off. */
export async function whyNotInLab(cluster: Cluster, signal: AbortSignal): Promise<string | undefined> {
  const [{ takeoverPause }, running] = await cluster.ask(signal, ({ control, operations }, call) =>
    Promise.all([control.status(undefined, call), operations.list(false, call)]),
  )
  if (takeoverPause !== undefined) return 'takeovers are paused; end that with: meridian takeovers resume'
  const other = running.find(({ kind }) => kind === 'drill')?.operation
  return other && `${other} has not ended; wait for it: meridian ops wait ${other}`
}

/** A range without a standby would fail the drill after the others have moved. Residency may forbid it to have one. */
async function stayingIn(cluster: Cluster, region: RegionId, signal: AbortSignal): Promise<string[]> {
  const query = { kind: 'evacuate', region, target: undefined } as const
  const plans = await cluster.ask(signal, ({ operations }, call) => operations.plan(query, call))
  const staying = plans
    .filter(isOfUsers)
    .filter(({ target, obstacles }) => target === '' || obstacles.length > 0).length
  if (staying === 0) return []
  return [`${counted(staying, 'range')} could not leave ${region}: see meridian region evacuate ${region} --dry-run`]
}

async function troublesOf(context: CommandContext, cluster: Cluster, region: RegionId, tested: RegionId) {
  const { control, operations } = cluster.at(region)
  const call = { timeoutMs: context.options.timeoutMs, signal: context.signal }
  try {
    const [status, all] = await Promise.all([control.status(undefined, call), operations.regions(undefined, call)])
    const health = all.find((each) => each.region === region)
    return [
      ...(health?.status === 'live' ? [] : ['it has no lease']),
      ...(health?.drained === true ? [`it is drained; end that with: meridian region return ${region}`] : []),
      ...(status.controller === '' ? ['it has no controller'] : []),
      ...status.nodes.flatMap(({ nodeId, status: state }) => (state === 'down' ? [`${nodeId} is down`] : [])),
      ...(status.shardsLeaderless > 0 ? [`${counted(status.shardsLeaderless, 'shard')} without a leader`] : []),
    ].map((text) => `${region}${region === tested ? ', the region under test' : ''}: ${text}`)
  } catch (error) {
    if (!isMeridianError(error) || error.code === 'INTERRUPTED') throw error
    return [`${region}: ${error.message}`]
  }
}

export const whatIf = (cluster: Cluster, region: RegionId, signal: AbortSignal): Promise<PredictRegionLossResponse> =>
  cluster.ask(signal, ({ operations }, call) => operations.predictLoss(region, call))

const isManual = ({ range }: Pick<RangeLoss, 'range'>): boolean => range?.failover === 'manual'

/** A drill must not wait for a takeover that only a person can order. */
export function forbiddenTakeovers(
  drill: Drill,
  region: RegionId,
  { ranges }: { readonly ranges: readonly Pick<RangeLoss, 'range'>[] },
  isLab: boolean,
): string[] {
  if (!awaitsAutomaticTakeover(drill) || (isLab && drill.policy !== undefined && drill.policy.failover !== 'manual'))
    return []
  const manual = ranges.filter(isOfUsers).filter(isManual)
  if (manual.length === 0) return []
  const remedy = isLab
    ? 'Add policy: { maxLag: 30s } to its file, or a step fail-over'
    : 'A drill does not change your policy. Run the drill fail-over-by-hand, or allow automatic takeovers: ' +
      `meridian range policy ${manual[0]?.range?.keyspace} --max-lag 30s`
  const fact = `only a person may take over ${counted(manual.length, 'range')} of ${region}`
  return [`the drill waits for an automatic takeover, but ${fact}. ${remedy}`]
}

/**
 * @param hasPerson the drill fails over by hand
 * @param skipsManual a manual policy is no danger, or is reported elsewhere
 */
function dangersOf(
  region: RegionId,
  { brake, ranges, votersLeft, votersNeeded }: PredictRegionLossResponse,
  hasPerson: boolean,
  skipsManual: boolean,
): string[] {
  const stranded = ranges
    .filter(isOfUsers)
    .filter((each) => each.target === '' || (each.byHand && !hasPerson && !(skipsManual && isManual(each)))).length
  const troubled = ranges.filter(({ trouble }) => trouble !== undefined).length
  return [
    ...(brake === '' ? [] : [brake]),
    ...(votersLeft < votersNeeded ? ['the global tier would have no majority'] : []),
    ...(stranded > 0 ? [`${counted(stranded, 'range')} would not be taken over`] : []),
    ...(troubled > 0 ? [`${counted(troubled, 'range')} would go to a copy that has stopped or gives no answer`] : []),
  ].map((text) => `without ${region}, ${text}: see meridian region what-if ${region}`)
}

/** The worst of the ranges that would be taken over. */
export function predictionOf(loss: PredictRegionLossResponse): PredictedEvent {
  const ranges = loss.ranges.filter(({ target, byHand }) => target !== '' && !byHand)
  const joined = (values: readonly (number | bigint | undefined)[], join: (a: number, b: number) => number) => {
    const known = values.flatMap((value) => (value === undefined ? [] : [Number(value)]))
    return known.length === 0 ? null : known.reduce((a, b) => join(a, b))
  }
  return {
    kind: 'drill.predicted',
    ranges: ranges.length,
    unavailableMs: joined(
      ranges.map(({ unavailableMs }) => unavailableMs),
      Math.max,
    ),
    lagWrites: joined(
      ranges.map(({ lagEntries }) => lagEntries),
      (a, b) => a + b,
    ),
    lagMs: joined(
      ranges.map(({ lagMs }) => lagMs),
      Math.max,
    ),
  }
}
