import { silentLogger } from '@meridian/loop'
import { copyingShards, copyProgress } from './copies.ts'
import { PositionSurvey } from './position-survey.ts'
import { movesOf } from './move-driver.ts'
import {
  generation as generationOf,
  keyOfText,
  nodeEpoch,
  nodeId,
  operationId,
  rangeId,
  shardId,
  token,
} from '@meridian/topology'
import type { OperationId } from '@meridian/topology'
import { describe, expect, it, vi } from 'vitest'
import { missingReplicas, nodeStatuses } from '../node-leases/node-leases.ts'
import { REGION_TIMING, RegionLimits } from '../region-timing.ts'
import { NODE_WAIT_MS, Rig } from '../../test/rig.ts'
import { range } from '../../test/rig-ranges.ts'
import type { RigServer } from '../../test/rig.ts'

const SHARD = shardId(rangeId(1), 0)

async function opened(nodes = 'a@z1 b@z2 c@z3 d@z1', replaceAfterMs = REGION_TIMING.replaceAfterMs) {
  const rig = new Rig({ ...REGION_TIMING, replaceAfterMs, balanceAfterMs: Infinity })
  const server = await rig.server('s1')
  await rig.pass(1000)
  await rig.join(nodes.split(' ').slice(0, 3).join(' '))
  await rig.open('1:-@eu/us', 'm')
  const rest = nodes.split(' ').slice(3).join(' ')
  if (rest !== '') await rig.join(rest)
  await rig.pass(3000)
  const move = (operation: string, from: string, to?: string, id = SHARD) =>
    server.moveReplica(
      {
        operation: operationId(operation),
        shardId: id,
        from: nodeId(from),
        to: to === undefined ? undefined : nodeId(to),
      },
      rig.signal,
    )
  return { rig, server, move }
}

/** `abd(abc) a e2`: replicas, previous replicas, leader, epoch. */
function shardText(server: RigServer, id = SHARD): string {
  const shard = server.view.shard(id)?.shard
  if (shard === undefined) return 'none'
  const { change } = shard
  const changing =
    change === undefined ? '' : change.kind === 'joining' ? `+${change.node}` : `(${change.prior.join('')})`
  return `${shard.replicas.join('')}${changing} ${shard.status === 'assigned' ? shard.leader : '-'} e${shard.epoch}`
}

const moveOf = (server: RigServer, operation: string) => server.view.moves.get(operation as OperationId)?.move

