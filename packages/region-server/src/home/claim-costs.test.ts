import { expect, it } from 'vitest'
import { answeringServer } from '../../test/answering-server.ts'
import { claimCosts } from './claim-costs.ts'

it('names five claimed indexes, UUID keys first, and the command that lists the others', async () => {
  const indexes = Array.from({ length: 100 }, (_, n) => `key${n}`)
  const claimed = indexes.map((index) => ({ index, writes: 'INSERT', isUuidKey: index === 'key99' }))
  const { server, range, signal } = answeringServer({ ListClaimedIndexes: { indexes, claimed } })
  const lines = await claimCosts(server, range, { changes: [{ from: range, to: { owner: 'eu' } }] }, signal)
  expect(lines.slice(1, -1)).toEqual([
    expect.stringContaining('key99: INSERT. It is a UUID primary key'),
    ...[0, 1, 2, 3].map((n) => `  key${n}: INSERT`),
    '  and 95 more, which meridian postgres claims shop lists',
  ])
})
