import { expect, it } from 'vitest'
import { PendingEvents } from './pending-events.ts'

const moved = (rangeId: number, from: string, to: string, operation: string, kind?: string) => ({
  kind,
  type: 'owner.changed',
  wallMs: 1,
  from,
  to,
  operation,
  count: 1,
  ranges: [{ keyspace: 'k', rangeId, start: '' }],
})

it('40,000 ranges of a takeover are one small event for each heir', () => {
  const pending = new PendingEvents()
  for (let id = 0; id < 40_000; id += 1) pending.add(moved(id, 'a', id % 2 === 0 ? 'b' : 'c', 't1', 'takeover'))
  expect(pending.events.map(({ to, count, ranges }) => [to, count, ranges?.length])).toEqual([
    ['b', 20_000, 20],
    ['c', 20_000, 20],
  ])
})

it('batches of assignments are summed, but not across a return', () => {
  const pending = new PendingEvents()
  for (const [at, [from, to]] of ['ab', 'ac', 'ab', 'ba', 'ab'].entries()) pending.add(moved(1, from, to, `o${at}`))
  expect(pending.events.map(({ from, to, count, operation }) => [from + to, count, operation])).toEqual([
    ['ac', 1, 'o1'],
    ['ab', 2, undefined],
    ['ba', 1, 'o3'],
    ['ab', 1, 'o4'],
  ])
})

it('a node that dies, returns and dies again keeps that order', () => {
  const pending = new PendingEvents()
  const types = ['node.dead', 'node.returned', 'node.dead']
  for (const type of types) pending.add({ type, wallMs: 1, count: 1, nodes: ['n'] })
  expect(pending.events.map(({ type }) => type)).toEqual(types)
})
