import fc from 'fast-check'
import { expect, it } from 'vitest'
import {
  parameterChanges,
  parameterProblems,
  parameterText,
  parseParameterText,
  valueOf,
  valuesIn,
} from './parameter-set.ts'
import type { ParameterSet } from './parameter-set.ts'
import { inForceText, parseInForce } from './value-in-force.ts'

const KEYS = ['a', 'b', 'constructor']
const REGIONS = ['eu', 'us', 'constructor']
const key = fc.constantFrom(...KEYS)
const text = fc.constantFrom('', '1', '2')
const sets: fc.Arbitrary<ParameterSet> = fc.record({
  audience: fc.constant('pool' as const),
  values: fc.dictionary(key, text),
  regions: fc.dictionary(fc.constantFrom(...REGIONS), fc.dictionary(key, fc.option(text))),
})

it('lists a change for each value that changes in some region, and none that is untrue', () => {
  fc.assert(
    fc.property(sets, sets, (before, after) => {
      const changes = parameterChanges(before, after)
      for (const region of [...REGIONS, 'ap'])
        for (const name of KEYS) {
          const isOwn = [before, after].some((set) => Object.hasOwn(valueOf(set.regions, region) ?? {}, name))
          const [from, to] = [before, after].map((set) => valueOf(valuesIn(set, region), name))
          const listed = changes.filter((each) => each.key === name && each.region === (isOwn ? region : undefined))
          expect(listed).toMatchObject(from === to ? [] : [{ from, to }])
        }
    }),
  )
})

it('stores a set in one form, whatever the order of its keys', () => {
  fc.assert(
    fc.property(sets, (set) => {
      const values = Object.fromEntries(Object.entries(set.values).reverse())
      const stored = parameterText({ ...set, values, regions: { ap: {}, ...set.regions } })
      expect(stored).toBe(parameterText(set))
      for (const region of REGIONS) expect(valuesIn(parseParameterText(stored), region)).toEqual(valuesIn(set, region))
    }),
  )
})

const many = (count: number, value: string) =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [`k${index}`, value]))

it.each<[Partial<ParameterSet>, RegExp]>([
  [{ values: { 'a b': '' } }, /a key has letters/],
  [{ values: { a: 'é'.repeat(1025) } }, /longer than 2048 bytes/],
  [{ values: { a: '\0' } }, /NUL/],
  [{ values: { a: '\ud800' } }, /broken character/],
  [{ values: { TimeZone: 'UTC' }, regions: { eu: { timezone: 'CET' } } }, /only in case/],
  [{ regions: { eu: { a: null } } }, /not in values/],
  [{ regions: { EU: {} } }, /no region id/],
  [{ values: many(201, '') }, /201 keys/],
  [{ values: many(20, 'x'.repeat(2000)) }, /bytes as JSON/],
])('refuses a set, case %#', (set, message) => {
  const problems = parameterProblems({ audience: 'pool', values: {}, regions: {}, ...set })
  expect(problems.map((each) => each.message)).toEqual([expect.stringMatching(message)])
})

it.each(['', 'null', '{}', '{"audience":"pool","values":{"a":1},"regions":{}}'])('takes %j for no set', (stored) => {
  expect(() => parseParameterText(stored)).toThrow('no parameter set')
})

it('reads values in force, and nothing of another form', () => {
  const values = [{ key: 'a', value: '1', state: 'overridden', note: 'by a role' }] as const
  expect(parseInForce(inForceText(values))).toEqual(values)
  expect(parseInForce('[["a","1","later",""]]')).toMatchObject([{ state: 'differs' }])
  for (const other of ['', '{}', '[1]', '[["a",1,"applied",""]]']) expect(parseInForce(other)).toBeUndefined()
})
