import { pollUntil } from '@meridian/loop'
import { TenantServiceDefinition } from '@meridian/protocol'
import { counted, formatMs, isMeridianError, MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { CONDITIONS } from '../file/drill-file.ts'
import { PATIENCE_MS } from '../wait-until.ts'
import { whatIf } from './preflight.ts'
import type { Stage } from './stage.ts'

const NS_PER_MS = 1e6
const LOOK_EVERY_MS = 100
const ASK_EVERY_MS = 500
/** Writes have stopped after this time without an acknowledgement, ms. */
const STOPPED_MS = 2000
/** A copy that is further behind has not healed, ms. */
const LAG_MS_MAX = 2000
/** What a fault causes may be seen this long after its end, ms. */
const AFTERMATH_MS = 5000

type Condition = (typeof CONDITIONS)[number]

/** What is missing, in words; undefined if nothing is. `since` is when the wait began. */
type Lack = (stage: Stage, since: number, signal: AbortSignal) => string | undefined | Promise<string | undefined>

const changed = (what: string, before: string | undefined, now = 'none'): string | undefined => {
  if (now === 'none') return `there is no ${what}`
  return now === before ? `the ${what} is still ${now}` : undefined
}

const LACKS: Readonly<Record<Condition, Lack>> = {
  'taken-over': ({ observer, regions: { $region } }) => {
    const takeover = [...observer.operations.values()].findLast(
      ({ kind, source }) => kind === 'takeover' && source === $region,
    )
    if (takeover === undefined || takeover.phase === 'stopped') return `no region takes over from ${$region}`
    if (!takeover.ended) return `the takeover is ${takeover.phase}${takeover.note && `: ${takeover.note}`}`
    return observer.last('owner', $region) === $region ? `${$region} still owns its range` : undefined
  },
  'writes-again': ({ pulse, faults, drill, observer }, since) => {
    const late = pulse.beats.find(({ client, sent }) => sent < since && !faults.isAway(client))
    if (late !== undefined) return `the client in ${late.client} cannot write to the range of ${late.range}`
    // The workload does not write to every range.
    const takeovers = [...observer.operations.values()].filter(({ kind }) => kind === 'takeover')
    for (const { source, left, note, phase } of new Map(takeovers.map((each) => [each.source, each])).values()) {
      if (left === 0 || phase === 'stopped' || observer.last('region', source) === 'live') continue
      const lack = `${counted(left, 'range')} of ${source} not taken over: ${note}`
      // To wait would only keep them down.
      if (phase === 'done' && faults.isAway(source)) throw new MeridianError('UNAVAILABLE', lack)
      return lack
    }
    const isProbed = drill.objectives.controlRecoveryTime !== undefined
    return isProbed && pulse.commitSent < since ? 'the global tier commits nothing' : undefined
  },
  'writes-stop': ({ pulse, recorder, regions: { $region } }) => {
    const quiet = recorder.now() - STOPPED_MS * NS_PER_MS
    const isWritten = pulse.beats.some(({ range, acknowledged }) => range === $region && acknowledged > quiet)
    return isWritten ? `the range of ${$region} takes writes` : undefined
  },
  'new-leader': ({ observer, before, regions }) =>
    changed('leader', before.leader, observer.last('leader', regions.$region)),
  'new-global-leader': ({ observer, before }) =>
    changed('global leader', before.globalLeader, observer.last('global-leader')),
  'standby-again': (stage, _, signal) => whyNotBack(stage, stage.regions.$region, signal),
  'copies-follow': async ({ cluster, recorder, regions: { $region } }, since, signal) => {
    const waitedMs = (recorder.now() - since) / NS_PER_MS
    const { ranges } = await whatIf(cluster, $region, signal)
    // Reference nodes tell no lag in time.
    const late = ranges.find(
      ({ range, target, trouble, lagMs = range?.pool ? Infinity : 0 }) =>
        target === '' || trouble !== undefined || lagMs > waitedMs,
    )
    return late && (late.trouble?.why ?? `a standby of ${$region} has not caught up: ${late.why}`)
  },
  'operations-ended': ({ observer }) => {
    const running = [...observer.operations.values()].find(({ ended }) => !ended)
    return running && `${running.kind} ${running.operation} is in phase ${running.phase}`
  },
  healed: async (stage, since, signal) => {
    const { faults, background, cluster, observer } = stage
    const [step] = background.values()
    if (step !== undefined) return `the step "${step}" has not ended`
    if (!faults.isEmpty) return 'a fault is in force'
    for (const condition of ['operations-ended', 'writes-again'] as const) {
      const lack = await LACKS[condition](stage, since, signal)
      if (lack !== undefined) return lack
    }
    const lacks = cluster.regions.map(async (region) => {
      const health = observer.last('health', region)
      if (health !== 'ok') return `${region} is impaired: ${health}`
      return (await whyNotBack(stage, region, signal)) ?? whyUnprotected(stage, region, signal)
    })
    return (await Promise.all([...lacks, whyHomeUnwell(stage, signal)])).find((lack) => lack !== undefined)
  },
}

/** Only a fault makes these true. */
const CAUSED: readonly Condition[] = ['taken-over', 'writes-stop', 'new-leader', 'new-global-leader']

/** These ask the servers, and not only the observer. */
const ASKING: readonly Condition[] = ['standby-again', 'copies-follow', 'healed']

/** @throws MeridianError UNAVAILABLE with what is missing: after five minutes, or soon after the last fault has ended */
export async function until(stage: Stage, condition: Condition, signal: AbortSignal): Promise<void> {
  const { context, recorder, faults } = stage
  const { clock, terminal } = context
  const since = recorder.now()
  const beganMs = clock.nowMs()
  let faultMs = beganMs
  const isOver = (): boolean => {
    if (!faults.isEmpty) faultMs = clock.nowMs()
    if (CAUSED.includes(condition)) return clock.nowMs() - faultMs > AFTERMATH_MS
    return clock.nowMs() - beganMs > PATIENCE_MS
  }
  const lack = await pollUntil(
    () => LACKS[condition](stage, since, signal),
    (seen) => seen === undefined || isOver(),
    {
      clock,
      signal,
      everyMs: ASKING.includes(condition) ? ASK_EVERY_MS : LOOK_EVERY_MS,
      onWait: (seen, waitedMs) => terminal.progress(`${formatMs(waitedMs)}: ${seen ?? ''}`),
    },
  )
  if (lack === undefined) return
  const when = CAUSED.includes(condition) ? 'no fault is left' : `${formatMs(PATIENCE_MS)} have passed`
  throw new MeridianError('UNAVAILABLE', `${when}, and ${lack}`)
}

/** Why the region could not take its ranges back now. */
async function whyNotBack({ cluster, observer }: Stage, region: RegionId, signal: AbortSignal) {
  // After a failover by hand, only the return itself gives the region a lease again.
  const isBarred = observer.last('region', region) === 'barred'
  if (!isBarred && observer.last('region', region) !== 'live') return `${region} has no lease`
  try {
    const { nodes, controller } = await cluster.at(region).control.status(undefined, { timeoutMs: 3000, signal })
    if (controller === '') return `${region} has no controller`
    const down = nodes.find(({ status }) => status === 'down')
    if (down !== undefined) return `${down.nodeId} is down`
    if (isBarred) return undefined
    const plan = await cluster.glance(signal, ({ operations }, call) =>
      operations.plan({ kind: 'return', region }, call),
    )
    return plan.flatMap(({ obstacles }) => obstacles)[0]
  } catch (error) {
    if (!isMeridianError(error)) throw error
    return error.message
  }
}

/** Why a range of the region would not be taken over by a current copy now. A range without standbys never would. */
async function whyUnprotected({ cluster, drill }: Stage, region: RegionId, signal: AbortSignal) {
  const { ranges } = await whatIf(cluster, region, signal)
  const late = ranges.find(
    ({ range, target, trouble, synchronous, lagMs = range?.pool ? Infinity : 0 }) =>
      range?.standbys.length !== 0 &&
      (target === '' || trouble !== undefined || lagMs > LAG_MS_MAX || (drill.lab.synchronous && synchronous !== true)),
  )
  return late && (late.trouble?.why ?? `a standby of ${region} has not caught up: ${late.why}`)
}

/** The first problem that `home show` has. */
async function whyHomeUnwell({ cluster, drill, workload }: Stage, signal: AbortSignal) {
  if (drill.workload.kind !== 'postgres') return undefined
  const { problems } = await cluster.ask(signal, ({ calls }, call) =>
    calls.of(TenantServiceDefinition, call).getHome({ keyspace: workload.layout.keyspace }),
  )
  return problems[0]
}

/** Why the drill has to stop now: one of its stop conditions, or on a deployment a fault that it did not make. */
export function whyStop(stage: Stage, named: (region: string) => string): string | undefined {
  const { drill, pulse, recorder, faults, observer, cluster } = stage
  for (const { unavailable } of drill.stopIf) {
    const outside = unavailable.outside === undefined ? undefined : named(unavailable.outside)
    const limit = recorder.now() - unavailable.for * NS_PER_MS
    const late = pulse.beats.find(
      ({ client, range, acknowledged }) =>
        acknowledged < limit && client !== outside && range !== outside && !faults.wasAway(client),
    )
    if (late !== undefined)
      return `the client in ${late.client} could not write to the range of ${late.range} for ${formatMs(unavailable.for)}`
  }
  if (stage.inLab !== undefined) return undefined
  const lost = cluster.regions.find((region) => !faults.hit.has(region) && observer.last('region', region) !== 'live')
  return lost && `${lost} has lost its lease, and no step has touched it`
}
