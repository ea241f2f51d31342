import { inForceText } from '../../../../topology/src/parameters/value-in-force.ts'
import { expect, it } from 'vitest'
import { valueGroups } from './value-groups.ts'

const target = (name, values) => ({ region: 'us', target: name, details: { values } })
const has = (value) => inForceText([{ key: 'work_mem', value, state: 'applied', note: '' }])

it('targets with the same value are one group, and the largest comes first', () => {
  const groups = valueGroups([target('a', has('4MB')), target('b', has('8MB')), target('c', has('8MB'))])
  expect(groups.map(({ key, value, state, targets }) => [key, value, state, targets.length])).toEqual([
    ['work_mem', '8MB', 'applied', 2],
    ['work_mem', '4MB', 'applied', 1],
  ])
})

it.each([undefined, '', '{', 'null', '{}', '[1]', '[["a", {}, "applied", ""]]'])(
  'the report %j has no values',
  (text) => expect(valueGroups([target('a', text)])).toEqual([]),
)
