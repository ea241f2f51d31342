import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { EVERY_KEY } from '@meridian/topology'
import { expect, it } from 'vitest'
import { parseAddress } from '../../db/address.ts'
import { steadyPublication } from '../../stored/names.ts'
import { Comparer, fingerprintOf } from './comparer.ts'

// A standby must not compare its rows with an owner that may have been restored: the difference would disqualify the
// good copy.

const stream = { name: 'meridian_a_eu', kind: 'steady', tables: 't', timeline: '1' }
const form = { tables: 't', columns: 'c', schema: { freezes: 0 }, timeline: '1', nowMs: 9_000 }
const standby = {
  ...form,
  node: 'eu-pg',
  streams: [stream],
  marks: [{ id: 'a', boot: 'first', wallMs: 5_000, lsn: 50, tables: 't', freezes: 0 }],
  subscriptions: [{ name: stream.name, oid: 1, worker: 2, running: true, unready: 0 }],
}
const publications = [{ name: steadyPublication('eu-pg'), current: true, version: 3 }]

it.each([
  ['runs', 'resumed', null, true],
  ['has restarted, and has all its writes', 'started', 5_000, true],
  ['has restarted, and its agent has not polled yet', 'unrecorded', null, false],
  ['came from a copy of its disk, and has not noticed', 'started', 4_000, false],
  ['came from a backup', 'restored', 4_000, false],
  ['knows that it lacks writes', 'behind', 4_000, false],
  ['lacks only writes that this standby never got', 'behind', 5_000, true],
])('an owner that %s (%s, last mark %s) is compared with: %s', (_, standing, endedMs, isCompared) => {
  const owner = { ...form, standing, publications, boots: [{ id: 'first', endedMs, endedLsn: null }] }
  expect(fingerprintOf(standby, stream, owner) !== undefined).toBe(isCompared)
})

it('rests only as long as a failed connection has taken', async () => {
  await using silentOwner = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1')
  await once(silentOwner, 'listening')
  const [clock, stop] = [new ManualClock(), new AbortController()]
  const peer = {
    address: parseAddress(`postgres://agent@127.0.0.1:${(silentOwner.address() as AddressInfo).port}/shop`),
    state: { ...form, standing: 'resumed', publications },
    silence: stop.signal,
  }
  const state = {
    ...standby,
    schema: { freezes: 0, level: 0 },
    streams: [{ ...stream, source: 'us-pg' }],
    marks: [{ ...standby.marks[0], level: 0 }],
    copies: [{ ...EVERY_KEY, state: 'following', stream: stream.name, unproven: {} }],
  }
  const triedMs: number[] = []
  const connect = async (): Promise<never> => {
    triedMs.push(clock.nowMs())
    await clock.sleep(10_000)
    throw new Error('timeout expired')
  }
  const peers = new Map([['us-pg', peer]])
  const comparer = new Comparer({ session: { state, connect }, peers, idleMs: 0, clock, log: silentLogger })
  const running = comparer.run(stop.signal).catch(() => {})
  await clock.advance(35_000)
  stop.abort()
  await running
  expect(triedMs).toEqual([500, 20_500])
})
