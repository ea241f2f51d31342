import { expect, test } from 'vitest'
import { operationId, rangeId } from '../ids.ts'
import { keyOfText } from '../keys/key.ts'
import type { Page } from './page.ts'
import { freezePage, sameShards, standbyPage, thawPage } from './page-transitions.ts'
import type { RangeDescriptor } from '../ranges/range-descriptor.ts'
import { adoptPages, designatedLeader, openPage } from './shard-transitions.ts'
import type { PageDecision } from './page-decision.ts'
import { revision } from '../token.ts'
import { nodesOf, pageText, rangesOf } from '../../test/one-line-states.ts'

const NONE = new Map()
const t1 = operationId('t1')
const home = nodesOf('a@a b@b c@c')
const away = nodesOf('x@x y@y z@z')

function range(text: string): RangeDescriptor {
  const [first] = rangesOf(text)
  if (first === undefined) throw new Error(`no range in ${text}`)
  return first
}

function paged(decision: PageDecision): Page {
  if (!decision.ok) throw decision.error
  return decision.page
}

const owned = range('1:-@eu/us#4!')
const opened = paged(openPage(owned, [keyOfText('g')], home, 3, NONE))

test('freeze and thaw each raise every epoch and keep the leaders', () => {
  expect(pageText(opened)).toBe('1#4 [, ∞) next 2: 1.0@ e1 a#1 abc, 1.1@g e1 b#1 abc')
  const frozen = freezePage(opened, t1, revision(7))
  expect(pageText(frozen)).toBe('1#4 frozen by t1 [, ∞) next 2: 1.0@ e2 a#1 abc, 1.1@g e2 b#1 abc')
  expect(frozen.freeze).toEqual({ operation: t1, revision: 7n })
  expect(freezePage(frozen, t1, revision(9))).toBe(frozen)
  expect(pageText(thawPage(frozen))).toBe('1#4 [, ∞) next 2: 1.0@ e3 a#1 abc, 1.1@g e3 b#1 abc')
  expect(thawPage(opened)).toBe(opened)
})

test('another transfer freezes the page again, under a higher token', () => {
  const again = freezePage(freezePage(opened, t1, revision(7)), operationId('t2'), revision(9))
  expect(again.freeze).toEqual({ operation: 't2', revision: 9n })
  expect(again.shards.map(({ epoch }) => epoch)).toEqual([3n, 3n])
})

test('a standby page has the owner shards, replicas of its region, and no leader', () => {
  const page = paged(standbyPage(owned, opened, [], away, 3, NONE))
  expect(pageText(page)).toBe('1#4 standby [, ∞) next 2: 1.0@ e1 - xyz, 1.1@g e1 - xyz')
  expect(sameShards(page, opened)).toBe(true)
  expect(() => freezePage(page, t1, revision(7))).toThrow(/cannot be frozen/)
})

test('a standby page keeps the replicas of the former standby or owner page', () => {
  const again = paged(standbyPage(owned, opened, [paged(standbyPage(owned, opened, [], away, 2, NONE))], away, 3, NONE))
  expect(again.shards.map(({ replicas }) => replicas.join(''))).toEqual(['xy', 'zx'])
  const moved = range('1:-@us/eu#5!')
  const theirs = { ...opened, generation: moved.generation }
  const demoted = paged(standbyPage(moved, theirs, [opened], home, 3, NONE))
  expect(pageText(demoted)).toBe('1#5 standby [, ∞) next 2: 1.0@ e1 - abc, 1.1@g e1 - abc')
})

test('a standby page may have fewer replicas than requested, but not none', () => {
  expect(paged(standbyPage(owned, opened, [], nodesOf('x@x y@y-'), 3, NONE)).shards[0]?.replicas).toEqual(['x'])
  expect(standbyPage(owned, opened, [], nodesOf('y@y-'), 3, NONE)).toMatchObject({
    ok: false,
    error: { code: 'NOT_ENOUGH_NODES' },
  })
})

test("a standby page needs the owner's page of the same generation", () => {
  expect(standbyPage(range('1:-@eu/us#5!'), opened, [], away, 3, NONE)).toMatchObject({
    ok: false,
    error: { code: 'GENERATION_MISMATCH' },
  })
  const standby = paged(standbyPage(owned, opened, [], away, 3, NONE))
  expect(standbyPage(owned, standby, [], away, 3, NONE)).toMatchObject({ ok: false })
})

test.each(['1:-@us/eu#5!', '1:-@us/eu#9='])(
  'a standby page becomes the owner page when its region gets the range: %s',
  (text) => {
    const standby = paged(standbyPage(owned, opened, [], away, 3, NONE))
    const adopted = paged(adoptPages(range(text), [standby], away, NONE))
    expect(adopted).toMatchObject({ role: 'owner', freeze: undefined, generation: range(text).generation })
    expect(sameShards(adopted, opened)).toBe(true)
    expect(adopted.shards.map((shard) => [shard.status, shard.epoch])).toEqual([
      ['assigned', 1n],
      ['assigned', 1n],
    ])
    expect(adopted.rangeId).toBe(rangeId(1))
  },
)

test('the designated replica of a standby shard leads it first, unless it is down', () => {
  const standby = paged(standbyPage(owned, opened, [], away, 3, NONE))
  const leadersOn = (nodes: typeof away) =>
    paged(adoptPages(range('1:-@us/eu#5!'), [standby], nodes, NONE)).shards.map(
      (shard) => shard.status === 'assigned' && shard.leader,
    )
  expect(standby.shards.map(designatedLeader)).toEqual(['y', 'z'])
  expect(leadersOn(away)).toEqual(['y', 'z'])
  expect(leadersOn(nodesOf('x@x y@y- z@z'))).toEqual(['x', 'z'])
})
