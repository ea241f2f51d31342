import { silentLogger } from '@meridian/loop'
import { EVERY_KEY, nodeId, parseShardId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { observe } from '../../stored/observe.ts'
import type { Position } from '../../stored/state.ts'
import { startPostgres } from '../../testing/index.ts'
import { noteUnlisted } from '../lost/last-rows.ts'
import { dropQuarantine } from '../lost/quarantine.ts'
import type { StepContext } from '../steps/context.ts'
import { voided } from '../steps/copies.ts'
import { runSteps } from '../steps/run-step.ts'

const at = (boot: string | undefined, n: number): Position => ({
  node: nodeId('eu'),
  term: 't',
  generation: 2,
  epoch: 1,
  n,
  wallMs: n * 1_000,
  boot,
  lsn: n * 2 ** 32,
})

it('remembers which owners it relied on when it gave rows up', async () => {
  await using server = await startPostgres()
  const database = await server.createDatabase('shop', 'create table notes (tenant int primary key)')
  const [db, peer] = [await database.connect(), await database.connect()]
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
  await install(db, tables, { keyType: 'bigint' })

  const copy = voided({ ...EVERY_KEY, shard: parseShardId('1.0') })
  const context = async () =>
    ({ db, local: await observe(db), log: silentLogger, confirmPeers: async () => {} }) as StepContext
  const peerAt = at('first', 4)
  await noteUnlisted(await context(), [
    { kind: 'note-unlisted', copy, successor: undefined, why: '', keeps: true, peerAt },
  ])
  await dropQuarantine(db, copy.shard)
  const { copies, nowMs } = await observe(peer)
  expect(copies).toEqual([{ ...copy, was: peerAt }])

  for (const successors of [[at('first', 2), at('first', 3), at(undefined, 9)], [at('first', 1), at('second', 5)], []])
    await runSteps(await context(), [{ kind: 'delete-rows', copy, successors }])
  const { successors } = await observe(peer)
  expect(successors.toSorted((a, b) => a.wallMs - b.wallMs)).toMatchObject([
    { node: 'eu', boot: 'first', wallMs: 3_000, lsn: 3 * 2 ** 32 },
    { node: 'eu', boot: 'second', wallMs: 5_000, lsn: 5 * 2 ** 32 },
  ])
  for (const { deletedMs } of successors) expect(deletedMs).toBeGreaterThanOrEqual(nowMs)
})
