import { once } from 'node:events'
import { createServer } from 'node:net'
import { freePort } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { listenFindings } from './network.ts'

it.each([
  [true, 'ok'],
  [false, 'failure'],
])('a region that runs without one port (optional: %s) is judged %s', async (isOptional, verdict) => {
  const host = '127.0.0.1'
  await using server = createServer().listen(0, host)
  await once(server, 'listening')
  const uses = [
    { host, port: server.address().port, what: 'server' },
    { host, port: await freePort(), what: 'HTTP API', isOptional },
  ]
  expect(await listenFindings(uses)).toMatchObject([{ verdict }])
})
