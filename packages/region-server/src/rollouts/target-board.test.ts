import { ManualClock } from '@meridian/loop/testing'
import { NO_VERSION, regionId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { TargetBoard } from './target-board.ts'
import { stateOf } from './target-state.ts'

const region = regionId('eu')
const next = { number: 1, digest: 'd1', label: '1' }

/** The last wave of a rollout. */
function open(change: object = {}, catchUp = () => Promise.resolve()) {
  const rollout = { operation: 'r', state: 'running', stage: 'expand', waves: [], wave: 0, without: [], attempt: 1 }
  const record = { subject: 'parameters/web', nodes: false, active: NO_VERSION, next, ...rollout, ...change }
  const clock = new ManualClock()
  const board = new TargetBoard({
    region,
    clock,
    globalView: { subjects: new Map([[record.subject, record]]), isRestoring: false, subscribe: () => () => {} },
    regionView: { nodes: new Map(), nodeRecords: () => [] },
    ownership: { catchUp },
  })
  const follow = async (client: string | undefined) => {
    const watcher = { id: 'app:a', caller: client ?? '', client, kinds: [], subjects: [record.subject] }
    const stream = board.watch(watcher, new AbortController().signal)
    await stream.next()
    const { session, orders } = (await stream.next()).value
    const report = { ...record, digest: next.digest, state: 'failed', error: 'no', details: {}, failedShards: [] }
    return { order: orders[0], fail: () => board.report(watcher, session, [report], false), end: () => stream.return() }
  }
  const states = () => board.targets(record).map((target) => stateOf(record, region, target))
  return { board, record, clock, follow, states }
}

test.each([
  ['the name of the set', {}, 'web', ['failed']],
  ['another name', {}, 'shop', ['reading']],
  ['a person', {}, '', ['reading']],
  ['a caller without TLS', {}, undefined, ['failed']],
  ['a named client', { clients: ['a', 'shop'] }, 'shop', ['failed']],
  ['the name of a set that names others', { clients: ['shop'] }, 'web', ['reading']],
  ['the name of a pool', { nodes: true }, 'web', []],
  ['a caller without TLS, for a pool', { nodes: true }, undefined, []],
  ['the name of a keyspace', { nodes: true, subject: 'schema/web' }, 'web', []],
])('whether an application is a target: %s', async (_, change, client, expected) => {
  const { follow, states } = open(change)
  const { order, fail } = await follow(client)
  fail()
  expect(states()).toEqual(expected)
  const isTarget = expected[0] === 'failed'
  expect(order).toMatchObject(isTarget ? { stage: 'expand', version: next } : { running: false, version: NO_VERSION })
})

test('a target that vanishes is missed, and no other caller takes its place; a reader is forgotten', async () => {
  const { follow, states } = open()
  await (await follow('shop')).end()
  expect(states()).toEqual([])
  await (await follow('web')).end()
  await expect(follow('shop')).rejects.toMatchObject({ code: 'FORBIDDEN' })
  expect(states()).toEqual(['silent'])
})

test('streams share reads of the global tier, but none that began before them', async () => {
  const reads: PromiseWithResolvers<void>[] = []
  const { board, record, clock } = open({}, () => reads[reads.push(Promise.withResolvers()) - 1].promise)
  const confirmed: number[] = []
  for (let at = 0; at < 50; at += 1) {
    const watcher = { id: `app:${at}`, caller: '', client: undefined, kinds: [], subjects: [record.subject] }
    const stream = board.watch(watcher, new AbortController().signal)
    await stream.next()
    void stream.next().then(() => confirmed.push(at))
    await clock.advance(1)
  }
  reads[0].resolve()
  await clock.advance(1)
  expect(confirmed).toEqual([0])
  reads[1].resolve()
  await clock.advance(1)
  expect([reads.length, confirmed.length]).toEqual([2, 50])
})

test('a new controller waits for the applications of the sets that it has found', async () => {
  const { board, record, clock } = open()
  const others = [
    { ...record, nodes: true },
    { ...record, subject: 'parameters/new' },
  ]
  expect([record, ...others].map((each) => board.isSettling(each))).toEqual([true, false, false])
  await clock.advance(10_000)
  expect(board.isSettling(record)).toBe(false)
})