describe('moving a replica (R18)', () => {
  it('moves the only replica of a shard', async () => {
    const { rig, server, move } = await opened()
    await using _ = rig
    rig.ranges.want(rangeId(1), { replicas: 1 })
    await rig.pass(10_000)
    expect(shardText(server)).toMatch(/^a a /)
    await move('m1', 'a', 'd')
    await rig.pass(10_000)
    expect(shardText(server)).toMatch(/^d d /)
    expect(moveOf(server, 'm1')?.phase).toBe('done')
    expect(rig.violations()).toEqual([])
  })

  it('takes surplus replicas from different nodes', async () => {
    const { rig, server } = await opened('a@z1 b@z2 c@z3')
    await using _ = rig
    rig.ranges.want(rangeId(1), { replicas: 2 })
    await rig.pass(10_000)
    expect(new Set(movesOf(server.view).map(({ from }) => from)).size).toBe(2)
  })

  it('adds a learner, then counts both replica sets, then only the new set', async () => {
    const { rig, server, move } = await opened()
    await using _ = rig
    expect(shardText(server)).toBe('abc a e1')
    await expect(move('m1', 'c', 'd')).resolves.toMatchObject({ phase: 'joining', from: 'c', to: 'd' })
    expect(shardText(server)).toBe('abc+d a e1')
    await rig.clock.advance(0)
    expect(rig.node('a').held.get('1.0')?.learners).toEqual([{ nodeId: 'd', address: 'd.test:7001' }])
    expect(rig.node('d').held.get('1.0')).toMatchObject({ leader: 'a' })
    await rig.pass(1100)
    expect(shardText(server)).toBe('abd(abc) a e2')
    expect(
      rig
        .node('a')
        .held.get('1.0')
        ?.prior.map(({ nodeId: id }) => id),
    ).toEqual(['a', 'b', 'c'])
    await rig.pass(1100)
    expect(shardText(server)).toBe('abd a e3')
    expect(moveOf(server, 'm1')).toMatchObject({ phase: 'done', note: '' })
    expect(rig.node('c').held.has('1.0')).toBe(false)
    expect(rig.positions.served).toContain('1.0 g1.e2')
    expect(rig.violations()).toEqual([])
  })

  it('starts one move, however often it is requested', async () => {
    const { rig, server, move } = await opened()
    await using _ = rig
    await move('m1', 'c')
    await expect(move('m1', 'c')).resolves.toMatchObject({ operation: 'm1', to: 'd' })
    await rig.pass(2000)
    await expect(move('m1', 'c', 'd')).resolves.toMatchObject({ phase: 'done' })
    await expect(move('m1', 'b', 'd')).rejects.toMatchObject({ code: 'OPERATION_REUSED' })
    expect(shardText(server)).toBe('abd a e3')
  })

  it('first hands the leadership over if the leading node gives its replica away', async () => {
    const { rig, server, move } = await opened()
    await using _ = rig
    await move('m1', 'a', 'd')
    await rig.pass(6000)
    expect(shardText(server)).toMatch(/^dbc [bc] e\d+$/)
    expect(moveOf(server, 'm1')?.phase).toBe('done')
    expect(rig.violations()).toEqual([])
  })

  it('is undone if the new replica does not catch up; after two failures the target is avoided', async () => {
    const { rig, server, move } = await opened('a@z1 b@z2 c@z3 d@z1 e@z2')
    await using _ = rig
    rig.positions.stuck.add('d')
    for (const operation of ['m1', 'm2']) {
      await move(operation, 'c', 'd')
      await rig.pass(REGION_TIMING.moveDeadlineMs - 2000)
      expect(shardText(server)).toBe('abc+d a e1')
      await rig.pass(4000)
      expect(shardText(server)).toBe('abc a e1')
      expect(moveOf(server, operation)).toMatchObject({ phase: 'aborted', note: expect.stringContaining('caught up') })
    }
    await expect(move('m3', 'c', 'd')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await expect(move('m3', 'c')).resolves.toMatchObject({ to: 'e' })
    for (let ms = 0; ms <= RegionLimits.suspectMs; ms += 1000) await rig.clock.advance(1000)
    await expect(move('m4', 'b', 'd')).resolves.toMatchObject({ to: 'd' })
    expect(rig.violations()).toEqual([])
  })

  it('goes on for as long as a large state is being fetched, and tells how far it is', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    const { positions, clock } = rig
    const { view } = server
    positions.stuck.add('d')
    rig.ranges.want(rangeId(1), { replicas: 4 })
    for (const copied of [0.2, 0.3, 0.4]) {
      positions.copied = copied
      await rig.pass(REGION_TIMING.moveDeadlineMs / 2)
    }
    const survey = new PositionSurvey({ view, positions, clock, log: silentLogger })
    const progress = await copyProgress(copyingShards(view), survey, rig.signal)
    expect(missingReplicas(view, rig.ranges, progress)).toMatchObject([{ copying: 2, copied: [0.4, 0.4] }])
    expect(movesOf(view).map(({ phase }) => phase)).toEqual(['joining', 'joining'])
  })

  it('never lets the new set count before it holds all committed entries (I40)', async () => {
    const { rig, server, move } = await opened()
    await using _ = rig
    rig.node('b').kill()
    rig.node('c').kill()
    await rig.pass(500)
    await move('m1', 'c', 'd')
    await rig.pass(3000)
    // a alone has no quorum. So it does not serve, and d is not fed.
    expect(shardText(server)).toMatch(/^abc\+d/)
  })

  it('can be aborted until both sets count; after that it is always completed', async () => {
    const { rig, server, move } = await opened()
    await using _ = rig
    await move('m1', 'c', 'd')
    await server.controller.acting(({ moves }) => moves.abort(operationId('m1'), rig.signal))
    expect(shardText(server)).toBe('abc a e1')
    expect(moveOf(server, 'm1')).toMatchObject({ phase: 'aborted' })
    await move('m2', 'c', 'd')
    await rig.pass(1100)
    expect(shardText(server)).toBe('abd(abc) a e2')
    await expect(
      server.controller.acting(({ moves }) => moves.abort(operationId('m2'), rig.signal)),
    ).rejects.toMatchObject({
      code: 'RANGE_BUSY',
    })
    const other = await rig.server('s2')
    rig.node('a').kill()
    await server.stop()
    await rig.pass(3 * NODE_WAIT_MS)
    expect(shardText(other)).toMatch(/^abd [bd] e\d+$/)
    expect(moveOf(other, 'm2')?.phase).toBe('done')
    expect(rig.violations()).toEqual([])
  })

  it('goes on for each part of a shard that is cut while both sets count', async () => {
    const { rig, server, move } = await opened()
    await using _ = rig
    await move('m1', 'c', 'd')
    await rig.pass(1100)
    expect(shardText(server)).toBe('abd(abc) a e2')
    rig.ranges.set('1:-g@eu/us#2', '2:g-@eu/us#2')
    await rig.clock.advance(0)
    const parts = [shardId(rangeId(2), 1), shardId(rangeId(2), 0)]
    expect(parts.map((id) => shardText(server, id))).toEqual(['abd(abc) a e1', 'abd(abc) a e1'])
    await rig.pass(5000)
    expect(parts.map((id) => shardText(server, id))).toEqual(['abd a e2', 'abd a e2'])
    expect(movesOf(server.view).map(({ phase }) => phase)).toEqual(['aborted', 'done', 'done'])
    expect(rig.violations()).toEqual([])
  })

  it('waits while the range is frozen, and ends when the range leaves the region', async () => {
    const { rig, server, move } = await opened()
    await using _ = rig
    rig.positions.stuck.add('d')
    await move('m1', 'c', 'd')
    rig.ranges.set('1:-@eu/us=!t1')
    await rig.pass(1000)
    rig.positions.stuck.clear()
    await rig.pass(2 * REGION_TIMING.moveDeadlineMs)
    expect(shardText(server)).toBe('abc+d a e2')
    rig.ranges.set('1:-@us/eu#2')
    await rig.pass(2000)
    expect(shardText(server)).toBe('abc - e1')
    expect(moveOf(server, 'm1')).toMatchObject({
      phase: 'aborted',
      note: expect.stringContaining('does not own'),
      withdrawn: true,
    })
  })

  it.each([
    ['m1', 'x', 'd', '1.0', 'INVALID_ARGUMENT'],
    ['m1', 'a', 'b', '1.0', 'INVALID_ARGUMENT'],
    ['m1', 'a', 'x', '1.0', 'NODE_UNKNOWN'],
    ['m1', 'a', 'd', '1.9', 'SHARD_UNKNOWN'],
  ])('%s from %s to %s of %s is refused with %s', async (operation, from, to, id, code) => {
    const { rig, move } = await opened()
    await using _ = rig
    await expect(move(operation, from, to, id as typeof SHARD)).rejects.toMatchObject({ code })
  })
})

