import { EVERY_KEY, keyBytes, keyOfTenant, parseShardId } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { expect, it } from 'vitest'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { observeOwn } from '../../stored/observe.ts'
import { startPostgres } from '../../testing/index.ts'
import type { ActionOf, Facts } from '../plan/step.ts'
import type { StepContext } from '../steps/context.ts'
import { countLost } from './count-lost.ts'
import { dropEntries, dropQuarantine } from './quarantine.ts'
import { listTakenKeys, noteTaken } from './taken-keys.ts'

// Tests the records behind an outage report: when a range opened after a takeover (region failover), and what was lost.

const from = (tenant: string): KeyRange => ({ ...EVERY_KEY, start: keyOfTenant('bigint', tenant) })

it('remembers the first opening after a takeover, and counts what it lost for each tenant', async () => {
  await using server = await startPostgres()
  const db = await (await server.createDatabase('shop', 'create table notes (tenant int primary key)')).connect()
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
  await install(db, tables, { keyType: 'bigint', adopt: true })
  const local = await observeOwn(db)
  const open = (keys: KeyRange, generation: number, barrier?: string) => {
    const parts = [{ ...keys, state: 'sealed', position: { node: 'old', wallMs: 5, barrier } }]
    const steps = [{ assignment: { generation }, parts, opens: true }] as unknown as ActionOf<'begin-ownership'>[]
    return noteTaken({ db, local, self: 'new' } as StepContext, steps)
  }
  await open(EVERY_KEY, 2, 'of a transfer')
  await open(from('5'), 3)
  await open(from('9'), 3)
  const facts = { local, assignments: [] } as unknown as Facts
  const { taken } = await listTakenKeys(db, facts, { keyspace: 'shop', fromWallMs: 0, untilWallMs: undefined })
  expect(taken).toMatchObject([{ generation: 3n, node: 'old', markWallMs: 5 }])

  let committedMs = Date.now()
  const lose = (generation: number, id: string, ...tenants: string[]) =>
    db.query(
      `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements)
       values ('1.0', $1::int, $1::int + 1, $2, $3, $4, '')`,
      [generation, id, committedMs++, JSON.stringify({ changes: tenants.map((tenant) => ({ tenant })) })],
    )
  const count = (first = '0') =>
    countLost(db, local, { keyspace: 'shop', taken, from: Buffer.from(keyBytes(from(first).start)), limit: 1 })
  await lose(1, 'of an earlier takeover', '9')
  await lose(2, 'of other keys', '4')
  await lose(2, 'a', '10', '9', '9')
  // A large transaction has several entries.
  for (const id of ['b', 'b']) await lose(2, id, '9')
  const counted = { unknown: '', transactions: 2, ofHome: 0, tenants: [{ tenant: '9', transactions: 2 }] }
  expect(await count()).toEqual(counted)
  expect(await dropEntries(db, [3n, 99n])).toBe(1)
  expect(await count()).toEqual(counted)
  expect(await dropQuarantine(db, parseShardId('1.0'))).toBe(4)
  expect(await count()).toEqual(counted)
  expect((await count('10')).tenants).toEqual([{ tenant: '10', transactions: 1 }])
  await lose(2, 'unlisted')
  expect((await count()).unknown).toContain('not complete')
})
