import { EMPTY_KEY, encodeRange, keyspaceName, rangeKey } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { startRegions, WEST } from '../../support/two-regions.ts'

it.each([
  ['of integers get leading zeros', true, ['', '0000000000000000005', '0000000000000000100']],
  ['of text stay as they are', false, ['', '100', '5']],
])('numbers in a keyspace %s', async (_, integerKeys, starts) => {
  await using regions = await startRegions()
  const { commit, json } = regions
  const whole = { keyspace: keyspaceName('shop'), start: EMPTY_KEY, end: EMPTY_KEY }
  const range = rangeSample(90, { ...whole, owner: WEST, standbys: [], status: 'vacant', integerKeys })
  await commit('put', rangeKey(whole.keyspace, EMPTY_KEY), encodeRange(range))
  expect((await json('range split shop/5 shop/100')).ranges).toMatchObject(starts.map((start) => ({ start })))
  expect((await json('range assign shop/42 --to eu-west --standbys us-east')).ranges).toMatchObject([
    { start: starts[1] },
  ])
  expect((await json('range merge shop/5')).ranges).toMatchObject([{ start: integerKeys ? '' : '100' }])
})
