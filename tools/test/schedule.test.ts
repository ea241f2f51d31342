import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { runScheduled } from './schedule.ts'

it('a stage starts after those before it, or at once; a long one after all others', async () => {
  const stages = [
    { name: 'lint' },
    { name: 'unit' },
    { name: 'int', runsBeside: true },
    { name: 'world', runsBeside: true },
    { name: 'last', isLong: true },
  ] as const
  const running = new Map<string, () => void>()
  const results = runScheduled(stages, ({ name }) => new Promise((resolve) => running.set(name, () => resolve(name))))
  const runningAfter = async (...names: string[]) => {
    for (const name of names) {
      running.get(name)?.()
      running.delete(name)
    }
    await turn()
    return [...running.keys()]
  }
  expect(await runningAfter()).toEqual(['int', 'world', 'lint'])
  expect(await runningAfter('lint')).toEqual(['int', 'world', 'unit'])
  expect(await runningAfter('int')).toEqual(['world', 'unit'])
  expect(await runningAfter('unit')).toEqual(['world'])
  expect(await runningAfter('world')).toEqual(['last'])
  expect(await runningAfter('last')).toEqual([])
  expect(await results).toEqual(stages.map(({ name }) => name))
})