describe('the data that a moved replica leaves (R23)', () => {
  const release = async (server: RigServer, node: string, rig: Rig) =>
    (
      await server.controller.acting(({ moves }) =>
        moves.release(
          { node: nodeId(node), shards: [SHARD, shardId(rangeId(9), 9)], keys: [keyOfText('a')], left: [] },
          rig.signal,
        ),
      )
    ).map(({ shardId: id, generation }) => `${id} g${generation}`)

  it('may be deleted once the other nodes have the shard without it', async () => {
    const { rig, server, move } = await opened()
    await using _ = rig
    await rig.pass(1000)
    // The first question after a change only makes the leader of the rig serve.
    await release(server, 'd', rig)
    expect(await release(server, 'd', rig)).toEqual(['1.0 g1'])
    expect(await release(server, 'c', rig)).toEqual([])
    await move('m1', 'c', 'd')
    expect([await release(server, 'c', rig), await release(server, 'd', rig)]).toEqual([[], []])
    await rig.pass(1100)
    expect(shardText(server)).toBe('abd(abc) a e2')
    expect([await release(server, 'c', rig), await release(server, 'd', rig)]).toEqual([[], []])
    await rig.pass(1100)
    await release(server, 'c', rig)
    expect([await release(server, 'c', rig), await release(server, 'd', rig)]).toEqual([['1.0 g1'], []])
  })

  it.each([
    ['a cut', { losslessFrom: generationOf(1), losslessTo: generationOf(3) }, true],
    ['a takeover and a cut', { losslessFrom: generationOf(2), losslessTo: generationOf(3) }, false],
    ['a cut and a takeover', { losslessFrom: generationOf(1), losslessTo: generationOf(2) }, false],
  ])('after %s', async (_, lossless, isReleased) => {
    const { rig, server } = await opened()
    await using _rig = rig
    rig.ranges.set('1:-c#3', '2:c-#3')
    rig.ranges.want(rangeId(1), { losslessFrom: generationOf(1), losslessTo: generationOf(3) })
    rig.ranges.want(rangeId(2), lossless)
    await rig.pass(3000)
    const left = [{ ...range('1:-m'), shardId: SHARD }]
    const ask = (node: string) =>
      server.controller.acting(({ moves }) =>
        moves.release({ node: nodeId(node), shards: [SHARD], keys: [], left }, rig.signal),
      )
    // The leaders of the parts do not serve yet.
    expect(await ask('d')).toEqual([])
    expect(await ask('d')).toMatchObject(isReleased ? [{ shardId: SHARD, generation: 1n, parts: [] }] : [])
    expect(await ask('c')).toMatchObject(isReleased ? [{ parts: ['2.1', '2.0'] }] : [])
  })

  it.each([1, 7])(
    'may be deleted once another region serves the shard in range %i, unless this node has a standby copy',
    async (id) => {
      const { rig, server } = await opened()
      await using _ = rig
      const page = server.view.pages.get(rangeId(1))?.page
      if (page === undefined) throw new Error('no page')
      const shards = page.shards.map((shard) => ({ ...shard, replicas: [nodeId('u')], leader: nodeId('u') }))
      const leaderIs = (role: 'serving' | 'sealing') => {
        const log = { lastIndex: 1, commitIndex: 1, lastToken: token(2, 1), installing: false }
        vi.spyOn(rig.positions, 'positions').mockResolvedValue([
          { ...log, shardId: SHARD, promised: token(2, 1), role },
        ])
      }
      rig.ranges.set(`${id}:-@us/eu#2`)
      rig.others.put('us', { ...page, rangeId: rangeId(id), generation: generationOf(2), shards })
      await rig.pass(1000)
      leaderIs('serving')
      expect([await release(server, 'c', rig), await release(server, 'd', rig)]).toEqual([[], ['1.0 g2']])
      rig.ranges.set(`${id}:-@us#2`)
      await rig.pass(REGION_TIMING.unfollowGraceMs + 3000)
      expect(await release(server, 'c', rig)).toEqual(['1.0 g2'])
      leaderIs('sealing')
      expect(await release(server, 'c', rig)).toEqual([])
    },
  )

  it.each<[string, (rig: Rig) => void]>([
    ['the others have no write quorum', (rig) => ['b', 'c'].forEach((id) => rig.node(id).kill())],
    ['the shard has no leader', (rig) => ['a', 'b', 'c'].forEach((id) => rig.node(id).kill())],
    ['another region owns the range', (rig) => rig.ranges.set('1:-@us/eu#2')],
  ])('stays while %s', async (_, spoil) => {
    const { rig, server } = await opened()
    await using _rig = rig
    await release(server, 'd', rig)
    expect(await release(server, 'd', rig)).toEqual(['1.0 g1'])
    spoil(rig)
    expect(await release(server, 'd', rig)).toEqual([])
    await rig.pass(2 * NODE_WAIT_MS)
    expect(await release(server, 'd', rig)).toEqual([])
  })
})

