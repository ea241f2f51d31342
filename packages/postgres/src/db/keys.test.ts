import { seededRandom } from '@meridian/testkit'
import { EMPTY_KEY, keyOfBytes, keyOfText, parseKey } from '@meridian/topology'
import { expect, it } from 'vitest'
import { keyOfTenant, rangeCondition, tenantAtOrAbove } from './keys.ts'

it.each([
  ['bigint', '', '0'],
  ['bigint', '0000000000000000042', '42'],
  ['bigint', '0000000000000000042\\x00', '43'],
  ['bigint', '42', '4200000000000000000'],
  ['bigint', '93', undefined],
  ['uuid', '8', '80000000-0000-0000-0000-000000000000'],
  ['uuid', '0000000:', '0000000a-0000-0000-0000-000000000000'],
  ['uuid', 'g', undefined],
  ['text', 'FR', 'FR'],
  ['text', 'FR\\x00', 'FR\u0001'],
  ['text', 'a\\xc3', 'a\u00c0'],
  ['text', 'a\\xed\\xa0', 'a\ue000'],
  ['text', 'a\\xff', 'b'],
  ['text', '\\xf5', undefined],
] as const)('rounds the %s bound "%s" up to %s', (type, bound, tenant) => {
  expect(tenantAtOrAbove(type, parseKey(bound))).toBe(tenant)
})

it('puts each text on the same side of any bound as its key', () => {
  const random = seededRandom(1)
  const characters = ['\u0001', 'a', '\u007f', '\u0080', 'é', '\ud7ff', '\ue000', '\uffff', '😀', '\u{10ffff}']
  const bytes = [0, 0x80, 0xc0, 0xff, ...Buffer.from(characters.join(''))]
  const texts = ['', ...characters].flatMap((first) => ['', ...characters].map((second) => first + second))
  for (let round = 0; round < 500; round++) {
    const bound = keyOfBytes(Uint8Array.from({ length: 1 + (round % 5) }, () => random.pick(bytes)))
    const rounded = tenantAtOrAbove('text', bound)
    const isAbove = (text: string): boolean => rounded !== undefined && keyOfText(text) >= keyOfText(rounded)
    expect(texts.filter(isAbove)).toEqual(texts.filter((text) => keyOfText(text) >= bound))
  }
})

it('gives each tenant one key, and refuses what is none', () => {
  expect(keyOfTenant('bigint', '042')).toBe('0000000000000000042')
  expect(keyOfTenant('uuid', 'A'.repeat(32))).toBe('aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa')
  for (const text of ['', '-1', '1.0', '1e3', '9223372036854775808'])
    expect(() => keyOfTenant('bigint', text)).toThrow('is no tenant')
  for (const text of ['a\0', '\ud800']) expect(() => keyOfTenant('text', text)).toThrow('is no tenant')
})

it('quotes the column and the bounds of a condition', () => {
  expect(rangeCondition('text', 'a"b', { start: keyOfText("\\'"), end: EMPTY_KEY })).toBe(
    `("a""b" collate "C" >= E'\\\\'''::text)`,
  )
  expect(rangeCondition('bigint', 't', { start: keyOfText('a'), end: EMPTY_KEY })).toBe('(false)')
})
