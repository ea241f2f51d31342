import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { seededRandom } from '../../packages/testkit/src/index.ts'
import { runScheduled } from './schedule.ts'
import { STAGES, titleOf } from './stages.ts'

/** Ends the running stages in a random order. @returns for each stage, those that ran beside it */
async function play(seed: number, beside = new Map<string, Set<string>>()) {
  const random = seededRandom(seed)
  const running = new Map<string, () => void>()
  const results = runScheduled(STAGES, (stage) => {
    const title = titleOf(stage)
    return new Promise((resolve) => running.set(title, () => resolve(title)))
  })
  for (await turn(); running.size > 0; await turn()) {
    const titles = [...running.keys()]
    expect(titles.length).toBeLessThanOrEqual(3)
    for (const title of titles)
      beside.set(title, new Set([...(beside.get(title) ?? []), ...titles.filter((other) => other !== title)]))
    const ending = random.pick(titles)
    running.get(ending)?.()
    running.delete(ending)
  }
  expect(await results).toEqual(STAGES.map(titleOf))
  return beside
}

it('keeps stages apart, however long each of them takes', async () => {
  const beside = new Map<string, Set<string>>()
  for (let seed = 0; seed < 300; seed++) await play(seed, beside)
  const of = (title: string) => [...(beside.get(title) ?? ['it never ran'])].toSorted()
  expect(of('long quiet')).toEqual([])
  expect(of('long timed')).toEqual(['long int', 'oldest'])
  expect(of('long postgres')).toEqual(['long cluster'])
  expect(of('main')).not.toContain('world')
  expect(of('int postgres')).toEqual(expect.arrayContaining(['unit', 'main', 'world']))
})

it('gives the stages without a fixed lane to the lanes that end first', async () => {
  const slow = Promise.withResolvers<void>()
  const ended: string[] = []
  const stages = STAGES.filter(({ needs }) => needs !== '--all')
  const results = runScheduled(stages, async (stage) => {
    if (['int postgres', 'world'].includes(titleOf(stage))) await slow.promise
    ended.push(titleOf(stage))
  })
  await turn()
  expect(ended.slice(-4)).toEqual(['sim', 'int database', 'int other', 'int proxy'])
  slow.resolve()
  await results
})

it('awaits only earlier stages', () => {
  for (const [at, { after = [] }] of STAGES.entries())
    expect(STAGES.slice(0, at).map(titleOf)).toEqual(expect.arrayContaining([...after]))
})
