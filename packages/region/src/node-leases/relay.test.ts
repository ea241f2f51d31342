import { LoopScope, silentLogger } from '@meridian/loop'
import type { RelayRequest } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { NODE_LEASE_MS, NODE_WAIT_MS, Rig } from '../../test/rig.ts'
import { Relay, relayHandlers } from './relay.ts'

/** Three servers. The first is the controller, and the last passes renewals on. */
async function region() {
  const rig = new Rig()
  const [first, , last] = [await rig.server('s1'), await rig.server('s2'), await rig.server('s3')]
  await rig.join('a@z1 b@z2 c@z3')
  await rig.pass(1000)
  const wire = { calls: [] as RelayRequest[], slowMs: 0, error: undefined as MeridianError | undefined }
  const relay = new Relay({
    controller: last.controller,
    clock: rig.clock,
    scope: new LoopScope(silentLogger),
    send: async (address, request, timeoutMs, signal) => {
      wire.calls.push(request)
      if (wire.slowMs > 0) await rig.clock.sleep(Math.min(wire.slowMs, timeoutMs))
      if (wire.slowMs > timeoutMs) throw new MeridianError('OUTCOME_UNKNOWN', 'deadline exceeded')
      const server = rig.servers.find(({ name }) => address.startsWith(name)) ?? last
      if (wire.error !== undefined) throw wire.error
      return relayHandlers(() => server).relay(request, { signal, caller: undefined })
    },
  })
  const renew = (id: string, wrong: object = {}) => {
    const { id: nodeId, epoch: nodeEpoch, applied: appliedRevision } = rig.node(id)
    return relay.renew({ nodeId, nodeEpoch, appliedRevision, ...wrong }, rig.signal).catch((error: unknown) => error)
  }
  return { rig, first, wire, relay, renew, [Symbol.asyncDispose]: () => rig[Symbol.asyncDispose]() }
}

describe('a server that is not the controller (R26)', () => {
  it('passes renewals on in batches, and each node gets its own answer', async () => {
    await using world = await region()
    const { rig, wire, renew } = world
    const answers = Promise.all([renew('a'), renew('b', { appliedRevision: 0n }), renew('c', { nodeEpoch: 7n })])
    await rig.pass(1000)
    expect(await answers).toMatchObject([
      { leaseMs: NODE_LEASE_MS },
      { code: 'UNAVAILABLE', details: { applied: '0' } },
      { code: 'NODE_EPOCH_STALE' },
    ])
    expect(wire.calls.map(({ renewals }) => renewals.length)).toEqual([1, 2])
  })

  it('keeps its nodes while the controller changes', async () => {
    await using world = await region()
    await world.first.stop()
    const answer = world.renew('a', { appliedRevision: 1000n })
    await world.rig.pass(1000)
    expect(await answer).toMatchObject({ leaseMs: NODE_LEASE_MS })
  })

  it('passes on the late answer of a busy controller', async () => {
    await using world = await region()
    world.wire.slowMs = 2000
    const answer = world.renew('a')
    await world.rig.pass(3000)
    expect(await answer).toMatchObject({ leaseMs: NODE_LEASE_MS })
  })

  it('sends its nodes elsewhere when it reaches no controller', async () => {
    await using world = await region()
    world.wire.error = new MeridianError('UNAVAILABLE', 'of the controller')
    const answer = world.renew('a')
    await world.rig.pass(1400)
    expect(await answer).toMatchObject({ code: 'NOT_CONTROLLER' })
  })

  it('tells the controller of a stream that broke', async () => {
    await using world = await region()
    const node = world.rig.node('a')
    node.forgoesLease = true
    await world.rig.pass(NODE_WAIT_MS)
    node.kill()
    world.relay.lost(node.id)
    await world.rig.pass(200)
    expect(world.first.view.nodes.get(node.id)?.node.status).toBe('down')
  })
})
