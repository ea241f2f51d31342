import { EMPTY_KEY, EVERY_KEY, keyOfText, parseShardId, token } from '@meridian/topology'
import type { KeyRange, NodeId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { A, ALL, assigned, B, C, D, roleOf, Trio } from '../../test/test-trio.ts'
import { REPLICA_BOUNDS } from './bounds.ts'
import { foreignSpans } from './foreign-writes.ts'

/** The replicas of a shard that is cut out of that of `origin`. Those of `nodes` heard of it already. */
function partOf(origin: Trio, keys: KeyRange, nodes: readonly NodeId[] = ALL): Trio {
  const part = new Trio()
  for (const node of nodes) inherit(part, origin, keys, node)
  return part
}

function inherit(part: Trio, origin: Trio, keys: KeyRange, node: NodeId): void {
  origin.feed(node, assigned(token(2, 0), { leads: false }))
  part.feed(node, { kind: 'inherit', originId: parseShardId('1.0'), origin: origin.state(node), keys })
}

/** `k` has the values of the sequences 1 to 3. Only A and B have the last two; A knows that they are committed. */
function written(): Trio {
  const trio = new Trio()
  trio.lead(A, token(1, 1))
  trio.run()
  trio.write(A, 1, 1)
  trio.run()
  trio.write(A, 2, 2)
  trio.write(A, 3, 3)
  trio.run([A, B])
  expect(trio.answers).toEqual(['a ok 1 1@2', 'a ok 2 2@3', 'a ok 3 3@4'])
  return trio
}

it('a part has every acknowledged write, whichever replica leads it, and knows repeated ones', () => {
  const part = partOf(written(), EVERY_KEY)
  // Its own log lacks them.
  part.lead(C, token(2, 1))
  part.run([B, C])
  expect([roleOf(part, C), part.log(C)]).toEqual(['serving', '1 1:1 1:2 1:3 2/1'])
  part.write(C, 7, 3)
  expect(part.answers).toEqual(['c ok 7 3@4 dup'])
})

it('a part has only the values of its keys, but recognises writes of the others too', () => {
  const above = { start: keyOfText('m'), end: EMPTY_KEY }
  const part = partOf(written(), above)
  part.lead(A, token(2, 1))
  part.run()
  expect(part.state(A).shard.size).toBe(0)
  part.write(A, 7, 2)
  expect(part.answers).toEqual(['a ok 7 2@3 dup'])
})

it('the old leader acknowledges nothing once a quorum has heard of the cut', () => {
  const trio = written()
  const part = partOf(trio, EVERY_KEY, [B, C])
  trio.write(A, 4, 4)
  trio.run()
  expect(trio.answers.slice(3)).toEqual(['a unknown 4'])
  part.lead(B, token(2, 1))
  part.run([B, C])
  expect(roleOf(part, B)).toBe('serving')
  // The replica that hears of it last catches up.
  inherit(part, trio, EVERY_KEY, A)
  expect(part.log(A)).toBe('1 1:1 1:2 1:3 1:4')
  part.write(B, 5, 5)
  part.tick(1000)
  part.run()
  part.tick(1000)
  part.run()
  expect(part.log(A)).toBe(part.log(B))
})

it('a part can be led although another part ended the old shard under a later generation', () => {
  const trio = written()
  for (const node of ALL) trio.feed(node, assigned(token(9, 0), { leads: false }))
  const part = partOf(trio, EVERY_KEY)
  part.lead(A, token(2, 1))
  part.run()
  expect(roleOf(part, A)).toBe('serving')
})

it('a replica that has data keeps it', () => {
  const part = partOf(written(), EVERY_KEY)
  part.lead(A, token(2, 1))
  part.run()
  const before = part.log(A)
  part.feed(A, { kind: 'inherit', originId: parseShardId('1.0'), origin: new Trio().state(A), keys: EVERY_KEY })
  part.feed(A, { kind: 'inherit', originId: parseShardId('1.0'), origin: written().state(A), keys: EVERY_KEY })
  expect(part.log(A)).toBe(before)
})

it('the first checkpoint of a part has what the old shard had not stored yet', () => {
  const trio = written()
  expect(partOf(trio, EVERY_KEY).state(A).shard.bytes).toBe(3)
  const delta = partOf(trio, EVERY_KEY).state(A).shard.takeDirty()
  expect([delta.values.length, delta.sessions.length]).toEqual([1, 1])
  expect(delta).toEqual(trio.state(A).shard.takeDirty())
})

/** A part without `k`. B leads it, and applies the last write to `k` only after the cut. */
function neighbour(learners: readonly NodeId[]): Trio {
  const part = partOf(written(), { start: keyOfText('m'), end: EMPTY_KEY })
  part.lead(B, token(2, 1), { learners })
  for (let round = 0; round < 4; round++) {
    part.run()
    part.tick(1000)
  }
  return part
}

it('L12: a new learner of a part gets no write to the other keys', () => {
  const part = neighbour([D])
  const { log, shard } = part.state(D)
  expect([part.log(D), shard.size, log.lastIndex]).toEqual(['', 0, part.state(B).log.lastIndex])
})

it('L12: the replicas of a quiet part drop the writes to the other keys', () => {
  const part = neighbour([])
  const foreign = () => ALL.map((node) => foreignSpans(part.state(node).log, { start: keyOfText('m'), end: EMPTY_KEY }))
  expect(foreign()).toEqual(ALL.map(() => [{ start: 'k', end: 'k\0' }]))
  for (const ms of [REPLICA_BOUNDS.foreignKeptMs, 1000, 1000]) {
    part.tick(ms)
    part.run()
  }
  expect(foreign()).toEqual([[], [], []])
  expect(ALL.map((node) => part.log(node))).toEqual(ALL.map(() => '2/1 2/1'))
})
