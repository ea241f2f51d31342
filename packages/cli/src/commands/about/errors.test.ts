import { stripVTControlCharacters } from 'node:util'
import { expect, test } from 'vitest'
import { ERROR_TABLE } from '@meridian/protocol'
import { ERROR_CODES } from '@meridian/topology'
import { grpcName } from './print-errors.ts'
import { recordedRun } from '../../../test/recorded-run.ts'

/** Rows of the first table whose title row begins with `code`, cells trimmed. */
function rowsOf(markdown: string): string[][] {
  const lines = markdown.split('\n')
  const titles = lines.findIndex((line) => /^\|\s*code\s*\|/.test(line))
  const rest = lines.slice(titles + 2)
  const end = rest.findIndex((line) => !line.startsWith('|'))
  return rest.slice(0, end < 0 ? undefined : end).map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  )
}

const tableRows = ERROR_CODES.map((code) => {
  const row = ERROR_TABLE[code]
  return [code, `${row.grpc} ${grpcName(row)}`, row.retry, String(row.exit), row.meaning]
})

test('meridian errors --markdown prints every row of the error table, in its order', async () => {
  const { stdout } = await recordedRun(['errors', '--markdown'])
  expect(rowsOf(stdout)).toEqual(tableRows)
})

test('meridian errors prints all of them within 80 columns, or the one asked for', async () => {
  const all = await recordedRun(['errors'], { columns: 80 })
  const shown = stripVTControlCharacters(all.stdout)
  for (const code of ERROR_CODES) expect(shown).toContain(`\n${code} `)
  for (const line of shown.split('\n')) expect(line.length, line).toBeLessThanOrEqual(80)
  const one = await recordedRun(['errors', 'token_stale', '--json'])
  expect(JSON.parse(one.stdout)).toEqual({
    errors: [
      {
        code: 'TOKEN_STALE',
        grpc: 9,
        grpcName: 'FAILED_PRECONDITION',
        retry: 'refresh',
        exit: 4,
        meaning: ERROR_TABLE.TOKEN_STALE.meaning,
      },
    ],
  })
})
