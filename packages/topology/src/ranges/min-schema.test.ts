import { describe, expect, it } from 'vitest'
import { adoptPages, failOver, handOver, openPage } from '../pages/shard-transitions.ts'
import { decodeRange, encodeRange } from '../records/record-codec.ts'
import { rangeKey } from '../records/records.ts'
import { subjectCodec } from '../rollouts/subject-record.ts'
import { pageSample, rangeSample } from '../testing.ts'
import { GlobalMap } from './global-map.ts'
import { fitToLead, regionSchemaObjection, schemasComplaint } from './min-schema.ts'

/** `2a` is version 2 with digest a; `-` is none. */
const versionOf = (text) => (text === '-' ? undefined : { version: Number(text[0]), digest: text })
const nodesOf = (texts, status = 'up') =>
  texts.split(' ').map((text, at) => ({
    nodeId: `n${at + 1}`,
    zone: `z${at}`,
    address: `h${at}:1`,
    status,
    duty: 'serving',
    capacity: 1,
    nodeEpoch: 1n,
    schemas: text === '-' ? undefined : [{ keyspace: 'cities', ...versionOf(text) }],
  }))
const byId = (nodes) => new Map(nodes.map((node) => [node.nodeId, node]))
const rangeAt = (min) => rangeSample(1, { minSchema: versionOf(min) })
const replicas = ['n1', 'n2', 'n3']
const page = pageSample(1, [{ replicas }])

describe('T14: no leader and no heir below the active schema version', () => {
  it.each([
    ['- - -', '-', 'n1 n2 n3'],
    ['1a - -', '-', 'n1 n2 n3'],
    ['1a 1a -', '-', 'n1 n2'],
    ['1a - -', '1a', 'n1'],
    ['2a 1a 1a', '1a', 'n1 n2 n3'],
    ['2a 2a 1a', '1a', 'n1 n2'],
    ['2a 2b 1a', '1a', 'n1 n2 n3'],
    ['2x 2x 2a', '2a', 'n3'],
    ['1a 1a 1a', '2a', ''],
  ])('of replicas with %s, while %s is active, these may lead: %s', (held, min, fit) => {
    expect(fitToLead(replicas, byId(nodesOf(held)), rangeAt(min)).join(' ')).toBe(fit)
  })

  it.each([
    ['opening', (nodes, range) => openPage(range, [], nodes, 3, new Map()).page],
    ['adoption', (nodes, range) => adoptPages({ ...range, generation: 5n }, [page], nodes, new Map()).page],
    ['failover', (nodes, range) => failOver(page, nodes, undefined, undefined, range)],
  ])('%s names only such a replica', (_, decide) => {
    expect(decide(nodesOf('1a 1a 2a'), rangeAt('2a')).shards[0].leader).toBe('n3')
    expect(decide(nodesOf('1a 1a 1a'), rangeAt('2a')).shards[0].status).toBe('leaderless')
  })

  it('refuses a hand-over, and says what the node has', () => {
    const { error } = handOver(page, page.shards[0].shardId, 'n1', nodesOf('2x 2a 2a'), rangeAt('2a'))
    expect(error.code).toBe('SCHEMA_BEHIND')
    expect(error.message).toContain('lacks schema version 2 of cities (it has one that was rolled back)')
  })

  it.each([
    ['2a 2a -', page, true],
    ['2a - -', page, false],
    ['2a - -', undefined, true],
    ['1a 2x -', undefined, false],
  ])('judges a region with %s', (held, own, isFit) => {
    expect(regionSchemaObjection(rangeAt('2a'), own, byId(nodesOf(held))) === undefined).toBe(isFit)
  })
})

describe('the minimum of a range', () => {
  const stored = (range) => ({ key: rangeKey(range.keyspace, range.start), value: encodeRange(range) })
  const subject = (number) => {
    const active = { number, digest: number === 0 ? '' : `d${number}`, label: '' }
    const rules = {
      soakMs: 0,
      patienceMs: 0,
      failuresPerMillion: 0,
      autoRollback: false,
      oneStep: false,
      checkOnly: false,
      regions: [],
    }
    const lists = {
      waves: [],
      without: [],
      hints: {},
      rules,
      wave: 0,
      attempt: 0,
      sinceWallMs: 0,
      canary: '',
      note: '',
    }
    const record = { subject: 'schema/cities', nodes: true, operation: 'r', state: 'done', stage: 'contract', ...lists }
    return {
      key: '/subject/schema/cities',
      value: subjectCodec.encode({ ...record, active, next: active, wanted: active }),
    }
  }

  it('follows the record of the rollout, for old and new ranges, and is not stored', () => {
    const map = new GlobalMap()
    const minima = () => map.ranges.list().map(({ minSchema }) => minSchema?.version)
    map.apply([stored(rangeSample(1)), stored(rangeSample(3, { keyspace: 'other' }))])
    expect(map.apply([subject(0)])).toEqual([])
    expect(map.apply([subject(1)])).toEqual([1])
    expect(map.apply([subject(1)])).toEqual([])
    map.apply([stored(rangeSample(2))])
    expect(minima()).toEqual([1, 1, undefined])
    expect(decodeRange(encodeRange(map.range(2)))).toEqual(rangeSample(2))
    map.apply([{ ...subject(2), value: Buffer.from('damaged') }])
    expect(minima()).toEqual([1, 1, undefined])
    map.apply([{ ...subject(2), value: undefined }])
    expect(minima()).toEqual([undefined, undefined, undefined])
  })
})

it('bounds what a node tells', () => {
  const one = { keyspace: 'cities', version: 1, digest: 'a'.repeat(64) }
  expect(schemasComplaint([one])).toBeUndefined()
  const many = Array.from({ length: 257 }, (_, at) => ({ ...one, keyspace: `k${at}` }))
  for (const bad of [[one, one], [{ ...one, version: 0 }], [{ ...one, digest: 'x' }], many])
    expect(schemasComplaint(bad)).toBeDefined()
})
