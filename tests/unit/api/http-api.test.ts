import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { httpApi } from '../../support/http-api.ts'
import { startMemoryRegion } from '../../support/memory-region.ts'
import type { MemoryRegion } from '../../support/memory-region.ts'

let region: MemoryRegion
let api: ReturnType<typeof httpApi>

beforeAll(async () => {
  region = await startMemoryRegion()
  api = httpApi(region.server.address)
}, 90_000)
afterAll(() => region[Symbol.asyncDispose]())

describe('the HTTP API of a region server', () => {
  it('creates, splits and finds ranges, with keys as text', async () => {
    expect(await api.call('POST /v1/keyspaces', { body: { keyspace: 'shop', owner: 'eu' } })).toMatchObject({
      status: 200,
    })
    await api.call('POST /v1/keyspaces/shop/ranges:split', { body: { at: ['b', 'm\\x00', 'ü'] } })
    const found = await api.call('GET /v1/keyspaces/shop/ranges:lookup?key=n')
    expect(found.body.range).toMatchObject({ start: 'm\\x00', end: '\\xc3\\xbc', owner: 'eu', standbys: [] })
    expect(found.headers.etag).toBe(`"${found.body.range.generation}"`)
  })

  it('decodes variables of the path, with and without a verb', async () => {
    const drained = await api.call('POST /v1/nodes/eu%2Dn9:undrain')
    expect(drained.body).toMatchObject({ status: 404, code: 'NODE_UNKNOWN', detail: expect.stringContaining('eu-n9') })
    const asked = await api.call('GET /v1/operations/a:b')
    expect(asked.body).toMatchObject({ status: 404, code: 'OPERATION_UNKNOWN', detail: expect.stringContaining('a:b') })
  })

  it('streams the audit log, which has the reason of a change', async () => {
    const headers = { 'meridian-reason': encodeURIComponent('für €') }
    await api.call('POST /v1/keyspaces', { body: { keyspace: 'why', owner: 'eu' }, headers })
    const events = await Array.fromAsync(api.events('GET /v1/audit/lines'))
    expect(events.at(-1)?.event).toBe('end')
    expect(events[0]?.data.lines.join()).toContain('für €')
  })
})
