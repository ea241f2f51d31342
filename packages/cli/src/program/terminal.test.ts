import { expect, it, onTestFinished, vi } from 'vitest'
import { jsonText } from '@meridian/topology'
import { Terminal } from './terminal.ts'

it.each([
  [0, 1],
  [1, 1],
  [1000, 2],
  [2500, 3],
])('a list of %i items is written in %i parts, which are the same text as one document', (length, writes) => {
  const parts: unknown[] = []
  const sink = { write: (part: unknown) => parts.push(part) }
  const items = Array.from({ length }, (_, at) => ({ at: BigInt(at), text: 'a\nb', inner: [at] }))
  const terminal = new Terminal({ stdout: sink, stderr: sink }, { json: true, quiet: false, color: false })
  terminal.listDocument('items', items, { more: [] })
  expect(parts.join('')).toBe(`${jsonText({ items, more: [] })}\n`)
  expect(parts).toHaveLength(writes)
})

it('logs the latest progress into a pipe every 5 s, while that is asked for', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const parts: unknown[] = []
  const sink = { write: (part: unknown) => parts.push(part) }
  const terminal = new Terminal({ stdout: sink, stderr: sink }, { json: false, quiet: false, color: false })
  {
    using _ = terminal.logProgress()
    for (const text of ['one', 'two', 'three']) {
      terminal.progress(text)
      vi.advanceTimersByTime(4_000)
    }
  }
  vi.advanceTimersByTime(60_000)
  expect(parts).toEqual(['two\n', 'three\n'])
})
