import { rangeSample } from '@meridian/topology/testing'
import { describe, expect, it } from 'vitest'
import { findCopies } from './find-copies.ts'
import { judgeResidency } from './report.ts'

const span = (start, end, keyspace = 'shop') => ({ keyspace, start: Buffer.from(start), end: Buffer.from(end) })
const SPANS = [span('', 'f'), span('f', 'm'), span('t', '')]
const holder = (name, ...holdings) => ({ name, pool: '', ask: async () => holdings })

describe('copies in a region', () => {
  it.each([
    [span('', ''), [0, 1, 2]],
    [span('f', 'm'), [1]],
    [span('e', 'f\0'), [0, 1]],
    [span('m', 't'), []],
    [span('z', ''), [2]],
    [span('', '', 'other'), []],
  ])('are found by their keys: %#', async (held, spans) => {
    const { copies } = await findCopies('us', [holder('n1', { ...held, kind: 'leftover' })], SPANS)
    expect(copies.map((copy) => copy.span)).toEqual(spans)
  })

  it('names ten holders, and all that cannot tell', async () => {
    const holders = [
      ...Array.from({ length: 100 }, (_, at) => holder(`n${at}`, { ...span('', 'a'), kind: 'replica' })),
      holder('blind', { ...span('', '', ''), kind: 'leftover' }),
      { name: 'silent', ask: () => Promise.reject(new Error('no answer')) },
    ]
    const { copies, unasked } = await findCopies('us', holders, SPANS)
    expect(copies).toMatchObject([{ holders: { length: 10 }, holderCount: 100 }])
    expect(unasked.map(({ name }) => name)).toEqual(['blind', 'silent'])
  })
})

it.each([
  ['met', ['eu'], 'eu', []],
  ['violated', ['eu'], 'us', [{ region: 'ap' }]],
  ['unknown', ['eu'], 'eu', [{ region: 'us' }]],
  ['unknown', ['eu'], 'eu', [{ region: 'us', pool: '' }]],
  ['unknown', ['eu'], 'eu', [{ region: '' }]],
  ['met', ['eu'], 'eu', [{ region: 'eu' }, { region: 'us', pool: 'other' }]],
  ['unrestricted', undefined, 'us', [{ region: 'ap' }]],
])('a range is %s with the rule %j, a copy in %s and no answer of %j', (state, residency, region, unasked) => {
  const range = { ...rangeSample(1), owner: 'eu', standbys: [], residency }
  const answer = { copies: [{ span: 0, kind: 'replica', holders: ['n1'], holderCount: 1 }], unasked: [] }
  expect(judgeResidency([range], new Map([[region, answer]]), unasked)).toMatchObject([
    { state, copies: [{ region, kind: region === 'eu' ? 'owner' : 'leftover', forbidden: state === 'violated' }] },
  ])
})
