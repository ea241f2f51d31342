import { jsonText } from '@meridian/topology'
import { expect, test } from 'vitest'
import { printable, printableBytes, printableLines } from './printable.ts'

test.each([
  ['Zürich 東京', 'Zürich 東京'],
  ['\u001b[31m', '\\u{1b}[31m'],
  ['a\nb\tc', 'a\\u{a}b\\u{9}c'],
  ['\u202egnp', '\\u{202e}gnp'],
  ['\ud800', '\\u{d800}'],
])('%j is printed as %s', (text, expected) => {
  expect(printable(text)).toBe(expected)
})

test('line breaks are kept, and later lines of a foreign text are indented', () => {
  expect(printableLines('a\nerror OK\u001b')).toBe('a\n  error OK\\u{1b}')
})

test('bytes that are not UTF-8 are printed in hexadecimal', () => {
  expect(printableBytes(Buffer.from([0x41, 0xff, 0x0a]))).toBe('A\\xff\\x0a')
})

test('a bigint is printed with all its digits', () => {
  expect(jsonText({ revision: 2n ** 60n }, 'line')).toBe('{"revision":1152921504606846976}')
})
