import { expect, it } from 'vitest'
import { repeatErasures } from './repeat-erasures.ts'

it.each([
  [0, []],
  [2, [expect.stringContaining('the cluster has lost the key to 2 erasures of shop')]],
])('warns once if the cluster cannot read %i erasures', async (unreadable, expected) => {
  const listErasures = async ({ pageToken }) => ({ erasures: [], nextPageToken: pageToken ? '' : 'next', unreadable })
  const warnings = []
  await repeatErasures({ calls: { of: () => ({ listErasures }) } }, 'shop', [], { warn: (text) => warnings.push(text) })
  expect(warnings).toEqual(expected)
})
