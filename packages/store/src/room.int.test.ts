import { silentLogger, systemClock } from '@meridian/loop'
import { startEtcd, waitFor } from '@meridian/testkit'
import { isMeridianError } from '@meridian/topology'
import { expect, it } from 'vitest'
import { settled, write } from '../test/conformance/context.ts'
import { openEtcdStore } from './etcd/index.ts'

/** The smallest quota with which a member starts without an alarm. Its own pages use part of it. */
const QUOTA_BYTES = 16 * 1024 * 1024

it('a full store refuses writes with STORE_FULL, and accepts them after makeRoom', async () => {
  await using cluster = await startEtcd({ members: 3, extraArgs: [`--quota-backend-bytes=${QUOTA_BYTES}`] })
  const around = { clock: systemClock, log: silentLogger }
  await using store = await openEtcdStore({ endpoints: cluster.endpoints, ...around })
  const value = Buffer.alloc(256 * 1024, 'x')
  const put = () => write(store, { kind: 'put', key: '/room/a', value })
  const full = await waitFor('a refusal', async () => {
    const outcome = await settled(put())
    if ('value' in outcome) return undefined
    // A slow machine can also cause other errors.
    return isMeridianError(outcome.error, 'STORE_FULL') ? outcome.error : undefined
  })
  expect(full.message).toMatch(/full .* nothing was changed/)
  const { space, revision } = await waitFor('the alarm', async () => {
    const status = await store.status()
    return status.space?.isFull === true && status
  })
  expect(space).toMatchObject({ quotaBytes: QUOTA_BYTES })
  const storedBytes = space?.storedBytes ?? 0

  // The history fills the store: one key is written again and again.
  const [away] = cluster.members
  away?.pause()
  await expect(store.makeRoom(revision)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  away?.resume()
  await waitFor('room', async () => store.makeRoom(revision).then(() => true), { timeoutMs: 60_000 })
  await put()
  const after = (await store.status()).space
  expect(after?.isFull).toBe(false)
  expect(after?.storedBytes).toBeLessThan(storedBytes / 2)
})
