import { ManualClock } from '@meridian/loop/testing'
import type { WriteRequest } from '@meridian/protocol'
import type { Route } from '@meridian/router'
import type { Channel, UnaryOptions } from '@meridian/rpc'
import { keyOfText, MeridianError, parseShardId, token } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { ROUTE } from '../test/route.ts'
import { Reroutes } from './reroutes.ts'
import { ShardCalls } from './shard-calls.ts'
import { Writer } from './writer.ts'
import type { WriteOutcome } from './writer.ts'

const OTHER: Route = { ...ROUTE, shardId: parseShardId('1.1'), address: 'n3:1', start: keyOfText('z') }
/** A node serves 40 requests a second. */
const WORK_MS = 25

/** A client of nodes that work on one request after the other, also if its caller has given up. */
function clientOfSlowNodes() {
  const clock = new ManualClock()
  const world = { route: ROUTE, freeAtMs: new Map<string, number>(), requests: 0, outcomes: [] as WriteOutcome[] }
  const channel = (address: string): Channel => {
    const unary = async (_: unknown, __: unknown, request: WriteRequest, { timeoutMs }: UnaryOptions) => {
      world.requests += 1
      const doneMs = Math.max(clock.nowMs(), world.freeAtMs.get(address) ?? 0) + WORK_MS
      world.freeAtMs.set(address, doneMs)
      await clock.sleep(Math.min(timeoutMs, doneMs - clock.nowMs()))
      if (clock.nowMs() < doneMs) throw new MeridianError('OUTCOME_UNKNOWN', 'no answer in time')
      const items = request.items.map(({ sequence }) => ({ sequence, code: '', index: sequence, duplicate: false }))
      return { outcome: { $case: 'results', value: { token: request.token, items } } }
    }
    return { address, unary } as unknown as Channel
  }
  const router = {
    route: (_: unknown, key: Key) => ({ ok: true, route: key === OTHER.start ? OTHER : world.route }) as const,
    subscribe: () => () => {},
    adopt: () => false,
    refresh: () => {},
  }
  const ignore = () => undefined
  const calls = new ShardCalls({ channel }, router, clock, ignore)
  const writer = new Writer(router, calls, new Reroutes(router, clock), 'c', clock, () => 0.5, ignore, ignore)
  const write = (timeoutMs: number, keys = ['a']): void =>
    void writer
      .write(
        ROUTE.keyspace,
        keys.map((key) => ({ key: keyOfText(key), value: undefined })),
        { timeoutMs },
      )
      .then((outcomes) => world.outcomes.push(...outcomes))
  const writeFor = async (seconds: number, perS: number, timeoutMs: number): Promise<void> => {
    for (let left = seconds * perS; left > 0; left -= 1) {
      write(timeoutMs)
      await clock.advance(1000 / perS)
    }
  }
  const count = (status: WriteOutcome['status']): number =>
    world.outcomes.filter((outcome) => outcome.status === status).length
  return { clock, world, write, writeFor, count }
}

describe('a client of an overloaded node', () => {
  it('recovers from a stall, although new writes keep coming', async () => {
    const { world, writeFor, count } = clientOfSlowNodes()
    world.freeAtMs.set(ROUTE.address, 15_000)
    await writeFor(60, 20, 300_000)
    expect(count('ok')).toBe(60 * 20)
  })

  it.each([
    [3000, 60],
    [10_000, 90],
  ])('with a time limit of %i ms gets more than %i per cent of what the node can serve', async (timeoutMs, percent) => {
    const { writeFor, count } = clientOfSlowNodes()
    await writeFor(20, 80, timeoutMs)
    const before = { ok: count('ok'), unknown: count('unknown') }
    await writeFor(20, 80, timeoutMs)
    expect(count('ok') - before.ok).toBeGreaterThan((percent / 100) * 20 * 40)
    expect(count('unknown') - before.unknown).toBeLessThan(count('failed') / 2)
  })

  it('sends the writes that it held back to the next leader', async () => {
    const { clock, world, writeFor, count } = clientOfSlowNodes()
    world.freeAtMs.set(ROUTE.address, Infinity)
    await writeFor(12, 10, 30_000)
    world.route = { ...ROUTE, address: 'n2:1', token: token(1, 2) }
    await clock.advance(9000)
    expect(count('ok')).toBe(120)
  })

  it('repeats a write to another shard while a write of the same call is held back', async () => {
    const { clock, world, write, writeFor } = clientOfSlowNodes()
    world.freeAtMs.set(ROUTE.address, Infinity)
    await writeFor(8, 50, 300_000)
    world.freeAtMs.set(OTHER.address, clock.nowMs() + 6000)
    write(20_000, ['a', 'z'])
    await clock.advance(20_000)
    expect(world.outcomes).toMatchObject([{ status: 'failed', code: 'OVERLOADED' }, { status: 'ok' }])
  })

  it('does not take requests that their callers gave up for fast answers', async () => {
    const { clock, world, write, writeFor } = clientOfSlowNodes()
    world.freeAtMs.set(ROUTE.address, Infinity)
    write(3000)
    await clock.advance(3000)
    await writeFor(10, 100, 1000)
    await clock.advance(1000)
    const drained = world.requests
    for (let left = 100; left > 0; left -= 1) write(1000)
    expect(world.requests - drained).toBe(16)
  })

  it('holds nothing back while the answers are fast', () => {
    const { world, write } = clientOfSlowNodes()
    for (let left = 60; left > 0; left -= 1) write(30_000)
    expect(world.requests).toBe(60)
  })
})
