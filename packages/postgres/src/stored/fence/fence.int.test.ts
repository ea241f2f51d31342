import { waitFor } from '@meridian/testkit'
import { EMPTY_KEY, EVERY_KEY, keyOfText, parseShardId, token } from '@meridian/topology'
import type { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { uncopyableRowNotes } from '../../assumptions/uncopyable-rows.ts'
import { value } from '../../db/connection.ts'
import { keyOfTenant } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { check } from '../../setup/check/check.ts'
import { install } from '../../setup/install/install.ts'
import { isDraining, outcome, write } from '../../testing/fenced-notes.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../../testing/index.ts'
import {
  closeShard,
  endLeases,
  fencedShards,
  freezeShard,
  freezeShards,
  openShard,
  openShards,
  readFenceRows,
  removeShards,
  renewLeases,
  writingMs,
  removeShard,
  renewLease,
  unclaimedRanges,
} from './fence.ts'
import { mirrorFence } from './mirror.ts'
import type { FenceMirror } from './mirror.ts'
import { READ_LEASE } from './read-lease.ts'

// Tests the fence, the triggers that admit a write only while the tenant's shard (its key range) is open under a running
// lease.

const TEN = keyOfTenant('bigint', '10')
const LOW = { id: parseShardId('1.0'), range: { start: EMPTY_KEY, end: TEN }, token: token(1, 1) }
const HIGH = { id: parseShardId('2.0'), range: { start: TEN, end: EMPTY_KEY }, token: token(1, 1) }
const TENANTS = {
  bigint: String,
  uuid: (n: number) => n.toString(16).padStart(32, '0'),
  text: (n: number) => `'$$"\\é${String(n).padStart(5, '0')}`,
}
const KEY_TYPES = ['bigint', 'uuid', 'text'] as const
const LEVELS = ['read committed', 'repeatable read', 'serializable']
/** The shard of one tenant. */
function placed(type: KeyType, n: number): typeof LOW {
  const start = keyOfTenant(type, TENANTS[type](n))
  const end = type === 'text' ? keyOfText(`${TENANTS.text(n)}\0`) : keyOfTenant(type, TENANTS[type](n + 1))
  return { id: parseShardId(`${n + 10}.0`), range: { start, end }, token: token(2, 1) }
}
const HOUR = (): number => 3_600_000

describe.each(findPostgres())('the fence on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  let count = 0
  beforeAll(async () => {
    server = await startPostgres({ programs, settings: { max_prepared_transactions: '2', max_connections: '150' } })
  })
  afterAll(() => server[Symbol.asyncDispose]())

  async function fenced({ column = 'bigint', keyType = 'bigint' as KeyType, adopt = false, more = '' } = {}): Promise<{
    database: TestDatabase
    agent: Client
    app: Client
  }> {
    const schema = `create table notes (tenant ${column} not null, id serial, body text, primary key (tenant, id)) ${more}`
    const database = await server.createDatabase(`fence_${++count}`, schema)
    const agent = await database.connect()
    await install(agent, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] }), {
      keyType,
      adopt,
    })
    return { database, agent, app: await database.session() }
  }
  async function waits(database: TestDatabase, freeze: Promise<unknown>): Promise<void> {
    const observer = await database.connect()
    await waitFor('the freeze polls for writers', () => isDraining(observer))
    const lastPoll = `select max(query_start)::text from pg_stat_activity where query like 'select classid%'`
    const polls = new Set<unknown>()
    const goesOn = waitFor('it polls again and again', async () => polls.add(await value(observer, lastPoll)).size > 3)
    expect(await Promise.race([goesOn, freeze])).toBe(true)
  }

  it('checks the writes and commits of a session with session_replication_role = replica', async () => {
    const { database, agent } = await fenced()
    await openShards(agent, [LOW, HIGH], HOUR)
    const loader = await database.session('postgres')
    await loader.query('set session_replication_role = replica')
    expect([await write(loader, 1), await write(loader, 11)]).toEqual(['ok', 'ok'])
    await loader.query('begin; insert into notes values (11)')
    await closeShard(agent, HIGH.id)
    for (const sql of [
      'commit',
      'insert into notes values (1), (11)',
      'update notes set tenant = 11 where tenant = 1',
      'delete from notes',
    ])
      expect(await outcome(loader, sql), sql).toBe('NOT_LEADER')
    expect(await value(agent, 'select count(*)::int from public.notes')).toBe(2)
    // The agent's role and a session with meridian.ddl = on pass, because they may repair a copy.
    expect(await outcome(loader, 'set meridian.ddl = on; insert into notes values (11)')).toBe('ok')
    const repair = 'set session_replication_role = replica; delete from notes'
    expect(await outcome(await database.session('meridian'), repair)).toBe('ok')
  })

  it('refuses and reports the subscriptions and replication origins whose rows a stream would skip', async () => {
    const { database, agent } = await fenced()
    await openShard(agent, LOW, HOUR)
    const billing = await server.createDatabase(
      'billing',
      'create table notes (tenant bigint, id serial); create publication feed for table notes',
    )
    const [source, admin] = [await billing.session('postgres'), await database.session('postgres')]
    const createSlot = `select pg_create_logical_replication_slot($1, 'pgoutput')`
    await source.query(createSlot, ['feed'])
    await admin.query(`create subscription feed connection 'host=127.0.0.1 port=${server.port} dbname=billing user=postgres password=${TEST_PASSWORD}'
      publication feed with (create_slot = false, copy_data = false, disable_on_error); select pg_replication_origin_create('sink')`)
    // Without a stream, as during a migration into this database, a subscription works.
    await write(source, 1)
    await waitFor('the first row', () => value(agent, 'select true from public.notes'), { diagnose: server.logs })

    await admin.query(createSlot, ['meridian_000000000000_000000000000'])
    const skipsOrigins = programs.major >= 16
    await write(source, 2)
    await write(source, 11)
    await waitFor('the subscription has failed', () => value(admin, 'select not subenabled from pg_subscription'))
    expect(await value(agent, 'select max(tenant)::int from public.notes')).toBe(skipsOrigins ? 1 : 2)
    const subjects = ['subscription feed', ...(skipsOrigins ? ['replication origin sink'] : [])]
    expect(await uncopyableRowNotes(agent)).toEqual(subjects.map((subject) => expect.stringContaining(subject)))
    const { findings } = (await check([agent])).databases[0]
    expect(findings.map(({ subject }) => subject)).toEqual(expect.arrayContaining(subjects))

    const [setup, reset] = [
      `select pg_replication_origin_session_setup('sink')`,
      'select pg_replication_origin_session_reset()',
    ]
    const insert = 'insert into notes values (3)'
    for (const statements of [
      [setup, insert, reset],
      [insert, setup],
      [setup, 'set local role app', insert],
      [setup, 'set local session_replication_role = replica', insert],
    ]) {
      expect(await outcome(admin, statements.join(';')), statements.join()).toBe(skipsOrigins ? '0A000' : 'ok')
      await admin.query(`${reset} where pg_replication_origin_session_is_setup()`)
    }
    expect(await outcome(admin, insert)).toBe('ok')
  })

  it('admits every kind of write only while the shard is open', async () => {
    const { agent, app } = await fenced({ column: 'integer' })
    const all = async (): Promise<string[]> => {
      const outcomes = new Set<string>()
      for (const sql of [
        'insert into notes values (1, 0) on conflict (tenant, id) do update set body = null',
        `update notes set body = 'x'`,
        `merge into notes using (values (1)) v (t) on tenant = t when matched then update set body = 'y'`,
        'delete from notes where id = (select min(id) from notes)',
      ])
        outcomes.add(await outcome(app, sql))
      return [...outcomes]
    }
    expect(await write(app, 1)).toBe('NOT_LEADER')
    await openShard(agent, LOW, HOUR)
    expect([await write(app, 9), await write(app, 1), await write(app, 10), await write(app, -1)]).toEqual([
      'ok',
      'ok',
      'NOT_LEADER',
      '23514',
    ])
    expect(await all()).toEqual(['ok'])
    expect(await value(app, `select meridian.open_token('9')`)).toBe('g1.e1')
    await freezeShard(agent, LOW.id)
    expect(await renewLease(agent, [LOW.id], HOUR)).toEqual([LOW.id])
    expect(await all()).toEqual(['RANGE_FROZEN'])
    expect(await value(app, `select meridian.open_token('9')`)).toBeUndefined()
    await openShard(agent, LOW, () => 0)
    expect(await all()).toEqual(['NO_REGION_LEASE'])
    await renewLease(agent, [LOW.id], HOUR)
    expect(await all()).toEqual(['ok'])
    expect(await outcome(app, 'truncate notes')).toBe('0A000')
    expect(await outcome(app, 'update notes set tenant = 10')).toBe('0A000')
    await closeShard(agent, LOW.id)
    expect(await renewLease(agent, [LOW.id], HOUR)).toEqual([])
    expect(await all()).toEqual(['NOT_LEADER'])
    await removeShard(agent, LOW.id)
    expect(await fencedShards(agent)).toEqual([])
  })

  it('compares tokens, and refuses a commit after the lease or a close', async () => {
    const { agent, app } = await fenced()
    await openShard(agent, LOW, HOUR)
    await app.query(`set meridian.token = 'g1.e1'`)
    expect(await write(app, 1)).toBe('ok')
    const next = { ...LOW, token: token(2n ** 62n, 1) }
    await openShard(agent, next, HOUR)
    expect(await write(app, 1)).toBe('TOKEN_MISMATCH')
    await expect(openShard(agent, LOW, HOUR)).rejects.toMatchObject({ code: 'TOKEN_STALE' })
    await app.query('reset meridian.token')
    for (const [end, code] of [
      [() => renewLease(agent, [LOW.id], () => 0), 'NO_REGION_LEASE'],
      [() => closeShard(agent, LOW.id), 'NOT_LEADER'],
    ] as const) {
      await openShard(agent, next, HOUR)
      await app.query('begin; savepoint a; insert into notes values (1); rollback to a; insert into notes values (1)')
      await end()
      expect(await outcome(app, 'commit')).toBe(code)
    }
  })

  it('lets running transactions finish in a freeze, ends slow ones, and names those it cannot end', async () => {
    const { database, agent, app } = await fenced()
    const other = await database.session()
    await openShard(agent, LOW, HOUR)
    await openShard(agent, HIGH, HOUR)
    await app.query('begin; insert into notes values (1)')
    const frozen = freezeShard(agent, LOW.id, { graceMs: 60_000 })
    await waits(database, frozen)
    expect([await write(other, 2), await write(other, 10), await write(app, 2)]).toEqual(['RANGE_FROZEN', 'ok', 'ok'])
    await app.query('commit')
    expect(await frozen).toBe(0)

    await app.query('begin; insert into notes values (10)')
    expect(await freezeShard(agent, HIGH.id, { graceMs: 1 })).toBe(1)
    await expect(app.query('commit')).rejects.toThrow(/terminat|not queryable/)

    await openShard(agent, LOW, HOUR)
    await other.query(`begin; insert into notes values (1); prepare transaction 'p'`)
    await expect(freezeShard(agent, LOW.id, { graceMs: 1 })).rejects.toThrow('a prepared transaction')
    await other.query(`rollback prepared 'p'`)
  })

  it('asks the proxies to admit transactions for a writer whose first write came while it waited for another', async () => {
    const { database, agent, app } = await fenced()
    await openShard(agent, LOW, HOUR)
    const [late, proxy] = [await database.session(), await database.connect()]
    let admissions = 0
    proxy.on('notification', ({ payload }) => void (payload === 'admit' && admissions++))
    // This proxy has confirmed every notification in advance.
    await proxy.query(`listen ${READ_LEASE.channel}; ${READ_LEASE.joinSql}; ${READ_LEASE.confirmSql(1_000_000, 0)}`)
    await app.query('begin; insert into notes values (1)')
    await late.query('begin')
    const frozen = freezeShards(agent, [LOW.id], { graceMs: 600_000 })
    await waitFor('an admission', () => admissions > 0)
    await waits(database, frozen)
    await late.query('insert into notes values (2)')
    await app.query('commit')
    const before = admissions
    await waitFor('further admissions', () => admissions > before + 1)
    expect([await write(app, 3), await outcome(late, 'commit'), await frozen]).toEqual(['ok', 'ok', 0])
  })

  it('resumes beside a long transaction after a freeze was called off, and the next freeze waits for it', async () => {
    const { database, agent, app } = await fenced()
    await openShard(agent, LOW, HOUR)
    await app.query('begin; insert into notes values (1)')
    const thawed = new AbortController()
    const calledOff = freezeShards(agent, [LOW.id], { graceMs: 60_000, signal: thawed.signal })
    await waits(database, calledOff)
    thawed.abort(new Error('thawed'))
    await expect(calledOff).rejects.toThrow('thawed')
    await openShards(agent, [{ ...LOW, token: token(1, 3) }], HOUR, { resumes: true })
    expect([await write(await database.session(), 2), await write(app, 1)]).toEqual(['ok', 'ok'])
    const frozen = freezeShard(agent, LOW.id, { graceMs: 60_000 })
    await waits(database, frozen)
    await app.query('commit')
    expect(await frozen).toBe(0)
  })

  it('waits at the end of the leases for a transaction that has passed its last check', async () => {
    const { database, agent, app } = await fenced()
    await openShard(agent, LOW, HOUR)
    // By its name, this trigger fires after that of the fence.
    const blocker = await database.session('postgres')
    await blocker.query(`select pg_advisory_lock(1);
      create function stall() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(1); return null; end';
      create constraint trigger stall after insert on notes initially deferred for each row execute function stall()`)
    const committed = write(app, 1)
    await waitFor('the commit stalls', () => value<boolean>(blocker, 'select true from pg_locks where not granted'))
    const ended = endLeases(agent, { graceMs: 60_000 })
    await waits(database, ended)
    await blocker.query('select pg_advisory_unlock(1)')
    expect(await committed).toBe('ok')
    await ended
    expect(await write(app, 2)).toBe('NO_REGION_LEASE')
    await renewLease(agent, [LOW.id], HOUR)
    expect(await write(app, 2)).toBe('ok')
  })

  it('admits nothing by a shard that only an old snapshot has', async () => {
    const { agent, app } = await fenced()
    await openShard(agent, { ...LOW, range: EVERY_KEY }, HOUR)
    await app.query('begin isolation level repeatable read; select from notes')
    // The same fence row and token, but fewer keys.
    await openShard(agent, { ...LOW, id: parseShardId('3.0') }, HOUR)
    expect(await write(app, 10)).toBe('NOT_LEADER')
    expect(await fencedShards(agent)).toMatchObject([{ id: '3.0', state: 'open', range: LOW.range }])
  })

  it('admits unclaimed keys of an adopted database, until a freeze waits for their writers', async () => {
    const { database, agent, app } = await fenced({ adopt: true })
    const [early, late] = [await database.session(), await database.session()]
    await app.query('begin; insert into notes values (1)')
    for (const session of [early, late]) await session.query('begin isolation level repeatable read; select from notes')
    await openShard(agent, LOW, HOUR)
    expect(await unclaimedRanges(agent)).toEqual([HIGH.range])
    expect([await write(early, 1), await outcome(early, 'commit')]).toEqual(['ok', 'ok'])
    const frozen = freezeShard(agent, LOW.id, { graceMs: 60_000 })
    await waits(database, frozen)
    await app.query('commit')
    await frozen
    expect(await write(late, 1)).toBe('TOKEN_MISMATCH')
    await removeShard(agent, LOW.id)
    expect([await write(app, 1), await write(app, 10)]).toEqual(['NOT_LEADER', 'ok'])
  })

  it('compares text by its bytes, also the empty text, and guards partitions', async () => {
    const { agent, app } = await fenced({
      column: 'varchar(9) collate "en-x-icu"',
      keyType: 'text',
      more: 'partition by hash (id); create table part partition of notes for values with (modulus 1, remainder 0)',
    })
    await openShard(agent, { ...LOW, range: { start: keyOfText('A'), end: keyOfText('a') } }, HOUR)
    expect([await write(app, 'Z'), await write(app, 'a'), await write(app, '')]).toEqual([
      'ok',
      'NOT_LEADER',
      'NOT_LEADER',
    ])
    expect(await outcome(app, `insert into part values ('b')`)).toBe('NOT_LEADER')
    expect(await outcome(app, 'truncate part')).toBe('0A000')
  })

  it.each(['a freeze', 'the end of the leases'])(
    'recalls read leases at %s, waits for them, and grants no more',
    async (what) => {
      const { database, agent } = await fenced()
      await openShard(agent, LOW, () => 3_600_000)
      const proxy = await database.connect('app')
      await proxy.query(`listen ${READ_LEASE.channel}`)
      await proxy.query(READ_LEASE.joinSql)
      let fence: FenceMirror | undefined
      const leased = async (): Promise<number[]> => {
        const { shards, leases, nowMs } = (fence = mirrorFence(
          fence,
          JSON.stringify(await value(proxy, READ_LEASE.pollSql)),
        ))
        return shards
          .filter(({ state, lease }) => state === 'open' && Number(leases[lease]) > nowMs)
          .map((each) => each.opening)
      }
      const [opening] = await leased()
      const recalled = new Promise((resolve) =>
        proxy.on('notification', (each) => each.payload !== 'changed' && resolve(each)),
      )
      const startMs = performance.now()
      await (what === 'a freeze' ? freezeShard(agent, LOW.id) : endLeases(agent))
      expect(performance.now() - startMs).toBeGreaterThan(READ_LEASE.ms)
      expect(await recalled).toMatchObject({ payload: `release ${opening}` })
      expect(await leased()).toEqual([])
    },
  )

  it.each(KEY_TYPES)('lets other %s tenants write while one is cut out, leaves, returns and merges', async (type) => {
    const { database, agent, app } = await fenced({ column: type, keyType: type })
    const tenant = TENANTS[type]
    const whole = { ...LOW, range: EVERY_KEY }
    await openShard(agent, whole, HOUR)
    await renewLeases(agent, HOUR, 0)
    const others = await Promise.all(LEVELS.map(() => database.session()))
    const allWrite = (n: number): Promise<string[]> => Promise.all(others.map((other) => write(other, tenant(n))))
    for (const [at, other] of others.entries()) await other.query(`begin isolation level ${LEVELS[at]}`)
    await app.query('begin')
    expect([await write(app, tenant(42)), ...(await allWrite(5))]).toEqual(['ok', 'ok', 'ok', 'ok'])

    const one = placed(type, 42)
    const below = { ...placed(type, 1), range: { start: EMPTY_KEY, end: one.range.start } }
    const above = { ...placed(type, 2), range: { start: one.range.end, end: EMPTY_KEY } }
    await openShards(agent, [below, one, above], HOUR)
    expect(await allWrite(50)).toEqual(['ok', 'ok', 'ok'])
    await expect(freezeShards(agent, [whole.id])).rejects.toMatchObject({ code: 'RANGE_BUSY' })
    expect((await writingMs(agent)).has(one.id)).toBe(true)
    await expect(freezeShards(agent, [one.id], { signal: AbortSignal.abort(new Error('thaw')) })).rejects.toThrow(
      'thaw',
    )
    const frozen = freezeShards(agent, [one.id], { graceMs: 60_000 })
    await waits(database, frozen)
    expect([await write(app, tenant(42)), await outcome(app, 'commit'), await frozen]).toEqual(['ok', 'ok', 0])
    expect((await writingMs(agent)).has(one.id)).toBe(false)
    for (const other of others) await other.query('savepoint s')
    expect(await allWrite(42)).toEqual(['RANGE_FROZEN', 'NOT_LEADER', 'NOT_LEADER'])
    for (const other of others) await other.query('rollback to s')

    await removeShards(agent, [one.id])
    await openShard(agent, { ...one, token: token(4, 1) }, HOUR)
    await openShard(agent, { ...whole, token: token(5, 1) }, HOUR)
    expect(await allWrite(5)).toEqual(['ok', 'ok', 'ok'])
    for (const other of others) await other.query('commit')
    expect(await value(app, 'select count(*)::int from notes')).toBe(11)
  })

  it.each(LEVELS)('spares a writer of many shards when one leaves that was frozen before, in %s', async (level) => {
    const { database, agent, app } = await fenced()
    const leaving = placed('bigint', 0)
    await openShards(
      agent,
      Array.from({ length: 61 }, (_, n) => placed('bigint', n)),
      HOUR,
    )
    const writeTheRest = `begin isolation level ${level}; insert into notes select generate_series(1, 60)`

    // After a thaw, it may have written that shard under the lock that it had already.
    await freezeShard(agent, leaving.id)
    await app.query(writeTheRest)
    await openShard(agent, leaving, HOUR)
    const frozen = freezeShard(agent, leaving.id, { graceMs: 60_000 })
    await waits(database, frozen)
    expect([await outcome(app, 'commit'), await frozen]).toEqual(['ok', 0])

    await app.query(`${writeTheRest}; savepoint s`)
    expect(await write(app, 0)).toBe('RANGE_FROZEN')
    await app.query('rollback to s')
    await closeShard(agent, leaving.id)
    expect(await outcome(app, 'commit')).toBe('ok')
    await app.query(writeTheRest)
    await removeShard(agent, leaving.id, { graceMs: 0 })
    expect(await outcome(app, 'commit')).toBe('ok')
  })

  it.each(LEVELS)(
    'parts the leases of shards under running transactions, and still ends each, in %s',
    async (level) => {
      const { database, agent, app } = await fenced()
      const [bulk, reader, late, unchecked] = [
        await database.session(),
        await database.session(),
        await database.session(),
        await database.session(),
      ]
      await openShard(agent, { ...placed('bigint', 1), range: EVERY_KEY }, () => Infinity)
      for (const session of [app, bulk, reader, late, unchecked])
        await session.query(`begin isolation level ${level}; select`)
      await app.query('insert into notes values (1), (10)')
      await late.query('insert into notes values (1)')
      await bulk.query('insert into notes select generate_series(1, 100)')
      await openShards(agent, [LOW, HIGH], () => Infinity)
      await renewLease(agent, [LOW.id], HOUR)
      expect(await value(agent, 'select count(distinct lease)::int from meridian.shard')).toBe(2)
      for (const session of [app, bulk, reader])
        expect([await write(session, 2), await outcome(session, 'commit')]).toEqual(['ok', 'ok'])

      // No row of the fence changes, and the lease group that both transactions have seen is still renewed.
      await renewLease(agent, [LOW.id], () => 0)
      expect(await outcome(late, 'commit')).toMatch(/NOT_LEADER|NO_REGION_LEASE/)
      expect(await write(unchecked, 1)).toMatch(/NOT_LEADER|NO_REGION_LEASE/)
      expect(await write(app, 10)).toBe('ok')
    },
  )

  it.each(LEVELS)('ends the lease of one shard alone, and closes one alone, in %s', async (level) => {
    const { database, agent, app } = await fenced()
    const other = await database.session()
    for (const end of [() => closeShard(agent, LOW.id), () => renewLease(agent, [LOW.id], () => 0)]) {
      await openShards(agent, [LOW, HIGH], HOUR)
      await renewLeases(agent, HOUR, 0)
      await app.query(`begin isolation level ${level}; insert into notes values (1)`)
      await other.query(`begin isolation level ${level}; insert into notes values (10)`)
      await end()
      await renewLeases(agent, () => undefined, 0)
      expect(await outcome(app, 'commit')).toMatch(/NOT_LEADER|NO_REGION_LEASE/)
      expect(await outcome(other, 'commit')).toBe('ok')
    }
  })

  it.each(KEY_TYPES)(
    'opens, renews, writes and freezes 10,000 ranges of %s keys with few locks',
    async (type) => {
      const { database, agent, app } = await fenced({ column: type, keyType: type })
      const owned = Array.from({ length: 10_000 }, (_, n) => 2 * n)
      const shards = owned.map((n) => placed(type, n))
      const ids = shards.map(({ id }) => id)
      await openShards(agent, shards, HOUR)
      const fenceRows = await readFenceRows(agent)
      await renewLeases(agent, HOUR, 0)
      expect(await readFenceRows(agent)).toBe(fenceRows)
      await app.query('begin')
      for (const n of [0, 7776, 10_000, 19_998]) expect(await write(app, TENANTS[type](n))).toBe('ok')
      const lookedUp = `select count(*)::int from pg_locks where pid = pg_backend_pid() and relation = 'meridian.shard'::regclass`
      expect(await value(app, lookedUp)).toBe(0)
      await app.query('commit')
      for (const n of [1, 7777, 9999, 19_999]) expect(await write(app, TENANTS[type](n))).toBe('NOT_LEADER')

      await app.query('begin')
      await app.query(`insert into notes select unnest($1::${type}[])`, [owned.map((n) => TENANTS[type](n))])
      expect(await value(app, 'select count(*)::int from pg_locks where pid = pg_backend_pid()')).toBeLessThan(64)
      const frozen = freezeShards(agent, ids.slice(-1), { graceMs: 60_000 })
      await waits(database, frozen)
      await app.query('commit')
      expect([await frozen, await freezeShards(agent, ids)]).toEqual([0, 0])
      expect(await write(app, TENANTS[type](0))).toBe('RANGE_FROZEN')
      await openShards(agent, shards, HOUR)
      expect(await readFenceRows(agent)).toEqual(fenceRows)
    },
    120_000,
  )

  it('shows a shard as open that gets its first lease in the middle of a poll', async () => {
    const { database, agent } = await fenced()
    // The poll pauses after it has read the leases, and before it reads the shards.
    await agent.query(`alter function meridian.lease_ends rename to real_lease_ends;
      create function meridian.lease_ends() returns bigint[] language plpgsql as $$
        declare ends bigint[] := meridian.real_lease_ends(); begin perform pg_advisory_xact_lock_shared(7); return ends; end $$;
      select pg_advisory_lock(7)`)
    const poll = value<string>(await database.connect(), `${READ_LEASE.pollSql}::text`)
    await waitFor('the poll waits', () => value(agent, 'select true from pg_locks where objid = 7 and not granted'))
    await openShard(agent, LOW, HOUR)
    await agent.query('select pg_advisory_unlock(7)')
    expect(mirrorFence(undefined, (await poll) ?? '').shards).toMatchObject([{ id: LOW.id, state: 'open' }])
  })

  it.each(['kill', 'stop'] as const)('is closed after a promotion and after a %s', async (end) => {
    const { database, agent } = await fenced({ column: 'uuid', keyType: 'uuid' })
    const tenant = '7fffffff-ffff-ffff-ffff-ffffffffffff'
    const shard = { ...LOW, range: { start: EMPTY_KEY, end: keyOfText('8') } }
    await openShard(agent, shard, HOUR)
    await renewLeases(agent, HOUR, 0)
    await using standby = await startPostgres({
      standbyOf: server,
      settings: { max_prepared_transactions: '2', max_connections: '150' },
    })
    await (await standby.database('postgres').session('postgres')).query('select pg_promote()')
    await server[end]()
    await server.start()
    for (const each of [standby.database(database.name), database]) {
      const [again, app] = [await each.connect(), await each.session()]
      expect(await write(app, tenant)).toBe('NOT_LEADER')
      expect(await renewLease(again, [LOW.id], HOUR)).toEqual([])
      expect(await write(app, tenant)).toBe('NOT_LEADER')
      await openShard(again, shard, HOUR)
      expect(await write(app, tenant)).toBe('ok')
    }
  })
})
