import { waitUntil } from '@meridian/drill/wait-until'
import { SlotWriter } from '@meridian/drill/workload/slot-writer'
import { EMPTY_KEY, isMeridianError, keyOfText, keyspaceName, MeridianError, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { KEYSPACE, keyIn } from '../outage/outage-world.ts'
import type { OutageOptions, OutageWorld } from '../outage/outage-world.ts'

export interface OperationsOptions extends OutageOptions {
  readonly rounds: number
  readonly writesPerS: number
}

/** What is timed, and the fewest round trips that any design needs for it. The client is in the region of the global leader. */
export const OPERATIONS = {
  assign: { what: 'assign a range: the call', least: 1 },
  'split-range': { what: 'split a range: the call', least: 1 },
  'split-shard': { what: 'split a shard: write pause', least: 0 },
  merge: { what: 'merge two shards: write pause', least: 0 },
  'transfer-away': { what: 'transfer away from the client: write pause', least: 1 },
  'transfer-back': { what: 'transfer towards the client: write pause', least: 0 },
  'hand-over': { what: "planned change of a shard's leader: write pause", least: 0 },
  failover: { what: 'failover after SIGKILL of a node: write pause', least: 0 },
} as const

export type OperationName = keyof typeof OPERATIONS

const VACANT = keyspaceName('vacant')
/** A pause may begin after the call has returned, ms. */
const AFTERMATH_MS = 500
/** Between two kills, ms. Two of three nodes that fail within one wait for a lease may be a partition, so the second is waited for. */
const KILLS_APART_MS = 7000

/** Writes to both halves of the one shard of `timeOperations`. */
export function halvesWriter(world: OutageWorld, { writesPerS, clock, signal }: OperationsOptions): SlotWriter {
  const client = world.client(world.world.regions[0]?.id ?? '')
  const keyOf = (half: number, number: number) => keyIn(0, half, String(number % 100))
  const writer = new SlotWriter({ client, keyspace: KEYSPACE, slots: 2, keyOf, writesPerS, clock, signal })
  writer.start()
  return writer
}

/** Creates a shard with a standby, and changes it under writes. @returns the times of each operation, ms */
export async function timeOperations(
  world: OutageWorld,
  options: OperationsOptions,
): Promise<ReadonlyMap<OperationName, readonly number[]>> {
  const { rounds, clock, signal, progress } = options
  const [home, next] = world.world.regions.map(({ id }) => regionId(id))
  if (home === undefined || next === undefined) throw new Error('assertion: a cluster of one region')
  const { control, router, operations } = world.client(home)
  await control.preferLeader(home, { signal })
  await world.ledFrom(home)
  await world.createRanges(home, next, 1, 1)
  await control.createKeyspace(world.operation('create'), VACANT, home, [], { signal })
  await using writer = halvesWriter(world, options)

  const times = new Map<OperationName, number[]>()
  const note = (name: OperationName, ms: number): void => {
    times.set(name, [...(times.get(name) ?? []), Math.round(10 * ms) / 10])
    progress(`${OPERATIONS[name].what}: ${ms.toFixed(0)} ms`)
  }
  const served = (sinceMs: number) =>
    waitUntil(options, 'writes to both halves', () => !writer.servedSince(sinceMs).includes(undefined))
  const call = async (name: OperationName, change: () => Promise<unknown>): Promise<void> => {
    const begunMs = clock.nowMs()
    await change()
    note(name, clock.nowMs() - begunMs)
  }
  const pause = async (name: OperationName, change: () => Promise<unknown>): Promise<void> => {
    const begunMs = clock.nowMs()
    await served(begunMs)
    await change()
    await served(clock.nowMs() + AFTERMATH_MS)
    note(name, Math.max(...writer.gapsMs(begunMs, clock.nowMs())))
  }
  const route = () => {
    const found = router.route(KEYSPACE, EMPTY_KEY)
    if (!found.ok) throw new MeridianError('NOT_SERVING', 'the shard has no leader; run the benchmark again')
    return found.route
  }
  const transfer = async (target: RegionId): Promise<void> => {
    const id = world.operation('transfer')
    await operations.transfer(id, { keyspace: KEYSPACE, key: EMPTY_KEY, target, reason: 'bench' }, { signal })
    await waitUntil(options, 'the transfer', async () => {
      const { ended, phase, note: why } = await operations.get(id, { signal })
      if (ended && phase !== 'done') throw new MeridianError('TRANSFER_ENDED', `the transfer ${phase}: ${why}`)
      return ended
    })
  }
  // A standby copy or a new leader may not be ready yet.
  const onceReady = (what: string, change: () => Promise<unknown>) =>
    waitUntil(options, what, () =>
      change().then(
        () => true,
        (error: unknown) => {
          if (isMeridianError(error, 'NOT_SERVING') || isMeridianError(error, 'RANGE_BUSY')) return false
          throw error
        },
      ),
    )

  await served(clock.nowMs() + AFTERMATH_MS)
  const bound = keyIn(0, 1, '')
  for (let round = 0; round < rounds; round += 1) {
    const assignment = { start: EMPTY_KEY, owner: round % 2 === 0 ? next : home, standbys: [] }
    await call('assign', () => control.assign(world.operation('assign'), VACANT, [assignment], [], { signal }))
    await call('split-range', () =>
      control.split(world.operation('split'), VACANT, [keyOfText(`k${round}`)], [], { signal }),
    )
    await pause('split-shard', () =>
      onceReady('the split', () => control.splitShard(world.operation('split'), KEYSPACE, bound, false, { signal })),
    )
    await pause('merge', () => onceReady('the merge', () => control.mergeShards(KEYSPACE, bound, false, { signal })))
    await pause('transfer-away', () => transfer(next))
    await pause('transfer-back', () => transfer(home))
    await pause('hand-over', () =>
      control.handOver(world.operation('leader'), route().shardId, undefined, home, { signal }),
    )
  }
  for (let round = 0; round < rounds; round += 1) {
    if (round > 0) await clock.sleep(KILLS_APART_MS, signal)
    const { leader } = route()
    let restart = (): Promise<unknown> => Promise.resolve()
    await pause('failover', async () => {
      const fault = await world.world.faults.begin({ kind: 'kill', region: home, id: leader })
      restart = () => fault.end(signal)
    })
    await restart()
    await waitUntil(options, `${leader} to be back`, async () => {
      const { nodes } = await control.status(undefined, { signal })
      return nodes.some(({ nodeId, status }) => nodeId === leader && status === 'up')
    })
  }
  await writer.stop()
  const lost = writer.failed + writer.unknown
  if (lost > 0) progress(`${lost} writes failed or were not answered`)
  return times
}
