import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { runScheduled } from './schedule.ts'

it('a stage starts after those before it in its lane, and after the part that it awaits', async () => {
  const stages = [
    { name: 'lint' },
    { name: 'unit' },
    { name: 'int', lane: 'servers' },
    { name: 'world', lane: 'clusters', part: 'timed' },
    { name: 'next', lane: 'servers' },
    { name: 'last', lane: 'servers', afterPart: 'timed' },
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
  expect(await runningAfter('int')).toEqual(['world', 'unit', 'next'])
  expect(await runningAfter('next')).toEqual(['world', 'unit'])
  expect(await runningAfter('world')).toEqual(['unit', 'last'])
  expect(await runningAfter('unit', 'last')).toEqual([])
  expect(await results).toEqual(stages.map(({ name }) => name))
})