describe('a node that is down (R22)', () => {
  const AFTER_MS = 60_000
  const SECOND = shardId(rangeId(1), 1)

  it('loses its replicas after a while, also if the controller changes meanwhile', async () => {
    const { rig, server } = await opened(undefined, AFTER_MS)
    await using _ = rig
    rig.node('c').kill()
    await rig.pass(AFTER_MS / 2)
    expect(missingReplicas(server.view, rig.ranges)).toEqual([
      { role: 'owner', wanted: 3, there: 2, shards: 2, stopped: 0, copying: 0 },
    ])
    const [down] = server.controller.health()?.down ?? []
    expect(down).toMatchObject({ nodeId: 'c', held: 2 })
    // It was declared dead after about 6 s.
    expect(down?.replacedInMs).toBeGreaterThan(AFTER_MS / 2)
    expect(down?.replacedInMs).toBeLessThan(AFTER_MS / 2 + NODE_WAIT_MS + 3000)
    const other = await rig.server('s2')
    await rig.pass(2000)
    await server.stop()
    await rig.pass(AFTER_MS / 2 - 2000)
    expect(shardText(other)).toMatch(/^abc /)
    await rig.pass(NODE_WAIT_MS + 5000)
    expect([shardText(other), shardText(other, SECOND)]).toEqual([
      expect.stringMatching(/^abd /),
      expect.stringMatching(/^abd /),
    ])
    expect(other.view.nodes.get(nodeId('c'))?.node).toMatchObject({ status: 'down', duty: 'serving' })
    expect([missingReplicas(other.view, rig.ranges), other.controller.health()?.down]).toEqual([[], []])
    expect(rig.violations()).toEqual([])
  })

  it('gets the whole wait again after its region has stood still', async () => {
    const { rig, server } = await opened(undefined, AFTER_MS)
    await using _ = rig
    rig.node('c').kill()
    await rig.pass(2 * NODE_WAIT_MS)
    await server.stop()
    await rig.pass(2 * AFTER_MS)
    const first = await rig.server('s2')
    const second = await rig.server('s3')
    await rig.pass(AFTER_MS / 2)
    expect([shardText(first), movesOf(first.view)]).toEqual([expect.stringMatching(/^abc /), []])
    // The next controller has not seen the stop, and goes on with the new time.
    await (first.controller.isController ? first : second).stop()
    const left = await rig.server('s4')
    await rig.pass(AFTER_MS / 3)
    expect(shardText(left)).toMatch(/^abc /)
    await rig.pass(AFTER_MS / 3)
    expect(shardText(left)).toMatch(/^abd /)
    expect(rig.violations()).toEqual([])
  })

  it('keeps them if it returns in time, and later gets others', async () => {
    const { rig, server } = await opened(undefined, AFTER_MS)
    await using _ = rig
    for (let times = 0; times < 3; times += 1) {
      rig.node('c').kill()
      await rig.pass(AFTER_MS / 2)
      rig.node('c').paused = false
      await rig.node('c').register(server, rig.signal)
      await rig.pass(5000)
    }
    expect(server.view.nodes.get(nodeId('c'))?.node.downSinceMs).toBeUndefined()
    expect(movesOf(server.view)).toEqual([])
    expect(shardText(server)).toMatch(/^abc /)
  })

  it('loses them at once if it comes back with an empty disk', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    const node = rig.node('c')
    const { epoch } = node
    node.kill()
    await rig.pass(2 * NODE_WAIT_MS)
    node.epoch = nodeEpoch(0)
    await expect(node.register(server, rig.signal)).rejects.toMatchObject({ code: 'NODE_ID_TAKEN' })
    await rig.pass(4000)
    expect(shardText(server)).toMatch(/^abd /)
    expect(nodeStatuses(server.view).map(({ refusal }) => refusal)).toEqual([
      undefined,
      undefined,
      'empty-disk',
      undefined,
    ])
    // Its disk was only not mounted.
    node.epoch = epoch
    await node.register(server, rig.signal)
    await rig.pass(100)
    expect(server.view.nodes.get(node.id)?.node).not.toHaveProperty('diskLost')
    expect(rig.violations()).toEqual([])
  })

  it('shows as refused if it comes back with an old copy of its disk, and keeps them', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    const node = rig.node('c')
    const old = node.epoch
    await node.register(server, rig.signal)
    const { epoch } = node
    node.kill()
    await rig.pass(2 * NODE_WAIT_MS)
    const shown = () => nodeStatuses(server.view).find(({ nodeId: id }) => id === 'c')
    expect(shown()).toMatchObject({ status: 'down', refusal: undefined })
    node.epoch = old
    await expect(node.register(server, rig.signal)).rejects.toMatchObject({ code: 'NODE_ID_TAKEN' })
    await rig.pass(4000)
    expect(shown()).toMatchObject({ status: 'down', refusal: 'old-disk', shardsHeld: 2 })
    node.epoch = epoch
    await node.register(server, rig.signal)
    await rig.pass(100)
    expect(shown()).toMatchObject({ status: 'up', refusal: undefined })
  })

  it('keeps them while half of the nodes are down', async () => {
    const { rig, server } = await opened('a@z1 b@z2 c@z3 d@z1', AFTER_MS)
    await using _ = rig
    rig.node('c').kill()
    rig.node('d').kill()
    await rig.pass(2 * AFTER_MS)
    expect(shardText(server)).toMatch(/^abc /)
    await rig.join('e@z3')
    await rig.pass(5000)
    expect(shardText(server)).toMatch(/^abe /)
    expect(rig.violations()).toEqual([])
  })
})

