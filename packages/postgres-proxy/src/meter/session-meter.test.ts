// Checks that the round trips of a change of database are counted, whatever the pings have measured.

import { keyOfTenant } from '@meridian/postgres'
import { expect, it } from 'vitest'
import { SERVER } from '../wire/messages.ts'
import { Link } from './link.ts'
import { SessionMeter } from './session-meter.ts'

function linkTo(region, pingsMs) {
  const link = new Link('east')
  link.region = region
  for (const ms of pingsMs) link.note(ms, false)
  return link
}

/** Returns what is counted for a tenant whose transaction takes the session to another database. */
function arrival(link, hasRestored) {
  const counted = []
  const tenant = keyOfTenant('bigint', '100')
  const meter = new SessionMeter(
    { region: 'east', count: (_tenant, _owner, waits) => counted.push(waits) },
    linkTo('north', []),
    undefined,
  )
  meter.wait('proxy')
  meter.moved(link, tenant, { hasRead: false, hasRestored })
  meter.wait('database')
  meter.noteResponse(SERVER.ready, 'I')
  meter.wait('nobody')
  meter.finish(tenant)
  expect(counted).toHaveLength(1)
  return counted[0]
}

it.each([
  ['the only ping was slower than the restore', 'west', [60_000]],
  ['no ping has returned yet', 'west', []],
  ['the database is in the region of the proxy', 'east', [1]],
])('counts the restore of the state as a round trip if %s', (_, region, pingsMs) => {
  const startMs = performance.now()
  const waits = arrival(linkTo(region, pingsMs), true)
  expect(waits).toMatchObject({ roundTrips: 2, switchRoundTrips: 1 })
  expect(waits.waitedMs).toBeLessThanOrEqual(performance.now() - startMs)
  expect(waits.holdMs).toBeGreaterThanOrEqual(0)
})

it('counts no restore if the connection had the state already', () => {
  expect(arrival(linkTo('west', [0.000_001]), false)).toMatchObject({ roundTrips: 1, switchRoundTrips: 0 })
})
