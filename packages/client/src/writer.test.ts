import { ManualClock } from '@meridian/loop/testing'
import { keyOfText, token } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { ROUTE } from '../test/route.ts'
import { Reroutes } from './reroutes.ts'
import type { ShardCalls } from './shard-calls.ts'
import { Writer } from './writer.ts'

/** Time that a node needs for an answer, ms. */
const ANSWER_MS = 240

/** A node that refuses every request, if there is enough time for the answer. */
function refusing(clock: ManualClock): { calls: Pick<ShardCalls, 'attempt'>; patiencesMs: number[] } {
  const patiencesMs: number[] = []
  const attempt: ShardCalls['attempt'] = async (_, __, ___, deadline) => {
    const leftMs = deadline.remainingMs
    patiencesMs.push(leftMs)
    await clock.sleep(Math.min(leftMs, ANSWER_MS))
    const answered = leftMs >= ANSWER_MS
    const code = answered ? 'NO_REGION_LEASE' : 'OUTCOME_UNKNOWN'
    return { ok: false, code, message: 'no', unknown: !answered }
  }
  return { calls: { attempt }, patiencesMs }
}

describe('a write that is refused until its deadline', () => {
  it.each([300, 1000, 1111, 5000, 30_000])(
    'has surely failed after %i ms, because its last attempt had time for an answer',
    async (timeoutMs) => {
      const clock = new ManualClock()
      const { calls, patiencesMs } = refusing(clock)
      let draws = 0
      const random = () => ((draws += 1) * 0.37) % 1
      const router = { route: () => ({ ok: true, route: ROUTE }) as const, subscribe: () => () => {} }
      const writer = new Writer(
        router,
        calls,
        new Reroutes(router, clock),
        'c',
        clock,
        random,
        () => undefined,
        () => {},
      )
      const written = writer.write(ROUTE.keyspace, [{ key: keyOfText('a'), value: Buffer.from('1') }], { timeoutMs })
      let outcomes: Awaited<typeof written> | undefined
      void written.then((result) => (outcomes = result))
      while (outcomes === undefined && clock.nowMs() <= timeoutMs) await clock.advance(1)
      expect(outcomes).toMatchObject([{ status: 'failed', code: 'NO_REGION_LEASE' }])
      expect(patiencesMs.length).toBeGreaterThan(timeoutMs / 1500)
      // The client tried as long as there was time for an answer.
      expect(patiencesMs.at(-1)).toBeLessThan(4 * ANSWER_MS)
    },
  )
})

it('a write to a frozen shard waits for the next route, and is sent as soon as that comes', async () => {
  const clock = new ManualClock()
  let [route, changed] = [ROUTE, () => {}]
  const router = {
    route: () => ({ ok: true, route }) as const,
    subscribe: (listener: () => void) => ((changed = listener), () => {}),
  }
  const sentMs: number[] = []
  const attempt: ShardCalls['attempt'] = () => {
    sentMs.push(clock.nowMs())
    return Promise.resolve({
      ok: false,
      code: route === ROUTE ? 'RANGE_FROZEN' : 'FORBIDDEN',
      message: 'no',
      unknown: false,
    })
  }
  const writer = new Writer(
    router,
    { attempt },
    new Reroutes(router, clock),
    'c',
    clock,
    () => 0,
    () => undefined,
    () => {},
  )
  const written = writer.write(ROUTE.keyspace, [{ key: keyOfText('a'), value: Buffer.from('1') }])
  await clock.advance(400)
  route = { ...ROUTE, token: token(ROUTE.token.generation + 1n, 1) }
  changed()
  await written
  expect(sentMs).toEqual([0, 400])
})