describe('a range that wants another number of replicas (R22)', () => {
  const copies = (server: RigServer): string[] =>
    [0, 1].map((ordinal) => shardText(server, shardId(rangeId(1), ordinal)).split(' ')[0] ?? '')

  it('gets them one by one, and loses them again', async () => {
    const { rig, server } = await opened('a@z1 b@z2 c@z3 d@z1 e@z2')
    await using _ = rig
    rig.ranges.want(rangeId(1), { replicas: 5 })
    expect(missingReplicas(server.view, rig.ranges)).toMatchObject([
      { wanted: 5, there: 3, shards: 2, stopped: 0, copying: 0 },
    ])
    await rig.pass(10_000)
    expect(copies(server).map((nodes) => nodes.split('').toSorted().join(''))).toEqual(['abcde', 'abcde'])
    expect(movesOf(server.view).map(({ phase }) => phase)).toEqual(['done', 'done', 'done', 'done'])
    rig.node('b').kill()
    await rig.pass(2 * NODE_WAIT_MS)
    rig.ranges.want(rangeId(1), { replicas: 3 })
    await rig.pass(10_000)
    expect(copies(server)).toEqual([expect.stringMatching(/^[acde]{3}$/), expect.stringMatching(/^[acde]{3}$/)])
    expect(missingReplicas(server.view, rig.ranges)).toEqual([])
    expect(rig.violations()).toEqual([])
  })

  it('goes on when the controller changes, and waits while no node can take a replica', async () => {
    const { rig, server } = await opened('a@z1 b@z2 c@z3 d@z1')
    await using _ = rig
    const other = await rig.server('s2')
    rig.ranges.want(rangeId(1), { replicas: 5 })
    await rig.pass(600)
    await server.stop()
    await rig.pass(2 * NODE_WAIT_MS)
    expect(copies(other).map(({ length }) => length)).toEqual([4, 4])
    await rig.join('e@z3')
    await rig.pass(5000)
    expect(copies(other).map(({ length }) => length)).toEqual([5, 5])
    expect(rig.violations()).toEqual([])
  })
})

