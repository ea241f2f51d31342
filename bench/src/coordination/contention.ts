import { moveGlobalLeader } from '@meridian/lab'
import type { WorldRegion } from '@meridian/lab'
import { isMeridianError } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { openBenchWorld } from '../latency-tax/bench-world.ts'
import type { BenchWorldOptions } from '../latency-tax/bench-world.ts'
import { openLoop } from '../latency-tax/open-loop.ts'
import type { OwnershipClient } from '../latency-tax/ownership-client.ts'
import { RawCommit } from '../raw-commit.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'

/** A lane is one of the 64 prepared ranges, with what was split from it. Changes in different lanes share no range. */
export interface ChangingClient extends Pick<OwnershipClient, 'prepare' | 'pinLeader'>, AsyncDisposable {
  /** Gives the first range of the lane to another region. */
  reassign(lane: number, signal: AbortSignal): Promise<void>
  /** Splits the last range of the lane. */
  split(lane: number, signal: AbortSignal): Promise<void>
}

export interface ContentionOptions extends BenchWorldOptions {
  readonly lengthMs: number
  readonly openClient: (region: WorldRegion, regions: readonly WorldRegion[]) => ChangingClient
}

type Change = (lane: number, signal: AbortSignal) => Promise<void>

const CLIENTS = 16
/** The clients share one certificate. With the default limit for a caller, the run would measure that limit. */
const CALLS_PER_SECOND = { changes: 1000, total: 2000 }
/** Assigns and splits take turns, so that the growing map and the machine affect both. */
const TURNS = 3

/** Measures whether changes of different ranges hinder each other: within one region, and between a near and a far one. */
export async function runContention(options: ContentionOptions): Promise<readonly SpeedLine[]> {
  const { matrix, lengthMs, ratePerS, clock, random, signal, progress } = options
  await using open = new AsyncDisposableStack()
  const { world } = await openBenchWorld({ ...options, callsPerSecond: CALLS_PER_SECOND }, open)
  const [home, ...others] = world.regions
  const [distant] = others.toSorted((a, b) => matrix.rttMs(home?.id ?? '', b.id) - matrix.rttMs(home?.id ?? '', a.id))
  if (home === undefined || distant?.globalEtcd === undefined) throw new Error('assertion: a cluster of one region')
  const near = open.use(options.openClient(home, world.regions))
  const far = open.use(options.openClient(distant, world.regions))
  const raw = open.use(await RawCommit.open(distant.globalEtcd, distant.id, clock))
  await near.pinLeader(home.id, signal)
  await moveGlobalLeader(world, home.id, { signal })
  await near.prepare(signal)

  progress(`${distant.id} changes ranges beside ${ratePerS} changes a second in ${home.id}`)
  await Promise.all([far.reassign(0, signal), raw.commit(signal)])
  const inLanes = (name: string, first: number, change: Change) => {
    let turn = 0
    return { name, send: (abort: AbortSignal) => change(first + ((turn += 1) % 8), abort) }
  }
  const stream = { periodMs: 1000 / ratePerS, clock, random, signal }
  const sends = Math.ceil(lengthMs / 2 / stream.periodMs)
  const [nearSamples, farSamples] = await Promise.all([
    openLoop({ ...stream, rounds: sends, slots: [inLanes('split', 56, (...call) => near.split(...call))] }),
    openLoop({
      ...stream,
      rounds: Math.ceil(sends / 3),
      slots: [
        { name: 'raw', send: (abort) => raw.commit(abort) },
        inLanes('assign', 40, (...call) => far.reassign(...call)),
        inLanes('split', 48, (...call) => far.split(...call)),
      ],
    }),
  ])
  let failed = [...nearSamples.values(), ...farSamples.values()].flatMap(({ failures }) => failures).length
  const farMs = (name: string) => distributionOf(farSamples.get(name)?.latenciesMs ?? [])
  // At first, no server has a block of range ids.
  const laterMs = (name: string) => distributionOf(farSamples.get(name)?.latenciesMs.slice(Math.floor(sends / 6)) ?? [])

  progress(`${CLIENTS} clients in ${home.id} assign and split in turns`)
  const closedLoop = async (first: number, change: Change) => {
    const begunMs = clock.nowMs()
    let changes = 0
    const client = async (_: unknown, at: number): Promise<void> => {
      while (clock.nowMs() - begunMs < lengthMs / 4 / TURNS) {
        try {
          await change(first + at, signal)
          changes += 1
        } catch (error) {
          if (!isMeridianError(error) || signal.aborted) throw error
          failed += 1
        }
      }
    }
    await Promise.all(Array.from({ length: CLIENTS }, client))
    return (clock.nowMs() - begunMs) / changes
  }
  const [assignsMs, splitsMs]: [number[], number[]] = [[], []]
  for (let turn = 0; turn < TURNS; turn += 1) {
    assignsMs.push(await closedLoop(1, (...call) => near.reassign(...call)))
    splitsMs.push(await closedLoop(1 + CLIENTS, (...call) => near.split(...call)))
  }

  const rawMs = farMs('raw')
  return [
    speedLine(`${CLIENTS} clients: splits`, 'changes/s', 1000 / distributionOf(splitsMs).p50, { atLeast: 0.8 }, [
      'assigns',
      1000 / distributionOf(assignsMs).p50,
    ]),
    ...['assign', 'split'].flatMap((name) => [
      speedLine(`${name} from the farthest region, p50`, 'ms', farMs(name).p50, undefined, ['raw etcd', rawMs.p50]),
      speedLine(`${name} from the farthest region, p99`, 'ms', farMs(name).p99, { within: 2 }, ['raw etcd', rawMs.p99]),
    ]),
    speedLine('the same in the second half of the run', 'ms', laterMs('split').p99, undefined, [
      'raw etcd',
      laterMs('raw').p99,
    ]),
    speedLine('changes that failed', 'changes', failed, { most: 0 }),
  ]
}
