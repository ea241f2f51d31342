import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { runScheduled } from './schedule.ts'

it('a stage starts after those before it in its lane', async () => {
  const stages = [
    { name: 'lint' },
    { name: 'unit' },
    { name: 'int', lane: 'servers' },
    { name: 'world', lane: 'clusters' },
    { name: 'last', lane: 'servers' },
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
  expect(await runningAfter()).toEqual(['lint', 'int', 'world'])
  expect(await runningAfter('lint')).toEqual(['int', 'world', 'unit'])
  expect(await runningAfter('int')).toEqual(['world', 'unit', 'last'])
  expect(await runningAfter('unit', 'world', 'last')).toEqual([])
  expect(await results).toEqual(stages.map(({ name }) => name))
})
