import { expect, it } from 'vitest'
import { RefusedStatements } from './refused.ts'

it('keeps the 20 latest statements, and counts anew after a pause of five minutes', () => {
  let nowMs = 0
  const refused = new RefusedStatements(() => nowMs)
  const note = (text: string): void => refused.note({ text, sqlstate: '0A000', cause: 'why' })
  for (let n = 0; n < 30; n++) for (const text of ['table a', `table t${n}`]) note(text)
  expect(refused.list()).toHaveLength(20)
  expect(refused.list()[0]).toMatchObject({ text: 'table a', calls: 30 })
  nowMs += 300_001
  note('table a')
  expect(refused.list()).toMatchObject([{ calls: 1, agoMs: 0 }])
})
