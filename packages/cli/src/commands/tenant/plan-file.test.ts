import fc from 'fast-check'
import { expect, it } from 'vitest'
import { parseMoves } from './moves-file.ts'
import { planFile } from './plan-file.ts'

const MOVE = { from: 'us', to: 'eu', savingMs: 70, dailySavingMs: 9000, bytes: 10, copies: [], estimated: false }
const fileOf = (tenants: readonly string[]): string => planFile(tenants.map((tenant) => ({ ...MOVE, tenant })))
const RISKY = [
  '=cmd|x',
  '+1',
  '-1',
  '@a',
  '007',
  '1e5',
  '12345678901234567',
  '# x',
  ' a ',
  'a"b',
  'a\r\nb',
  'a;b,c',
  'a\\x41',
  '\ufeffa',
]

it('writes plain tenants plainly', () => {
  expect(fileOf(['42', 'Köln'])).toBe(
    'tenant,to,from,saving_ms_per_transaction,saving_s_per_day,bytes\n42,eu,us,70.0,9,10\nKöln,eu,us,70.0,9,10\n',
  )
})

it('lets no spreadsheet take a tenant for a formula or a number', () => {
  const [header, ...lines] = fileOf(RISKY).trimEnd().split('\n')
  expect(header).toMatch(/^escaped_tenant,/)
  expect(lines).toEqual(RISKY.map(() => expect.stringMatching(/^[a\\][^\s",;|]*,eu,us,70.0,9,10$/)))
})

it('is read back as it was meant', () => {
  const tenant = fc.oneof(
    fc.constantFrom(...RISKY, 'tenant', 'to', 'sep=', '😀'),
    fc.string({ minLength: 1 }),
    fc.string({ unit: 'binary', minLength: 1 }),
  )
  const property = fc.property(fc.array(tenant, { minLength: 1 }), (tenants) => {
    expect(parseMoves(fileOf(tenants), 'plan.csv')).toMatchObject(
      tenants.map((each) => ({ tenant: each, owner: 'eu' })),
    )
  })
  fc.assert(property, { seed: 48, numRuns: 500 })
})

it('has the owner for which each move was planned, unless that cell was emptied', () => {
  expect(parseMoves(fileOf(['a']), 'plan.csv')).toMatchObject([{ from: 'us' }])
  expect(parseMoves('tenant,to,from\nb,eu,\n', 'plan.csv')).toEqual([{ tenant: 'b', owner: 'eu', line: 2 }])
})

it('names the line of a wrong escape', () => {
  expect(() => parseMoves('escaped_tenant,to\na\\xzz,eu\n', 'plan.csv')).toThrow(/^plan.csv:2 /)
})
