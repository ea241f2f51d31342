import fc from 'fast-check'
import { expect, test } from 'vitest'
import { nodesOf, rangesOf } from '../../test/one-line-states.ts'
import { keyspaceName, nodeId, operationId, parseShardId, rangeId, regionId } from '../ids.ts'
import type { RangeId, ShardId } from '../ids.ts'
import { EMPTY_KEY, keyOfText } from '../keys/key.ts'
import type { PageDecision } from '../pages/page-decision.ts'
import type { Page } from '../pages/page.ts'
import { adoptPages, openPage } from '../pages/shard-transitions.ts'
import { decodeRange, encodeRange } from '../records/record-codec.ts'
import { decideOwnership } from './ownership.ts'
import type { OwnershipCommand } from './ownership.ts'
import { RangeMap } from './range-map.ts'
import { shardCreatedMs } from './shard-births.ts'

const keyspace = keyspaceName('cities')
const job = operationId('job')
const nodes = nodesOf('a@a')
const BOUNDS = [keyOfText('d')]

function pageOf(decision: PageDecision): Page {
  if (!decision.ok) throw decision.error
  return decision.page
}

/** The global tier and one region. The clock counts the commands. */
class Tiers {
  map: RangeMap
  pages: Page[] = []
  nowMs = 0
  /** When each shard first appeared in a page. */
  readonly appeared = new Map<ShardId, number>()
  #nextRangeId: RangeId = rangeId(2)

  constructor(ranges: string) {
    this.map = RangeMap.empty.apply(rangesOf(ranges))
    this.#follow()
  }

  /** @returns false if the command was refused */
  commit(command: OwnershipCommand): boolean {
    this.nowMs += 1
    const decision = decideOwnership(this.map, command, {
      operation: job,
      stamp: { wallMs: this.nowMs, counter: 0, origin: 'eu' },
      nextRangeId: this.#nextRangeId,
      shardsOf: (range) => this.pages.find((page) => page.rangeId === range.rangeId)?.shards,
    })
    if (!decision.ok) return false
    const stored = decision.puts.map((range) => decodeRange(encodeRange(range)))
    this.map = this.map.apply(stored, decision.removes)
    this.#nextRangeId = decision.nextRangeId
    this.#follow()
    return true
  }

  created(): Record<string, number | undefined> {
    const shards = this.pages.flatMap((page) => page.shards)
    return Object.fromEntries(
      shards.map(({ shardId, start }) => [shardId, shardCreatedMs(this.map.find(keyspace, start) ?? {}, shardId)]),
    )
  }

  #follow(): void {
    const old = this.pages
    const ranges = this.map.list().filter(({ status }) => status !== 'vacant')
    this.pages = ranges.map(
      (range, at) =>
        old.find((page) => page.rangeId === range.rangeId && page.generation === range.generation) ??
        pageOf(
          old.length === 0
            ? openPage(range, BOUNDS, nodes, 1, new Map())
            : adoptPages(range, old, nodes, new Map(), ranges[at + 1]?.rangeId),
        ),
    )
    for (const { shardId } of this.pages.flatMap((page) => page.shards))
      if (!this.appeared.has(shardId)) this.appeared.set(shardId, this.nowMs)
  }
}

function opened(): Tiers {
  const tiers = new Tiers('1:-')
  expect(tiers.commit({ kind: 'activate', keyspace, openings: [{ start: EMPTY_KEY, bounds: BOUNDS }] })).toBe(true)
  return tiers
}

test('each shard has the time of the commit that made it, and a range keeps few other times', () => {
  const key = fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f', 'g').map(keyOfText)
  const keys = fc.uniqueArray(key, { minLength: 1, maxLength: 3 })
  const command = fc.oneof(
    keys.map((at): OwnershipCommand => ({ kind: 'split', keyspace, at })),
    keys.map((at): OwnershipCommand => ({ kind: 'cut', keyspace, at, job, ended: [] })),
    keys.map((at): OwnershipCommand => ({ kind: 'join', keyspace, at })),
    key.map((at): OwnershipCommand => ({ kind: 'merge', keyspace, at })),
  )
  fc.assert(
    fc.property(fc.array(command, { maxLength: 20, size: 'max' }), (commands) => {
      const tiers = opened()
      for (const each of commands) {
        tiers.commit(each)
        for (const [id, ms] of Object.entries(tiers.created())) expect(ms).toBe(tiers.appeared.get(parseShardId(id)))
        for (const { rangeId: id, births = [] } of tiers.map.list()) {
          const shards = tiers.pages.find((page) => page.rangeId === id)?.shards.length ?? 0
          expect(births.length).toBeLessThanOrEqual(3 * shards)
        }
      }
    }),
  )
})

test('a transfer and a takeover keep the times, and a merge of two shards makes a new one', () => {
  const tiers = opened()
  const on = { keyspace, start: EMPTY_KEY }
  const [origin, ended] = [parseShardId('1.0'), parseShardId('1.1')]
  const [eu, us] = [regionId('eu'), regionId('us')]
  const transfer = { ...on, transfer: job, target: us }
  for (const kind of ['begin-transfer', 'freeze-transfer', 'commit-transfer'] as const)
    expect(tiers.commit({ kind, ...transfer })).toBe(true)
  expect(tiers.commit({ kind: 'take-over', keyspace, from: us, takes: [{ start: EMPTY_KEY, target: eu }] })).toBe(true)
  expect(tiers.created()).toEqual({ '1.0': 1, '1.1': 1 })
  tiers.commit({ kind: 'merge-shards', ...on, step: { kind: 'freeze' } })
  tiers.commit({
    kind: 'merge-shards',
    ...on,
    step: { kind: 'commit', merge: job, origin, ended, nodes: [nodeId('a')] },
  })
  expect(tiers.created()).toEqual({ '2.0': tiers.nowMs })
})

test('shards of an older store have no time, and the parts of one that is cut have', () => {
  const tiers = new Tiers('1:-!')
  tiers.commit({ kind: 'split', keyspace, at: [keyOfText('f')] })
  expect(tiers.created()).toEqual({ '1.0': undefined, '2.1': 1, '2.0': 1 })
})

test('the record of a range stays small however many ranges are merged into it', () => {
  const tiers = opened()
  const points = Array.from({ length: 60 }, (_, at) => keyOfText(`e${100 + at}`))
  for (const at of points) {
    tiers.commit({ kind: 'split', keyspace, at: [at] })
    tiers.commit({ kind: 'merge', keyspace, at })
  }
  expect(tiers.map.list().map(({ births }) => births?.length)).toEqual([32])
  for (const [id, ms] of Object.entries(tiers.created()))
    expect([undefined, tiers.appeared.get(parseShardId(id))]).toContain(ms)
})
