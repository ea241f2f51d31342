import { expect, it } from 'vitest'
import { auditRecord } from './audit-record.ts'
import { keyspaceName, nodeId, rangeId, shardId } from '../ids.ts'
import { keyOfText } from '../keys/key.ts'
import { encodePage } from '../pages/page-codec.ts'
import { epoch, generation, nodeEpoch } from '../token.ts'

const json = (value: object) => Buffer.from(JSON.stringify(value))
const origin = () => ({ stamp: '1', server: 's1', by: 'alice', call: 'transferRange' })
const range = { rangeId: 7, keyspace: 'cities', start: '61', end: '', owner: 'us-east', generation: '5', stamp: 'a' }

it('tells what changed, before and after, and for which operation and reason', () => {
  const next = { ...range, owner: 'eu-west', generation: '6', stamp: 'b' }
  const journal = { operation: 'move-1', reason: 'close to users', phase: 'done', opSeq: 3 }
  const writes = [
    { key: '/op/move-1.commit', before: undefined, value: json({ fingerprint: 'f', ranges: [] }) },
    { key: '/range/cities/61', before: json(range), value: json(next) },
    { key: '/journal/move-1', before: json({ ...journal, phase: 'freeze', opSeq: 2 }), value: json(journal) },
    { key: '/stamp', before: undefined, value: Buffer.from('b') },
  ]
  expect(auditRecord(writes, origin)).toEqual({
    ...origin(),
    operation: 'move-1',
    why: 'close to users',
    changes: [
      {
        key: '/range/cities/61',
        about: { keyspace: 'cities', rangeId: '7', end: '' },
        before: { owner: 'us-east', generation: '5' },
        after: { owner: 'eu-west', generation: '6' },
      },
      { key: '/journal/move-1', before: { phase: 'freeze' }, after: { phase: 'done' } },
    ],
  })
})

it('leaves out routine: renewals, elections, writes that change nothing, and the end of old records', () => {
  const lease = { term: '1', counter: '8', status: 'live', leaseMs: 9000 }
  const routine = [
    { key: '/region/us-east', before: json(lease), value: json({ ...lease, counter: '9', renewedWallMs: 5 }) },
    { key: '/renewals', before: undefined, value: json({ n: 1 }) },
    { key: '/elect/controller/1', before: undefined, value: Buffer.from('s1') },
    { key: '/member/us-east', before: json({ servers: [] }), value: json({ servers: [] }) },
    { key: '/journal/old', before: json({ phase: 'done' }), value: undefined },
    { key: '/op/old', before: undefined, value: undefined },
  ]
  expect(auditRecord(routine, origin)).toBeUndefined()
  const taken = { key: '/region/us-east', before: json(lease), value: json({ ...lease, term: '2', status: 'silent' }) }
  expect(auditRecord([...routine, taken], origin)?.changes).toEqual([
    { key: '/region/us-east', before: { term: '1', status: 'live' }, after: { term: '2', status: 'silent' } },
  ])
})

it('tells only what was added to a long list, and what was removed', () => {
  const [a, b, c] = ['a', 'b'.repeat(200), 'c'].map((subject) => ({ subject, roles: ['viewer'] }))
  const writes = [{ key: '/access', before: json({ grants: [a, b] }), value: json({ grants: [b, c] }) }]
  expect(auditRecord(writes, origin)?.changes).toEqual([
    { key: '/access', before: { grants: JSON.stringify([a]) }, after: { grants: JSON.stringify([c]) } },
  ])
})

/** Node a leads all shards, except the first `moved`. */
const pageWith = (moved: number) =>
  encodePage({
    rangeId: rangeId(7),
    keyspace: keyspaceName('cities'),
    role: 'owner',
    generation: generation(5n),
    freeze: undefined,
    start: keyOfText('100'),
    end: keyOfText('z'),
    nextOrdinal: 100,
    shards: Array.from({ length: 100 }, (_, at) => ({
      shardId: shardId(rangeId(7), at),
      start: keyOfText(String(100 + at)),
      epoch: epoch(at < moved ? 2n : 1n),
      replicas: ['a', 'b', 'c'].map(nodeId),
      status: 'assigned',
      leader: nodeId(at < moved ? 'b' : 'a'),
      leaderNodeEpoch: nodeEpoch(1n),
    })),
  })

it('tells the shards of a page that changed, up to a limit', () => {
  const key = '/page/0000000007'
  const told = (moved: number) =>
    auditRecord([{ key, before: pageWith(0), value: pageWith(moved) }], origin)?.changes[0]
  expect(told(1)).toEqual({ key, before: { 'shard 7.0': 'e1 [*a b c]' }, after: { 'shard 7.0': 'e2 [a *b c]' } })
  expect(Object.keys(told(64)?.after ?? {}).at(-1)).toBe('shard 7.63')
  expect(Object.keys(told(100)?.after ?? {}).slice(-2)).toEqual(['shard 7.63', 'and'])
})

it('names a page that cannot be read, says what a deleted record was, and keeps secrets out', () => {
  const writes = [
    { key: '/page/0000000007', before: Buffer.of(1, 2), value: Buffer.of(1, 3) },
    { key: '/drain/us-east', before: json({ region: 'us-east' }), value: undefined },
    { key: '/account/x', before: undefined, value: json({ name: 'x', passwordHash: 'abc', text: 'y'.repeat(500) }) },
  ]
  const changes = auditRecord(writes, origin)?.changes
  expect(changes).toMatchObject([
    { key: '/page/0000000007' },
    { key: '/drain/us-east', before: { region: 'us-east' }, deleted: true },
    { key: '/account/x', after: { name: 'x', passwordHash: '(secret)' } },
  ])
  expect(changes?.[2]?.after?.['text']).toHaveLength(161)
})

it('a long reason is not cut inside a character', () => {
  const writes = [{ key: '/settings', before: undefined, value: Buffer.from('{"a":1}') }]
  const record = auditRecord(writes, () => ({ stamp: '1', server: 's1', why: `a${'😀'.repeat(100)}` }))
  expect(record?.why).toMatch(/^a(?:😀)+…$/u)
})
