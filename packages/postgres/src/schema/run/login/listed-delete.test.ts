import { expect, it } from 'vitest'
import { loadModule } from 'libpg-query'
import { splitStatements } from './classify.ts'
import { listedDelete } from './listed-delete.ts'

// Tests how `schema run --rows` narrows `DELETE ... WHERE c IN (...)` to the values that one region may see.

await loadModule()
const read = (sql: string) => listedDelete(splitStatements(sql)[0])

it('keeps of a list only the given values', () => {
  const listed = read(` DELETE FROM "app"."notes" WHERE "notes"."text" IN ('one', 'secret') -- secret`)
  expect(listed?.limitedTo([`it's`])).toBe(`delete from "app"."notes" where "text" in ('it''s')`)
  expect(listed?.limitedTo([])).toBe('delete from "app"."notes" where "text" in (null)')
})

it.each([
  'delete from notes',
  'delete from notes where id not in (1, 2)',
  'delete from notes where id in (1, 2) and size = 3',
  'delete from notes where id in (1, size)',
  'delete from notes where id in ($1, $2)',
  'delete from notes where id in (1, 2) returning id',
  'delete from notes using people where id in (1, 2)',
  'delete from only notes where id in (1, 2)',
  'update notes set size = 1 where id in (1, 2)',
])('does not cut: %s', (sql) => expect(read(sql)).toBeUndefined())
