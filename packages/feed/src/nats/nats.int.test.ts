import { silentLogger, systemClock } from '@meridian/loop'
import { startNats, startToxiproxy, waitFor } from '@meridian/testkit'
import type { NatsServer } from '@meridian/testkit'
import { describe, expect, it } from 'vitest'
import type { FeedBus } from '../bus.ts'
import { FeedFixture } from '../../test/conformance/feed-fixture.ts'
import { feedConformance } from '../../test/conformance/feed-conformance.ts'
import type { FeedTestbed } from '../../test/conformance/feed-testbed.ts'
import { openNatsBus } from './nats-bus.ts'

const UNTIL_MS_MAX = 15_000
const PING_INTERVAL_MS = 200

function openTo(url: string, name: string): Promise<FeedBus> {
  return openNatsBus({ servers: [url], name, log: silentLogger, pingIntervalMs: PING_INTERVAL_MS })
}

function testbedOf(nats: NatsServer, url: string = nats.url): FeedTestbed {
  return {
    clock: systemClock,
    rounds: 3,
    open: (name) => openTo(url, name),
    until: async (what, probe, diagnose = () => '') => {
      await waitFor(what, probe, { timeoutMs: UNTIL_MS_MAX, everyMs: 5, diagnose })
    },
    [Symbol.asyncDispose]: () => nats[Symbol.asyncDispose](),
  }
}

feedConformance('nats', async () => testbedOf(await startNats()))

describe('the NATS bus recovers when its server', () => {
  /** Publishes until a message arrives. Messages before the reconnect are dropped by design. */
  const heals = async (
    fixture: FeedFixture,
    fault: () => Promise<void>,
    recover: () => Promise<void>,
  ): Promise<void> => {
    await fixture.publisher('publisher')
    const { follower } = await fixture.syncedFollower('router')
    fixture.commit()
    await fixture.converged()
    await fault()
    for (let i = 0; i < 20; i++) fixture.commit()
    await recover()
    await fixture.converged()
    // So far, the snapshot source alone was enough. The next commits must arrive over the bus again.
    fixture.sourceUp = false
    const applied = follower.counters.applied
    await fixture.testbed.until(
      'updates come again',
      () => {
        fixture.commit()
        fixture.sourceUp = follower.state !== 'following'
        return follower.counters.applied > applied + 3
      },
      () => fixture.describe(),
    )
    fixture.sourceUp = true
    await fixture.converged()
    expect(fixture.violations).toEqual([])
    expect(follower.counters.alarms).toBe(0)
  }

  it('is killed and started again', async () => {
    await using nats = await startNats()
    await using fixture = new FeedFixture(testbedOf(nats), 1)
    const bus = await fixture.bus('watched')
    await heals(
      fixture,
      async () => {
        await nats.kill()
        await waitFor('the bus knows that it is gone', () => !bus.connected)
      },
      () => nats.start(),
    )
    await waitFor('the bus is back', () => bus.connected)
  })

  it('hangs and wakes', async () => {
    await using nats = await startNats()
    await using fixture = new FeedFixture(testbedOf(nats), 2)
    const bus = await fixture.bus('watched')
    await heals(
      fixture,
      async () => {
        nats.pause()
        await waitFor('the pings tell that it hangs', () => !bus.connected)
      },
      () => Promise.resolve(nats.resume()),
    )
  })

  it('is cut off by a black hole', async () => {
    await using nats = await startNats()
    await using toxiproxy = await startToxiproxy()
    await using link = await toxiproxy.proxy('nats', nats.url)
    await using fixture = new FeedFixture(testbedOf(nats, `nats://${link.address}`), 3)
    const bus = await fixture.bus('watched')
    await heals(
      fixture,
      async () => {
        await link.cut()
        await waitFor('the pings tell that it is gone', () => !bus.connected)
      },
      () => link.heal(),
    )
  })

  it('is not running yet', async () => {
    await using nats = await startNats()
    await nats.kill()
    await using bus = await openNatsBus({ servers: [nats.url], name: 'early', log: silentLogger, connectWaitMs: 50 })
    expect(bus.connected).toBe(false)
    bus.publish('meridian.test.early', Buffer.of(1))
    const seen: number[] = []
    const subscribing = bus.subscribe('meridian.test.early', (payload) => void seen.push(payload[0] ?? -1))
    await nats.start()
    await using _ = await subscribing
    expect(bus.connected).toBe(true)
    bus.publish('meridian.test.early', Buffer.of(2))
    await waitFor('the message', () => seen.length > 0)
    expect(seen).toEqual([2])
  })

  it('never starts: closing ends the attempts and all waiting calls', async () => {
    await using nats = await startNats()
    await nats.kill()
    const bus = await openNatsBus({ servers: [nats.url], name: 'never', log: silentLogger, connectWaitMs: 50 })
    const subscribing = bus.subscribe('meridian.test.never', () => {})
    await Promise.all([expect(subscribing).rejects.toMatchObject({ code: 'UNAVAILABLE' }), bus[Symbol.asyncDispose]()])
  })

  it('stops reading: the number of unsent messages is limited, and closing does not wait for them', async () => {
    await using nats = await startNats()
    const bus = await openNatsBus({ servers: [nats.url], name: 'full', log: silentLogger, pingIntervalMs: 60_000 })
    nats.pause()
    const before = process.memoryUsage().arrayBuffers
    const payload = new Uint8Array(512 * 1024)
    for (let i = 0; i < 400; i++) {
      bus.publish('meridian.test.full', payload)
      if (i % 20 === 0) await new Promise((resolve) => setImmediate(resolve))
    }
    const grown = process.memoryUsage().arrayBuffers - before
    await bus[Symbol.asyncDispose]()
    expect(grown).toBeLessThan(64 * 1024 * 1024)
  })
})

describe('openNatsBus', () => {
  it('refuses invalid addresses', async () => {
    for (const servers of [[], ['not an address'], ['127.0.0.1:4222'], ['nats://']]) {
      const opening = openNatsBus({ servers, name: 'bad', log: silentLogger })
      await expect(opening).rejects.toMatchObject({ code: 'CONFIG_INVALID' })
    }
  })
})
