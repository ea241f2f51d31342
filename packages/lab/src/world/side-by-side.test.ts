import type { ProcessSpec } from '@meridian/deploy'
import { aborted } from '@meridian/loop'
import { expect, test } from 'vitest'

import { startSideBySide } from './side-by-side.ts'
import type { WorldProcessSpec } from './world-processes.ts'

const spec = (name: string): ProcessSpec => ({
  name,
  command: name,
  args: [],
  env: {},
  cwd: '/',
  logFile: '',
  ready: () => Promise.resolve(true),
})
const PROCESSES = ['a', 'b', 'c'].flatMap((region): WorldProcessSpec[] => [
  { kind: 'etcd', region, stopRank: 4, spec: spec(`${region}/voter`) },
  { kind: 'server', region, stopRank: 1, spec: spec(`${region}/server`) },
])

function begin(tolerant: boolean, run: (name: string, signal: AbortSignal) => Promise<void> | void = () => {}) {
  const started: string[] = []
  const links = Promise.withResolvers<void>()
  const { signal } = new AbortController()
  const start = async (specs: readonly ProcessSpec[], ended = signal, after?: Promise<void>): Promise<void> => {
    if (after !== undefined) await after
    for (const { name } of specs) {
      started.push(name)
      await run(name, ended)
    }
  }
  return {
    started,
    links,
    done: startSideBySide({ start }, PROCESSES, { linksChecked: links.promise, tolerant, signal }),
  }
}

test('etcd starts at once, and servers when the links are checked', async () => {
  const { started, links, done } = begin(false)
  expect(started).toEqual(['a/voter', 'b/voter', 'c/voter'])
  links.resolve()
  expect(await done).toEqual(new Map())
  expect(started).toHaveLength(PROCESSES.length)
})

test('a leaking link aborts the starts, and no server starts', async () => {
  const { started, links, done } = begin(true, (_, signal) => aborted(signal))
  links.reject(new Error('leak'))
  await expect(done).rejects.toThrow('leak')
  expect(started.filter((name) => name.endsWith('server'))).toEqual([])
})

test.each([
  [/^a/, true, 'a'],
  [/^[ab]\/server/, true, 'Error: a/server'],
  [/^a\/server/, false, 'Error: a/server'],
])('if %s fail, with tolerance %s, the result is %s', async (failing, tolerant, result) => {
  const { links, done } = begin(tolerant, (name) => {
    if (failing.test(name)) throw new Error(name)
  })
  links.resolve()
  expect(await done.then((failed) => [...failed.keys()].join(), String)).toBe(result)
})
