import { Duplex } from 'node:stream'
import { afterEach, expect, it, vi } from 'vitest'
import { PERIODIC_IDLE_MS } from './limits.ts'
import { answerPeriodically } from './periodic-answers.ts'

afterEach(() => void vi.useRealTimers())

function open() {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const [answers, connection] = [[] as unknown[], { closed: false }]
  const call = new Duplex({ objectMode: true, read: () => {}, write: (each, _, done) => (answers.push(each), done()) })
  const handler = { answer: (each) => Promise.resolve(each), draining: new AbortController().signal, connection }
  const ended = answerPeriodically(call, handler)
  return { call, answers, connection, ended }
}

it('a stream lasts while requests come, and ends after a silence', async () => {
  const { call, answers, ended } = open()
  for (const request of [1, 2, 3]) {
    await vi.advanceTimersByTimeAsync(PERIODIC_IDLE_MS - 1)
    call.push(request)
    await vi.advanceTimersByTimeAsync(0)
  }
  expect([answers, call.writableEnded]).toEqual([[1, 2, 3], false])
  await vi.advanceTimersByTimeAsync(PERIODIC_IDLE_MS)
  await ended
  expect(call.writableEnded).toBe(true)
})

it('a stream takes no more requests once its connection is about to end', async () => {
  const { call, answers, connection, ended } = open()
  connection.closed = true
  call.push(1)
  await ended
  expect([answers, call.writableEnded]).toEqual([[], true])
})
