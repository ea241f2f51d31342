import { waitFor } from '@meridian/testkit'
import { EMPTY_KEY, keyBytes, nodeId, parseShardId, token } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { keyOfTenant } from '../db/keys.ts'
import { findPostgres } from '../db/local/programs.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { closeShard, fencedShards, freezeShard, openShards, renewLeases } from '../stored/fence/fence.ts'
import { forcedOrders, releaseForced } from '../stored/fence/forced.ts'
import { CHANGE_LOCK } from '../stored/fence/locks.ts'
import { signatureOf, RETENTION_SLOT_SQL } from '../stored/names.ts'
import { observe } from '../stored/observe.ts'
import { pauseSql } from '../stored/pause.ts'
import { rejoin, setStanding } from '../streams/proof/boots.ts'
import { Session } from '../streams/session.ts'
import { outcome } from '../testing/fenced-notes.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'
import { forceClose, forceOpen } from './force-open.ts'

const HOUR_MS = 3_600_000
const ORDER = { forMs: HOUR_MS, reason: `it's "down" \\ $$`, account: 'ann' }
const BOUNDS = [EMPTY_KEY, keyOfTenant('bigint', '10'), keyOfTenant('bigint', '20'), EMPTY_KEY]
/** The shards of the tenants 1, 11 and 21. */
const [HOME, MIDDLE, LAST] = [0, 1, 2].map((at) => ({
  id: parseShardId(`${at + 1}.0`),
  range: { start: BOUNDS[at], end: BOUNDS[at + 1] },
  token: token(1, 1),
}))

function putCopy(db: Database, { start, end }: KeyRange, state: string, position: object): Promise<unknown> {
  const copy = { state, position: { node: 'us', generation: 1, ...position } }
  return db.query('select meridian.put_copy($1, $2, $3, meridian.next_version())', [
    keyBytes(start),
    keyBytes(end),
    copy,
  ])
}

