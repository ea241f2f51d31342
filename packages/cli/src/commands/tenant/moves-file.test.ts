import { expect, it } from 'vitest'
import { parseMoves } from './moves-file.ts'

const read = (text: string, to?: string): string =>
  parseMoves(text, 'eu.csv', to)
    .map(({ line, tenant, owner }) => `${line}:${tenant}>${owner}`)
    .join(' ')

it.each([
  ['42,eu\n7,us', '1:42>eu 2:7>us'],
  ['Tenant ID;Region\r\n\r\n 42 ; EU \r\n;\r\n', '3:42>eu'],
  ['sep=|\nMoves, as of May\nowner|to|tenant\nus|eu|42', '4:42>eu'],
  ['country\tregion\n# a comment, with "\n#1\teu', '3:#1>eu'],
  ['" a,""b",eu\no\'b;c,eu', '1: a,"b>eu 2:o\'b;c>eu'],
  ['TO,ap\nFR,eu', '1:TO>ap 2:FR>eu'],
])('reads %j', (text, moves) => expect(read(text)).toBe(moves))

it('takes the region of --to for a list of tenants', () => {
  expect(read('tenant\n1\n2', 'eu')).toBe('2:1>eu 3:2>eu')
  expect(() => read('1\n2,us', 'eu')).toThrow('eu.csv:2 "us" differs from --to eu')
})

it.each([
  ['', ':1 no tenant is named'],
  ['1,eu\n2', ':2 "2" has no region'],
  ['1,eu\n1,000,eu', ':2 there are more columns'],
  ['1,eu\n"2,eu\n3,eu', ':2 a quotation mark'],
  ['id,name,region\n1,a,eu', ':1 no column has the heading "tenant"'],
])('refuses %j', (text, message) => expect(() => read(text)).toThrow(message))
