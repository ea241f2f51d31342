import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { startWithUnreadRegion } from '../../support/postgres-first-session.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { previousRelease, RELEASE_0_6, whyNoPreviousRelease } from '../../support/previous-release.ts'

const whyNot = await whyNoPreviousRelease(RELEASE_0_6)
const servers = sharedServers(3)
const stack = new AsyncDisposableStack()
let regions: Awaited<ReturnType<typeof startWithUnreadRegion>>

beforeAll(async () => void (regions = await startWithUnreadRegion(stack, servers)), 400_000)
afterAll(() => stack.disposeAsync())

it.skipIf(whyNot !== '')(`proxies of 0.6.0 read a global write that has skipped their region${whyNot}`, async () => {
  const old = await import(join(await previousRelease(RELEASE_0_6), 'packages/postgres-proxy/src/index.ts'))
  await regions.expectFirstSessionsToRead(old.PostgresProxy)
})

it('a region becomes unread again after the visit of a proxy that has other sessions', async () => {
  const visitor = await regions.connect('shop/90')
  await visitor.query('select from people')
  await regions.until('the home waits for ap', async () => !(await regions.isUnread()))
  await visitor.end()
  await regions.until('ap is unread', regions.isUnread)
})

it('an unread region takes its first session while it is cut off from the home', async () => {
  const { connect } = await regions.startProxy('ap')
  await regions.becomeUnread()
  regions.cutStreams('ap', true)
  const app = await connect('shop/90')
  expect((await app.query('select from people where id = 1')).rowCount).toBe(1)
})
