import { aborted } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { ChannelPool } from '@meridian/rpc'
import type { Transport } from '@meridian/rpc'
import { MeridianError, nodeId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { RegionApi, serversFor } from './region-api.ts'
import { ServerChoice } from './server-choice.ts'

const SERVERS = ['s1:1', 's2:1', 's3:1']

test('each server is the home of an equal share of the nodes, and shares the nodes of another equally', () => {
  const orders = Map.groupBy(
    Array.from({ length: 6000 }, (_, at) => serversFor(`n${at}`, SERVERS)),
    (order) => order.join(),
  )
  expect(orders.size).toBe(6)
  for (const { length } of orders.values()) expect(Math.abs(length - 1000)).toBeLessThan(100)
})

test('the stream leaves a server first, the renewals follow it, and both go home when they can', async () => {
  const [clock, ended, down] = [new ManualClock(), new AbortController(), new Set<string>()]
  const refusal = new MeridianError('UNAVAILABLE', 'down')
  const connect = (address: string) => ({
    unary: () => (down.has(address) ? Promise.reject(refusal) : Promise.resolve({ remainingMs: 9000 })),
  })
  const pool = new ChannelPool({ transport: { connect } as unknown as Transport })
  const choice = new ServerChoice({
    nodeId: nodeId('n1'),
    api: () => new RegionApi(pool, SERVERS),
    clock,
    random: () => 0.5,
  })
  let broken = new AbortController()
  const watch = async (): Promise<void> => {
    while (!ended.signal.aborted)
      await choice
        .watch(ended.signal, async (_, cut, heard) => {
          broken = new AbortController()
          // The handshake.
          await clock.sleep(100, cut)
          if (down.has(choice.streamAddress)) throw refusal
          heard()
          await aborted(AbortSignal.any([cut, broken.signal]))
          throw refusal
        })
        .catch(() => {})
  }
  const loops = Promise.allSettled([watch(), choice.returnHome(ended.signal)])
  const after = async (ms: number): Promise<string[]> => {
    for (let left = ms; left > 0; left -= 50) await clock.advance(50)
    return [choice.streamAddress, choice.renewals.address]
  }
  const stop = (server: string): void => {
    down.clear()
    down.add(server)
    broken.abort()
  }
  expect(await after(200)).toEqual(['s1:1', 's1:1'])
  stop('s1:1')
  expect(await after(50)).toEqual(['s2:1', 's1:1'])
  expect(await after(31_000)).toEqual(['s2:1', 's2:1'])
  // A rolling restart goes on.
  stop('s2:1')
  expect(await after(200)).toEqual(['s1:1', 's1:1'])
  stop('s1:1')
  expect(await after(200)).toEqual(['s2:1', 's2:1'])
  down.clear()
  expect(await after(31_000)).toEqual(['s1:1', 's1:1'])
  ended.abort()
  await loops
})
