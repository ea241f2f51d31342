import { keyOfText, token } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { REPLICA_BOUNDS } from './bounds.ts'
import { LOG_START } from './lineage.ts'
import { openReplica } from './replica-state.ts'
import type { Rules } from './rules.ts'
import { step } from './step.ts'
import { A, ALL, assigned, B, C, roleOf, Trio } from '../../test/test-trio.ts'
import { roleName } from './turn.ts'

const role = roleOf

describe('a shard replica', () => {
  it('serves after it has sealed a quorum and committed its barrier, and acknowledges entries that two of three replicas have', () => {
    const trio = new Trio()
    trio.lead(A, token(1, 1))
    expect(role(trio, A)).toBe('sealing')
    trio.write(A, 1, 1)
    trio.run([A, B], ['seal'])
    expect(role(trio, A)).toBe('leading')
    trio.write(A, 2, 1)
    expect(trio.answers).toEqual(['a NOT_SERVING 1', 'a NOT_SERVING 2'])
    trio.run([A, B])
    expect(role(trio, A)).toBe('serving')
    trio.write(A, 3, 1)
    expect(trio.answers.length).toBe(2)
    trio.run([A, B])
    expect(trio.answers.at(-1)).toBe('a ok 3 1@2')
    expect([trio.log(A), trio.log(B), trio.log(C)]).toEqual(['1 1:1', '1 1:1', ''])
  })

  it('puts all writes during an append into the next one', () => {
    const trio = new Trio()
    trio.lead(A, token(1, 1))
    trio.run()
    for (let sequence = 1; sequence <= 10; sequence++) trio.write(A, sequence, sequence)
    const sizes = (): number[] =>
      trio.messages.flatMap(({ to, request }) =>
        to === B && request.kind === 'append' ? [request.entries.length] : [],
      )
    expect(sizes()).toEqual([1])
    const first = trio.messages.find(({ to }) => to === B)
    trio.messages = trio.messages.filter((message) => message !== first)
    if (first !== undefined) trio.deliver(first)
    expect(sizes()).toEqual([9])
    trio.run([A, B])
    expect(trio.answers.length).toBe(10)
  })

  it('answers a retry with the index of the first attempt, also before it is committed and after a change of leader', () => {
    const trio = new Trio()
    trio.lead(A, token(1, 1))
    trio.run()
    trio.write(A, 1, 1, 'first')
    trio.write(A, 2, 1, 'again')
    trio.run()
    trio.lead(B, token(1, 2))
    trio.run()
    trio.write(B, 3, 1, 'later')
    expect(trio.answers).toEqual(['a ok 1 1@2', 'a ok 2 1@2 dup', 'b ok 3 1@2 dup'])
    expect(Buffer.from(trio.state(B).shard.get(keyOfText('k'))?.value ?? []).toString()).toBe('first')
  })

  it('answers "unknown" when it steps down, and the next leader keeps entries that a quorum may have', () => {
    const trio = new Trio()
    trio.lead(A, token(1, 1))
    trio.run()
    trio.write(A, 1, 1)
    const append = trio.messages.find(({ to }) => to === B)
    trio.messages = []
    if (append !== undefined) trio.deliver(append)
    expect(trio.answers).toEqual(['a ok 1 1@2'])
    trio.write(A, 2, 2)
    trio.messages = []
    // C has neither of them, is named leader and seals with A. A has both.
    trio.lead(C, token(1, 2))
    trio.run([A, C])
    expect(trio.answers.at(-1)).toBe('a unknown 2')
    expect([role(trio, A), role(trio, C), trio.log(C)]).toEqual(['follower', 'serving', '1 1:1 1:2 2'])
  })

  it('replaces its own uncommitted entries by those of a newer log, but never committed ones', () => {
    const trio = new Trio()
    trio.lead(A, token(1, 1))
    trio.run()
    trio.write(A, 1, 1)
    trio.run()
    trio.write(A, 2, 2)
    trio.messages = []
    trio.lead(B, token(1, 2))
    trio.run([B, C])
    trio.write(B, 3, 3)
    trio.run([B, C])
    trio.messages = []
    expect([trio.log(A), trio.log(B)]).toEqual(['1 1:1 1:2', '1 1:1 2 2:3'])
    trio.lead(A, token(1, 3))
    trio.run([A, B])
    expect([trio.log(A), role(trio, A)]).toEqual(['1 1:1 2 2:3 3', 'serving'])
  })

  it('commits entries of older tokens only together with one of its own token (L4)', () => {
    // As in section 5.4.2 of the Raft paper: A has an old entry, which C receives too. Only B has a newer one.
    const story = (rules: Partial<Rules>): Trio => {
      const trio = new Trio({ rules, bounds: { appendEntriesMax: 1 } })
      trio.lead(A, token(1, 1))
      trio.run()
      trio.write(A, 1, 1)
      trio.messages = []
      trio.lead(B, token(1, 2))
      trio.run([B, C], ['seal'])
      trio.messages = []
      trio.lead(A, token(1, 3))
      trio.run([A, C], ['seal'])
      // C receives the old entry and nothing more.
      const next = trio.messages.find(({ to, request }) => to === C && request.kind === 'append')
      if (next !== undefined) trio.deliver(next)
      trio.messages = []
      return trio
    }
    const right = story({})
    expect([right.log(A), right.log(B), right.log(C)]).toEqual(['1 1:1 3', '1 2', '1 1:1'])
    expect(right.state(A).commitIndex).toBe(1)
    right.lead(B, token(1, 4))
    right.run([B, C])
    expect(right.log(C)).toBe('1 2 4')
    expect(right.state(A).shard.appliedIndex).toBe(1)

    const wrong = story({ mayCount: () => true })
    // It would have been reported as committed, and is lost.
    expect(wrong.state(A).commitIndex).toBe(2)
    wrong.lead(B, token(1, 4))
    wrong.run([B, C])
    expect(wrong.log(C)).toBe('1 2 4')
  })

  it('confirms a read with a round of messages that begins after it, and refuses the read if no quorum answers', () => {
    const trio = new Trio()
    trio.lead(A, token(1, 1))
    trio.run()
    trio.feed(A, { kind: 'read', id: 1 })
    trio.feed(A, { kind: 'read', id: 2 })
    expect(trio.answers).toEqual([])
    const late = trio.messages.find(({ request }) => request.kind === 'confirm')
    trio.run([A, B])
    expect(trio.answers).toEqual(['a read 1 at 1', 'a read 2 at 1'])
    trio.messages = []
    trio.feed(A, { kind: 'read', id: 3 })
    // An answer to the first round proves nothing for the third.
    if (late !== undefined) trio.deliver(late)
    expect(trio.answers.length).toBe(2)
    trio.feed(B, assigned(token(1, 2), { leads: false }))
    trio.feed(C, assigned(token(1, 2), { leads: false }))
    trio.run()
    expect([trio.answers.at(-1), role(trio, A)]).toEqual(['a NOT_LEADER 3', 'follower'])

    const cut = new Trio()
    cut.lead(A, token(1, 1))
    cut.run()
    cut.feed(A, { kind: 'read', id: 1 })
    cut.messages = []
    cut.tick(REPLICA_BOUNDS.readMsMax + 1)
    expect(cut.answers).toEqual(['a UNAVAILABLE 1'])
  })

  it('limits the number of waiting writes and reads, and how long they wait', () => {
    const trio = new Trio({ bounds: { uncommittedEntriesMax: 2 } })
    trio.lead(A, token(1, 1))
    trio.run()
    for (let sequence = 1; sequence <= 3; sequence++) trio.write(A, sequence, sequence)
    expect(trio.answers).toEqual(['a OVERLOADED 3'])
    trio.tick(REPLICA_BOUNDS.writeMsMax + 1)
    expect(trio.answers.slice(1)).toEqual(['a unknown 1', 'a unknown 2'])
    trio.run()
    trio.write(A, 4, 1)
    expect(trio.answers.at(-1)).toBe('a ok 4 1@2 dup')
  })

  it('does not wait for a follower that is down, and sends it the missing entries later', () => {
    const trio = new Trio()
    trio.lead(A, token(1, 1))
    trio.run([A, B])
    const lost = trio.messages.filter(({ to, request }) => to === C && request.kind === 'append')
    trio.messages = []
    for (let sequence = 1; sequence <= 5; sequence++) {
      trio.write(A, sequence, sequence)
      trio.run([A, B])
    }
    expect(trio.answers.length).toBe(5)
    for (const message of lost) trio.feed(A, { kind: 'unanswered', from: C, request: message.request })
    trio.tick(REPLICA_BOUNDS.retryMs)
    trio.run()
    expect(trio.log(C)).toBe(trio.log(A))
  })

  it('trims only entries that all three replicas have', () => {
    const trio = new Trio({ bounds: { logEntriesMax: 20, logEntriesKept: 2 } })
    trio.lead(A, token(1, 1))
    trio.run()
    for (let sequence = 1; sequence <= 30; sequence++) {
      trio.write(A, sequence, sequence)
      trio.run([A, B])
    }
    trio.tick(50)
    trio.run([A, B])
    expect(trio.state(A).log.base.index).toBe(0)
    trio.run()
    for (let ticks = 0; ticks < 4; ticks++) {
      trio.tick(50)
      trio.run()
    }
    const bases = ALL.map((node) => trio.state(node).log.base.index)
    expect(bases).toEqual([29, 29, 29])
    trio.lead(C, token(1, 2))
    trio.run()
    trio.write(C, 31, 7)
    expect(trio.answers.at(-1)).toBe('c ok 31 7@8 dup')
  })

  it('never leads under a token that the node may have used in an earlier node epoch', () => {
    const state = openReplica(A, {
      promised: token(1, 5),
      commitIndex: 0,
      base: LOG_START,
      entries: [],
      checkpoint: { appliedIndex: 0, values: [], sessions: [] },
    })
    step(state, assigned(token(1, 5)), 0)
    expect(roleName(state.role)).toBe('follower')
    step(state, assigned(token(1, 6)), 0)
    expect(roleName(state.role)).toBe('sealing')
    step(state, assigned(token(1, 7), { replicas: [B, C] }), 0)
    expect([roleName(state.role), state.promised]).toEqual(['follower', token(1, 7)])
  })

  it('serves alone when it is the only replica', () => {
    const trio = new Trio()
    trio.lead(A, token(1, 1), { replicas: [A] })
    trio.write(A, 1, 1)
    trio.feed(A, { kind: 'read', id: 2 })
    expect(trio.answers).toEqual(['a ok 1 1@2', 'a read 2 at 2'])
  })
})
