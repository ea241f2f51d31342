import { expect, it } from 'vitest'
import { regionId } from '../ids.ts'
import { cutText, quoted, shellWord } from './text.ts'

it.each([
  ['abc', 5, 'abc'],
  ['abc', 2, 'ab'],
  ['abc', 0, ''],
  ['a😀b', 2, 'a'],
  ['a😀b', 3, 'a😀'],
  ['\ud83da\ude00', 3, '\ufffda\ufffd'],
])('%j cut to %i is %j', (text, length, cut) => {
  expect(cutText(text, length)).toBe(cut)
})

it('a long text is quoted in part, so that the advice after it is read', () => {
  expect(quoted('a\0')).toBe('"a\\u0000"')
  expect(() => regionId(`a${'😀'.repeat(600)}`)).toThrow(`"a${'😀'.repeat(39)}…" is no region id: lower-case`)
})

it.each([
  ['billing.order-lines', 'billing.order-lines'],
  ['--to=shop/42', '--to=shop/42'],
  ['', "''"],
  ['=ls', "'=ls'"],
  ["it's $HOME", String.raw`'it'\''s $HOME'`],
])('gives a shell the word %j as %s', (word, written) => expect(shellWord(word)).toBe(written))
