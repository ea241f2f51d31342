import { once } from 'node:events'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { connect, createServer } from 'node:net'
import type { Socket } from 'node:net'
import { basename } from 'node:path'
import { freePort } from '@meridian/testkit'
import { expect, onTestFinished, test, vi } from 'vitest'
import { comesFrom } from './caller-region.ts'

/** The test process is the caller, so its working directory names its region. */
const REGION = basename(process.cwd())

test('the retries of a gateway start no searches of /proc that could pile up', async () => {
  const port = await freePort()
  await using server = createServer({ allowHalfOpen: true }).listen(port, '127.0.0.1')
  await once(server, 'listening')
  using sockets = new DisposableStack()
  const call = async (): Promise<{ caller: Socket; accepted: Socket }> => {
    const caller = connect(port, '127.0.0.1')
    const [accepted] = (await once(server, 'connection')) as [Socket]
    for (const socket of [caller, accepted]) sockets.defer(() => void socket.destroy())
    return { caller, accepted }
  }
  const listings = vi.spyOn(fs, 'readdirSync')
  syncBuiltinESMExports()
  onTestFinished(() => {
    listings.mockRestore()
    syncBuiltinESMExports()
  })
  const searches = (): number => listings.mock.calls.filter(([path]) => path === '/proc').length

  const abandoned = await call()
  await once(abandoned.caller.destroy(), 'close')
  expect([comesFrom(REGION, abandoned.accepted), searches()]).toEqual([false, 0])

  for (let retry = 0; retry < 20; retry++) {
    const { accepted } = await call()
    // The answers are not promises, so each search has ended before the next connection is accepted.
    expect([comesFrom(REGION, accepted), comesFrom(`not-${REGION}`, accepted)]).toEqual([true, false])
  }
  expect(searches()).toBe(1)
})
