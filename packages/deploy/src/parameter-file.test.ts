import { expect, it } from 'vitest'
import { parameterFileText, parseParameterFile } from './parameter-file.ts'

const parse = (text: string) => parseParameterFile(text, 'p.yaml')

it('keeps every value as it was written', () => {
  const { name, set } = parse(`
application: checkout
values:
  mode: 0600
  version: 1.10
  big: 12345678901234567890
  on: off
  true: True
  name: 'null'
  empty: ''
  shared: &shared 1e3
  again: *shared
  lines: |
    a
    b
regions:
  eu-west: { mode: 0x1F, name: null, own: "it's" }
  us-east:
`)
  expect([name, set.audience]).toEqual(['checkout', 'application'])
  expect(set.values).toEqual({
    mode: '0600',
    version: '1.10',
    big: '12345678901234567890',
    on: 'off',
    true: 'True',
    name: 'null',
    empty: '',
    shared: '1e3',
    again: '1e3',
    lines: 'a\nb\n',
  })
  expect(set.regions).toEqual({ 'eu-west': { mode: '0x1F', name: null, own: "it's" }, 'us-east': {} })
})

it('prints a file that is safe for a terminal, and reads as the same set', () => {
  const values = { a: '\u001b[2J\u009b\u202e\n"\\ é', null: 'null', true: '' }
  const text = parameterFileText({ pool: 'shop', values, regions: { eu: { a: null } } })
  expect(text).toMatch(/^[ -~é\n]*$/)
  expect(parse(text).set).toEqual({ audience: 'pool', values, regions: { eu: { a: null } } })
})

it.each([
  ['values: {}', '1:1 say whom the file is for'],
  ['pool: a\napplication: b\nvalues: {}', '1:1 say whom the file is for'],
  ['application: a\nclients: b\nvalues: {}', '2:10 clients: must be a list'],
  ['application: a\nclients: []\nvalues: {}', '2:10 clients: name 1 to 16'],
  ['application: a\nclients: ["client:b"]\nvalues: {}', '2:10 clients: "client:b" is no name'],
  ['pool: a\nclients: [b]\nvalues: {}', '2:10 clients: only the set of an application'],
  ['application: Shop\nvalues: {}', '1:14 application: "Shop" is no application name'],
  ['pool: shop', '1:1 values: missing'],
  ['pool: shop\nvalues:', '2:1 values: missing'],
  ['pool: shop\nvalues: {}\nwork_mem: 1', '3:1 work_mem: unknown key'],
  ['pool: shop\nvalues:\n  work_mem = 4MB', '3:3 values: must be a mapping'],
  ['pool: shop\nvalues:\n  a:', '3:3 values.a: has no value'],
  ['pool: shop\nvalues:\n  a: ~', '3:3 values.a: null is only for regions'],
  ['pool: shop\nvalues:\n  a: [1, 2]', '3:3 values.a: must be one value'],
  ['pool: shop\nvalues:\n  a: 1\n  a: 2', '4:3 Map keys must be unique'],
  ['pool: shop\nvalues:\n  __proto__: 1', '3:3 values.__proto__: a key has letters'],
  ['pool: shop\nvalues: { a: 1 }\nregions:\n  eu: { a }', '4:9 regions.eu.a: has no value'],
  ['pool: shop\nvalues: { a: 1 }\nregions:\n  eu: { A: 2 }', '4:9 regions.eu.A: differs from a only in case'],
  ['pool: shop\nvalues: {}\nregions: [eu]', '3:10 regions: must be a mapping'],
  ['- pool', '1:1 must be of type object'],
])('refuses %j', (text, message) => {
  expect(() => parse(text)).toThrow(`p.yaml:${message}`)
})
