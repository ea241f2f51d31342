import { silentLogger } from '@meridian/loop'
import { nodeId, parseShardId, rangeId } from '@meridian/topology'
import type { NodeRecord } from '@meridian/topology'
import { expect, it } from 'vitest'
import { Rig } from '../../test/rig.ts'
import { StaleLeaders } from './stale-leaders.ts'

const SHARD = parseShardId('1.0')

async function opened(nodes: string) {
  const rig = new Rig()
  const s1 = await rig.server('s1')
  const { view, controller } = s1
  await rig.pass(1000)
  await rig.join(nodes)
  await rig.open('1:-')
  await rig.pass(3000)
  const asked: string[] = []
  const ask = (node: NodeRecord) => {
    asked.push(node.nodeId)
    return rig.positions.positions(node, [SHARD])
  }
  const stale = new StaleLeaders({ view, controller, ask, clock: rig.clock, log: silentLogger })
  const leader = (): string => {
    const now = view.pages.get(rangeId(1))?.page.shards[0]
    return now?.status === 'assigned' ? now.leader : ''
  }
  /** Two scrapes: the second shows what the first has begun to ask. */
  const scraped = async () => {
    await rig.pass(10_000)
    asked.length = 0
    stale.look()
    await rig.pass(100)
    return stale.look()
  }
  return Object.assign(rig, { s1, asked, leader, scraped })
}

it('finds a leader that gets no assignments, and counts the epochs that it misses until it stops', async () => {
  await using rig = await opened('a@z1 b@z2 c@z3')
  const first = rig.leader()
  // In the rig, a leader serves once it was asked.
  await rig.positions.positions({ nodeId: nodeId(first) }, [SHARD])
  expect([await rig.scraped(), rig.asked]).toEqual([[], []])

  // A transfer freezes the range, and is aborted.
  rig.node(first).unassigned = true
  rig.ranges.set('1:-=!t1')
  expect(await rig.scraped()).toEqual([{ nodeId: first, epochs: 1 }])
  rig.ranges.set('1:-')
  expect([await rig.scraped(), rig.asked]).toEqual([[{ nodeId: first, epochs: 2 }], [first]])
  expect(rig.leader()).toBe(first)

  // Epochs begin anew in the next generation.
  rig.ranges.set('1:-#2')
  expect(await rig.scraped()).toEqual([{ nodeId: first, epochs: 1 }])

  rig.node(first).kill()
  expect(await rig.scraped()).toEqual([])
})

it('asks few of many nodes that are down in a round, and each in turn', async () => {
  const names = Array.from({ length: 12 }, (_, at) => `n${at}`)
  await using rig = await opened(names.map((name, at) => `${name}@z${at % 3}`).join(' '))
  for (const name of names.slice(7)) await rig.node(name).stop(rig.s1, rig.signal)
  const rounds: string[][] = []
  while (rounds.length < 3) {
    await rig.scraped()
    rounds.push([...rig.asked])
  }
  expect(rounds.map(({ length }) => length)).toEqual([4, 1, 4])
  expect(new Set(rounds.flat())).toEqual(new Set(names.slice(7)))
})
