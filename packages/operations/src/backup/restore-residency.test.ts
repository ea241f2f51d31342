import { RangeMap } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { underPresentRules } from './restore-residency.ts'

const range = (fields) => ({ ...rangeSample(1), start: '', end: '', owner: 'us', standbys: ['eu'], ...fields })
const halves = (left, right) => [range({ end: 'm', ...left }), range({ rangeId: 2, start: 'm', ...right })]
const inEu = { owner: 'eu', standbys: [], residency: ['eu'] }
const inAp = { owner: 'ap', standbys: [], residency: ['ap'] }

it.each([
  ['keeps the rule of the backup in an empty cluster', inEu, [], inEu],
  ['keeps a rule that is newer than the backup', {}, [range(inEu)], inEu],
  ['keeps the rule of a part for the whole range', {}, halves({}, inEu), inEu],
  ['puts a range where it is now, if the backup has no lawful region', inEu, [range(inAp)], inAp],
  ['keeps the rule of the keyspace', {}, [range({ keyspaceResidency: ['us'] })], { owner: 'us', standbys: [] }],
])('a restore %s', (_, saved, present, expected) => {
  expect(underPresentRules(range(saved), RangeMap.empty.apply(present))).toMatchObject(expected)
})

it('a restore is refused if the rules of the parts of a range have no region in common', () => {
  expect(() => underPresentRules(range({}), RangeMap.empty.apply(halves(inAp, inEu)))).toThrow(/no region may hold/)
})
