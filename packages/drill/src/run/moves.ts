import { randomBytes } from 'node:crypto'
import { requester } from '@meridian/cli'
import { pollUntil } from '@meridian/loop'
import type { Operation } from '@meridian/protocol'
import { counted, isMeridianError, keyspaceName, MeridianError, operationId } from '@meridian/topology'
import type { OperationId, RegionId } from '@meridian/topology'
import { policyOf } from './policy.ts'
import type { Stage } from './stage.ts'

const CONCURRENCY = 4
/** Short enough to see a frozen range, ms. */
const LOOK_EVERY_MS = 50
const COMMIT_MS_MAX = 2000
const BEFORE_FREEZE: readonly string[] = ['prepare', 'follow']

const suffix = (): string => randomBytes(4).toString('hex')
const newId = ({ id }: Stage): OperationId => operationId(`${id}-${suffix()}`)

function follow(stage: Stage, first: Operation, isDone: (seen: Operation) => boolean, signal: AbortSignal) {
  const { clock, terminal } = stage.context
  return pollUntil(
    () => stage.cluster.ask(signal, ({ operations }, call) => operations.get(operationId(first.operation), call)),
    (seen) => seen.ended || isDone(seen),
    {
      clock,
      signal,
      first,
      everyMs: LOOK_EVERY_MS,
      onWait: ({ phase, note }) => terminal.progress(`${phase} ${note}`),
    },
  )
}

/** Moves all ranges out of a region, or back. @throws MeridianError TRANSFER_ENDED if some stay */
export async function moveRegion(stage: Stage, verb: 'evacuate' | 'return', region: RegionId, signal: AbortSignal) {
  const id = operationId(`${verb}:${region}:${stage.id}-${suffix()}`)
  const reason = `drill ${stage.drill.name}`
  const order = { region, verb, target: undefined, concurrency: CONCURRENCY, reason, requester: requester() }
  const first = await stage.cluster.ask(signal, ({ operations }, call) => operations.beginEvacuation(id, order, call))
  const { phase, left, moved, operation } = await follow(stage, first, () => false, signal)
  if (phase === 'done' && left === 0) return moved
  const what = `${verb} ${region} ended as ${phase}, and left ${counted(left, 'range')}`
  throw new MeridianError('TRANSFER_ENDED', `${what}: see meridian ops show ${operation}`)
}

/** @throws MeridianError TRANSFER_ENDED if it is aborted, or has ended before it was seen frozen */
export async function transfer(stage: Stage, target: RegionId, until: string, signal: AbortSignal): Promise<void> {
  const { cluster, workload, regions, drill } = stage
  const { key } = workload.keysOf(regions.$region)
  const order = { keyspace: keyspaceName(workload.layout.keyspace), key, target, reason: `drill ${drill.name}` }
  const id = newId(stage)
  const first = await cluster.ask(signal, ({ operations }, call) => operations.transfer(id, order, call))
  stage.observer.operations.set(id, first)
  const isThere = ({ phase }: Operation) => until === 'begun' || (until === 'frozen' && !BEFORE_FREEZE.includes(phase))
  const { phase, note, ended } = await follow(stage, first, isThere, signal)
  if (until === 'ended' ? phase !== 'done' : ended)
    throw new MeridianError('TRANSFER_ENDED', `the transfer has ended as ${phase}${note && `: ${note}`}`)
}

/** Resolves when the global tier has committed it. The region follows, so the next step may meet it at that work. */
export async function changeBounds(stage: Stage, how: 'split' | 'merge', signal: AbortSignal): Promise<void> {
  const { context, observer, workload, regions } = stage
  const { splitAt } = workload.keysOf(regions.$region)
  const ended = new AbortController()
  const polling = { clock: context.clock, signal: AbortSignal.any([signal, ended.signal]), everyMs: LOOK_EVERY_MS }
  const isSplit = (): boolean => observer.ranges.some(({ start }) => start === splitAt)
  const committed = pollUntil(isSplit, (seen) => seen === (how === 'split'), polling)
  const ordered = orderBounds(stage, how, polling.signal)
  try {
    // If the bounds are as wanted already, the cluster says what is wrong with the order.
    await (isSplit() === (how === 'split') ? ordered : Promise.race([committed, ordered]))
    await committed
  } finally {
    ended.abort()
  }
}

async function orderBounds(stage: Stage, how: 'split' | 'merge', signal: AbortSignal): Promise<void> {
  const { cluster, workload, regions } = stage
  const [id, keyspace] = [newId(stage), keyspaceName(workload.layout.keyspace)]
  const { splitAt } = workload.keysOf(regions.$region)
  if (how === 'merge') {
    await cluster.ask(signal, ({ control }, call) => control.merge(id, keyspace, splitAt, [], call))
    return
  }
  try {
    await cluster.ask(signal, ({ control }, call) => control.splitShard(id, keyspace, splitAt, false, call))
  } catch (error) {
    // A merge of ranges leaves their shards apart.
    if (!isMeridianError(error) || error.details['startsThere'] === undefined) throw error
    await cluster.ask(signal, ({ control }, call) => control.split(id, keyspace, [splitAt], [], call))
  }
}

/** Commits the policy that a range of the workload has already, and records whether that worked. */
export async function probeGlobalTier(stage: Stage, signal: AbortSignal): Promise<void> {
  const { cluster, workload, recorder, observer } = stage
  const { informant } = cluster
  const range = { keyspace: keyspaceName(workload.layout.keyspace), key: workload.keysOf(informant).key }
  const present = observer.ranges.findLast(({ start }) => start <= range.key)
  if (present === undefined) return
  const t0 = recorder.now()
  const ok = await cluster
    .at(informant)
    .operations.setPolicy(newId(stage), range, policyOf(present), { timeoutMs: COMMIT_MS_MAX, signal })
    .then(
      () => true,
      () => false,
    )
  if (!signal.aborted) recorder.record({ kind: 'drill.commit', t0, ok })
}
