import { aborted } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import type { Route } from '@meridian/router'
import type { Channel } from '@meridian/rpc'
import { MeridianError, nodeId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { ROUTE } from '../test/route.ts'
import { ShardCalls } from './shard-calls.ts'

it.each([
  ['gives up if the page names another leader', 'n2', { ok: false, unknown: true }],
  ['goes on waiting if the page names the same', 'n1', undefined],
])('a request to an expected leader that is silent %s', async (_, leader, outcome) => {
  const clock = new ManualClock()
  const committed: Route = { ...ROUTE, leader: nodeId(leader) }
  const router = { route: () => ({ ok: true, route: committed }) as const, adopt: () => false, refresh: () => {} }
  const calls = new ShardCalls({ channel: () => ({}) as Channel }, router, clock, () => {})
  const expected = { ...ROUTE, isExpected: true }
  const left = { remainingMs: 30_000, passed: false, signal: new AbortController().signal }
  const ended: unknown[] = []
  void calls
    .attempt(expected, 'write', 1, left, async (_client, _token, { signal }) => {
      await aborted(signal)
      throw new MeridianError('OUTCOME_UNKNOWN', 'cancelled')
    })
    .then((attempt) => ended.push(attempt))
  await clock.advance(900)
  expect(ended).toEqual([])
  await clock.advance(200)
  expect(ended).toMatchObject(outcome === undefined ? [] : [outcome])
})
