// A login must not keep waiting for a database that has stopped responding once its tenant has another owner.

import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { expect, it } from 'vitest'
import { one, TwoRegions } from './testing/two-regions.ts'

it('takes a login from a silent owner to the new one, as soon as the map names it', async () => {
  await using regions = await TwoRegions.start()
  await using silent = createServer((socket) => socket.on('error', () => {}).resume())
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  regions.announceMember((silent.address() as AddressInfo).port)
  // No time limit of the proxy ends before that of the client.
  await using running = await regions.startProxy({ limits: { holdMs: 3_600_000, loginMs: 3_600_000 } })
  const connecting = running.connect({ connectionTimeoutMillis: 20_000 })
  await once(silent, 'connection')
  await regions.moveTo('west')
  expect(await one(await connecting, 'select here()')).toBe('west')
})