describe('a node that is leaving', () => {
  it('loses its leaderships and replicas, and is decommissioned when it holds nothing', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    await server.setDuty(nodeId('a'), 'leaving', false, rig.signal)
    await rig.pass(10_000)
    expect(shardText(server)).toMatch(/^dbc [bcd] e\d+$/)
    expect(shardText(server, shardId(rangeId(1), 1))).toMatch(/^dbc [bcd] e\d+$/)
    expect(server.view.nodes.get(nodeId('a'))?.node.duty).toBe('decommissioned')
    expect(movesOf(server.view).map(({ phase }) => phase)).toEqual(['done', 'done'])
    expect(rig.violations()).toEqual([])
  })

  it('is also replaced if it was decommissioned by force after its disk was lost', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    rig.node('c').kill()
    await rig.pass(2 * NODE_WAIT_MS)
    await server.setDuty(nodeId('c'), 'decommissioned', true, rig.signal)
    await rig.pass(4000)
    expect(shardText(server)).toMatch(/^abd /)
    expect(shardText(server, shardId(rangeId(1), 1))).toMatch(/^abd /)
    expect(rig.violations()).toEqual([])
  })

  it('the records of its moves are deleted after some time', async () => {
    const { rig, server, move } = await opened()
    await using _ = rig
    await move('m1', 'c', 'd')
    await rig.pass(3000)
    expect(movesOf(server.view)).toHaveLength(1)
    rig.wallAheadMs += RegionLimits.moveKeptMs
    await rig.pass(3000)
    expect(movesOf(server.view)).toEqual([])
  })
})

