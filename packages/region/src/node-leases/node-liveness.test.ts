import { nodeEpoch, nodeId, regionId, zoneId } from '@meridian/topology'
import type { NodeId, NodeRecord } from '@meridian/topology'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { NODE_PHASES, NODE_SIGNALS, NODE_TRANSITIONS, NodeWatches } from './node-liveness.ts'
import type { RenewalCount, Renewals } from './renewals.ts'

const A = nodeId('a')

function record(life: number, status: NodeRecord['status'] = 'up'): NodeRecord {
  return {
    nodeId: A,
    region: regionId('eu'),
    zone: zoneId('z1'),
    address: 'a.test:7001',
    capacity: 100,
    nodeEpoch: nodeEpoch(life),
    status,
    duty: 'serving',
  }
}

function renewals(life: number, counter: bigint): Renewals {
  return {
    elect: 1n as Renewals['elect'],
    leaseMs: 6000,
    nodes: new Map([[A, { nodeEpoch: nodeEpoch(life), counter }]]),
  }
}

/** Watches that first saw counter 5 of the first life at `nowMs`. */
function watchedAt(nowMs: number): NodeWatches {
  const watches = new NodeWatches()
  watches.observe([record(1)], renewals(1, 5n), nowMs, true)
  return watches
}

describe('node phases', () => {
  it('have a transition for every signal', () => {
    for (const phase of NODE_PHASES) {
      for (const signal of NODE_SIGNALS) expect(NODE_PHASES).toContain(NODE_TRANSITIONS[phase][signal])
    }
  })

  it('leave `down` only when the node registers again', () => {
    const exits = NODE_SIGNALS.filter((signal) => NODE_TRANSITIONS.down[signal] !== 'down')
    expect(exits).toEqual(['rose'])
  })
})

describe('the silence of a node (R5)', () => {
  it('is counted from the read that first showed its current counter', () => {
    const watches = watchedAt(100)
    watches.observe([record(1)], renewals(1, 5n), 600, false)
    expect(watches.overdue(1099, 1000)).toEqual([])
    expect(watches.overdue(1100, 1000)).toEqual([A])
    watches.observe([record(1)], renewals(1, 6n), 1100, false)
    expect(watches.overdue(2099, 1000)).toEqual([])
  })

  it('shows when the next node will be overdue', () => {
    const watches = watchedAt(100)
    expect(watches.overdueInMs(100, 1000, 5000)).toBe(1000)
    expect(watches.overdueInMs(100, 1000, 500)).toBe(500)
    expect(watches.overdueInMs(1099, 1000, 5000)).toBe(1)
    // The node is overdue already, so no other node will become overdue by waiting.
    expect(watches.overdueInMs(1100, 1000, 5000)).toBe(5000)
    watches.observe([record(1)], renewals(1, 6n), 900, false)
    expect(watches.overdueInMs(1000, 1000, 5000)).toBe(900)
    watches.signal([A], 'overdue')
    expect(watches.overdueInMs(1000, 1000, 5000)).toBe(5000)
    expect(new NodeWatches().overdueInMs(0, 1000, 5000)).toBe(5000)
  })

  it('is counted again from zero after E was not seen to work', () => {
    const watches = watchedAt(100)
    watches.observe([record(1)], renewals(1, 5n), 1050, true)
    expect(watches.overdue(1200, 1000)).toEqual([])
  })

  it('is not carried over to the next node epoch', () => {
    const watches = watchedAt(100)
    watches.observe([record(2)], renewals(1, 5n), 1050, false)
    expect(watches.get(A)).toEqual({ phase: 'counting', nodeEpoch: 2n, counter: 0n, sinceMs: 1050 })
  })

  it('makes a node overdue once, until the transaction that declares it dead is answered', () => {
    const watches = watchedAt(0)
    watches.signal(watches.overdue(1000, 1000), 'overdue')
    expect(watches.overdue(2000, 1000)).toEqual([])
    watches.signal([A], 'spared')
    expect(watches.overdue(2000, 1000)).toEqual([A])
    watches.signal([A], 'overdue')
    expect(watches.get(A)?.phase).toBe('expired')
    watches.observe([record(2, 'down')], undefined, 2000, false)
    expect(watches.get(A)?.phase).toBe('down')
    expect(watches.overdue(99_000, 1000)).toEqual([])
    watches.observe([record(3)], undefined, 3000, false)
    expect(watches.get(A)).toMatchObject({ phase: 'counting', sinceMs: 3000 })
  })

  it('is the same if only the nodes that changed or renewed are looked at', () => {
    const change = fc.tuple(
      fc.constantFrom('renew', 'renew', 'up', 'down', 'delete'),
      fc.constantFrom('a', 'b', 'c', 'd'),
    )
    const round = fc.record({ changes: fc.array(change, { maxLength: 3 }), restart: fc.nat(9).map((at) => at === 0) })
    fc.assert(
      fc.property(fc.array(round, { maxLength: 30 }), (rounds) => {
        const [all, some] = [new NodeWatches(), new NodeWatches()]
        const records = new Map<NodeId, NodeRecord>()
        const counts = new Map<NodeId, RenewalCount>()
        let nodes: NodeRecord[] = []
        for (const [at, { changes, restart }] of rounds.entries()) {
          const renewed: NodeId[] = []
          for (const [what, name] of changes) {
            const id = nodeId(name)
            if (what === 'renew') {
              counts.set(id, { nodeEpoch: records.get(id)?.nodeEpoch ?? nodeEpoch(at + 2), counter: BigInt(at + 1) })
              renewed.push(id)
              continue
            }
            if (what === 'delete') records.delete(id)
            else records.set(id, { ...record(at + 1, what), nodeId: id })
            nodes = [...records.values()]
          }
          const seen = { ...renewals(1, 0n), nodes: counts }
          all.observe(nodes, seen, 400 * at, restart)
          some.observe(nodes, { ...seen, renewed }, 400 * at, restart)
          const silent = nodes.filter(
            ({ nodeId: id, status }) => status === 'up' && 400 * at - (all.get(id)?.sinceMs ?? 0) >= 1000,
          )
          expect(new Set(some.overdue(400 * at, 1000))).toEqual(new Set(silent.map((node) => node.nodeId)))
        }
      }),
    )
  })
})
