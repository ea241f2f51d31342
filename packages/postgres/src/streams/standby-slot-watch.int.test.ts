import { waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { value } from '../db/connection.ts'
import { serverFile } from '../db/local/data-folder.ts'
import { findPostgres } from '../db/local/programs.ts'
import { StandbySlotWatch } from './standby-slot-watch.ts'
import { startPostgres, TEST_PASSWORD } from '../testing/postgres-server.ts'
import { serverFindings } from '../setup/check/server-findings.ts'
import { leftoverSlotFindings, standbyFindings } from '../setup/check/standby-findings.ts'

// The tests share two servers after a switchover, and build on each other.

const OURS = ['meridian_0123456789ab_0123456789ab', 'meridian_spare_1']
const PATIENCE = { timeoutMs: 60_000 }
const isOld = findPostgres()[0].major < 17
const stack = new AsyncDisposableStack()
let former, primary, admin, alone, both
let nowMs = 0

const watchOf = (address) => new StandbySlotWatch({ address, clock: { nowMs: () => nowMs }, log: { info() {} } })
const slotsOf = (db, where = `slot_type = 'logical'`) =>
  value(db, `select array(select slot_name::text from pg_replication_slots where ${where} order by 1)`)
const createSlot = (db, name) => db.query(`select pg_create_logical_replication_slot($1, 'pgoutput')`, [name])

beforeAll(async () => {
  const settings = { hot_standby_feedback: 'on', wal_receiver_status_interval: '1s', primary_slot_name: 'former' }
  const first = stack.use(await startPostgres({ settings }))
  const before = await (await first.createDatabase('shop')).connect('postgres')
  for (const name of [...OURS, 'users_own']) await createSlot(before, name)
  const second = stack.use(await startPostgres({ standbyOf: first }))
  const streams = `select true from pg_stat_replication where state = 'streaming'`
  await waitFor('the standby follows', () => value(before, streams), PATIENCE)
  await first.stop()
  admin = await second.database('shop').connect('postgres')
  await admin.query(`select pg_promote()`)
  await admin.query(`select pg_create_physical_replication_slot('former', true), pg_current_xact_id()`)
  await createSlot(admin, 'meridian_spare_1')
  const conninfo = `host=127.0.0.1 port=${second.port} user=postgres dbname=shop password=${TEST_PASSWORD}`
  await serverFile(`${first.dataFolder}/postgresql.auto.conf`, `primary_conninfo = '${conninfo}'\n`)
  await serverFile(`${first.dataFolder}/standby.signal`, '')
  await first.start()
  const hasFeedback = async () => (await slotsOf(admin, 'catalog_xmin is not null')).includes('former')
  await waitFor('the former primary follows', hasFeedback, PATIENCE)
  former = await first.database('shop').connect('postgres')
  primary = await second.database('shop').connect()
  alone = second.database('shop').address()
  both = { ...alone, hosts: [...first.database('shop').address().hosts, ...alone.hosts] }
}, 200_000)
afterAll(() => stack.disposeAsync())

it('the agent reports the old catalog_xmin of a former primary that its URL does not name', async () => {
  const watch = watchOf(alone)
  expect(await watch.poll(primary)).toEqual([])
  nowMs += 300_000
  expect(await watch.poll(primary)).toEqual([expect.stringMatching(/slot former .* catalog_xmin/)])
})

it('the agent reports a standby that has stopped replaying, or whose position it may not see', async () => {
  const watch = watchOf(alone)
  const notesLater = async () => {
    await watch.poll(primary)
    nowMs += 35_000
    return watch.poll(primary)
  }
  await former.query('select pg_wal_replay_pause()')
  const isBehind = async () => {
    await admin.query('select pg_current_xact_id()')
    const isPaused = (await value(former, 'select pg_get_wal_replay_pause_state()')) === 'paused'
    const lsn = await value(former, 'select pg_last_wal_replay_lsn()')
    return isPaused && value(admin, 'select replay_lsn = $1 and replay_lsn < flush_lsn from pg_stat_replication', [lsn])
  }
  await waitFor('the standby is behind', isBehind, PATIENCE)
  expect(await watch.poll(primary)).toEqual([])
  const stalled = [expect.stringContaining('standby former receives WAL, but does not replay it')]
  expect(await notesLater()).toEqual(stalled)
  if (findPostgres()[0].major >= 16) {
    await admin.query('revoke pg_read_all_stats from meridian')
    const [hidden] = await notesLater()
    await admin.query(hidden.split('Run as an administrator: ')[1])
    expect(await notesLater()).toEqual(stalled)
  }
  await former.query('select pg_wal_replay_resume()')
  await waitFor('the note ends', async () => (await watch.poll(primary)).length === 0, PATIENCE)
})

it('no slot is dropped unless a primary answers', async () => {
  await watchOf(both).poll(former)
  expect(await slotsOf(former)).toEqual([...OURS, 'users_own'])
})

it("check names Meridian's slots on a former primary, and the agent drops only these", async () => {
  const found = await leftoverSlotFindings(primary, both)
  expect(found.map(({ subject }) => subject)).toEqual(OURS.map((name) => `slot ${name}`))
  await former.query(found[0].message.split('run there: ')[1])
  expect(await watchOf(both).poll(primary)).toEqual([])
  expect([await slotsOf(former), await slotsOf(primary)]).toEqual([['users_own'], ['meridian_spare_1']])
})

it.skipIf(isOld)('a synchronized failover slot is no leftover', async () => {
  await admin.query(`select pg_create_logical_replication_slot($1, 'pgoutput', failover => true)`, [OURS[0]])
  const isSynchronized = async () => {
    await admin.query('select pg_current_xact_id(), pg_log_standby_snapshot()')
    await admin.query('select pg_replication_slot_advance($1, pg_current_wal_lsn())', [OURS[0]])
    await former.query('select pg_sync_replication_slots()')
    return (await slotsOf(former, 'synced and not temporary')).length > 0
  }
  await waitFor('the slot is synchronized', isSynchronized, PATIENCE)
  expect(await leftoverSlotFindings(primary, both)).toEqual([])
})

it.skipIf(isOld)('check and the agent name each slot that failover slots wait for in vain', async () => {
  await admin.query(`select pg_create_physical_replication_slot(name) from unnest('{gone,pending}'::name[]) name`)
  await admin.query(`alter system set synchronized_standby_slots = 'Former, "pending",gone'`)
  await admin.query('select pg_reload_conf()')
  await waitFor(
    'the reload',
    async () => (await standbyFindings(primary)).some(({ code }) => code === 'absent-standby'),
    PATIENCE,
  )
  await admin.query(`select pg_drop_replication_slot('gone')`)
  const found = (await serverFindings(primary)).filter(({ code }) => code === 'absent-standby')
  expect(found.map(({ subject }) => subject)).toEqual(['slot gone', 'slot pending'])
  expect((await watchOf(alone).poll(primary)).join()).toMatch(/^the slot gone is in synchronized_.*the slot pending/)
})

it('check asks for ignore_slots only on a server of Patroni', async () => {
  const warnings = async () => (await standbyFindings(admin)).filter(({ code }) => code === 'patroni')
  expect(await warnings()).toEqual([])
  await admin.query(`create temporary view pg_settings as select name, 'command line' as source from pg_catalog.pg_settings;
    set search_path = pg_temp, pg_catalog`)
  expect(await warnings()).toMatchObject([{ severity: 'warning', message: expect.stringContaining('ignore_slots') }])
})
