import { keyOfText, nodeId, rangeId, shardId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { NODE_WAIT_MS, Rig } from '../../test/rig.ts'
import type { RigServer } from '../../test/rig.ts'
import { REGION_TIMING } from '../region-timing.ts'
import { missingReplicas } from '../node-leases/node-leases.ts'
import { STOPPED_ADVICE } from './explain.ts'

const SHARD = shardId(rangeId(1), 0)

async function opened(nodes: string, timing = {}) {
  const rig = new Rig({ ...REGION_TIMING, ...timing })
  const server = await rig.server('s1')
  await rig.pass(1000)
  await rig.join(nodes)
  await rig.open('1:-', ...['c', 'f', 'm', 'p', 't'].map(keyOfText))
  await rig.pass(3000)
  return { rig, server }
}

/** `leader: node a, since epoch 1`; decisions as `what (why)`. */
async function told(server: RigServer, about: string): Promise<string[]> {
  const asked = about === 'shard' ? { shard: SHARD } : { node: nodeId(about) }
  const explanation = await server.controller.acting((term) => term.explain(asked))
  return [
    ...(explanation?.findings ?? []).map(({ about: of, says }) => `${of}: ${says}`),
    ...(explanation?.decisions ?? []).map(({ what, why }) => `${what} (${why})`),
  ]
}

it('says where a shard and a node are, why, what was decided, and why nothing is done', async () => {
  const { rig, server } = await opened('a@z1 b@z2 c@z2', { replaceAfterMs: 60_000, balanceAfterMs: 20_000 })
  await using _ = rig
  expect(await told(server, 'shard')).toEqual([
    'leader: node a, since epoch 1',
    'replicas: 3 wanted, 3 up: a, b, c',
    'zones: 3 replicas in 2 zones: no other zone has a node that is up and serving',
    'balance: it stays: no other place would be better',
    'load: not measured yet',
  ])
  expect(await told(server, 'a')).toEqual([
    'state: up, serving, in zone z1',
    'replicas: 6, its fair share is 6.0: it stays so',
    'leaderships: 2, its fair share is 2.0: it stays so',
    'load: not measured yet',
  ])

  rig.node('a').kill()
  await rig.pass(NODE_WAIT_MS + 3000)
  await rig.join('d@z1 e@z3')
  await rig.pass(1000)
  const shard = await told(server, 'shard')
  expect(shard).toContain('replicas: 3 wanted, 2 up: a, b, c')
  expect(shard).toContainEqual(expect.stringMatching(/^replicas: node a is down: its replicas move .* in 5\d\.\d s$/))
  expect(shard).toContain('zones: 3 replicas in 2 zones: z3 would be free')
  expect(shard).toContain('balance: its replica would go from c to e: its shard gets spread better by zone, host')
  expect(shard).toContain('balance: not balanced now: node a is down and has 6 replicas')
  expect(shard).toContain('node a leads it no longer (its process ended, or it was declared dead)')
  expect(await told(server, 'a')).toContain('node a declared dead (no renewal for 6.4 s)')

  await rig.pass(60_000)
  await server.controller.acting(({ balancer }) => balancer.pause(true, rig.signal))
  expect(await told(server, 'shard')).toContain('balance: not balanced now: it is paused')
  await server.controller.acting(({ balancer }) => balancer.pause(false, rig.signal))
  await rig.pass(60_000)
  const later = await told(server, 'shard')
  expect(later).toContain('replicas: 3 wanted, 3 up: d, b, e')
  expect(later).toContainEqual(
    expect.stringMatching(/^replica of shard 1.0: a -> d \(done\) \(node a was down for 60.\d s\)$/),
  )
  expect(later).toContain('replica of shard 1.0: c -> e (done) (its shard gets spread better by zone, host)')
  expect(rig.violations()).toEqual([])
})

it('says why a shard is not repaired: no node is free, or it has stopped', async () => {
  const { rig, server } = await opened('a@z1 b@z2 c@z3')
  await using _ = rig
  rig.node('c').kill()
  await rig.pass(NODE_WAIT_MS + 3000)
  expect(await told(server, 'shard')).toContain('replicas: no other node can take one: add a node')
  expect(await told(server, 'c')).toContain('state: down, in zone z3')
  await rig.join('d@z1 e@z2')
  rig.node('b').kill()
  await rig.pass(NODE_WAIT_MS + REGION_TIMING.slowStartEveryMs + 3000)
  const shard = await told(server, 'shard')
  expect(shard).toContain(`writes: none, and no repair: ${STOPPED_ADVICE}`)
  expect(shard.join()).not.toContain('move to other nodes')
  expect(missingReplicas(server.view, rig.ranges)).toMatchObject([{ there: 1, shards: 6, stopped: 6 }])
})

it('does not know a shard that no page has', async () => {
  const { rig, server } = await opened('a@z1 b@z2 c@z3')
  await using _ = rig
  const asked = server.controller.acting((term) => term.explain({ shard: shardId(rangeId(9), 9) }))
  await expect(asked).resolves.toBeUndefined()
})
