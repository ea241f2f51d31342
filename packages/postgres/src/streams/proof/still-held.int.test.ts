import { getEventListeners } from 'node:events'
import { silentLogger, systemClock } from '@meridian/loop'
import { EVERY_KEY, nodeId, parseShardId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { durably } from '../../stored/durably.ts'
import { observe } from '../../stored/observe.ts'
import { Peer } from '../../stored/peers.ts'
import { startPostgres } from '../../testing/index.ts'
import type { StepContext } from '../steps/context.ts'
import { isOutdatedPlan, storeCopies, voided } from '../steps/copies.ts'
import { runSteps } from '../steps/run-step.ts'
import { recordBoot } from './boots.ts'
import { confirmBoots } from './still-held.ts'

it('deletes no rows if a database that vouched for them has restarted since the plan', async () => {
  await using ownServer = await startPostgres()
  await using otherServer = await startPostgres()
  const notes = 'create table notes (tenant int primary key)'
  const own = await ownServer.createDatabase('shop', `${notes}; insert into notes values (1)`)
  const other = await otherServer.createDatabase('shop', notes)
  const db = await own.connect()
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
  for (const each of [db, await other.connect()]) {
    await install(each, tables, { keyType: 'bigint' })
    await recordBoot(each)
  }
  const node = nodeId('eu')
  const was = { node, term: 't', generation: 1, epoch: 1, n: 1, wallMs: 1 }
  const copy = voided({ ...EVERY_KEY, shard: parseShardId('1.0') }, was)
  const before = await observe(db)
  await durably(db, () => storeCopies(db, before, [copy]))

  const end = new AbortController()
  const options = { node, address: other.address(), clock: systemClock, log: silentLogger }
  const peer = new Peer({ ...options, isAwaited: () => false, onRead: () => {} })
  const polling = peer.run(end.signal).catch(() => {})
  const poll = () => peer.pollAgain(end.signal)
  const plan = async () => {
    await expect.poll(poll).toBeTypeOf('object')
    const polled = new Map([[node, peer.state]])
    const context = { db, local: await observe(db), log: silentLogger, confirmPeers: () => confirmBoots(polled, poll) }
    return () => runSteps(context as StepContext, [{ kind: 'delete-rows', copy, successors: [] }])
  }
  const count = () => value(db, 'select count(*)::int from public.notes')

  const outdated = await plan()
  await otherServer.stop()
  await otherServer.start()
  await expect(outdated()).rejects.toSatisfy(isOutdatedPlan)
  await recordBoot(await other.connect())
  await expect.poll(poll).toBeTypeOf('object')
  await expect(outdated()).rejects.toSatisfy(isOutdatedPlan)
  expect(await count()).toBe(1)

  const current = await plan()
  await current()
  expect(await count()).toBe(0)

  const caller = new AbortController()
  await peer.pollAgain(caller.signal)
  expect(getEventListeners(caller.signal, 'abort')).toEqual([])
  const waiting = peer.pollAgain(caller.signal)
  caller.abort(new Error('given up'))
  await expect(waiting).rejects.toThrow('given up')
  end.abort()
  await polling
})
