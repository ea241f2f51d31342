import { install, tablesFile } from '@meridian/postgres'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { answers, isReady, query, rawSession } from '../../../packages/postgres-proxy/src/testing/raw-client.ts'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { uncheckedLines } from '../../../packages/postgres/src/stored/read-checks.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { CODE, SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// The first test moves tenant 57 to `eu`, and each builds on those before it.

const WHERE = `current_setting('port')::int`
const PAY = `create procedure pay(payee bigint) language plpgsql
  as $$ begin update accounts set balance = balance where tenant = payee; end $$`
const TOTAL = 'select sum(balance)::int from accounts'

describe('a session without a tenant', () => {
  const servers = sharedServers(2)
  const stack = new AsyncDisposableStack()
  let regions, connect, us, eu
  beforeAll(async () => {
    ;({ regions, connect } = await startReading(stack, servers, { schema: `${SCHEMA}; ${PAY}` }))
    ;[us, eu] = servers.map(({ port }) => port)
  }, 400_000)
  afterAll(() => stack.disposeAsync())

  it('may do anything while one database owns all tenants', async () => {
    const app = await connect()
    expect(await one(app, 'select count(*)::int from (select from accounts for update) locked')).toBe(2)
    const early = await connect()
    await early.query('prepare held (int) as select from accounts where tenant = $1 for update')
    await early.query('prepare plain as select from accounts for update')
    await early.query('deallocate plain')
    await early.query('prepare plain as table accounts')
    expect(await failure(early, 'select 1 / 0; deallocate held')).toMatch(/^22012/)
    await regions.until('the move', () => regions.command('tenant move shop/57 --to eu'), MOVE_ABORTED)
    await regions.settled()
    expect(await failure(app, 'select from accounts for update')).toMatch(/^0A000 .* locks rows that several regions/)
    expect(await failure(early, 'execute plain')).toBe('none')
    expect(await failure(early, 'execute held (1)')).toBe('none')
    expect(await failure(early, 'execute held (57)')).toMatch(/^0A000 .* its session cannot go there/)
    for (const hidden of [
      'begin; lock accounts in exclusive mode; commit',
      'prepare late as select from accounts for share; execute late',
      'do $$ begin perform from accounts where tenant = 57 for update; end $$',
      `select from accounts where true ${'and true '.repeat(2000)} for update`,
    ])
      expect(await failure(early, hidden), hidden.slice(0, 80)).toMatch(/^0A000 .* locks rows that several regions/)
    expect(await failure(app, 'update accounts set balance = balance')).toMatch(/^0A000 /)
    expect(await failure(app, `set meridian.rows = 'owned'`)).toBe('none')
    expect(await failure(app, 'select from accounts where meridian.owns(tenant) for update')).toBe('none')
  })

  it('does not count as owning all while the fence still has the closed shard of a range that has left', async () => {
    await regions.until('a look finds the copy complete', async () => {
      const [{ look }] = await regions.us.sql('select meridian.watch_copy(false, 0) as look')
      return look.state === 'complete'
    })
    const closed = `select from meridian.shard where state = 'closed'`
    await regions.until('the agent has removed its own', async () => (await regions.us.sql(closed)).length === 0)
    const db = await regions.us.database.connect('postgres')
    onTestFinished(() => db.end())
    await db.query(`begin; set local session_replication_role = replica;
      insert into meridian.shard (id, start_key, end_key)
      select '9.9', end_key, (select start_key from meridian.shard where start_key > s.start_key order by 1 limit 1)
      from meridian.shard s where end_key not in (select start_key from meridian.shard)
      order by start_key limit 1 on conflict do nothing`)
    const { rows } = await db.query(
      `select meridian.coverage() -> 'isAllOwned' as all, meridian.watch_copy(false, 0) ->> 'state' as state`,
    )
    await db.query('rollback')
    expect(rows).toEqual([{ all: true, state: 'complete' }])
  })

  it('reads what any session of its region has written elsewhere', async () => {
    const [app, tenant] = [await connect(), await connect('shop/57')]
    const writes = [
      (to: number) => app.query('update accounts set balance = $1 where tenant = $2', [to, 57]),
      (to: number) => app.query(`update accounts set balance = ${to} where code = '${CODE[57]}'`),
      (to: number) => app.query('update accounts set balance = $1 where balance >= 1000', [to]),
      (to: number) => tenant.query(`with w as (update accounts set balance = ${to} where tenant = 57) select`),
    ]
    for (const write of writes) {
      const before = await one(app, TOTAL)
      // The stream is busy for a while.
      await regions.eu.sql(
        `update accounts set note = (select string_agg(md5(n::text), '') from generate_series(1, 20000) n) where tenant = 57`,
      )
      await write(before + 1)
      expect(await one(app, TOTAL)).toBe(before + 1)
    }
    expect(await one(app, TOTAL)).toBe(1004)
  })

  it('stays at the owner after a write in WITH, and may still leave if that has found no row', async () => {
    const app = await connect()
    const write = (condition) =>
      `with changed as (update accounts set balance = balance where tenant = 57 and ${condition} returning 1) select count(*) from changed`
    await app.query('begin')
    await app.query(write('true'))
    expect(await failure(app, `insert into jobs values ('mail')`)).toMatch(/^0A000 .* local table jobs/)
    await app.query('rollback')

    await app.query('begin')
    await app.query(write('false'))
    await app.query(`insert into jobs values ('mail')`)
    expect(await one(app, `select ${WHERE}`)).toBe(us)
    await app.query('rollback')
  })

  it.each([
    'call pay(1)',
    'do $$ begin update accounts set balance = balance where tenant = 1; end $$',
    'explain analyze update accounts set balance = balance where tenant = 1',
  ])('is not asked to retry a write to a second owner after: %s', async (write) => {
    const app = await connect()
    await app.query('begin')
    await app.query(write)
    expect(await failure(app, 'update accounts set balance = balance where tenant = 57')).toMatch(
      /^0A000 .* different owners/,
    )
    await app.query('rollback')
  })

  it('may still leave after a procedure that has found no row', async () => {
    const app = await connect()
    await app.query('begin')
    await app.query('call pay(2)')
    expect(await one(app, `update accounts set balance = balance where tenant = 57 returning ${WHERE}`)).toBe(eu)
    await app.query('rollback')
  })

  it('locks rows, and reads as serializable, at their owner', async () => {
    const app = await connect()
    const locked = `select ${WHERE} from accounts where code = $1 for update`
    expect([await one(app, locked, [CODE[1]]), await one(app, locked, [CODE[57]])]).toEqual([us, eu])
    expect(await one(app, locked, [CODE[1].replace(/1$/, '2')])).toBeUndefined()

    await app.query('begin')
    expect(await one(app, TOTAL)).toBe(1004)
    expect(await one(app, locked, [CODE[57]])).toBe(eu)
    await expect(regions.eu.sql('select from accounts where tenant = 57 for update nowait')).rejects.toThrow('lock')
    await app.query('savepoint a')
    expect(await failure(app, locked, [CODE[1]])).toMatch(/^0A000 .* has written or locked rows here/)
    await app.query('rollback to a')
    expect(await failure(app, `insert into jobs values ('mail')`)).toMatch(/^0A000 .* local table jobs/)
    await app.query('rollback')

    await app.query('begin isolation level serializable')
    expect(await one(app, `select ${WHERE} from accounts where tenant = 57`)).toBe(eu)
    expect(await failure(app, TOTAL)).toMatch(/^0A000 .* serializable/)
    await app.query('rollback')

    // The replay is refused in the text that has its BEGIN. The write must not run by itself then.
    await app.query('begin; select from accounts where tenant = 1 for update')
    expect(await failure(app, 'update accounts set balance = 0 where tenant = 57')).toMatch(/^0A000/)
    await app.query('rollback')
    expect(await one(app, TOTAL)).toBe(1004)
  })

  it('writes and locks a row that its owner has committed a moment ago', async () => {
    const repeatable = String.raw`-cdefault_transaction_isolation=repeatable\ read`
    const sessions = [
      await connect(),
      await connect('shop/1'),
      await connect('shop', '-cmeridian.max_age=1h'),
      await connect('shop', repeatable),
    ]
    const code = CODE[57].replace(/57$/, '99')
    for (const [app, sql] of [
      ...sessions.map((each) => [each, 'delete from accounts where code = $1']),
      [sessions[0], 'delete from accounts where code::text = $1'],
      [sessions[0], 'select from accounts where code = $1 for update'],
    ]) {
      await regions.until(
        'the copy lacks the row',
        async () => (await one(app, 'select count(*)::int from accounts')) === 2,
      )
      // This lock holds the stream up, without hiding the table from the statement.
      await using stream = new AsyncDisposableStack()
      const holder = stream.adopt(await regions.us.database.connect('postgres'), (db) => db.end())
      await holder.query('begin; lock public.members in share mode')
      await regions.eu.sql(
        `update members set person = person where tenant = 57; insert into accounts values (57, '${code}')`,
      )
      const answer = app.query(sql, [code])
      // Another session's round trips give a wrong answer the time to arrive.
      await (await connect()).query('select from people')
      await holder.query('rollback')
      expect((await answer).rowCount, sql).toBe(1)
    }
    await sessions[0].query('delete from accounts where code = $1', [code])
  })

  it('reads system columns, and runs a function that locks, at the owner', async () => {
    for (const site of regions.sites)
      await site.sql(`create function take(t bigint) returns int language plpgsql as $$ begin
        perform from accounts where tenant = t for update;
        if not found then insert into accounts (tenant) values (t); end if; return ${WHERE}; end $$; grant execute on function take to app`)
    const version = `select xmin, ctid, ${WHERE} from accounts where code = '${CODE[57]}'`
    for (const app of [await connect(), await connect('shop/0')]) {
      expect(await one(app, 'select take($1)', [57])).toBe(eu)
      expect((await app.query(version)).rows).toEqual(await regions.eu.sql(version))
      expect(await failure(app, 'select ctid from accounts')).toMatch(/^0A000 .* system column ctid/)
      expect(await failure(app, `begin isolation level serializable; ${TOTAL}; commit`)).toMatch(
        /^0A000 .* serializable/,
      )
    }
  })

  it('is told the cause when it asks for a distant id, or writes at a second owner after a rollback', async () => {
    const app = await connect()
    const touch = (tenant: number) => `update accounts set note = 'a' where tenant = ${tenant}`
    await app.query(touch(57))
    await expect(app.query('select lastval()')).rejects.toMatchObject({
      code: '55000',
      hint: expect.stringContaining('RETURNING'),
    })
    expect(await failure(app, `begin; savepoint s; ${touch(57)}; rollback to s; ${touch(1)}`)).toMatch(
      /^0A000 .* different owners/,
    )
    await app.end()
  })

  it('leaves no job in another region', async () => {
    const app = await connect()
    for (const condition of ['tenant = 57', `code = '${CODE[57]}'`]) {
      await app.query(`begin; insert into jobs values ('mail')`)
      expect(await failure(app, `update accounts set balance = 0 where ${condition}`)).toMatch(
        /^0A000 .* local table jobs/,
      )
      await app.query('rollback')
    }
    expect([await regions.eu.sql('select from jobs'), await one(app, TOTAL)]).toEqual([[], 1004])
  })

  it('writes a temporary table that has the name of a tenant table', async () => {
    const app = await connect()
    await app.query('create temp table accounts (tenant bigint, balance int)')
    await app.query('insert into accounts (tenant, balance) values (57, 5)')
    expect(await one(app, 'select balance from accounts where tenant = 57')).toBe(5)
    const real = 'update public.accounts set balance = 0 where tenant = 57'
    expect(await failure(app, real)).toMatch(/^0A000 .* it has temporary tables/)
    await app.query('drop table pg_temp.accounts')
    expect(await one(app, TOTAL)).toBe(1004)
  })

  it('goes to the owner or waits while the copy is late, unless its role allows that', async () => {
    const [app, waiting, report] = [await connect(), await connect(), await connect('shop', '-cmeridian.max_age=1h')]
    expect(await one(app, TOTAL)).toBe(1004)
    regions.cutStreams('eu', true)
    onTestFinished(() => regions.cutStreams('eu', false))
    await app.query('update accounts set balance = 2000 where tenant = 57')
    const total = one(waiting, TOTAL)
    const read = `select array[balance, ${WHERE}] from accounts`
    expect(await one(app, `${read} where tenant = $1`, [57])).toEqual([2000, eu])
    expect(await one(app, `${read} where code = $1`, [CODE[57]])).toEqual([2000, eu])
    expect(await one(app, `${read} where code = $1`, [CODE[1]])).toEqual([0, us])
    expect(await one(app, 'select count(*)::int from people')).toBe(2)
    expect(await one(report, TOTAL)).toBe(1004)
    await report.query('update accounts set balance = balance + 1 where tenant = 57')
    expect(await one(report, `${read} where tenant = 57`)).toEqual([2001, eu])
    await report.query(`set meridian.max_age = 'soon'`)
    expect(await failure(report, TOTAL)).toMatch(/^22023/)
    regions.cutStreams('eu', false)
    expect(await total).toBeGreaterThanOrEqual(2000)
  })

  it('reads a write that has another transaction behind it in a pipeline', async () => {
    const app = await connect()
    const peer = await rawSession(app.port, 'shop/57')
    const holder = await regions.eu.database.connect('postgres')
    await holder.query('begin; lock public.jobs')
    await regions.until('the copy is current', async () => (await one(app, TOTAL)) === 2001)
    regions.cutStreams('eu', true)
    onTestFinished(async () => {
      regions.cutStreams('eu', false)
      peer.end()
      await holder.end()
    })
    peer.socket.write(Buffer.concat(['update accounts set balance = 3000 where tenant = 57', 'table jobs'].map(query)))
    expect(await answers(peer, isReady)).toEqual(['C', 'Z I'])
    expect(await one(app, 'select balance from accounts where tenant = 57')).toBe(3000)
  })

  describe('never reads an earlier value of a row', () => {
    const read = async (app) =>
      (await app.query(`select note, ${WHERE} as port from accounts where tenant = 57`)).rows[0]
    const readsAt = (app, port: number) =>
      regions.until(`reads at ${port}`, async () => (await read(app)).port === port)
    const write = (note: string) => regions.eu.sql('update accounts set note = $1 where tenant = 57', [note])

    it('when it leaves the copy for an owner whose commit waits for the synchronous standby', async () => {
      const [app, admin] = [await connect(), await regions.eu.database.connect('postgres')]
      const awaitStandby = async (name: string) => {
        await admin.query(`alter system set synchronous_standby_names = '${name}'`)
        await admin.query('select pg_reload_conf()')
      }
      onTestFinished(async () => {
        regions.cutStreams('eu', false)
        await awaitStandby('')
        await admin.end()
      })
      const activity = (condition: string) =>
        one(admin, `select exists (select from pg_stat_activity where pid <> pg_backend_pid() and ${condition})`)
      await write('visible')
      await readsAt(app, us)
      await awaitStandby('meridian_silent')
      // The setting takes effect with a delay.
      let commit: Promise<unknown> = Promise.resolve()
      let note = ''
      await regions.until('a commit waits', async () => {
        let hasEnded = false
        note = `waits ${Date.now()}`
        commit = write(note).finally(() => (hasEnded = true))
        const waits = `wait_event = 'SyncRep' and query like 'update accounts%'`
        await regions.until('the commit ends or waits', async () => hasEnded || (await activity(waits)))
        return !hasEnded
      })
      await regions.until('the copy shows the commit', async () => {
        const [row] = await regions.us.sql('select note from accounts where tenant = 57')
        return row.note === note
      })
      regions.cutStreams('eu', true)

      const asks = `application_name = 'meridian proxy' and query like '%confirmedLsn%'`
      const seen = [{ note, port: us }]
      const reading = (async () => {
        while (seen.at(-1).port === us) seen.push(await read(app))
      })()
      await regions.until('a read leaves the copy', async () => seen.at(-1).port === eu || (await activity(asks)))
      await awaitStandby('')
      await commit
      await reading
      expect([...new Set(seen.map((row) => row.note))]).toEqual([note])
    })

    it('when the copy becomes recent enough again, but lacks what was read at the owner', async () => {
      const [app, other] = [await connect(), await connect()]
      await readsAt(app, us)
      regions.cutStreams('eu', true)
      onTestFinished(() => regions.cutStreams('eu', false))
      await regions.until('the copy lease has ended', async () => {
        const [{ look }] = await regions.us.sql('select meridian.watch_copy(false, 0) as look')
        return !look.isLeased
      })
      await readsAt(app, eu)
      await readsAt(other, eu)
      const [{ before }] = await regions.us.sql('select meridian.now_ms() as before')
      await write('newer')
      expect(await read(app)).toEqual({ note: 'newer', port: eu })
      // The stream delivers a heartbeat from just before the write.
      await regions.us.sql('update meridian.echo set wall_ms = $1', [before])
      expect([(await read(other)).note, (await read(app)).note]).toEqual(['newer', 'newer'])
      regions.cutStreams('eu', false)
      await readsAt(app, us)
    })
  })

  it('is only counted while the checks are off', async () => {
    const app = await connect()
    const urls = regions.sites.map(({ database }) => database.url())
    const command = (...args: string[]) => regions.command(['postgres read-checks', ...urls, ...args].join(' '))
    const lock = 'select from accounts for update'
    await command('--off')
    await regions.until('the checks are off', async () => (await failure(app, lock)) === 'none')
    await regions.until('it is counted', async () => /off.* 1 statement/.test(await command()))
    expect(await uncheckedLines(await regions.us.database.connect(), 'shop')).toEqual([
      expect.stringMatching(/refused 1 statement.*: meridian postgres read-checks shop --on$/),
    ])
    await command('--on')
    await regions.until('the checks are on', async () => (await failure(app, lock)).startsWith('0A000'))
  })

  it('is checked after an upgrade', async () => {
    const database = await servers[0].createDatabase('upgraded', SCHEMA)
    const db = await database.connect()
    const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['accounts'] })
    await install(db, tables, { keyType: 'bigint' })
    await db.query('update meridian.read_checks set is_on = false')
    await install(db, tables, { keyType: 'bigint' })
    expect(await uncheckedLines(db, 'shop')).toHaveLength(1)
    await db.query('update meridian.installation set version = 6')
    await install(db, tables, { keyType: 'bigint' })
    expect(await uncheckedLines(db, 'shop')).toEqual([])
  })
})
