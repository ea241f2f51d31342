import { MeridianError, nodeId } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { NODE_WAIT_MS, Rig } from '../../test/rig.ts'

/** Nodes that forgo their leases, under a controller that has led for W_N. */
async function region(nodes = 'a@z1 b@z2 c@z3', ledMs = NODE_WAIT_MS + 500) {
  const rig = new Rig()
  const server = await rig.server('s1')
  await rig.join(nodes)
  for (const node of rig.nodes.values()) node.forgoesLease = true
  await rig.pass(ledMs)
  /** The streams of these nodes break. Returns the nodes that are down a moment later. */
  const downAfterBreak = async (...ids: string[]): Promise<string[]> => {
    await server.controller.acting(({ probes }) => Promise.resolve(ids.forEach((id) => probes.begin(nodeId(id)))))
    await rig.pass(300)
    return server.view.nodeRecords().flatMap(({ nodeId: id, status }) => (status === 'down' ? [id] : []))
  }
  const downAfterKill = (...ids: string[]): Promise<string[]> => {
    for (const id of ids) rig.node(id).kill()
    return downAfterBreak(...ids)
  }
  return { rig, downAfterBreak, downAfterKill, [Symbol.asyncDispose]: () => rig[Symbol.asyncDispose]() }
}

describe('a node whose stream broke (R25)', () => {
  it('stays up if it answers, and is declared dead at once if it refuses', async () => {
    await using world = await region()
    expect(await world.downAfterBreak('a')).toEqual([])
    expect(await world.downAfterKill('a')).toEqual(['a'])
  })

  it('is asked again if a probe breaks off', async () => {
    await using world = await region()
    const { positions } = world.rig
    const ask = positions.positions.bind(positions)
    positions.positions = () => {
      positions.positions = ask
      return Promise.reject(new MeridianError('OUTCOME_UNKNOWN', 'Connection dropped'))
    }
    expect(await world.downAfterKill('a')).toEqual(['a'])
  })

  it.each([
    ['relies on its lease', 0],
    ['relied on a lease that may still run', 2000],
  ])('is waited for if it %s', async (_, forgoneMs) => {
    await using world = await region()
    world.rig.node('a').forgoesLease = false
    await world.rig.pass(2000)
    world.rig.node('a').forgoesLease = true
    await world.rig.pass(forgoneMs)
    expect(await world.downAfterKill('a')).toEqual([])
  })

  it('is waited for while a lease of an earlier controller may run', async () => {
    await using world = await region(undefined, 0)
    // A new life, of which this controller has seen only renewals that forgo their lease.
    const [server, node] = [world.rig.servers[0], world.rig.node('a')]
    if (server !== undefined) await node.register(server, world.rig.signal)
    await world.rig.pass(2500)
    expect(await world.downAfterKill('a')).toEqual([])
  })

  it('is waited for if half of the nodes are lost, at once or one after the other', async () => {
    await using atOnce = await region()
    expect(await atOnce.downAfterKill('a', 'b')).toEqual([])
    await using inTurn = await region('a@z1 b@z2 c@z3 d@z1 e@z2 f@z3 g@z1')
    for (const id of ['a', 'b']) expect(await inTurn.downAfterKill(id)).toContain(id)
    expect(await inTurn.downAfterKill('c')).toEqual(['a', 'b'])
  })

  it('is waited for if more streams break than are probed, although the probed nodes are few in a large region', async () => {
    const ids = Array.from({ length: 330 }, (_, at) => `n${at}`)
    await using world = await region(ids.map((id, at) => `${id}@z${at % 3}`).join(' '))
    expect(await world.downAfterKill(...ids.slice(0, 165))).toEqual([])
  })

  it('is waited for if no majority would be left', async () => {
    await using world = await region('a@z1 b@z2')
    expect(await world.downAfterKill('a')).toEqual([])
  })
})
