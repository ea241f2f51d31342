import { Metadata } from '@grpc/grpc-js'
import type { Permission } from '@meridian/protocol'
import type { Identity } from '@meridian/topology'
import { expect, it } from 'vitest'
import { LIMITS, PROCESS_LIMITS, processLimits, SHARED_LIMIT, withLimits } from './caller-limits.ts'
import type { CallRates } from './caller-limits.ts'

function limited(rates: CallRates = {}) {
  let nowMs = 0
  const authorize = withLimits(
    (caller) => caller,
    () => nowMs,
    undefined,
    rates,
  )
  const call = async (name: string, permission: Permission): Promise<boolean> => {
    const caller: Identity = { world: 'w', region: 'us', role: 'client', name }
    return Promise.resolve(authorize(caller, permission, new Metadata())).then(
      () => true,
      () => false,
    )
  }
  const served = async (count: number, name: string, permission: Permission): Promise<number> => {
    const answers = await Promise.all(Array.from({ length: count }, () => call(name, permission)))
    return answers.filter(Boolean).length
  }
  return { call, served, pass: (ms: number) => (nowMs += ms) }
}

it('somebody who calls too often waits, others and urgent calls do not', async () => {
  const { call, served, pass } = limited()
  const { burst, perS } = LIMITS.changes
  expect(await served(2 * burst, 'alice', 'shard:move')).toBe(burst)
  expect(await call('alice', 'region:failover')).toBe(true)
  expect(await call('alice', 'status:read')).toBe(true)
  expect(await call('alice', 'data:write')).toBe(true)
  expect(await call('bob', 'shard:move')).toBe(true)
  pass(1000)
  expect(await served(2 * perS, 'alice', 'shard:move')).toBe(perS)
})

it('when many call too often, reads are refused first, then changes, and never a failover', async () => {
  const { call, served, pass } = limited()
  const flood = async (permission: Permission): Promise<number> => {
    const counts = await Promise.all(Array.from({ length: 6 }, (_, i) => served(400, `thief-${i}`, permission)))
    return counts.reduce((sum, count) => sum + count)
  }
  const wanted = ['region:failover', 'identity:read', 'map:read', 'shard:move', 'status:read'] as const
  const answers = () => Promise.all(wanted.map((permission) => call('alice', permission)))
  expect(await flood('status:read')).toBe(SHARED_LIMIT.burst / 2)
  expect(await answers()).toEqual([true, true, true, true, false])
  await flood('shard:move')
  expect(await answers()).toEqual([true, true, true, false, false])
  pass(1000)
  expect(await answers()).toEqual([true, true, true, true, false])
  pass(4000)
  expect(await answers()).not.toContain(false)
})

it('a process that calls too often waits; its renewals and 10,000 other nodes do not', () => {
  let nowMs = 0
  const limit = processLimits(() => nowMs)
  const call = (name: string, method: string) =>
    limit({ world: 'w', region: 'us', role: 'node', name }, `/meridian.region.v1.NodeService/${method}`)
  for (let i = 0; i < PROCESS_LIMITS['other calls'].burst; i += 1) call('thief', 'RegisterNode')
  expect(() => call('thief', 'WatchAssignments')).toThrow('node thief makes more than 200 other calls per second')
  call('thief', 'RenewNode')
  for (let i = 0; i < 10_000; i += 1) call(`n${i}`, 'RegisterNode')
  nowMs += 1000
  call('thief', 'RegisterNode')
})

it.each([
  ['failover', 'region:failover', 10],
  ['changes', 'range:change', 10],
  ['reads', 'status:read', 10],
  ['map', 'map:read', 5],
  ['data', 'data:read', 5],
  ['total', 'range:change', 8],
] as const)('the setting %s changes the rate of %s, with a burst of %d s', async (name, permission, burstS) => {
  const { served, pass } = limited({ [name]: 3 })
  expect(await served(100, 'ann', permission)).toBe(3 * burstS)
  pass(1000)
  expect(await served(100, 'ann', permission)).toBe(3)
})
