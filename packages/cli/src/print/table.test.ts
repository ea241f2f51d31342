import { stripVTControlCharacters } from 'node:util'
import { expect, test } from 'vitest'
import { Terminal } from '../program/terminal.ts'
import { colored, plain } from './paint.ts'
import { cutTo, tableLines, wrapText } from './table.ts'

const columns = [{ title: 'name', wrap: true }, { title: 'n', align: 'right' }, { title: 'note' }] as const

test('columns are as wide as needed, numbers are aligned to the right, and lines end without spaces', () => {
  const rows = [
    ['a', '1', 'x'],
    ['bcd', '22', ''],
  ]
  expect(tableLines(columns, rows, { width: 80, paint: plain }, 2)).toEqual([
    '  name   n  note',
    '  a      1  x',
    '  bcd   22',
  ])
})

test('columns that may wrap become narrower first', () => {
  const rows = [['a-very-long-name-indeed', '12345', 'important']]
  expect(tableLines(columns, rows, { width: 28, paint: plain })).toEqual([
    'name            n  note',
    'a-very-     12345  important',
    'long-name-',
    'indeed',
  ])
})

test('similar names can still be told apart when they are wrapped, in headings too', () => {
  const regions = ['ap-northeast-1', 'ap-northeast-2', 'ap-northeast-3']
  const heads = [{ title: 'leader' }, ...regions.map((title) => ({ title, align: 'right' as const, wrap: true }))]
  expect(tableLines(heads, [['ap-northeast-1', '1.0', '2.0', '3.0']], { width: 50, paint: plain })).toEqual([
    'leader                 ap-         ap-         ap-',
    '                northeast-  northeast-  northeast-',
    '                         1           2           3',
    'ap-northeast-1         1.0         2.0         3.0',
  ])
})

test('with unlimited width, each row is one complete line', () => {
  const name = 'x'.repeat(500)
  const lines = tableLines(columns, [[name, '1', name]], { width: Number.POSITIVE_INFINITY, paint: plain })
  expect(lines[1]).toBe(`${name}  1  ${name}`)
})

test('colors do not change the widths', () => {
  const rows = [[{ text: 'up', tone: 'good' as const }, '1', 'x']]
  const [, line = ''] = tableLines(columns, rows, { width: 80, paint: colored })
  const bare = stripVTControlCharacters(line)
  expect(line).not.toBe(bare)
  expect(bare).toBe(tableLines(columns, rows, { width: 80, paint: plain })[1])
})

test('text is cut by characters, and wrapped at spaces, then at hyphens, then anywhere', () => {
  expect([cutTo('𝒜𝒜𝒜𝒜', 3), cutTo('abc', 3), cutTo('abcd', 1)]).toEqual(['𝒜𝒜…', 'abc', '…'])
  expect(wrapText('one two three', 7)).toEqual(['one two', 'three'])
  expect(wrapText('to ap-northeast-1, abcdefghijk', 10)).toEqual(['to', 'ap-', 'northeast-', '1,', 'abcdefghij', 'k'])
})

test('a table may have more rows than a function may have arguments', () => {
  const rows = Array.from({ length: 200_000 }, (_, at) => [String(at)])
  const written: string[] = []
  const sink = { write: (text: string | Uint8Array) => written.push(String(text)) > 0 }
  const terminal = new Terminal({ stdout: sink, stderr: sink }, { json: false, quiet: false, color: false })
  terminal.show(
    () => rows,
    () => tableLines([{ title: 'shard' }], rows, terminal.layout),
  )
  expect(written.join('').split('\n').slice(-2)).toEqual(['199999', ''])
})
