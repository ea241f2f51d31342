import {
  epoch,
  EVERY_KEY,
  generation,
  keyspaceName,
  nodeEpoch,
  nodeId,
  operationId,
  rangeId,
  regionId,
  revision,
  shardId,
  token,
  zoneId,
} from '@meridian/topology'
import type { NodeId, NodeRecord, Page, ReplicaChange, Shard } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { movesAtOnce } from './copies.ts'
import { packedSamples, pageSample, rangeSample } from '@meridian/topology/testing'
import { missingReplicas } from '../node-leases/node-leases.ts'
import { lostNodes } from './lost-nodes.ts'
import { nextStep } from './move-core.ts'
import type { MoveSight } from './move-core.ts'
import { movesToBegin, suspectsOf } from './move-planner.ts'
import { decodeMove, encodeMove } from './move-record.ts'
import type { ReplicaMove } from './move-record.ts'
import { RegionLimits } from '../region-timing.ts'
import type { ShardPosition } from './replica-positions.ts'

const ID = shardId(rangeId(1), 0)
const MOVE: ReplicaMove = {
  operation: operationId('m1'),
  shardId: ID,
  from: nodeId('c'),
  to: nodeId('d'),
  phase: 'joining',
  note: '',
  startedWallMs: 1,
  updatedWallMs: 1,
}

function node(id: string, more: Partial<NodeRecord> = {}): NodeRecord {
  return {
    nodeId: nodeId(id),
    region: regionId('eu'),
    zone: zoneId(`z${id}`),
    address: `${id}.test:7001`,
    capacity: 100,
    nodeEpoch: nodeEpoch(1),
    status: 'up',
    duty: 'serving',
    ...more,
  }
}

/** `abc+d a`, `abd(abc) b`, `abc -`: the replicas with their change, and the leader. The epoch is 2. */
function shard(text: string): Shard {
  const match = /^([a-z]+)(?:\+([a-z])|\(([a-z]+)\))? ([a-z-])$/.exec(text)
  if (match === null) throw new Error(`no shard: ${text}`)
  const [, replicas = '', joins, prior, leader = '-'] = match
  const change: ReplicaChange | undefined =
    joins === undefined
      ? prior === undefined
        ? undefined
        : { kind: 'joint', prior: prior.split('').map(nodeId) }
      : { kind: 'joining', node: nodeId(joins) }
  const facts = { shardId: ID, start: EVERY_KEY.start, epoch: epoch(2), replicas: replicas.split('').map(nodeId) }
  const changing = change === undefined ? facts : { ...facts, change }
  return leader === '-'
    ? { ...changing, status: 'leaderless' }
    : { ...changing, status: 'assigned', leader: nodeId(leader), leaderNodeEpoch: nodeEpoch(1) }
}

const page = (text: string, frozen = false): Page => ({
  ...EVERY_KEY,
  rangeId: rangeId(1),
  keyspace: keyspaceName('k'),
  role: 'owner',
  generation: generation(1),
  freeze: frozen ? { operation: operationId('t1'), revision: 5n as never } : undefined,
  nextOrdinal: 1,
  shards: [shard(text)],
})

/**
 * `a:serving b:9 d:5 c!`: a leads under the token; b and d have these last indexes under the token; c installs a
 * snapshot. The leader has committed 9.
 */
function positions(text: string): Map<NodeId, ShardPosition> {
  return new Map(
    text
      .split(' ')
      .filter(Boolean)
      .map((each) => {
        const [, id = '', rest = ''] = /^([a-z])(.*)$/.exec(each) ?? []
        const what = rest.slice(1)
        const role = what === 'serving' || what === 'sealing' ? what : 'follower'
        const old = what.startsWith('old')
        const lastIndex = role === 'follower' ? Number(old ? 9 : what || 9) : 9
        const position: ShardPosition = {
          shardId: ID,
          promised: token(1, old ? 1 : 2),
          lastIndex,
          lastToken: token(1, old ? 1 : 2),
          commitIndex: 9,
          installing: rest === '!',
          role,
        }
        return [nodeId(id), position]
      }),
  )
}

