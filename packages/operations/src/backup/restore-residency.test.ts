import { KEPT_RULE_PREFIX } from '@meridian/global'
import { encodeRange, rangeKey } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { restrictedRanges, underPresentRules } from './restore-residency.ts'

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
  expect(underPresentRules(range(saved), present, [])).toMatchObject(expected)
})

it('a restore is refused if the rules of the parts of a range have no region in common', () => {
  expect(() => underPresentRules(range({}), halves(inAp, inEu), [])).toThrow(/no region may hold/)
})

it('a restore gives no range to a region that is gone', () => {
  expect(() => underPresentRules(range({}), [range(inAp)], ['ap'])).toThrow(/no region may hold/)
})

it('a repeated restore obeys the rules that the interrupted one kept', () => {
  const restored = range({ rangeId: 9 })
  const records = new Map([
    [`${KEPT_RULE_PREFIX}1`, encodeRange(range(inEu))],
    [rangeKey(restored.keyspace, restored.start), encodeRange(restored)],
  ])
  expect(underPresentRules(range({}), restrictedRanges(records), [])).toMatchObject(inEu)
})
