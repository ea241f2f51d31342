import { expect, it } from 'vitest'
import { typedText } from './typed-text.ts'

const TEXT = '# São\na: São\n'
const wide = (text: string): Buffer => Buffer.from(text, 'utf16le')

it.each([
  ['UTF-8 with a mark', Buffer.from(`\uFEFF${TEXT}`)],
  ['two files with marks', Buffer.from('\uFEFF# São\n\uFEFFa: São\n')],
  ['UTF-16', wide(`\uFEFF${TEXT}`)],
  ['UTF-16, high byte first', wide(`\uFEFF${TEXT}`).swap16()],
  ...['\r', '\r\n', '\r\r\n'].map((end) => [JSON.stringify(end), Buffer.from(TEXT.replaceAll('\n', end))] as const),
])('reads %s', (_, bytes) => expect(typedText(bytes, 'f')).toBe(TEXT))

it.each([
  [Buffer.from(TEXT, 'latin1'), 'f:1:1 this line is not UTF-8'],
  [wide('a: b'), 'f:1:1 this line has a NUL character, as in a workbook or in UTF-16 without a byte order mark'],
  [Buffer.concat([Buffer.from('ab\n'), wide('appended')]), 'f:2:1 this line has a NUL'],
  [Buffer.concat([wide('\uFEFFa\n'), Buffer.from('odd')]), 'f:2:1 this line is not UTF-16LE'],
  [Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), 'f:1:1 this line has a NUL'],
  [Buffer.from([0x1f, 0x8b, 8, 0]), 'another encoding or is not text'],
])('refuses %j', (bytes, message) => expect(() => typedText(bytes, 'f')).toThrow(message))

it('keeps a replacement character that the file really has', () => {
  expect(typedText(Buffer.from('\uFFFD'), 'f')).toBe('\uFFFD')
})
