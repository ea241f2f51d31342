import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { nodeEpoch, nodeId, rangeId, shardId, token } from '@meridian/topology'
import { expect, it } from 'vitest'
import { MemoryDisk, MemoryStorage } from '../storage/memory-storage.ts'
import { positionHandlers } from './position-handlers.ts'
import { ShardHost } from './shard-host.ts'

const ID = shardId(rangeId(1), 0)
const never = () => new Promise<never>(() => {})

it.each([
  ['the designated leader of a standby shard connects to the other replicas', 'b', 'standby', ['a', 'c']],
  ['another standby replica opens no connection', 'a', 'standby', []],
  ['a replica of the owner opens no connection', 'b', 'owner', []],
])('at a question for its position, %s', async (_, self, role, expected) => {
  const prepared: string[] = []
  const storage = new MemoryStorage(new MemoryDisk(), (flush) => queueMicrotask(flush))
  const host = new ShardHost({
    shardId: ID,
    self: nodeId(self),
    storage,
    peers: { ask: never, confirmedIndex: never, prepare: (address) => void prepared.push(address) },
    clock: new ManualClock(),
    log: silentLogger,
    bounds: undefined,
    rules: undefined,
    confirm: never,
    onBroken: (error) => {
      throw error
    },
  })
  const replicas = ['a', 'b', 'c'].map((id) => ({ nodeId: id, address: id, nodeEpoch: 1n }))
  host.learn({ shardId: ID, token: token(1, 1), role, replicas, learners: [] } as never, nodeEpoch(1))
  const hosts = () => new Map([[ID, host]])
  const { getPositions } = positionHandlers({ hosts, withheld: () => [], isUnchecked: () => false, storage })
  await getPositions({ shardIds: [ID] })
  expect(prepared).toEqual(expected)
})