it('moves of one page share their commits', async () => {
  const { rig, server } = await opened()
  await using _ = rig
  await server.setDuty(nodeId('c'), 'leaving', false, rig.signal)
  await rig.pass(10_000)
  const stored = [...server.view.moves.values()]
  expect(stored.map(({ move }) => move.phase)).toEqual(['done', 'done'])
  expect(new Set(stored.map(({ modRevision }) => modRevision)).size).toBe(1)
})

it('a region of 40 nodes repairs 300 shards of one page in a few quick rounds, each within the limit of a transaction', async () => {
  await using rig = new Rig({ ...REGION_TIMING, balanceAfterMs: Infinity })
  const server = await rig.server('s1')
  await rig.pass(1000)
  await rig.join(Array.from({ length: 40 }, (_, at) => `n${at}@z${at % 3}`).join(' '))
  await rig.open('1:-@eu/us', ...Array.from({ length: 299 }, (_, at) => `k${1000 + at}`))
  await rig.pass(1000)
  rig.ranges.want(rangeId(1), { replicas: 2 })
  await rig.pass(2500)
  const stored = [...server.view.moves.values()]
  expect(stored.filter(({ move }) => move.phase === 'done')).toHaveLength(300)
  const commits = Map.groupBy(stored, ({ modRevision }) => modRevision)
  expect(Math.max(...commits.values().map((steps) => steps.length))).toBe(100)
  expect(rig.violations()).toEqual([])
})
