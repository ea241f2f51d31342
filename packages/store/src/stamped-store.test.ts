import { AsyncLocalStorage } from 'node:async_hooks'
import { formatTimestamp, HybridClock } from '@meridian/hlc'
import { ManualClock } from '@meridian/hlc/testing'
import { calledBy, currentTrace, silentLogger, systemClock, traceWith } from '@meridian/loop'
import { AUDIT_KEY, STAMP_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { expect, test } from 'vitest'
import { MemoryCluster, MemoryStore } from './memory/index.ts'
import { Mirror } from './mirror.ts'
import { StampedStore } from './stamped-store.ts'
import type { WatchEvent } from './store.ts'
import { causeOf } from './trace-causes.ts'

const RANGE = '/range/cities/'

/** A writer whose clock is at 1000, and a reader whose clock is 400 ms behind. */
function testbed() {
  const cluster = new MemoryCluster()
  const writer = new MemoryStore(cluster)
  const hlc = new HybridClock({ origin: 'reader', physical: new ManualClock(600) })
  const commit = async (wallMs: number, key = RANGE) => {
    const stamp = Buffer.from(formatTimestamp({ wallMs, counter: 0, origin: 'writer' }))
    const outcome = await writer.txn({
      guards: [],
      operations: [
        { kind: 'put', key, value: Buffer.from('owned') },
        { kind: 'put', key: STAMP_KEY, value: stamp },
      ],
    })
    return outcome.revision
  }
  return { commit, hlc, store: new StampedStore(new MemoryStore(cluster), hlc) }
}

test.each<[string, (store: StampedStore) => Promise<unknown>]>([
  ['a record that was read', (store) => store.get(RANGE)],
  ['a listing', (store) => store.list('/range/', { consistency: 'local' })],
  [
    'the records of a refusal',
    (store) =>
      store.txn({
        guards: [{ kind: 'create-revision', key: RANGE, equals: 0n as Revision }],
        operations: [{ kind: 'delete', key: RANGE }],
        onRefusalRead: [RANGE],
      }),
  ],
])('I29: the clock knows the stamp of %s before the reader has it', async (_, read) => {
  const { commit, hlc, store } = testbed()
  await commit(1000)
  await read(store)
  expect(hlc.now()).toEqual({ wallMs: 1000, counter: 1, origin: 'reader' })
})

test('I29: the clock merges the stamp of a change before the watch delivers it, and no other keys are delivered', async () => {
  const { commit, hlc, store } = testbed()
  const first = await commit(1000)
  await commit(1001, '/range/elsewhere/')
  await commit(1002)
  const end = new AbortController()
  const told: (readonly [WatchEvent['kind'], readonly string[], number])[] = []
  for await (const event of store.watch({ fromRevision: first, prefixes: [RANGE], signal: end.signal })) {
    const keys = event.kind === 'changes' ? event.changes.map(({ key }) => key) : []
    told.push([event.kind, keys, hlc.last.wallMs])
    if (hlc.last.wallMs === 1002) end.abort()
  }
  expect(told).toEqual([
    ['changes', [RANGE], 1000],
    ['progress', [], 1001],
    ['changes', [RANGE], 1002],
  ])
})

test('a stamp that is too far ahead is reported and does not change the clock', async () => {
  const { commit, hlc, store } = testbed()
  await commit(1101)
  expect((await store.get(RANGE))?.value).toEqual(Buffer.from('owned'))
  expect(hlc.now()).toEqual({ wallMs: 600, counter: 0, origin: 'reader' })
})

test('records without ordering stamps need no extra read', async () => {
  const { commit, hlc, store } = testbed()
  await commit(1000, '/op/7')
  await store.get('/op/7')
  expect(hlc.last.wallMs).toBe(0)
})

test('a traced commit tells those that watch it which span it was, and work that it causes continues the trace', async () => {
  const spans = new AsyncLocalStorage<string>()
  const names: string[] = []
  traceWith({
    span: (name, _, parent, work) => {
      names.push(name)
      return spans.run(`${parent} > ${name}`, work)
    },
    current: () => spans.getStore(),
  })
  try {
    const { commit, store } = testbed()
    await commit(1000)
    const options = { prefixes: ['/range/'], clock: systemClock, log: silentLogger, random: () => 0 }
    await using mirror = await Mirror.open(store, options, AbortSignal.timeout(10_000))
    const seen: unknown[] = []
    mirror.subscribe(({ changes }) => {
      if (changes.length > 0) seen.push([changes.map(({ key }) => key), currentTrace()])
    })
    const put = { kind: 'put', key: RANGE, value: Buffer.of() } as const
    const { revision } = await spans.run('call', () => store.txn({ guards: [], operations: [put] }))
    await mirror.waitFor(revision, AbortSignal.timeout(10_000))
    expect(seen).toEqual([[[RANGE], 'call > commit > apply']])
    expect(causeOf([RANGE], systemClock.nowMs())).toBe('call > commit > apply')
    expect(causeOf([RANGE], systemClock.nowMs() + 60_000)).toBeUndefined()
    const untraced = await store.txn({ guards: [], operations: [put] })
    await mirror.waitFor(untraced.revision, AbortSignal.timeout(10_000))
    expect(seen.at(-1)).toEqual([[RANGE], undefined])
    expect(names).toEqual(['commit', 'apply'])
  } finally {
    traceWith(undefined)
  }
})

test('who changed what is written in the same transaction, unless it is refused or routine', async () => {
  const cluster = new MemoryCluster()
  const inner = new MemoryStore(cluster)
  const hlc = new HybridClock({ origin: 's1', physical: new ManualClock(600) })
  const put = (key: string, value: object) => ({ kind: 'put', key, value: Buffer.from(JSON.stringify(value)) }) as const
  const { revision } = await inner.txn({ guards: [], operations: [put(RANGE, { owner: 'a' })] })
  const before = await inner.get(RANGE)
  const known = (key: string) => (key === RANGE ? before : undefined)
  const store = new StampedStore(inner, hlc, { server: 's1', known, stamp: () => hlc.now() })
  const told = async () => {
    const record = await inner.get(AUDIT_KEY)
    return record === undefined ? undefined : { at: record.modRevision, ...JSON.parse(String(record.value)) }
  }
  const origin = { by: 'alice', call: 'assignRanges' }
  const change = { guards: [], operations: [put(RANGE, { owner: 'b' })], why: 'test' }

  const never = { kind: 'create-revision', key: RANGE, equals: 0n as Revision } as const
  await store.txn({ ...change, guards: [never] })
  await store.txn({ guards: [], operations: [put('/renewals', { a: 1 })] })
  expect(await told()).toBeUndefined()

  const done = await calledBy(origin, () => store.txn(change))
  expect(done.revision).toBeGreaterThan(revision)
  const changes = [{ key: RANGE, before: { owner: 'a' }, after: { owner: 'b' } }]
  const first = await told()
  expect(first).toMatchObject({ at: done.revision, server: 's1', ...origin, why: 'test', changes })
  // What a server does by itself has no caller, also if a call has begun it.
  const { promise, resolve } = Promise.withResolvers<void>()
  const later = { work: Promise.resolve() }
  await calledBy(origin, () => {
    later.work = promise.then(async () => void (await store.txn(change)))
  })
  resolve()
  await later.work
  expect(await told()).toEqual({
    ...first,
    at: done.revision + 1n,
    stamp: expect.any(String),
    by: undefined,
    call: undefined,
  })
})

test.each(['comes', 'is lost'])(
  'a caller is answered before the event of its commit, if the answer of the store %s',
  async (way) => {
    const inner = new MemoryStore(new MemoryCluster())
    const send = inner.txn.bind(inner)
    if (way === 'is lost') inner.txn = (txn) => send(txn).then(() => new Promise(() => {}))
    const hlc = new HybridClock({ origin: 's1', physical: new ManualClock(600) })
    const auditor = { server: 's1', known: () => undefined, stamp: () => hlc.now() }
    const store = new StampedStore(inner, hlc, auditor, () => new Promise((resolve) => setImmediate(resolve)))
    const { signal } = new AbortController()
    const options = { prefixes: [RANGE, AUDIT_KEY], clock: systemClock, log: silentLogger, random: Math.random }
    await using mirror = await Mirror.open(store, options, signal)
    const operations = [
      { kind: 'put', key: RANGE, value: Buffer.from('{"owner":"b"}') },
      { kind: 'put', key: STAMP_KEY, value: Buffer.from(formatTimestamp(hlc.now())) },
    ] as const
    const outcome = await calledBy({ by: 'alice', call: 'assignRanges' }, () => store.txn({ guards: [], operations }))
    expect(mirror.get(RANGE)).toBeUndefined()
    await mirror.waitFor(outcome.revision, signal)
    expect(outcome).toEqual({ committed: true, revision: mirror.get(RANGE)?.modRevision })
  },
)
