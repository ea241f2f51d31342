import type { LostTransaction } from '@meridian/protocol'
import { jsonText } from '@meridian/topology'
import { expect, test } from 'vitest'
import { transactionJson, transactionScript } from './print-lost.ts'

const lost = (id: string, sql: string, document = '{}'): LostTransaction => ({
  id,
  committedWallMs: 1000,
  document,
  sql,
})
const head = (id: string): string => `-- transaction ${id}, committed 1970-01-01T00:00:01.000Z`

test('the entries of a transaction are one block, and a list that is cut has no half transaction', () => {
  const entries = [lost('7', 'A;\nB;\n'), lost('7', 'C;'), lost('8', 'D;')]
  const first = [head('7'), 'BEGIN;', 'A;', 'B;', 'C;', 'COMMIT;', '']
  expect(transactionScript(entries, false)).toEqual([...first, head('8'), 'BEGIN;', 'D;', 'COMMIT;', ''])
  expect(transactionScript(entries, true)).toEqual(first)
})

test.each([
  ['invisible characters', lost('7', "INSERT 'a\u001b[2J\rb';\nB;")],
  ['no SQL, and a line break in its id', lost('7\nDROP TABLE t;', '')],
])('a transaction with %s gives only comments', (_, transaction) => {
  const lines = transactionScript([transaction], false)
    .join('\n')
    .trimEnd()
    .split(/[\n\r]/)
  expect(lines.filter((line) => !line.startsWith('-- ') || line.includes('\u001b'))).toEqual([])
})

test('JSON keeps all digits of a number, and text that is no JSON', () => {
  const document = '{"id":9007199254740993,"price":1.10}'
  expect(jsonText(transactionJson(lost('7', '', document)).document, 'line')).toBe(document)
  expect(transactionJson({ ...lost('7', '', '{'), committedWallMs: Number.NaN })).toMatchObject({
    document: '{',
    committedAt: null,
  })
})
