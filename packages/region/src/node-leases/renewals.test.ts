import { nodeEpoch, nodeId, regionId, zoneId } from '@meridian/topology'
import type { NodeRecord, Revision } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { decodeRenewals, encodeRenewals, LISTED_NODES_MAX, RenewalCounts } from './renewals.ts'

const elect = 12n as Revision

/** `a#3 b#1-` */
function nodes(world: string): NodeRecord[] {
  return world.split(' ').map((text) => {
    const [id = '', rest = '1'] = text.split('#')
    return {
      nodeId: nodeId(id),
      region: regionId('eu'),
      zone: zoneId('z1'),
      address: `${id}.test:7001`,
      capacity: 100,
      nodeEpoch: nodeEpoch(Number.parseInt(rest)),
      status: rest.endsWith('-') ? 'down' : 'up',
      duty: 'serving',
    }
  })
}

/** The record after `renewed` have renewed. */
function renew(counts: RenewalCounts, renewed: string, world: readonly NodeRecord[], nowMs = 0) {
  counts.renew(renewed === '' ? [] : nodes(renewed), world, nowMs)
  return decodeRenewals(encodeRenewals(counts.stored(elect, 6000, nowMs)))
}

describe('renewals (R3)', () => {
  it('raise the counters of the nodes that renewed, and no others', () => {
    const [counts, world] = [new RenewalCounts(), nodes('a#3 b#1 c#1')]
    renew(counts, 'a#3 b#1', world)
    const second = renew(counts, 'b#1 c#1', world)
    expect(Buffer.from(encodeRenewals(second)).toString()).toBe(
      '{"elect":"12","leaseMs":6000,"nodes":[["a","3","1"],["b","1","2"],["c","1","1"]]}',
    )
    // `second` was encoded and decoded.
    expect(second).toEqual(counts.stored(elect, 6000, 0))
  })

  it('start a new counter for a new node epoch, and never return to an old epoch', () => {
    const counts = new RenewalCounts()
    renew(counts, 'a#3', nodes('a#3'))
    const second = renew(counts, 'a#4', nodes('a#4'))
    expect(second.nodes.get(nodeId('a'))).toEqual({ nodeEpoch: 4n, counter: 1n })
    expect(renew(counts, 'a#3', nodes('a#4'))).toEqual(second)
    // The view may be behind the server that registered the new life.
    expect(renew(counts, '', nodes('a#3'))).toEqual(second)
  })

  it('drop nodes that are down or deleted', () => {
    const counts = new RenewalCounts()
    renew(counts, 'a#3 b#1', nodes('a#3 b#1'))
    expect(renew(counts, '', nodes('a#4-')).nodes.size).toBe(0)
  })

  it('of a large region list the late nodes, and tell the controller who has renewed since it last judged by its counters', () => {
    const all = Array.from({ length: LISTED_NODES_MAX + 1 }, (_, at) => `n${at}`)
    const [counts, world] = [new RenewalCounts(), nodes(all.join(' '))]
    const small = renew(counts, 'n0', world)
    const large = renew(counts, all.slice(1).join(' '), world, 1000)
    // A read that is older than the last commit must not use up the news.
    expect(counts.seen(small)).toBe(small)
    expect([...(counts.seen(large)?.renewed ?? [])]).toEqual(all)
    const later = renew(counts, 'n7', world, 4000)
    expect([...later.nodes.keys()]).toEqual(['n0'])
    expect([...(counts.seen(later)?.renewed ?? [])]).toEqual(['n7'])
    expect(counts.seen(later)?.nodes.get(nodeId('n7'))?.counter).toBe(2n)
  })

  it.each(['', '{}', '[]', '{"elect":"1","nodes":[["a","1"]]}', '{"elect":1,"nodes":[]}'])(
    'are refused if the record is damaged: %s',
    (text) => {
      expect(() => decodeRenewals(Buffer.from(text))).toThrow()
    },
  )
})
