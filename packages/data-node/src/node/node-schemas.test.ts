import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { SqliteStorage } from '../storage/sqlite-storage.ts'
import { NodeSchemas } from './node-schemas.ts'

const { signal } = new AbortController()
const version = { number: 3, digest: 'c', label: '3' }
const order = (keyspace) => ({ subject: `schema/${keyspace}`, stage: 'contract', version, active: version })

it('keeps versions across a restart, but none of a deleted keyspace, also if its write was on the way', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'meridian-schemas-'))
  const open = () => new SqliteStorage({ dataDir: folder.path, nodeId: 'n1', onFailure: expect.unreachable })
  {
    await using storage = open()
    const told = []
    const schemas = new NodeSchemas(storage, () => told.push([...schemas.held.keys()].join()))
    await schemas.reach(order('kept'), signal)
    void schemas.reach(order('deleted'), signal)
    schemas.keepOnly(['schema/kept'])
    expect((await schemas.observe('schema/deleted', signal)).has.number).toBe(0)
    expect(schemas.standing('deleted', undefined)).toEqual({ held: undefined, active: undefined })
    expect(told).toEqual(['kept', 'kept,deleted', 'kept'])
  }
  await using storage = open()
  expect([...new NodeSchemas(storage, () => {}).held]).toEqual([['kept', { version: 3, digest: 'c' }]])
})
