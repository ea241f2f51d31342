import { INCARNATION_KEY, nodeEpoch, nodeId, zoneId } from '@meridian/topology'
import type { MemoryStore } from '@meridian/store/memory'
import { describe, expect, it } from 'vitest'
import { NODE_WAIT_MS, Rig, RigNode } from '../../test/rig.ts'
import { RegionLimits } from '../region-timing.ts'

async function world(): Promise<Rig> {
  const rig = new Rig()
  await rig.server('s1')
  await rig.server('s2')
  await rig.pass(1000)
  return rig
}

describe('node epochs (R2)', () => {
  it('rise with each start, whichever server registers the node', async () => {
    await using rig = await world()
    const node = new RigNode('a', 'z1', rig.clock)
    const epochs = []
    for (const server of [...rig.servers, ...rig.servers]) {
      await node.register(server, rig.signal)
      epochs.push(node.epoch)
    }
    expect(epochs).toEqual([1n, 2n, 3n, 4n])
  })

  it('go to many nodes in few commits, and to only one of two processes with the same id', async () => {
    await using rig = await world()
    const [server] = rig.servers
    if (server === undefined) throw new Error('no server')
    const ids = Array.from({ length: RegionLimits.registrationsMax }, (_, at) => nodeId(`n${at === 101 ? 100 : at}`))
    const node = { zone: zoneId('z1'), address: 'n.test:7001', capacity: 100, previousEpoch: nodeEpoch(0) }
    const before = rig.cluster.revision
    const answers = await Promise.allSettled(
      ids.map((id, at) => server.registry.register({ ...node, nodeId: id, attempt: `a${at}` }, rig.signal)),
    )
    expect(answers.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: { code: 'NODE_ID_TAKEN' } }])
    expect(rig.cluster.revision - before).toBeLessThan(50n)
  })

  it('are refused at once to nodes that would wait in a long line, and given when they ask again', async () => {
    await using rig = await world()
    const [server] = rig.servers
    if (server === undefined) throw new Error('no server')
    const nodes = Array.from(
      { length: RegionLimits.registrationsMax + 1 },
      (_, at) => new RigNode(`n${at}`, 'z1', rig.clock),
    )
    const answers = await Promise.allSettled(nodes.map((node) => node.register(server, rig.signal)))
    expect(answers.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: { code: 'OVERLOADED' } }])
    await nodes.at(-1)?.register(server, rig.signal)
    expect(nodes.filter(({ epoch }) => epoch !== 1n)).toEqual([])
  })

  it.each([
    ['has an older epoch', 1],
    ['has an epoch that was never given out', 3],
    ['is empty although the node is known', 0],
  ])('are refused to a node whose disk %s', async (_, presented) => {
    await using rig = await world()
    const [server] = rig.servers
    if (server === undefined) throw new Error('no server')
    const node = new RigNode('a', 'z1', rig.clock)
    await node.register(server, rig.signal)
    await node.register(server, rig.signal)
    node.epoch = nodeEpoch(presented)
    const before = rig.cluster.revision
    await expect(node.register(server, rig.signal)).rejects.toMatchObject({
      code: 'NODE_ID_TAKEN',
      details: { presented: String(presented), last: '2' },
    })
    expect(rig.cluster.revision).toBe(before)
  })

  it('are higher in a new incarnation of the store than all epochs of the lost one', async () => {
    await using rig = await world()
    const [server] = rig.servers
    if (server === undefined) throw new Error('no server')
    rig.cluster.apply({ guards: [], operations: [{ kind: 'put', key: INCARNATION_KEY, value: Buffer.from('2') }] })
    const node = new RigNode('a', 'z1', rig.clock)
    node.epoch = nodeEpoch(41)
    await node.register(server, rig.signal)
    expect(node.epoch).toBe(2n ** 32n + 1n)
    const clone = new RigNode('a', 'z1', rig.clock)
    clone.epoch = nodeEpoch(41)
    await expect(clone.register(server, rig.signal)).rejects.toMatchObject({ code: 'NODE_ID_TAKEN' })
  })

  it('skip the epoch that was used to declare the node dead', async () => {
    await using rig = await world()
    await rig.join('a@z1')
    rig.node('a').kill()
    await rig.pass(2 * NODE_WAIT_MS)
    expect(rig.servers[0]?.view.nodes.get(rig.node('a').id)?.node).toMatchObject({ status: 'down', nodeEpoch: 2n })
    const [server] = rig.servers
    if (server === undefined) throw new Error('no server')
    await rig.node('a').register(server, rig.signal)
    expect(rig.node('a').epoch).toBe(3n)
  })

  it('are given to only one of two clones that register at the same time', async () => {
    await using rig = await world()
    const clones = [new RigNode('a', 'z1', rig.clock), new RigNode('a', 'z2', rig.clock)]
    const outcomes = await Promise.allSettled(
      clones.map((clone, index) => {
        const server = rig.servers[index]
        return server === undefined ? Promise.reject(new Error('no server')) : clone.register(server, rig.signal)
      }),
    )
    expect(outcomes.map(({ status }) => status).toSorted()).toEqual(['fulfilled', 'rejected'])
    expect(outcomes.find((each) => each.status === 'rejected')?.reason).toMatchObject({ code: 'NODE_ID_TAKEN' })
  })

  it('are given again to the same process if the answer was lost, but to no other process', async () => {
    await using rig = await world()
    const [server, other] = rig.servers
    if (server === undefined || other === undefined) throw new Error('no server')
    const store = server.store as MemoryStore
    const node = new RigNode('a', 'z1', rig.clock)
    store.faults.next('unknown-after')
    await node.register(server, rig.signal, 'start-1')
    expect(node.epoch).toBe(1n)
    const twin = new RigNode('a', 'z1', rig.clock)
    await twin.register(other, rig.signal, 'start-1')
    expect(twin.epoch).toBe(1n)
    const late = new RigNode('a', 'z1', rig.clock)
    await expect(late.register(other, rig.signal, 'start-2')).rejects.toMatchObject({ code: 'NODE_ID_TAKEN' })
    store.faults.next('unknown-before')
    await expect(node.register(server, rig.signal)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  })

  it('are given again after the node was declared dead, but only to the process that chose the attempt', async () => {
    await using rig = await world()
    const [server] = rig.servers
    if (server === undefined) throw new Error('no server')
    await rig.join('b@z1 c@z1')
    const node = { nodeId: nodeId('a'), zone: zoneId('z1'), address: 'a.test:7001', capacity: 100 }
    const first = { ...node, previousEpoch: nodeEpoch(0), attempt: 'lost', isOwnAttempt: true }
    await server.registry.register(first, rig.signal)
    await rig.pass(2 * NODE_WAIT_MS)
    expect(await server.registry.register(first, rig.signal)).toBe(1n)
    await rig.pass(100)
    expect(server.view.nodes.get(node.nodeId)?.node).toMatchObject({ status: 'down', nodeEpoch: 2n })
    expect(server.view.nodes.get(node.nodeId)?.node.diskLost).toBeUndefined()
    const fromDisk = server.registry.register({ ...first, isOwnAttempt: false }, rig.signal)
    await expect(fromDisk).rejects.toMatchObject({ code: 'NODE_ID_TAKEN' })
    expect(await server.registry.register({ ...node, previousEpoch: nodeEpoch(1), attempt: 'next' }, rig.signal)).toBe(
      3n,
    )
  })

  it('are refused to a node whose address is not valid', async () => {
    await using rig = await world()
    const [server] = rig.servers
    const { id, zone } = new RigNode('a', 'z1', rig.clock)
    const wrong = { nodeId: id, zone, address: 'nowhere', capacity: 100, previousEpoch: nodeEpoch(0), attempt: '' }
    await expect(server?.registry.register(wrong, rig.signal)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})
