import { systemClock } from '@meridian/loop'
import { expect, it } from 'vitest'
import { awaitSnapshotAtHome } from './home-snapshot.ts'

it('waits until the copy is current, although the proxy has not polled the home before', async () => {
  const beganMs = systemClock.nowMs()
  /** The age of the copy at each poll, in ms. */
  const ages = [500, 0]
  const copy = {
    view: undefined,
    async next() {
      const completeAtMs = systemClock.nowMs()
      const currentAtMs = completeAtMs - ages.shift()
      copy.view = { completeAtMs, currentAtMs, leasedAtMs: currentAtMs }
    },
  }
  const session = {
    destinations: {
      find: () => ({ clientAddress: 'home:5432' }),
      watch: () => ({ copy }),
      receipts: { request() {} },
      catalog: { analyze: () => ({ analysis: { reach: 'any' } }) },
    },
    router: { settings: { keepsSnapshot: true } },
    tenancy: {},
    upstream: { options: {} },
    ended: new AbortController(),
  }
  await awaitSnapshotAtHome(session, [{}])
  expect(copy.view?.currentAtMs).toBeGreaterThanOrEqual(beganMs)
})
