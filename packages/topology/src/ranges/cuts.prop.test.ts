import fc from 'fast-check'
import { expect, test } from 'vitest'
import { nodesOf, rangesOf } from '../../test/one-line-states.ts'
import { keyspaceName, operationId, rangeId, regionId, shardId } from '../ids.ts'
import { InvariantChecker } from '../invariant-checker.ts'
import { keyOfText } from '../keys/key.ts'
import type { PageDecision } from '../pages/page-decision.ts'
import { pageComplaint, shardEnd } from '../pages/page.ts'
import type { Page } from '../pages/page.ts'
import { adoptPages, openPage } from '../pages/shard-transitions.ts'
import { decodeRange, encodeRange } from '../records/record-codec.ts'
import { decideOwnership } from './ownership.ts'
import type { OwnershipCommand } from './ownership.ts'
import type { RangeDescriptor } from './range-descriptor.ts'
import { RangeMap } from './range-map.ts'

const keyspace = keyspaceName('cities')
const job = operationId('job')
const alphabet = ['', 'a', 'b', 'c', 'd', 'e', 'f', 'g'].map(keyOfText)
const at = [keyOfText('d')]
const nodes = nodesOf('a@a')
const whole = RangeMap.empty.apply(rangesOf('1:-#4!'))
const context = { operation: job, stamp: { wallMs: 1, counter: 0, origin: 'eu' }, nextRangeId: rangeId(2) }

function pageOf(decision: PageDecision): Page {
  if (!decision.ok) throw decision.error
  expect(pageComplaint(decision.page)).toBeUndefined()
  return decision.page
}

const adopted = (map: RangeMap, old: readonly Page[]): Page[] =>
  map
    .list()
    .map(
      (range) =>
        old.find((page) => page.rangeId === range.rangeId && page.generation === range.generation) ??
        pageOf(adoptPages(range, old, nodes, new Map())),
    )

const shardsIn = (pages: readonly Page[]) =>
  pages.flatMap((page) =>
    page.shards.map((shard, index) => [shard.shardId, `${shard.start}-${shardEnd(page, index)}`] as const),
  )

const key = fc.constantFrom(...alphabet)
const keys = fc.array(key, { minLength: 1, maxLength: 3 })
const command = fc.oneof(
  keys.map((points): OwnershipCommand => ({ kind: 'cut', keyspace, at: points, job, ended: [] })),
  keys.map((points): OwnershipCommand => ({ kind: 'split', keyspace, at: points })),
  keys.map((points): OwnershipCommand => ({ kind: 'join', keyspace, at: points })),
  key.map((point): OwnershipCommand => ({ kind: 'merge', keyspace, at: point })),
)
const firstCut: OwnershipCommand = { kind: 'cut', keyspace, at, job, ended: [] }

test('T1, T2, T6, T15: a region that skips steps has the shards of one that takes them all', () => {
  const done = new Set<string>()
  fc.assert(
    fc.property(fc.array(fc.tuple(command, fc.nat(3)), { maxLength: 25, size: 'max' }), (steps) => {
      const checker = new InvariantChecker(alphabet)
      const named = new Map<string, string>()
      let [map, nextRangeId] = [whole, context.nextRangeId]
      let prompt = map.list().map((range) => pageOf(openPage(range, [keyOfText('c')], nodes, 1, new Map())))
      let late = prompt
      for (const [each, skips] of [[firstCut, 1] as const, ...steps]) {
        const change = decideOwnership(map, each, { ...context, nextRangeId, shardsOf: () => late[0]?.shards })
        if (!change.ok) continue
        done.add(each.kind)
        nextRangeId = change.nextRangeId
        map = map.apply(
          change.puts.map((range) => decodeRange(encodeRange(range))),
          change.removes,
        )
        expect(checker.observeRanges(map.list())).toBeUndefined()
        prompt = adopted(map, prompt)
        for (const [id, held] of shardsIn(prompt)) {
          expect(named.get(id) ?? held).toBe(held)
          named.set(id, held)
        }
        if (skips > 0) continue
        late = adopted(map, late)
        expect(shardsIn(late)).toEqual(shardsIn(prompt))
      }
    }),
  )
  expect(done.size).toBe(4)
})

test('refuses to cut shards that it does not know (T15)', () => {
  expect(decideOwnership(whole, firstCut, context)).toMatchObject({ error: { code: 'NOT_SERVING' } })
})

/** Whether the bound of a cut vanishes after its right side has changed like this. */
function vanishes(change: Partial<RangeDescriptor>): boolean {
  const cut = decideOwnership(whole, firstCut, {
    ...context,
    shardsOf: ({ rangeId: id, start }) => [{ shardId: shardId(id, 0), start }],
  })
  if (!cut.ok) throw cut.error
  const map = whole.apply(cut.puts.map((range, index) => (index === 0 ? range : { ...range, ...change })))
  return decideOwnership(
    map,
    { kind: 'join', keyspace, at, ended: [job] },
    { ...context, nextRangeId: cut.nextRangeId },
  ).ok
}

test('T16: a bound that nobody needs vanishes, also after a return', () => {
  expect([vanishes({}), vanishes({ returnTo: whole.list()[0]?.owner })]).toEqual([true, true])
})

const far = regionId('far')
test.each<Partial<RangeDescriptor>>([
  { cutFor: [job, operationId('other')] },
  { owner: far },
  { standbys: [far] },
  { returnTo: far },
  { residency: [regionId('eu')] },
  { failover: 'manual' },
  { maxLagMs: 5000 },
  { spares: [far] },
  { status: 'moving' },
])('T16: a bound stays with %j', (change) => {
  expect(vanishes(change)).toBe(false)
})
