import { seedOf } from '@meridian/testkit'
import { incarnation, MapDigest } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MESSAGE_BYTES_MAX } from '../../src/bus.ts'
import { encodeBeacon } from '../../src/feed-message.ts'
import { NO_FAULTS } from '../../src/memory/memory-bus-shim.ts'
import { feedSubject } from '../../src/subject.ts'
import { BEACON_EVERY_MS, FeedFixture } from './feed-fixture.ts'
import type { FeedTestbed } from './feed-testbed.ts'

/**
 * Tests that every bus must pass, and that publishers and followers work correctly over it. Call it in a vitest file.
 */
export function feedConformance(name: string, createTestbed: () => Promise<FeedTestbed>): void {
  describe(`feed conformance: ${name}`, () => {
    let testbed: FeedTestbed
    beforeAll(async () => {
      testbed = await createTestbed()
    })
    afterAll(async () => {
      await testbed[Symbol.asyncDispose]()
    })
    const fixtureOf = (test: string): FeedFixture => new FeedFixture(testbed, seedOf(test))

    describe('the bus', () => {
      it('delivers to every subscriber of the subject, in order, and to no others', async () => {
        await using fixture = fixtureOf('delivers')
        const [sender, near, far] = [await fixture.bus('sender'), await fixture.bus('near'), await fixture.bus('far')]
        const seen: string[] = []
        const hear = (who: string) => (payload: Uint8Array) => void seen.push(who + Buffer.from(payload).toString())
        await using _near = await near.subscribe('meridian.test.a', hear('near '))
        await using _far = await far.subscribe('meridian.test.a', hear('far '))
        await using _other = await far.subscribe('meridian.test.b', hear('other '))
        for (const text of ['1', '2', '3']) sender.publish('meridian.test.a', Buffer.from(text))
        await testbed.until('six messages', () => seen.length >= 6)
        expect(seen.filter((text) => text.startsWith('near'))).toEqual(['near 1', 'near 2', 'near 3'])
        expect(seen.filter((text) => text.startsWith('far'))).toEqual(['far 1', 'far 2', 'far 3'])
        expect(seen).toHaveLength(6)
      })

      it('delivers nothing after the end of a subscription', async () => {
        await using fixture = fixtureOf('ended')
        const bus = await fixture.bus('both')
        const seen: string[] = []
        const ended = await bus.subscribe('meridian.test.c', () => void seen.push('ended'))
        await using _open = await bus.subscribe('meridian.test.c', () => void seen.push('open'))
        await ended[Symbol.asyncDispose]()
        bus.publish('meridian.test.c', Buffer.of(1))
        await testbed.until('one message', () => seen.length > 0)
        expect(seen).toEqual(['open'])
      })

      it('carries the largest message and refuses a larger one', async () => {
        await using fixture = fixtureOf('largest')
        const bus = await fixture.bus('both')
        const sizes: number[] = []
        await using _open = await bus.subscribe('meridian.test.d', (payload) => void sizes.push(payload.length))
        bus.publish('meridian.test.d', new Uint8Array(MESSAGE_BYTES_MAX))
        expect(() => bus.publish('meridian.test.d', new Uint8Array(MESSAGE_BYTES_MAX + 1))).toThrow(RangeError)
        await testbed.until('the message', () => sizes.length > 0)
        expect(sizes).toEqual([MESSAGE_BYTES_MAX])
      })

      it('is connected until it is closed, and can be closed twice', async () => {
        const bus = await testbed.open('closing')
        expect(bus.connected).toBe(true)
        await Promise.all([bus[Symbol.asyncDispose](), bus[Symbol.asyncDispose]()])
        bus.publish('meridian.test.e', Buffer.of(1))
      })
    })

    describe('publisher and follower', () => {
      it('a follower receives every commit without a resync', async () => {
        await using fixture = fixtureOf('converge')
        await fixture.publisher('publisher')
        const { follower, checker } = await fixture.syncedFollower('router')
        const last = [1, 2, 3, 4, 5].map(() => fixture.commit()).at(-1) ?? fixture.history.head
        await follower.waitFor(last, AbortSignal.timeout(5_000))
        await fixture.converged()
        expect(checker.violations).toEqual([])
        expect(follower.counters).toMatchObject({ resyncs: 0, alarms: 0 })
        expect(follower.ageMs()).toBeLessThan(5_000)
      })

      it('a late follower starts from a snapshot and continues from there', async () => {
        await using fixture = fixtureOf('late')
        await fixture.publisher('publisher')
        for (let i = 0; i < 10; i++) fixture.commit()
        const { follower } = await fixture.syncedFollower('late')
        fixture.commit()
        await fixture.converged()
        expect(fixture.violations).toEqual([])
        expect(follower.counters.resyncs).toBe(0)
      })

      it('two publishers at once only send duplicates', async () => {
        await using fixture = fixtureOf('two publishers')
        await fixture.publisher('one')
        const { follower } = await fixture.syncedFollower('router')
        fixture.commit()
        fixture.history.pass(3)
        await fixture.publisher('two')
        for (let i = 0; i < 5; i++) fixture.commit()
        await fixture.converged()
        await testbed.until(
          'duplicates',
          () => follower.counters.duplicates >= 5,
          () => fixture.describe(),
        )
        expect(fixture.violations).toEqual([])
        expect(follower.counters).toMatchObject({ alarms: 0 })
      })

      it('a change of publisher without commits in between causes no resync', async () => {
        await using fixture = fixtureOf('succession')
        const first = await fixture.publisher('first')
        const { follower } = await fixture.syncedFollower('router')
        fixture.commit()
        await fixture.converged()
        await fixture.stop(first)
        fixture.history.pass(2)
        await fixture.publisher('second')
        await fixture.converged()
        fixture.commit()
        await fixture.converged()
        expect(fixture.violations).toEqual([])
        expect(follower.counters).toMatchObject({ resyncs: 0, alarms: 0 })
      })

      it('commits between two publishers cause a resync', async () => {
        await using fixture = fixtureOf('restart')
        const first = await fixture.publisher('first')
        const { follower } = await fixture.syncedFollower('router')
        fixture.commit([{ key: '/node/a', value: Buffer.from('1') }])
        await fixture.converged()
        await fixture.stop(first)
        fixture.commit([{ key: '/node/a', value: Buffer.from('2') }])
        await fixture.publisher('second')
        await fixture.converged()
        expect(fixture.violations).toEqual([])
        expect(follower.counters).toMatchObject({ resyncs: 1, alarms: 0 })
      })

      it('a restored store is followed from its new incarnation on, although its revisions are lower', async () => {
        await using fixture = fixtureOf('restored')
        const before = await fixture.publisher('before')
        const { follower } = await fixture.follower('router')
        for (let i = 0; i < 6; i++) fixture.commit()
        await fixture.converged()
        const backup = fixture.history.head.revision
        for (let i = 0; i < 4; i++) fixture.commit()
        await fixture.converged()
        await fixture.stop(before)
        fixture.history.restore(backup)
        await fixture.publisher('after')
        fixture.commit()
        await fixture.converged()
        expect(fixture.violations).toEqual([])
        expect(follower.position.incarnation).toBe(incarnation(2))
      })

      it('an update too large for the bus causes a resync', async () => {
        await using fixture = fixtureOf('oversized')
        const publisher = await fixture.publisher('publisher')
        const { follower } = await fixture.syncedFollower('router')
        fixture.commit([{ key: '/node/large', value: Buffer.alloc(MESSAGE_BYTES_MAX) }])
        fixture.commit()
        await fixture.converged()
        expect(fixture.violations).toEqual([])
        expect(publisher.counters.oversized).toBe(1)
        expect(follower.counters.resyncs).toBeGreaterThan(0)
      })

      it('a wrong digest raises an alarm, empties the view and is repaired', async () => {
        await using fixture = fixtureOf('digest')
        const publisher = await fixture.publisher('publisher')
        const checked = await fixture.follower('router')
        fixture.commit([{ key: '/node/a', value: Buffer.from('1') }])
        await fixture.converged()
        const wrong = new MapDigest()
        wrong.toggle('/node/a', Buffer.from('2'))
        const { position } = publisher
        const payload = encodeBeacon(
          { stream: fixture.history.stream, stamp: '0000000000000000-forger', publisher: 'forger' },
          { position, digest: wrong.value, lagMs: 0 },
        )
        const bus = await fixture.bus('forger')
        bus.publish(feedSubject(fixture.history.stream), payload)
        await testbed.until(
          'the alarm',
          () => checked.follower.counters.alarms > 0,
          () => fixture.describe(),
        )
        await fixture.converged()
        expect(checked.discards).toBe(1)
        expect(checked.follower.counters).toMatchObject({ alarms: 1, resyncs: 1 })
        expect(fixture.violations).toEqual([])
      })

      it('invalid messages are dropped', async () => {
        await using fixture = fixtureOf('bytes')
        await fixture.publisher('publisher')
        const { follower } = await fixture.syncedFollower('router')
        const bus = await fixture.bus('noise')
        bus.publish(feedSubject(fixture.history.stream), Buffer.from('noise'))
        bus.publish(feedSubject(fixture.history.stream), new Uint8Array(0))
        fixture.commit()
        await fixture.converged()
        await testbed.until(
          'two drops',
          () => follower.counters.dropped === 2,
          () => fixture.describe(),
        )
      })

      it('polls the source when the bus is silent', async () => {
        await using fixture = fixtureOf('silence')
        await fixture.publisher('publisher')
        const { follower, shim } = await fixture.syncedFollower('router')
        shim.faults = { ...NO_FAULTS, lose: 1 }
        fixture.commit([{ key: '/node/a', value: Buffer.from('unheard') }])
        await fixture.converged()
        expect(follower.counters.resyncs).toBeGreaterThan(0)
        expect(fixture.violations).toEqual([])
      })

      it('waiting callers learn that the follower was closed', async () => {
        await using fixture = fixtureOf('waits')
        await fixture.publisher('publisher')
        fixture.sourceUp = false
        const { follower } = await fixture.follower('router')
        expect(follower.ageMs()).toBe(Infinity)
        const waiting = follower.waitFor(fixture.history.head)
        const given = new AbortController()
        const cut = follower.waitFor(fixture.history.head, given.signal)
        given.abort(new Error('no longer'))
        await expect(cut).rejects.toThrow('no longer')
        const closed = follower[Symbol.asyncDispose]()
        await expect(waiting).rejects.toMatchObject({ code: 'UNAVAILABLE' })
        await expect(follower.synced).rejects.toMatchObject({ code: 'UNAVAILABLE' })
        await closed
      })
    })

    it('property: whatever the bus does, positions rise, each state is the replay, and followers converge', async () => {
      for (let round = 0; round < testbed.rounds; round++) {
        const seed = seedOf(`faults ${round}`)
        await using fixture = new FeedFixture(testbed, seed)
        await fixture.publisher('publisher')
        for (const router of ['router a', 'router b']) {
          const { shim } = await fixture.follower(router)
          shim.faults = {
            lose: fixture.random.pick([0.05, 0.2, 0.5]),
            repeat: fixture.random.pick([0.05, 0.3]),
            delay: fixture.random.pick([0.1, 0.5]),
            delayMsMax: 150,
          }
        }
        for (let i = 0; i < 30; i++) {
          fixture.commit()
          fixture.sourceUp = fixture.random.int(4) > 0
          if (fixture.random.int(20) === 0) await fixture.publisher(`publisher ${i}`)
          await fixture.pause(40)
        }
        for (const { shim } of fixture.followers) shim.faults = NO_FAULTS
        fixture.sourceUp = true
        await fixture.converged()
        // Late messages and one more beacon must not change anything.
        await testbed.until('nothing is under way', () => fixture.followers.every(({ shim }) => shim.underWay === 0))
        await fixture.pause(2 * BEACON_EVERY_MS)
        await fixture.converged()
        expect({ seed, violations: fixture.violations }).toEqual({ seed, violations: [] })
        expect(fixture.followers.map(({ follower }) => follower.counters.alarms)).toEqual([0, 0])
      }
    })
  })
}
