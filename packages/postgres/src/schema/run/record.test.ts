import { expect, it } from 'vitest'
import { outcomeOf } from './record.ts'
import type { MigrationRecord, MigrationState } from './record.ts'

// Tests how an agent decides, from the records in all databases, whether an abandoned transaction of `schema run` has
// committed.

const record = (state: MigrationState, isLeft = true, id = 'a'): MigrationRecord => ({
  id,
  state,
  isLeft,
  overdueMs: 0,
})
const SILENT = null

it.each([
  ['one has committed', [record('committed'), SILENT], 'committed'],
  ['all are prepared, and the login has left them', [record('prepared'), record('prepared')], 'undone'],
  ['the login may still commit in one', [record('prepared'), record('prepared', false)], undefined],
  ['one that does not answer may have committed', [record('prepared'), SILENT], undefined],
  ['one can never be prepared', [record('open'), SILENT], 'undone'],
  ['one may still be prepared', [record('open', false), SILENT], undefined],
  ['one has undone it', [record('undone', false), SILENT], 'undone'],
  ['a restored one knows only an earlier commit', [record('committed', true, 'earlier'), SILENT], undefined],
] as const)('finds the outcome of a prepared migration if %s', (_, others, outcome) => {
  expect(outcomeOf(record('prepared'), others)).toBe(outcome)
})

it('undoes a migration that was not prepared here, whoever answers', () => {
  expect(outcomeOf(record('open'), [SILENT, record('prepared', false)])).toBe('undone')
})
