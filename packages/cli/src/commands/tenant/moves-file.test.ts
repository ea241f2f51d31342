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
  ['tenant\tregion\n# a comment, with "\n#1\teu', '3:#1>eu'],
  ['" a,""b",eu\no\'b;c,eu', '1: a,"b>eu 2:o\'b;c>eu'],
  ...['to_region', 'Move to', 'Destination region', 'New owner', 'targetRegion'].map((heading) => [
    `tenant,region,${heading}\n42,us-east,eu-west`,
    '2:42>eu-west',
  ]),
  ['tenant,Current region,region,plan\n42,us-east,eu-west,free', '2:42>eu-west'],
  ['Tenant name,Tenant ID,region\nAcme,42,eu', '2:42>eu'],
  ['Prepared by,Anna\ntenant,region\n42,eu', '3:42>eu'],
  ['TO,ap\nFR,eu', '1:TO>ap 2:FR>eu'],
])('reads %j', (text, moves) => expect(read(text)).toBe(moves))

it('takes the region of --to for a list of tenants', () => {
  expect(read('tenant\n1\n2', 'eu')).toBe('2:1>eu 3:2>eu')
  expect(read('EU customers\ntenant\nacme', 'eu')).toBe('3:acme>eu')
  expect(read('Tenants\ntenant\n7', 'eu')).toBe('3:7>eu')
  expect(read('EU customers\n\ntenant,name\nacme,Acme Ltd', 'eu')).toBe('4:acme>eu')
  expect(() => read('EU customers\nacme\nzeta', 'eu')).toThrow(':1 "EU customers" may be a title')
  expect(() => read('acme\ntenant\nzeta', 'eu')).toThrow(':1 "acme" is above the header')
  expect(() => read('1\n2,us', 'eu')).toThrow('eu.csv:2 "us" differs from --to eu')
})

it.each([
  ['', ':1 no tenant is named'],
  ['1,eu\n,us', ':2 this line has no tenant'],
  ['1,eu\n2', ':2 "2" has no region'],
  ['1,eu\n1,000,eu', ':2 there are more columns'],
  ['1,eu\n"2,eu\n3,eu', ':2 a quotation mark'],
  ['tenant,region,Ziel\n42,us-east,eu-west', ':1 the columns "region" and "Ziel" could both be the region to move to'],
  ['tenant,to,target\n42,us,eu', ':1 the columns "to" and "target" could both'],
  ['tenant,region,region\n42,us,eu', ':1 the columns "region" and "region" could both'],
  ['tenant,tenant_id,to\nacme,42,eu', ':1 the columns "tenant" and "tenant_id" could both be the tenant'],
  ['tenant,current region\n42,us', ':1 no column has the heading "region"'],
  ['Author,Anna\ntenant,region\nacme,eu', ':1 "Author" is above the header'],
  ['42,eu\n7,us\ntenant,region', ':1 "42" is above the header'],
  ['country,region\nFR,eu', ':1 no column has the heading "tenant"'],
  ['id,name,region\n1,a,eu', ':1 no column has the heading "tenant"'],
])('refuses %j', (text, message) => expect(() => read(text)).toThrow(message))

it.each([
  [' tenant \n--------\n acme\n globex\n(2 rows)\n\n', ':2 this is a rule or footer'],
  [' slug │ region\n──────┼───────\n acme │ eu\n', ':2 this is a rule or footer'],
  ['+------+\n| slug |\n+------+\n| acme |\n', ':1 this is a rule or footer'],
  ['-[ RECORD 1 ]\nslug | acme\n', ':1 this is a rule or footer'],
  ['tenant\nacme\n\nglobex\n(3 rows)\n', ':5 this is a rule or footer'],
  ['tenant\r\nacme\r\n(1 Zeile)\r\n', ':3 this is a rule or footer'],
  ['slug\nacme\nglobex\n', ':1 "slug" may be a title or a header'],
  ['shop_id\nacme\n', ':1 "shop_id" may be a title or a header'],
])('takes nothing that psql adds for a tenant: %j', (text, message) => expect(() => read(text, 'eu')).toThrow(message))

it('reads tenants that resemble what psql adds', () => {
  expect(read('tenant\nslug\n"---"\n"(2 rows)"', 'eu')).toBe('2:slug>eu 3:--->eu 4:(2 rows)>eu')
  expect(read(' acme\n slug\n\n', 'eu')).toBe('1:acme>eu 2:slug>eu')
})

it('limits columns and rows, but does not count the empty columns of a spreadsheet', () => {
  expect(() => read(`tenant,region${',a'.repeat(100_000)}\n1,eu`)).toThrow(':1 there are more than 1000 columns')
  expect(() => read('1,eu\n'.repeat(500_000))).toThrow(':10001 a job takes at most')
  expect(read(`tenant,region${','.repeat(16_382)}\n1,eu`)).toBe('2:1>eu')
})
