import { StreamView } from '@meridian/feed'
import { ManualClock } from '@meridian/loop/testing'
import { expect, it, vi } from 'vitest'
import { ConnectedClient } from './connected-client.ts'
import { RpcSnapshotSource } from './snapshot-source.ts'

it('polls the map without a bus, until it is told to stop', async () => {
  using fetch = vi
    .spyOn(RpcSnapshotSource.prototype, 'fetch')
    .mockImplementation((stream) => Promise.resolve({ ...new StreamView(stream).snapshot(), isChecked: true }))
  const clock = new ManualClock()
  await using client = await ConnectedClient.open({ servers: ['127.0.0.1:1'], nats: [], clock })
  const fetchesInAMinute = async () => {
    fetch.mockClear()
    for (let step = 0; step < 600; step++) await clock.advance(100)
    return fetch.mock.calls.length
  }
  expect(await fetchesInAMinute()).toBeGreaterThan(5)
  client.stopFollowingMap()
  expect(await fetchesInAMinute()).toBe(0)
})
