import { expect, it } from 'vitest'
import { answeringServer } from '../../test/answering-server.ts'
import { exposuresOf } from './exposures.ts'

it('names the tables whose rows can lose their tenant, and all claimed indexes', async () => {
  const indexes = Array.from({ length: 100 }, (_, n) => `key${n}`)
  const { server, range, signal } = answeringServer({
    DescribeTables: { tables: { global: [], nullable: ['lines'] }, polymorphic: [], referring: [] },
    ListClaimedIndexes: { indexes },
    CountGlobalReferences: {},
  })
  const globalView = { ...server.globalView, access: {}, deleted: new Map() }
  expect(await exposuresOf({ ...server, globalView }, range, signal)).toMatchObject([
    { name: 'lines', reason: expect.stringContaining('a row without a tenant is global') },
    ...indexes.map((name) => ({ name, reason: expect.stringContaining('whose claims') })),
  ])
})
