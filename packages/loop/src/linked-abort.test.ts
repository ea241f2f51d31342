import { getEventListeners } from 'node:events'
import { expect, test } from 'vitest'
import { LinkedAbort } from './linked-abort.ts'

test('aborts with the reason of the first parent that aborts, also if that was earlier', () => {
  const [first, second] = [new AbortController(), new AbortController()]
  using linked = new LinkedAbort(first.signal, undefined, second.signal)
  second.abort('second')
  first.abort('first')
  using late = new LinkedAbort(undefined, second.signal)
  expect([linked.signal.reason, late.signal.reason]).toEqual(['second', 'second'])
})

test('many children are one listener of their parent, and leave none behind', () => {
  const parent = new AbortController()
  const children = Array.from({ length: 100 }, () => new LinkedAbort(parent.signal))
  expect(getEventListeners(parent.signal, 'abort')).toHaveLength(1)
  for (const child of [...children, ...children]) child[Symbol.dispose]()
  expect(getEventListeners(parent.signal, 'abort')).toHaveLength(0)
  using next = new LinkedAbort(parent.signal)
  parent.abort()
  expect([children.some(({ signal }) => signal.aborted), next.signal.aborted]).toEqual([false, true])
})
