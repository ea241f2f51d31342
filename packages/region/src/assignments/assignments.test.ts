import { nodeId, rangeId, shardId } from '@meridian/topology'
import { pageSample } from '@meridian/topology/testing'
import { describe, expect, it } from 'vitest'
import type { AssignmentUpdate } from './assignments.ts'
import { RegionLimits } from '../region-timing.ts'
import { Rig } from '../../test/rig.ts'

async function followed(id: string, bounds: readonly string[] = ['m']) {
  const rig = new Rig()
  const server = await rig.server('s1')
  await rig.pass(1000)
  await rig.join('a@z1 b@z2 c@z3')
  await rig.open('1:-', ...bounds)
  const updates: AssignmentUpdate[] = []
  void (async () => {
    for await (const update of server.assignments(nodeId(id), rig.signal)) updates.push(update)
  })()
  await rig.clock.advance(0)
  return { rig, server, updates }
}

describe('assignments', () => {
  it('begin with the whole list; then each change follows with its revision', async () => {
    const { rig, server, updates } = await followed('b')
    await using _ = rig
    const [first] = updates
    expect(first).toMatchObject({ complete: true, removed: [], revision: server.view.revision })
    expect(first?.shards.map((record) => [record.shardId, record.leader, record.leaderAddress])).toEqual([
      ['1.0', 'a', 'a.test:7001'],
      ['1.1', 'b', 'b.test:7001'],
    ])
    updates.length = 0
    void server.controller.handOver(shardId(rangeId(1), 0), nodeId('b'), rig.signal)
    await rig.clock.advance(20)
    expect(updates.flatMap(({ shards }) => shards)).toMatchObject([
      { shardId: '1.0', leader: '', token: { epoch: 2n } },
    ])
    expect(updates.every(({ complete }) => !complete)).toBe(true)
    await rig.pass(3000)
    expect(updates.flatMap(({ shards }) => shards).at(-1)).toMatchObject({ shardId: '1.0', leader: 'b' })
  })

  it('follow a large message with an empty one at once, so that the stream does not keep its records', async () => {
    const { rig, updates } = await followed(
      'b',
      Array.from({ length: 99 }, (_, at) => String(100 + at)),
    )
    await using _ = rig
    expect(updates.map(({ shards }) => shards.length)).toEqual([100, 0])
  })

  it('open at 3,000 a second after a first burst', async () => {
    const { rig, server } = await followed('b')
    await using _ = rig
    await rig.pass(1000)
    let opened = 0
    for (let count = 0; count < 600; count += 1)
      void server
        .assignments(nodeId(`n${count}`), rig.signal)
        .next()
        .then(() => (opened += 1))
    const settled = async (ms: number): Promise<number> => {
      await rig.clock.advance(ms)
      for (let turns = 0; turns < 20; turns += 1) await rig.clock.advance(0)
      return Math.round(opened / 10) * 10
    }
    expect([await settled(0), await settled(100), await settled(100)]).toEqual([150, 450, 600])
  })

  it('are not sent again by another server: it sends the changes that the node has missed, if it has seen them', async () => {
    const { rig, server, updates } = await followed('b')
    await using _ = rig
    const digest = updates.at(-1)?.digest
    const other = await rig.server('s2')
    const resumed = other.assignments(nodeId('b'), rig.signal, digest)
    expect((await resumed.next()).value).toMatchObject({ complete: false, shards: [], digest })
    void server.controller.handOver(shardId(rangeId(1), 0), nodeId('b'), rig.signal)
    await rig.pass(3000)
    expect((await resumed.next()).value).toMatchObject({ complete: false, shards: [{ shardId: '1.0', leader: 'b' }] })
    const late = await other.assignments(nodeId('b'), rig.signal, digest).next()
    expect(late.value).toMatchObject({ complete: false, shards: [{ shardId: '1.0', leader: 'b' }] })
    const unaware = await (await rig.server('s3')).assignments(nodeId('b'), rig.signal, digest).next()
    expect(unaware.value).toMatchObject({ complete: true, shards: [{ leader: 'b' }, { leader: 'b' }] })
  })

  it('have the digest that a new server computes, after each kind of change', async () => {
    const { rig, server, updates } = await followed('b')
    await using _ = rig
    const changes = [
      () => void server.controller.handOver(shardId(rangeId(1), 0), nodeId('b'), rig.signal),
      () =>
        rig.others.put('us', pageSample(1, [{ replicas: [nodeId('x')], status: 'leaderless' }], { role: 'standby' })),
      () => rig.others.drop('us', rangeId(1)),
      () => rig.ranges.set('1:-m#2', '2:m-#2'),
      () => rig.ranges.set('1:-m#2', '2:m-@us#3'),
    ]
    for (const [at, change] of changes.entries()) {
      const before = updates.at(-1)?.digest
      change()
      await rig.pass(5000)
      const fresh = await (await rig.server(`new${at}`)).assignments(nodeId('b'), rig.signal).next()
      expect(updates.at(-1)?.digest, `change ${at}`).toBe(fresh.value?.digest)
      expect(updates.at(-1)?.digest, `change ${at}`).not.toBe(before)
    }
  })

  it('report the revision from time to time when nothing changes, because nodes have to prove it (R6)', async () => {
    const { rig, server, updates } = await followed('b')
    await using _ = rig
    updates.length = 0
    const before = server.view.revision
    await rig.pass(10_000)
    expect(server.view.revision - before).toBeGreaterThanOrEqual(10n)
    // Not one message per revision: with thousands of nodes, that alone would keep a server busy.
    expect(updates.length).toBeGreaterThanOrEqual(3)
    expect(updates.length).toBeLessThanOrEqual(5)
    expect(updates.flatMap(({ shards }) => shards)).toEqual([])
    const revisions = updates.map(({ revision }) => revision)
    expect(revisions).toEqual(revisions.toSorted((x, y) => (x < y ? -1 : 1)))
  })

  it('are sent only to the nodes that a change concerns', async () => {
    await using rig = new Rig()
    const server = await rig.server('s1')
    await rig.pass(1000)
    await rig.join(Array.from({ length: 30 }, (_, place) => `n${place}@z${place % 3}`).join(' '))
    const { shards } = await rig.open('1:-', 'm')
    const [first] = shards
    if (first === undefined) throw new Error('no shard')
    const told: string[] = []
    for (const id of rig.nodes.keys()) {
      void (async () => {
        for await (const update of server.assignments(nodeId(id), rig.signal)) if (!update.complete) told.push(id)
      })()
    }
    await rig.clock.advance(0)
    const handedOver = server.controller.handOver(first.shardId, first.replicas[1], rig.signal)
    await rig.clock.advance(20)
    expect(told.toSorted()).toEqual(first.replicas.toSorted())
    await rig.pass(3000)
    await handedOver
  })

  it('list the shards that were moved to another region', async () => {
    const { rig, updates } = await followed('c')
    await using _ = rig
    updates.length = 0
    rig.ranges.set('1:-@us#2')
    await rig.pass(1000)
    expect(updates.flatMap(({ removed }) => removed)).toEqual(['1.0', '1.1'])
  })

  it('keep all shards when a range is split', async () => {
    const { rig, updates } = await followed('c')
    await using _ = rig
    updates.length = 0
    rig.ranges.set('1:-m#2', '2:m-#2')
    await rig.pass(1000)
    expect(updates.flatMap(({ removed }) => removed)).toEqual([])
    expect(updates.flatMap(({ shards }) => shards).map((each) => [each.shardId, each.rangeId])).toEqual([
      ['1.0', 1],
      ['1.1', 2],
    ])
  })

  it('are sent in messages of limited size; only the last one has the revision', async () => {
    await using rig = new Rig()
    const server = await rig.server('s1')
    await rig.pass(1000)
    await rig.join('a@z1 b@z2 c@z3')
    const count = RegionLimits.assignmentShardsMax + 3
    for (let page = 0; page * 500 < count; page += 1) {
      const start = page === 0 ? '' : String(page).padStart(3, '0')
      const end = page * 500 + 500 < count ? String(page + 1).padStart(3, '0') : ''
      const bounds = Array.from(
        { length: 499 },
        (_, n) => `${String(page).padStart(3, '0')}/${String(n).padStart(3, '0')}`,
      )
      await rig.open(`${page + 1}:${start}-${end}`, ...bounds)
    }
    const messages: AssignmentUpdate[] = []
    for await (const update of server.assignments(nodeId('b'), rig.signal)) {
      messages.push(update)
      if (update.revision > 0n) break
    }
    expect(messages.map(({ complete }) => complete)).toEqual([true, ...messages.slice(1).map(() => false)])
    expect(messages.length).toBe(2)
    expect(messages.every(({ shards }) => shards.length <= RegionLimits.assignmentShardsMax)).toBe(true)
  })
})