function step(text: string, said: string, more: Partial<MoveSight> & { frozen?: boolean } = {}) {
  const owner = page(text, more.frozen)
  const [only] = owner.shards
  if (only === undefined) throw new Error('one shard')
  const { kind, ...rest } = nextStep({
    move: MOVE,
    found: { page: owner, shard: only },
    nodes: ['a', 'b', 'c', 'd'].map((id) => node(id)),
    positions: positions(said),
    stalledMs: 0,
    deadlineMs: 30_000,
    ...more,
  })
  return 'note' in rest && rest.note !== '' ? `${kind}: ${rest.note}` : kind
}

describe('the next step of a move', () => {
  it.each([
    ['abc+d a', 'a:serving b:9 d:9', 'join'],
    ['abc+d a', 'a:serving b:9 c:9 d:12', 'join'],
    ['abc+d a', 'a:serving d:9', 'join'],
    ['abc+d a', 'a:serving b:9 d:8', 'wait: node d has not caught up'],
    ['abc+d a', 'a:serving b:9 d:old', 'wait: node d has not caught up'],
    ['abc+d a', 'a:serving b:9 d!', 'wait: node d has not caught up'],
    ['abc+d a', 'a:serving b:9', 'wait: node d has not caught up'],
    ['abc+d a', 'a:sealing b:9 d:9', 'wait: the leader, a, does not serve yet'],
    ['abc+d a', 'b:9 d:9', 'wait: the leader, a, does not answer'],
    ['abc+d -', 'b:9 d:9', 'wait: the shard has no leader'],
    ['abc+d c', 'c:serving b:9 d:9', 'hand-over'],
    ['c+d c', 'c:serving d:9', 'add'],
    ['cd(c) c', 'c:serving d:9', 'added'],
    ['cd c', 'c:serving d:9', 'hand-over'],
    ['cd d', 'd:serving c:9', 'join'],
    ['abd(abc) a', 'a:serving b:9 c:9 d:9', 'finish'],
    ['abd(abc) a', 'a:serving d:9', 'finish'],
    ['abd(abc) a', 'a:serving c:9', 'wait: only a of the new replicas are in sync'],
    ['abd(abc) a', 'a:sealing b:9 d:9', 'wait: the leader, a, does not serve yet'],
    ['abd(abc) -', 'b:9 d:9', 'wait: the shard has no leader'],
    ['abd a', '', 'close'],
    ['abc a', '', 'close: node d does not join the shard any more'],
    ['abc+e a', '', 'close: node d does not join the shard any more'],
  ])('for %s with the reports %j is %s', (text, said, expected) => {
    expect(step(text, said)).toBe(expected)
  })

  it('is to abort after the deadline, but not while both replica sets count or the range is frozen', () => {
    const late = { stalledMs: 30_000 }
    expect(step('abc+d a', 'a:serving b:9', late)).toBe('abort: no progress for 30 s: node d has not caught up')
    expect(step('abc+d c', 'c:serving b:9 d:9', late)).toBe('abort: no progress for 30 s: node c goes on leading it')
    expect(step('abc+d -', '', late)).toBe('abort: no progress for 30 s: the shard has no leader')
    expect(step('abd(abc) a', '', late)).toBe('wait: the leader, a, does not answer')
    expect(step('abc+d a', '', { ...late, frozen: true })).toBe('wait: the range is frozen by t1')
    expect(step('abd(abc) a', 'a:serving b:9 d:9', { frozen: true })).toBe('wait: the range is frozen by t1')
  })

  it('never hands the leadership over to a drained node', () => {
    const nodes = [node('a', { duty: 'draining' }), node('b', { duty: 'draining' }), node('c'), node('d')]
    expect(step('abc+d c', 'c:serving a:9 b:9 d:9', { nodes })).toBe('wait: node c leads it and nobody else could')
  })

  it('waits while the target is down, and ends the move if the region does not own the shard any more', () => {
    const nodes = [node('a'), node('d', { status: 'down' })]
    expect(step('abc+d a', 'a:serving b:9 d:9', { nodes })).toBe('wait: node d is down')
    expect(step('abc+d a', '', { found: undefined })).toBe('close: this region does not own the shard any more')
  })
})

