import { EMPTY_KEY, EVERY_KEY, keyOfText, parseShardId, token } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { expect, it } from 'vitest'
import { A, ALL, B, C, Trio } from '../../test/test-trio.ts'
import { checkMergePiece } from '../wire.ts'
import { mergePieces } from './absorb.ts'
import { mergeItems } from './merge-piece.ts'
import { SessionTable } from './session-table.ts'
import { ShardState } from './shard-state.ts'

const LEFT = { start: EMPTY_KEY, end: keyOfText('m') }
const RIGHT = { start: keyOfText('m'), end: EMPTY_KEY }

function led(trio = new Trio({ bounds: { installBytesMax: 40 } }), under = token(1, 1)): Trio {
  trio.lead(A, under)
  trio.run()
  return trio
}

function write(trio: Trio, sequence: number, key: string, text?: string): void {
  const value = text === undefined ? undefined : Buffer.from(text)
  trio.feed(A, {
    kind: 'write',
    id: sequence,
    session: 's',
    items: [{ sequence: BigInt(sequence), key: keyOfText(key), value }],
  })
  trio.run()
}

function absorb(origin: Trio, keys: KeyRange, ended: Trio, under = token(2, 2), count = Infinity): void {
  for (const trio of [origin, ended]) {
    trio.lead(A, under, { freeze: 'merge' })
    trio.run()
  }
  const pieces = mergePieces(ended.state(A), keys === LEFT ? RIGHT : LEFT).map(mergeItems)
  origin.feed(A, { kind: 'absorb', keys, pieces: pieces.slice(0, count) })
  origin.run()
}

const valuesOf = (trio: Trio): string[] =>
  trio
    .state(A)
    .shard.full()
    .values.map(([key, { value, index }]) => `${key}=${Buffer.from(value).toString()}@${index}`)

it('a log has the values and sessions of both shards, also if some pieces come twice', () => {
  const [left, right] = [led(), led()]
  for (const [at, key] of ['a', 'x', 'b', 'y'].entries()) write(key < 'm' ? left : right, at + 1, key, 'v')
  absorb(left, LEFT, right)
  absorb(left, LEFT, right, token(2, 2), 1)
  expect(valuesOf(left)).toEqual(['a=v@2', 'b=v@3', 'x=v@2', 'y=v@3'])
  expect(left.state(A).shard.middle(LEFT)).toBe('b')
  led(left, token(3, 1))
  write(left, 2, 'x', 'again')
  write(left, 3, 'b', 'again')
  expect(left.answers.slice(2)).toEqual(['a ok 2 2@2 dup', 'a ok 3 3@3 dup'])
})

it('a key that was deleted after an aborted merge stays deleted', () => {
  const [left, right] = [led(), led()]
  write(right, 1, 'x', 'v')
  absorb(left, LEFT, right)
  write(led(right, token(2, 3)), 2, 'x')
  absorb(left, LEFT, right, token(2, 4))
  expect(valuesOf(left)).toEqual([])
})

it.each([
  { goesOn: 'left', isTrimmed: false },
  { goesOn: 'right', isTrimmed: false },
  { goesOn: 'left', isTrimmed: true },
])('a write that only the wrong part of a cut applied does not count as applied: %o', ({ goesOn, isTrimmed }) => {
  const whole = led()
  // Of the key `k`. Only A has it.
  whole.write(A, 1, 1)
  const [left, right] = [new Trio(), new Trio()]
  for (const part of [left, right])
    for (const node of ALL)
      part.feed(node, { kind: 'inherit', originId: parseShardId('1.0'), origin: whole.state(node), keys: EVERY_KEY })
  left.lead(B, token(2, 1))
  left.run([B, C])
  expect(led(right, token(2, 1)).state(A).shard.decided('s', 1n)?.duplicate).toBe(true)
  if (isTrimmed) right.state(A).log.trimThrough(2)
  const [origin, keys, ended] = goesOn === 'left' ? [left, LEFT, right] : [right, RIGHT, left]
  absorb(origin, keys, ended)
  expect(valuesOf(origin)).toEqual([])
  expect(origin.state(A).shard.decided('s', 1n)?.refusal).toBe('SESSION_EXPIRED')
})

it('merged sessions keep their limits, in whatever order they were loaded', () => {
  const bounds = { sessionSequencesMax: 3, sessionWindowsMax: 2 }
  const record = (session: string, first: bigint) => ({
    session,
    touched: 5,
    floor: -1n,
    runs: [{ first, last: first + 2n, index: 5 }],
  })
  const own = [record('a', 1n), record('b', 1n)]
  for (const records of [own, own.toReversed()]) {
    const table = new SessionTable(bounds, records)
    table.absorb([record('b', 3n), record('c', 1n)])
    expect(table.all().map(({ session, floor }) => `${session} ${floor}`)).toEqual(['a 3', 'b 2', 'c -1'])
    expect(table.takeDirty()).toHaveLength(3)
  }
})

it('the size of a shard counts keys, values and sessions', () => {
  const state = new ShardState({ sessionSequencesMax: 3, sessionWindowsMax: 2 })
  state.apply({
    index: 1,
    token: token(1, 1),
    session: 's',
    items: [{ sequence: 1n, key: keyOfText('k'), value: Buffer.alloc(99) }],
  })
  expect([99, 124, 125].map((bytes) => state.isLargerThan(bytes))).toEqual([true, true, false])
})

it('a damaged piece of another node is refused', () => {
  const items = [
    ...mergeItems({ keys: LEFT, values: [], sessions: [] }),
    { sequence: 0n, key: keyOfText('s'), value: Buffer.alloc(3) },
  ]
  expect(() => checkMergePiece({ session: '', items })).toThrow('a merge piece does not decode')
})