describe.each(findPostgres())('force-open on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  let count = 0
  beforeAll(async () => void (server = await startPostgres({ programs, settings: { max_replication_slots: '20' } })))
  afterAll(() => server[Symbol.asyncDispose]())

  /** Creates a database whose agent has led three shards and is gone, so that its lease has ended. */
  async function abandoned(node = 'us') {
    const schema =
      'create table notes (tenant bigint, id serial, primary key (tenant, id)); create table people (id serial primary key)'
    const database = await server.createDatabase(`shop_${++count}`, schema)
    const [db, app] = [await database.connect(), await database.session()]
    const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'], global: ['people'] })
    await install(db, tables, { keyType: 'bigint' })
    const agent = new AbortController()
    await Session.open(database.address(), nodeId(node), agent.signal)
    agent.abort()
    await setStanding(db, 'resumed')
    await db.query(`select pg_create_physical_replication_slot(${RETENTION_SLOT_SQL})`)
    await putCopy(db, { start: EMPTY_KEY, end: EMPTY_KEY }, 'leading', { node })
    await openShards(db, [HOME, MIDDLE, LAST], () => 0)
    const writes = (session = app) =>
      Array.fromAsync([1, 11, 21], (tenant) => outcome(session, 'insert into notes values ($1)', [tenant]))
    const leasesMin = async () => (await fencedShards(db)).map(({ leaseLeftMs }) => Math.round(leaseLeftMs / 60_000))
    return { database, db, app, writes, leasesMin }
  }

  it('opens tenants and global rows until force-close, whatever lease the agent holds', async () => {
    const { db, app, writes, leasesMin } = await abandoned()
    await expect(app.query('insert into notes values (1)')).rejects.toMatchObject({
      message: 'meridian: NO_REGION_LEASE',
      hint: expect.stringContaining('meridian postgres force-open'),
    })
    for (const forMs of [999, 24 * HOUR_MS + 1, NaN])
      await expect(forceOpen(db, { ...ORDER, forMs })).rejects.toThrow('from 1s to 24h')
    expect((await forceOpen(db, { ...ORDER, dryRun: true })).shards).toHaveLength(3)
    expect([await writes(), await forcedOrders(db)]).toEqual([Array(3).fill('NO_REGION_LEASE'), []])

    const { untilMs } = await forceOpen(db, ORDER)
    await renewLeases(db, () => 0, 0)
    await closeShard(db, HOME.id)
    expect([...(await writes()), await outcome(app, 'insert into people default values')]).toEqual(Array(4).fill('ok'))
    expect((await observe(db)).forced).toMatchObject({ untilMs, reason: ORDER.reason, who: 'ann as meridian' })
    await forceOpen(db, { ...ORDER, forMs: HOUR_MS / 6 })
    expect(await leasesMin()).toEqual([10, 10, 10])

    await renewLeases(db, () => 0, 0)
    await app.query('begin; insert into notes values (1)')
    expect(await forceClose(db, true)).toEqual(await forceClose(db))
    await expect(app.query('commit')).rejects.toMatchObject({ hint: expect.stringContaining('force-open') })
    expect([await writes(), await forceClose(db)]).toEqual([Array(3).fill('NO_REGION_LEASE'), undefined])
    expect((await forcedOrders(db)).map(({ endedMs }) => typeof endedMs)).toEqual(['number', 'number'])

    await forceOpen(db, { ...ORDER, forMs: 1_000 })
    await waitFor('it ends by itself', async () => (await writes())[0] === 'NO_REGION_LEASE')
    expect((await observe(db)).forced).toBeNull()
  })

  it('keeps a longer lease, lends it to no other shard, and gives shards back one by one', async () => {
    const { db, leasesMin } = await abandoned()
    await renewLeases(db, (id) => (id === MIDDLE.id ? 0 : 100 * HOUR_MS))
    await closeShard(db, LAST.id)
    await forceOpen(db, ORDER)
    expect(await leasesMin()).toEqual([6_000, 60, 60])
    await releaseForced(db, (id) => (id === LAST.id ? 120_000 : undefined))
    await renewLeases(db, (id) => (id === MIDDLE.id ? 0 : undefined))
    expect(await leasesMin()).toEqual([6_000, 60, 2])
    await forceClose(db)
    expect(await leasesMin()).toEqual([6_000, 0, 2])
  })

  it('leaves closed what is frozen, given up or taken over, and refuses if that is all', async () => {
    const [{ db, writes }, other] = [await abandoned(), await abandoned('eu')]
    const hindrances = async (others?: Map<string, Database>) =>
      (await forceOpen(db, { ...ORDER, others })).shards.map(({ hindrance }) => hindrance)
    await freezeShard(db, MIDDLE.id)
    await putCopy(db, LAST.range, 'retired', {})
    expect(await hindrances()).toEqual([undefined, 'frozen', 'not-owned'])
    expect(await writes()).toEqual(['ok', 'RANGE_FROZEN', 'NOT_LEADER'])
    await putCopy(db, LAST.range, 'leading', {})
    await putCopy(other.db, HOME.range, 'leading', { node: 'eu', generation: 2 })
    const others = new Map([['eu', other.db]])
    expect(await hindrances(others)).toEqual(['taken', 'frozen', undefined])
    expect(await writes()).toEqual(['NOT_LEADER', 'RANGE_FROZEN', 'ok'])

    await putCopy(db, LAST.range, 'leading', { barrier: 'b' })
    await expect(hindrances(others)).rejects.toThrow('has taken the ranges over')
    await expect(hindrances(new Map([['itself', db]]))).rejects.toThrow('itself is no other database')
    await db.query(pauseSql(60_000))
    await expect(hindrances()).rejects.toThrow('a change of the schema has paused')
  })

  it('does not hang behind a commit that waits for the standby and has notified, nor behind an agent', async () => {
    const { database, db, app, writes } = await abandoned()
    const [admin, agent] = [await database.connect('postgres'), await database.connect()]
    await admin.query('grant alter system on parameter synchronous_standby_names to meridian')
    await admin.query('grant execute on function pg_reload_conf to meridian')
    await renewLeases(db, () => HOUR_MS)
    await admin.query(`alter system set synchronous_standby_names = 'ANY 1 (gone, ${signatureOf(nodeId('us'))})'`)
    await admin.query('select pg_reload_conf()')
    // The server begins to wait a moment after the reload.
    const waiting = (async () => {
      for (;;) await app.query('insert into notes values (1); notify news')
    })().catch((error: unknown) => String(error))
    await waitFor('a commit waits', () => value(admin, `select 1 from pg_stat_activity where wait_event = 'SyncRep'`))
    await agent.query(`set application_name = 'meridian agent'; select pg_advisory_lock(${CHANGE_LOCK})`)

    expect(await forceOpen(db, { ...ORDER, dryRun: true })).toMatchObject({ endedSessions: 1 })
    expect(await forceOpen(db, ORDER)).toMatchObject({ endedSessions: 1, foreignStandbys: undefined })
    expect(await waiting).toMatch(/terminat/)
    expect(await writes(await database.session())).toEqual(['ok', 'ok', 'ok'])
  })

  it('opens beside a commit that waits for a standby of somebody else, and leaves that setting alone', async () => {
    const { database, db, app, leasesMin } = await abandoned()
    const admin = await database.connect('postgres')
    const set = (names: string) =>
      admin
        .query(`alter system set synchronous_standby_names = '${names}'`)
        .then(() => admin.query('select pg_reload_conf()'))
    await set('theirs')
    let isOver = false
    const waiting = (async () => {
      while (!isOver) await app.query(`select pg_logical_emit_message(true, 'a', 'b'); notify news`)
    })()
    await waitFor('a commit waits', () => value(admin, `select 1 from pg_stat_activity where wait_event = 'SyncRep'`))
    expect(await forceOpen(db, ORDER)).toMatchObject({ endedSessions: undefined, foreignStandbys: 'theirs' })
    expect(await leasesMin()).toEqual([60, 60, 60])
    await forceClose(db)
    isOver = true
    await set('')
    await waiting
  })

  it('has to be repeated after each clean restart', async () => {
    const { database, writes } = await abandoned()
    for (const _ of [1, 2]) {
      await server.stop()
      await server.start()
      const app = await database.session()
      expect(await writes(app)).toEqual(Array(3).fill('NOT_LEADER'))
      await forceOpen(await database.connect(), ORDER)
      expect(await writes(app)).toEqual(['ok', 'ok', 'ok'])
    }
  })

  it('has to be repeated after a crash, and refuses a restored database until its loss is accepted', async () => {
    const [crashed, restored] = [await abandoned(), await abandoned()]
    await forceOpen(crashed.db, ORDER)
    await restored.db.query(`select pg_drop_replication_slot(${RETENTION_SLOT_SQL})`)
    await server.kill()
    await server.start()
    const [db, app] = [await crashed.database.connect(), await crashed.database.session()]
    expect(await crashed.writes(app)).toEqual(Array(3).fill('NOT_LEADER'))
    await forceOpen(db, ORDER)
    await renewLeases(db, () => 0)
    expect(await crashed.writes(app)).toEqual(['ok', 'ok', 'ok'])

    const old = await restored.database.connect()
    await expect(forceOpen(old, ORDER)).rejects.toThrow(/restored from a backup.*rejoin URL --accept-loss/)
    await rejoin(old, true)
    await forceOpen(old, ORDER)
    expect(await restored.writes(await restored.database.session())).toEqual(['ok', 'ok', 'ok'])
    // The lost commits may have used the ids below that.
    expect((await old.query('select from public.notes where id > 1000000')).rowCount).toBe(3)
  })
})