describe('the choice of replicas to move', () => {
  const world = (nodes: NodeRecord[], moves: ReplicaMove[] = []) => ({
    pages: [page('abc a')],
    nodes,
    lost: lostNodes({
      nodes,
      load: { get: () => ({ replicas: 1, leaders: 0 }) },
      wallMs: 1_000_000,
      replaceAfterMs: 600_000,
      isBraked: false,
    }),
    moves,
    wanted: () => 3,
    load: new Map(),
    wallMs: 1_000_000,
  })

  it('takes the replicas of nodes that are leaving or decommissioned', () => {
    const all = ['a', 'b', 'd'].map((id) => node(id))
    expect(movesToBegin(world([...all, node('c')]))).toEqual([])
    expect(movesToBegin(world([...all, node('c', { duty: 'draining' })]))).toEqual([])
    const planned = [{ shardId: ID, from: 'c', to: 'd', why: 'leave.' }]
    expect(movesToBegin(world([...all, node('c', { duty: 'leaving' })]))).toEqual(planned)
    expect(movesToBegin(world([...all, node('c', { duty: 'decommissioned', status: 'down' })]))).toEqual(planned)
  })

  it.each([
    ['abx a', 'abc a', 'c'],
    ['acx a', 'abx a', 'c'],
    ['abc -', 'abx a', 'x'],
    ['acd a', 'abx a', 'x'],
    ['abef a', 'abcd a', ''],
    ['abx a', 'abce a', 'c'],
  ])('of %s and %s, begins with the one that can lose the fewest more nodes and still works', (one, other, from) => {
    const up = ['a', 'b', 'e', 'f', 'g'].map((id) => node(id))
    const down = ['c', 'd'].map((id) => node(id, { status: 'down', downSinceMs: 0 }))
    const sight = world([...up, ...down, node('x', { duty: 'leaving' })])
    const pages = [pageSample(1, [one, other].map(shard))]
    const moves = Array.from({ length: movesAtOnce(sight.nodes) - 1 }, () => MOVE)
    expect(movesToBegin({ ...sight, pages, moves, wanted: () => 4 }).map((move) => move.from)).toEqual(
      from === '' ? [] : [from],
    )
  })

  it.each(['abc a', 'abcef a'])('of many shards such as %s, unpacks only as many as may move', (text) => {
    const nodes = ['a', 'b', 'd', 'e', 'f'].map((id) => node(id)).concat(node('c', { status: 'down', downSinceMs: 0 }))
    const { pages, unpacked } = packedSamples(8, Array<Shard>(movesAtOnce(nodes)).fill(shard(text)))
    expect(movesToBegin({ ...world(nodes), pages, wanted: () => text.length - 2 })).not.toEqual([])
    expect(unpacked()).toBe(1)
  })

  it('finds a more urgent shard behind many others', () => {
    const down = ['c', 'd'].map((id) => node(id, { status: 'down', downSinceMs: 0 }))
    const nodes = ['a', 'b', 'e', 'f', 'g'].map((id) => node(id)).concat(down)
    const { pages } = packedSamples(3, Array<Shard>(movesAtOnce(nodes)).fill(shard('abcef a')))
    const sight = { ...world(nodes), pages: [...pages, pageSample(4, [shard('abcde a')])], wanted: () => 5 }
    expect(movesToBegin(sight)[0]?.shardId).toBe('4.0')
  })

  it.each([
    ['abc a', 4, 'd+ d'],
    ['abc a', 2, 'c- a'],
    ['abc c', 1, 'b- c'],
    ['abx x', 2, 'x- a'],
    ['abx a', 4, 'x- c'],
    ['abc -', 4, ''],
    ['abc+d a', 4, ''],
  ])('of %s, when %i replicas are wanted, begins %s', (text, count, expected) => {
    const nodes = ['a', 'b', 'c', 'd'].map((id) => node(id)).concat(node('x', { duty: 'leaving' }))
    const [planned] = movesToBegin({ ...world(nodes), pages: [page(text)], wanted: () => count })
    const { from, to } = planned ?? {}
    expect(planned === undefined ? '' : `${from}${from === to ? '+' : '-'} ${to}`).toBe(expected)
  })

  it('keeps to the budgets of each link and node, and counts the copies that run', () => {
    const sight = { ...world(['a', 'b', 'c', 'd'].map((id) => node(id))), wanted: () => 4 }
    const begun = (leaders: string, running: readonly string[] = []): number => {
      const shards = Array.from({ length: 30 }, (_, at) => shard(`abc ${leaders[at % leaders.length]}`))
      const copying = running.map(shard).filter((each) => each.status === 'assigned')
      return movesToBegin({ ...sight, pages: [pageSample(1, shards)], copying }).length
    }
    expect([begun('a'), begun('abc')]).toEqual([RegionLimits.copiesPerLinkMax, RegionLimits.copiesPerNodeMax])
    expect(begun('a', ['abc+d a'])).toBe(RegionLimits.copiesPerLinkMax - 1)
    expect(begun('a', Array<string>(RegionLimits.copiesPerNodeMax).fill('abc+e a'))).toBe(0)
  })

  it.each([
    [3, 16],
    [20, 80],
    [1000, 256],
  ])('with %i nodes, begins %i moves at once', (count, moves) => {
    const nodes = Array.from({ length: count }, (_, at) => node(at < 3 ? 'abc'.charAt(at) : `n${at}`))
    const pages = [pageSample(1, Array<Shard>(300).fill(shard('abc a')))]
    expect(movesToBegin({ ...world(nodes), pages, wanted: () => 2 })).toHaveLength(moves)
  })

  it('removes no second replica while the first removal goes on', () => {
    const nodes = ['a', 'b', 'c'].map((id) => node(id))
    const sight = { ...world(nodes, [{ ...MOVE, from: nodeId('c'), to: nodeId('a') }]), wanted: () => 1 }
    expect(movesToBegin(sight)).toEqual([])
  })

  it('is empty while enough moves run, the shard has no leader, or no node can take the replica', () => {
    const leaving = ['a', 'b', 'd'].map((id) => node(id)).concat(node('c', { duty: 'leaving' }))
    const under = Array.from({ length: RegionLimits.movesMax }, () => MOVE)
    expect(movesToBegin(world(leaving, under))).toEqual([])
    expect(movesToBegin({ ...world(leaving), pages: [page('abc -')] })).toEqual([])
    expect(movesToBegin({ ...world(leaving), pages: [page('abc+d a')] })).toEqual([])
    const failed = [1, 2].map((at): ReplicaMove => ({
      ...MOVE,
      phase: 'aborted',
      startedWallMs: 998_999 + at,
      updatedWallMs: 999_000 + at,
    }))
    // One outage of the target has failed both.
    expect([
      ...suspectsOf(
        failed.map((move) => ({ ...move, startedWallMs: 999_000 })),
        1_000_000,
      ),
    ]).toEqual([])
    expect([...suspectsOf(failed, 1_000_000)]).toEqual(['d'])
    expect(movesToBegin(world(leaving, failed))).toEqual([])
    expect([...suspectsOf(failed, 999_002 + RegionLimits.suspectMs)]).toEqual([])
  })
})

it('the record of a move is read as it was written', () => {
  expect(decodeMove(encodeMove({ ...MOVE, note: 'why "not"' }))).toEqual({ ...MOVE, note: 'why "not"' })
  expect(() => encodeMove({ ...MOVE, updatedWallMs: 1.5 })).toThrow(/is invalid/)
  expect(() => decodeMove(Buffer.from('{}'))).toThrow(/cannot be read/)
})

it('a shard without a quorum is counted as stopped, although it has as many replicas as are wanted', () => {
  const [page] = packedSamples(1, [shard('ac(ab) a'), shard('ac a')]).pages
  if (page === undefined) throw new Error('no page')
  const view = {
    pages: new Map([[page.rangeId, { page, modRevision: revision(1) }]]),
    nodeRecords: () => [node('a'), node('b', { status: 'down' }), node('c')],
  }
  const ranges = { get: () => rangeSample(page.rangeId, { replicas: 2 }) }
  expect(missingReplicas(view, ranges)).toMatchObject([{ wanted: 2, there: 2, shards: 1, stopped: 1 }])
})
