import {
  EVERY_KEY,
  epoch,
  generation,
  nodeEpoch,
  nodeId,
  rangeId,
  regionId,
  shardId,
  token,
  zoneId,
} from '@meridian/topology'
import type { NodeRecord, Page, Revision } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { describe, expect, it } from 'vitest'
import { initialState, step } from './controller-core.ts'
import type { ControllerEvent, ControllerState } from './controller-core.ts'
import { REGION_TIMING } from '../region-timing.ts'
import { EU, NODE_LEASE_MS, NODE_WAIT_MS } from '../../test/rig.ts'

const nodeWaitMs = NODE_WAIT_MS
const { storeGapMsMax } = REGION_TIMING
const A = nodeId('a')
const NODE: NodeRecord = {
  nodeId: A,
  region: regionId('eu'),
  zone: zoneId('z1'),
  address: 'a.test:7001',
  capacity: 100,
  nodeEpoch: nodeEpoch(1),
  status: 'up',
  duty: 'serving',
}
const G = { rangesRevision: 100n as Revision, openings: new Map(), ownerPage: () => undefined, isLost: () => false }
const WORLD = { ...G, nodes: [NODE], pages: new Map(), ranges: [] }

/**
 * Reads a counter that does not change, at these times and in these Raft terms. Returns the nodes expired at the last
 * read.
 */
function expiredAfter(looks: readonly (readonly [nowMs: number, raftTerm: bigint] | 'troubled')[]): readonly string[] {
  let state: ControllerState = initialState({ region: EU, timing: REGION_TIMING })
  let expired: string[] = []
  for (const look of looks) {
    const event: ControllerEvent =
      look === 'troubled'
        ? { kind: 'troubled' }
        : {
            kind: 'observed',
            nowMs: look[0],
            raftTerm: look[1],
            renewals: {
              elect: 1n as Revision,
              leaseMs: NODE_LEASE_MS,
              nodes: new Map([[A, { nodeEpoch: nodeEpoch(1), counter: 7n }]]),
            },
            renewalsRevision: 5n as Revision,
            world: WORLD,
          }
    const [next, effects] = step(state, event)
    state = next
    expired = effects.flatMap((effect) =>
      effect.kind === 'expire-nodes' ? effect.lives.map(({ nodeId: id }) => id) : [],
    )
  }
  return expired
}

/** One read every 500 ms from `fromMs` to `toMs`. */
function steady(fromMs: number, toMs: number, term: bigint): (readonly [number, bigint])[] {
  return Array.from({ length: Math.floor((toMs - fromMs) / 500) + 1 }, (_, index) => [fromMs + 500 * index, term])
}

it('the cost of recording a renewal does not grow with the number of nodes', () => {
  const msPerReport = (nodes: number): number => {
    let state = initialState({ region: EU, timing: REGION_TIMING })
    const report = (place: number, revision: number): void => {
      const event = { kind: 'reported', nodeId: nodeId(`n${place}`), nodeEpoch: nodeEpoch(1) } as const
      ;[state] = step(state, { ...event, revision: BigInt(revision) as Revision })
    }
    for (let place = 0; place < nodes; place += 1)
      state.applied.set(nodeId(`n${place}`), { nodeEpoch: nodeEpoch(1), revision: 0n as Revision })
    const beganMs = performance.now()
    for (let revision = 1; revision <= 1000; revision += 1) report(revision % nodes, revision)
    return (performance.now() - beganMs) / 1000
  }
  msPerReport(100)
  // If `step` copied the map, the factor would be 200.
  expect(msPerReport(20_000)).toBeLessThan(20 * msPerReport(100) + 0.05)
})

describe('the wait for a silent node (R5)', () => {
  const end = Math.ceil(nodeWaitMs / 500) * 500

  it('ends after W_N of regular reads without a renewal', () => {
    expect(expiredAfter(steady(0, end - 500, 1n))).toEqual([])
    expect(expiredAfter(steady(0, end, 1n))).toEqual(['a'])
  })

  it('restarts after a gap between two reads, whatever caused it', () => {
    const resumed = 3000 + storeGapMsMax + 1
    const before = steady(0, 3000, 1n)
    expect(expiredAfter([...before, ...steady(resumed, end + 500, 1n)])).toEqual([])
    expect(expiredAfter([...before, ...steady(resumed, resumed + end, 1n)])).toEqual(['a'])
    // A single read after a long pause proves nothing.
    expect(expiredAfter([...before, [10 * nodeWaitMs, 1n]])).toEqual([])
  })

  it('restarts when the Raft term changes', () => {
    expect(expiredAfter([...steady(0, 3000, 1n), ...steady(3500, end + 500, 2n)])).toEqual([])
    expect(expiredAfter([...steady(0, 3000, 1n), ...steady(3500, 3500 + end, 2n)])).toEqual(['a'])
  })

  it('restarts after a failed commit', () => {
    expect(expiredAfter([...steady(0, 3000, 1n), 'troubled', ...steady(3500, end + 500, 1n)])).toEqual([])
  })
})

describe('a request for the next leader', () => {
  const ids = ['a', 'b', 'c'].map(nodeId)
  const nodes = ids.map((id) => ({ ...NODE, nodeId: id }))
  const shard = shardId(rangeId(1), 0)
  const range = rangeSample(1, { ...EVERY_KEY, owner: EU, generation: generation(1) })
  const page = (at: number, led: boolean): Page => {
    const facts = { shardId: shard, start: EVERY_KEY.start, epoch: epoch(at), replicas: ids }
    return {
      ...EVERY_KEY,
      rangeId: range.rangeId,
      keyspace: range.keyspace,
      generation: range.generation,
      role: 'owner',
      freeze: undefined,
      nextOrdinal: 1,
      shards: [
        led
          ? { ...facts, status: 'assigned', leader: A, leaderNodeEpoch: nodeEpoch(1) }
          : { ...facts, status: 'leaderless' },
      ],
    }
  }
  const look = (state: ControllerState, stored: Page, nowMs: number) =>
    step(state, {
      kind: 'observed',
      nowMs,
      raftTerm: 1n,
      renewals: undefined,
      renewalsRevision: 5n as Revision,
      world: {
        ...G,
        nodes,
        pages: new Map([[range.rangeId, { page: stored, modRevision: 1n as Revision }]]),
        ranges: [range],
      },
    })
  const written = (effects: ReturnType<typeof step>[1]) =>
    effects.flatMap((effect) => (effect.kind === 'write-pages' ? effect.txn.puts.flatMap(({ shards }) => shards) : []))

  it('is kept while E still shows the old leader, and is carried out once the shard has no leader', () => {
    const start = initialState({ region: EU, timing: REGION_TIMING })
    const [requested] = step(start, {
      kind: 'leader-requested',
      shardId: shard,
      leaderRequest: { target: nodeId('c'), token: token(1, 2) },
    })
    const [early, none] = look(requested, page(1, true), 0)
    expect(written(none)).toEqual([])
    const [, effects] = look(early, page(2, false), 100)
    expect(written(effects)).toMatchObject([{ status: 'assigned', leader: 'c', epoch: 3n }])
  })

  it('is dropped once the shard has got a newer leader in another way', () => {
    const start = initialState({ region: EU, timing: REGION_TIMING })
    const [requested] = step(start, {
      kind: 'leader-requested',
      shardId: shard,
      leaderRequest: { target: nodeId('c'), token: token(1, 2) },
    })
    const [later] = look(requested, page(3, true), 0)
    expect(later.leaderRequests.size).toBe(0)
  })
})
