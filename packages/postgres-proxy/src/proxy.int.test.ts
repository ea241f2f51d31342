// Tests the proxy from a client's side, against two real databases between which a tenant moves.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { createSecureContext } from 'node:tls'
import { PAUSE_CHANNEL, READ_LEASE, value } from '@meridian/postgres'
import { selfSigned, startPostgres, TEST_PASSWORD } from '@meridian/postgres/testing'
import { seededRandom, seedOf, tempDir, waitFor } from '@meridian/testkit'
import { keyspaceName } from '@meridian/topology'
import pg from 'pg'
import type { Client } from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { PASSING_MAX } from './cancels.ts'
import { sendCancel } from './dial.ts'
import { HeldAdmission } from './held-admission.ts'
import { Users } from './login/users.ts'
import { CopyWatch } from './routing/facts/copy-watch.ts'
import { closeStatement, parseStatement, SYNC } from './server-connection.ts'
import { STATEMENT_BYTES_MAX } from './sql/statement-watch.ts'
import { countMainThreadWork } from './testing/main-thread-work.ts'
import { answers, bind, copyData, execute, isReady, NEVER, query, rawSession } from './testing/raw-client.ts'
import { one, TwoRegions } from './testing/two-regions.ts'
import type { RunningProxy } from './testing/two-regions.ts'
import { CLIENT, errorFields, FLUSH, message, OPENING, packet } from './wire/messages.ts'
import { Peer } from './wire/peer.ts'

let regions: TwoRegions
let running: RunningProxy
const started = new AsyncDisposableStack()
beforeAll(async () => {
  regions = started.use(await TwoRegions.start())
  running = started.use(await regions.startProxy())
})
afterAll(() => started.disposeAsync())
beforeEach(() => regions.moveTo('east'))

const here = (client: Client): Promise<unknown> => one(client, 'select here()')
const write = (client: Client, tenant = 1): Promise<unknown> =>
  one(client, 'insert into notes (tenant) values ($1) returning here()', [tenant])
/** The error with which an idle session ends. */
const ending = (client: Client): Promise<unknown> => new Promise((resolve) => client.once('error', resolve))
const stranger = (port: number): Peer => new Peer(connect(port, '127.0.0.1'))
const startup = (...more: string[]): Buffer => packet(OPENING.version3, 'user', 'app', ...more, '')
const cancelOf = (client: Client): Buffer => {
  const { processID, secretKey } = client as Client & { processID: number; secretKey: number }
  return packet(OPENING.cancel, processID, secretKey)
}

const activity: TwoRegions['activity'] = (...args) => regions.activity(...args)

describe('routing', () => {
  it.each([
    [{ database: 'shop/1' }, 'east', '1'],
    [{ database: 'shop/100' }, 'west', '100'],
    [{ database: 'store/100' }, 'west', '100'],
    [{ database: 'shop', options: '-c work_mem=1MB -c meridian.key=100' }, 'west', '100'],
    [{ database: 'shop' }, 'east', null],
  ])('%j leads to %s', async (config, region, key) => {
    const client = await running.connect(config)
    expect([await here(client), await one(client, `select current_setting('meridian.key', true)`)]).toEqual([
      region,
      key,
    ])
    await client.end()
  })

  it.each([
    [{ database: 'other/1' }, '3D000'],
    [{ database: 'shop/abc' }, '22023'],
    [{ database: 'shop/1', options: '-c meridian.key=2' }, '22023'],
    [{ options: '-c no_such_setting=1' }, '42704'],
    [{ password: 'wrong' }, '28P01'],
    [{ user: 'postgres' }, '28P01'],
  ])('%j is refused with %s', (config, code) => expect(running.connect(config)).rejects.toMatchObject({ code }))

  it('refuses a replication connection', async () => {
    const config = { database: 'shop/1', replication: 'database' }
    await expect(running.connect(config)).rejects.toMatchObject({
      code: '0A000',
      detail: 'Reason: replication-connection.',
    })
  })

  it('follows the setting, with its other settings and one connection for each region', async () => {
    const client = await running.connect({ database: 'shop' })
    const place = async (): Promise<unknown> =>
      one(client, `select array[here(), current_setting('work_mem'), pg_backend_pid()::text]`)
    const named = (tenant: number) =>
      client.query({ name: 'key', text: `select set_config('meridian.key', $1, false)`, values: [tenant] })
    await client.query(`set work_mem = '5MB'`)
    const east = await place()
    await client.query('set meridian.key = 100')
    const west = await place()
    expect([east, west]).toMatchObject([
      ['east', '5MB', expect.anything()],
      ['west', '5MB', expect.anything()],
    ])
    for (const [tenant, wanted] of [
      [1, east],
      [100, west],
      [2, east],
      [101, west],
    ] as const) {
      await named(tenant)
      expect(await place()).toEqual(wanted)
      await write(client, tenant)
    }
    await client.query('select 1; reset all')
    expect(await place()).toMatchObject(['east', '4MB', expect.anything()])
    await client.end()
  })

  it.each([
    ['begin', 'set meridian.key = 100', 'C,Z T,T,D west,C,Z T'],
    ['begin; set local meridian.key = 2', 'set local meridian.key = 100', 'C,Z T,T,D west,C,Z T'],
    [`begin; insert into notes values (1)`, 'set local meridian.key = 100', 'E 25001,Z E,E 25P02,Z E'],
    ['select 1', 'select 1; set meridian.key = 100', 'T,D 1,C,C,Z I,T,D west,C,Z I'],
    ['select 1', `set meridian.key = 'abc'`, 'E 22023,closed'],
  ])('after "%s" and "%s", nothing runs for the wrong tenant', async (first, second, wanted) => {
    const peer = await rawSession(running.port)
    peer.socket.write(query(first))
    await answers(peer, isReady)
    peer.socket.write(Buffer.concat([query(second), query('select here()')]))
    let left = 2
    expect((await answers(peer, (answer) => isReady(answer) && --left === 0)).join()).toBe(wanted)
    peer.end()
  })

  it.each([
    [['begin', 'reset all', 'rollback'], 'west100'],
    [['begin', 'reset all', 'commit'], 'east1'],
    [['begin; reset meridian.key; rollback'], 'west100'],
    [['begin', 'savepoint a', 'reset all', 'rollback to a', 'commit'], 'west100'],
    [['begin', 'discard all', 'commit'], 'west100'],
    [['reset all; select 1/0'], 'west100'],
    [['set meridian.key = 2; select 1/0'], 'west100'],
  ])('keeps the route with the setting after %j', async (statements, wanted) => {
    const client = await running.connect()
    for (const text of ['set meridian.key = 100', ...statements]) await client.query(text).catch(() => {})
    expect(await one(client, `select here() || current_setting('meridian.key')`)).toBe(wanted)
    await client.end()
  })

  it.each(['', 'named'])(
    'changes the tenant, and moves, between the Flush and the Bind of statement "%s"',
    async (name) => {
      const peer = await rawSession(running.port)
      const run = async (text: string, between?: () => Promise<void>): Promise<string[]> => {
        const description = message(CLIENT.describe, `S${name}`)
        peer.socket.write(Buffer.concat([closeStatement(name), parseStatement(name, text), description, FLUSH]))
        await answers(peer, (answer) => answer === 'T')
        await between?.()
        peer.socket.write(Buffer.concat([bind(name), execute(), SYNC]))
        return answers(peer, isReady)
      }
      for (const [tenant, region] of [
        [100, 'west'],
        [1, 'east'],
        [2, 'east'],
      ]) {
        expect(await run(`select set_config('meridian.key', '${tenant}', false)`)).toEqual([
          '2',
          `D ${tenant}`,
          'C',
          'Z I',
        ])
        expect(await run('select here()')).toContain(`D ${region}`)
      }
      expect(await run('select here()', () => regions.moveTo('west'))).toEqual(['2', 'D west', 'C', 'Z I'])
      peer.end()
    },
  )

  it('refuses a database that has another keyspace or other keys', async () => {
    for (const keyspace of [
      { name: keyspaceName('other'), keyType: 'bigint' },
      { name: keyspaceName('shop'), keyType: 'text' },
    ] as const) {
      await using other = await regions.startProxy({ keyspace: { ...keyspace, database: 'store' } })
      await expect(here(await other.connect({ database: 'store/0' }))).rejects.toThrow(
        /holds keyspace shop with bigint/,
      )
    }
  })
})

describe('a move', () => {
  it('holds a new transaction until the fence of the new owner is open, and lets others go on', async () => {
    const [held, begun, neighbour] = await Promise.all([
      running.connect({ application_name: 'held' }),
      running.connect(),
      running.connect({ database: 'shop/100' }),
    ])
    await begun.query('begin')
    regions.announceFreeze()
    const written = write(held)
    await activity('west', 'held')
    expect([await write(begun), await write(neighbour, 100)]).toEqual(['east', 'west'])
    await begun.query('commit')
    await regions.closeFence()
    regions.announceOwner('west')
    await regions.holding('west')
    await regions.openFence()
    expect([await written, await write(begun)]).toEqual(['west', 'west'])
    await Promise.all([held, begun, neighbour].map((client) => client.end()))
  })

  it('admits a held transaction on request, even after it has released its lease, but not one that was awaited', async () => {
    await using other = await regions.startProxy()
    const [outer, inner] = await Promise.all([running.connect(), other.connect()])
    await write(inner)
    await outer.query('begin')
    await write(outer)
    regions.announceFreeze()
    const admitted = async (): Promise<unknown> => {
      let answer: unknown
      void write(inner).then((region) => (answer = region))
      return await waitFor('the admission', () => regions.east.agent.query(READ_LEASE.admitSql).then(() => answer))
    }
    expect(await admitted()).toBe('east')
    await outer.query('commit')
    const next = write(outer)
    expect(await admitted()).toBe('east')
    await regions.closeFence()
    const held = write(inner)
    await regions.east.agent.query(READ_LEASE.admitSql)
    regions.announceOwner('west')
    await regions.openFence()
    expect(await Promise.all([next, held])).toEqual(['west', 'west'])
    await Promise.all([outer.end(), inner.end()])
  })

  it('admits a connection in a pause although the last pause has waited for it', async () => {
    const [client, agent] = [await running.connect(), await regions.east.database.connect('postgres')]
    using opened = vi.spyOn(HeldAdmission.prototype, 'open')
    const [excludes, exclusions] = [Reflect.get(HeldAdmission.prototype, 'excludes'), [] as boolean[]]
    using _ = vi.spyOn(HeldAdmission.prototype, 'excludes').mockImplementation(function (this: HeldAdmission, server) {
      const isExcluded = excludes.call(this, server)
      if (this.state === 'open') exclusions.push(isExcluded)
      return isExcluded
    })
    const admitUntil = (what: string, isDone: () => unknown): Promise<unknown> =>
      waitFor(what, () => agent.query(READ_LEASE.admitSql).then(isDone))
    await client.query('begin')
    await write(client)
    await agent.query(READ_LEASE.admitSql)
    await waitFor('the first admission', () => opened.mock.calls.length > 0)
    await client.query('commit')
    await agent.query(`select setval('meridian.paused_until', meridian.now_ms() + 600000); notify ${PAUSE_CHANNEL}`)
    try {
      await admitUntil('the proxy knows of the pause', () => opened.mock.calls.length > 1)
      exclusions.length = 0
      let answer: unknown
      void write(client).then((region) => (answer = region))
      expect(await admitUntil('the write is admitted', () => answer)).toBe('east')
      // An exclusion also ends by itself after some seconds, so the first attempt must have succeeded.
      expect(exclusions[0]).toBe(false)
    } finally {
      await agent.query(`select setval('meridian.paused_until', 0)`)
      await Promise.all([client.end(), agent.end()])
    }
  })

  it('holds a new transaction while the database pauses for a change of its schema', async () => {
    await using proxy = await regions.startProxy()
    const client = await proxy.connect({ application_name: 'paused' })
    await write(client)
    const agent = await regions.east.database.connect('postgres')
    await agent.query(`select setval('meridian.paused_until', meridian.now_ms() + 600000)`)
    const since = new Date()
    // A statement may overtake the notification.
    let answer: Promise<unknown> | undefined
    await waitFor('a transaction is held', async () => {
      await agent.query(`notify ${PAUSE_CHANNEL}`)
      answer ??= here(client).finally(() => (answer = undefined))
      const sql = `select 1 from pg_stat_activity where application_name = 'meridian proxy' and query like '%a statement waits' and query_start > $1`
      return (await value(agent, sql, [since])) && answer !== undefined
    })
    const held = answer
    await agent.query(`select setval('meridian.paused_until', 0)`)
    expect(await held).toBe('east')
    await Promise.all([client.end(), agent.end()])
  })

  it('doubts its catalog after a pause that no poll has seen', async () => {
    await using proxy = await regions.startProxy()
    const [client, agent] = [await proxy.connect(), await regions.east.database.connect('postgres')]
    await write(client)
    using forgotten = vi.spyOn(CopyWatch.prototype, 'forgetFingerprint')
    await agent.query(`notify ${PAUSE_CHANNEL}`)
    expect(await waitFor('the fingerprint is forgotten', () => forgotten.mock.calls.length > 0)).toBe(true)
    await Promise.all([client.end(), agent.end()])
  })

  it('repeats the state of a held session during the freeze, and needs the former owner no more', async () => {
    const client = await running.connect({ application_name: 'early' })
    await client.query(`set work_mem = '6MB'`)
    regions.announceFreeze()
    const answer = one(client, `select here() || current_setting('work_mem')`)
    await activity('west', 'early', `query like '%state is restored'`)
    await regions.closeFence()
    regions.east.server.pause()
    try {
      regions.announceOwner('west')
      await regions.openFence()
      expect(await answer).toBe('west6MB')
    } finally {
      regions.east.server.resume()
    }
    await client.end()
  })

  it('follows a promoted member of the database, and never uses one that is a standby', async () => {
    await using member = await startPostgres({ standbyOf: regions.east.server, settings: { log_connections: 'on' } })
    await using proxy = await regions.startProxy()
    const before = await proxy.connect()
    regions.announceMember(member.port)
    const later = proxy.connect({ application_name: 'later' })
    await waitFor('the login is repeated', () => member.logs().split('application_name=later').length > 2)
    await (await member.database('store').connect('postgres')).query('select pg_promote()')
    await regions.openFence(await member.database('store').connect())
    for (const client of [before, await later]) {
      await write(client)
      expect(await one(client, 'select inet_server_port()')).toBe(member.port)
    }
  })

  it('repeats a lone statement that the fence refuses before the map shows the freeze', async () => {
    const client = await running.connect({ application_name: 'late' })
    const text = `insert into notes (tenant, body) values (1, 'late') returning here()`
    await client.query({ name: 'late', text })
    for (const statement of [{ text }, { name: 'late', text }, { text: text.replace('1', '$1'), values: [1] }]) {
      await here(client)
      await regions.closeFence({ keepsReaders: true })
      const written = client.query(statement)
      await regions.holding(regions.owner)
      await regions.moveTo()
      expect((await written).rows).toEqual([{ here: regions.owner }])
    }
    const count = `select count(*)::integer from public.notes where body = 'late'`
    expect([await value(regions.east.agent, count), await value(regions.west.agent, count)]).toEqual([2, 2])
    await client.end()
  })

  it('repeats nothing if the row is of a tenant with another owner', async () => {
    const client = await running.connect()
    const [once, refused] = ['insert into scratch values (-1)', 'insert into notes (tenant) values (100)']
    const block = { name: 'block', text: `do $$ begin ${once}; commit; ${refused}; end $$` }
    for (const statement of [
      { text: `${once}; commit; ${refused}` },
      { text: block.text },
      block,
      block,
      { text: refused },
    ])
      await expect(client.query(statement)).rejects.toMatchObject({ code: '0A000' })
    expect(await one(client, 'select count(*)::integer from scratch where n = -1')).toBe(4)
    await client.end()
  })

  it('repeats settings as they are after rollbacks, the role, and prepared statements', async () => {
    for (const { database } of [regions.east, regions.west])
      await (await database.connect('postgres')).query('grant app to meridian')
    const client = await running.connect({ user: 'meridian' })
    const prepared = { name: 'sum', text: 'select $1::int + $2 as sum, here()', values: [1, 2] }
    await client.query(`set timezone = 'Asia/Tokyo'; set app.name = 'it''s \\ ü'; set role app`)
    await client.query(`select set_config('app.user', $1, false)`, ['ada'])
    await client.query(`begin; set app.name = 'lost'; set work_mem = '9MB'; rollback`)
    await client.query(`do $$ begin perform set_config('app.inner', 'x', false); set lock_timeout = '7s'; end $$`)
    await client.query(`begin isolation level serializable; select set_config('app.' || 'local', '1', true); commit`)
    await client.query(prepared)
    const names = ['timezone', 'app.name', 'app.user', 'app.inner', 'work_mem', 'lock_timeout', 'role']
    for (const region of ['west', 'east']) {
      await regions.moveTo()
      const settings = await one(client, 'select array(select current_setting(unnest($1::text[])))', [names])
      expect(settings).toEqual(['Asia/Tokyo', "it's \\ ü", 'ada', 'x', '4MB', '7s', 'app'])
      expect((await client.query(prepared)).rows).toEqual([{ sum: 3, here: region }])
    }
    await client.end()
  })

  it('keeps the unnamed statement, and text in another encoding', async () => {
    const peer = await rawSession(running.port)
    const parse = parseStatement('', `select here() || current_setting('a.b') || '\xfc'`)
    peer.socket.write(Buffer.concat([query(`set client_encoding = latin1`), query(`set a.b = '\xe4'`), parse, SYNC]))
    await answers(peer, (answer) => answer === '1')
    await answers(peer, isReady)
    for (const region of ['east', 'west'] as const) {
      await regions.moveTo(region)
      peer.socket.write(Buffer.concat([bind(''), execute(), SYNC]))
      expect(await answers(peer, isReady)).toEqual(['2', `D ${region}\xe4\xfc`, 'C', 'Z I'])
    }
    peer.end()
  })

  it('ends idle sessions whose state cannot move, and keeps those that have dropped it', async () => {
    const states = [
      ['create temp table t ()', 'drop table t', 'temporary tables'],
      ['listen news', 'unlisten news', 'LISTEN'],
      ['select pg_advisory_lock_shared(1)', 'select pg_advisory_unlock_all()', 'advisory locks'],
      ['declare c cursor with hold for select 1', 'close c', 'cursors WITH HOLD'],
      ['prepare p as select 1', 'deallocate p', 'made by PREPARE'],
      [`select set_config('a.' || 'b', '1', false)`, undefined, 'could not read'],
    ] as const
    const checks = await Promise.all(
      states.map(async ([make, drop, why]) => {
        const [stuck, free] = [await running.connect(), await running.connect()]
        await stuck.query(make)
        if (drop !== undefined) await free.query(`${make}; ${drop}`)
        const ended = ending(stuck)
        return async () => {
          expect(await ended).toMatchObject({ code: '57P01', message: expect.stringContaining(why) })
          expect(await here(free)).toBe('west')
          await free.end()
        }
      }),
    )
    await regions.moveTo('west')
    for (const check of checks) await check()
  })

  it('keeps such a session when only the token changes', async () => {
    const client = await running.connect()
    await client.query('create temp table t (); listen news')
    await regions.moveTo('east')
    const notified = once(client, 'notification')
    await client.query(`table t; notify news, 'hello'`)
    expect(await notified).toMatchObject([{ payload: 'hello' }])
    await client.end()
  })

  it('ends what waits too long, and aborts a transaction that stays at the former owner', async () => {
    await using short = await regions.startProxy({ limits: { holdMs: 1500 } })
    const connected = () => waitFor('a login in time', () => short.connect())
    const [waiting, staying] = [await connected(), await connected()]
    await staying.query('begin')
    const ended = ending(staying)
    regions.announceFreeze()
    await expect(write(waiting)).rejects.toMatchObject({ code: '57P03', message: expect.stringContaining('frozen') })
    await regions.moveTo('west')
    expect(await Promise.race([ended, here(staying).catch((error: unknown) => error)])).toMatchObject({ code: '40001' })
  })

  it('ends a session whose former database is silent, and lets a login wait for the new owner', async () => {
    await using short = await regions.startProxy({ limits: { holdMs: 3000 } })
    const idle = await waitFor('a login in time', () => short.connect())
    const ended = ending(idle)
    regions.east.server.pause()
    try {
      regions.announce({ ok: false, reason: 'leaderless', region: undefined })
      const later = running.connect()
      regions.announceOwner('west')
      await regions.openFence()
      expect(await write(await later)).toBe('west')
      expect(await ended).toMatchObject({ code: '57P01', message: expect.stringContaining('did not report its state') })
      await (await later).end()
    } finally {
      regions.east.server.resume()
    }
  })

  it('does not wait for a COPY that has failed while a part of its data was on the way', async () => {
    const peer = await rawSession(running.port)
    const late = copyData('1\n')
    peer.socket.write(Buffer.concat([query('copy scratch from stdin'), copyData('x\n'), late.subarray(0, -1)]))
    expect(await answers(peer, isReady)).toContain('E 22P02')
    peer.socket.write(Buffer.concat([late.subarray(-1), message(CLIENT.copyDone)]))
    regions.announceFreeze()
    await regions.drained()
    await regions.moveTo()
    peer.socket.write(query('select here()'))
    expect(await answers(peer, isReady)).toContain(`D ${regions.owner}`)
    peer.end()
  })

  it('answers random pipelines as a database does, while the tenant moves', async () => {
    const seed = seedOf('pipelines')
    const random = seededRandom(seed)
    const texts = [
      'select 1',
      'select 1/0',
      'selec',
      '',
      'begin',
      'commit',
      'rollback',
      'select generate_series(1, 3)',
      `set a.b = '1'`,
      `set a.b = '2'`,
      'show a.b',
      'copy (select 1) to stdout',
      'deallocate all',
      'insert into notes (tenant) values (-1)',
    ]
    const name = (): string => random.pick(['', 'a', 'b'])
    const copy = (): Buffer[] => [
      copyData(random.pick(['1\n', '1\n', 'x\n'])),
      ...random.pick([[], [message(CLIENT.flush)]]),
      random.pick([message(CLIENT.copyDone), message(CLIENT.copyFail, 'no')]),
    ]
    const steps: (() => Buffer[])[] = [
      () => [query(random.pick(texts))],
      () => [query(`${random.pick(texts)}; ${random.pick(texts)}`)],
      () => [parseStatement(name(), random.pick(texts))],
      () => [parseStatement('', random.pick(texts)), bind(''), execute(random.int(3)), SYNC],
      () => [bind(random.pick(['a', 'b'])), message(CLIENT.describe, 'P'), execute(random.int(3))],
      () => [message(CLIENT.describe, `S${random.pick(['a', 'b'])}`)],
      () => [closeStatement(name())],
      () => [message(CLIENT.flush)],
      () => [SYNC],
      () => [SYNC, query('rollback')],
      () => [query('copy scratch from stdin'), ...copy()],
      () => [parseStatement('', 'copy scratch from stdin'), bind(''), execute(), SYNC, ...copy(), SYNC],
    ]
    const open = () => Promise.all([rawSession(running.port), rawSession(regions.east.server.port, 'store')])
    let [proxied, direct] = await open()
    const finish = (peer: Peer, what: string): Promise<string[]> =>
      waitFor(what, async () => [
        ...(await answers(peer, (each) => each === 'D end')),
        ...(await answers(peer, isReady)),
      ])
    // The move waits for running transactions, which would else get 40001.
    let moving: Promise<void> | undefined
    const move = async (): Promise<void> => {
      regions.announceFreeze()
      await regions.drained()
      await regions.moveTo()
      moving = undefined
    }
    for (let round = 0; round < Number(process.env['MERIDIAN_PROXY_ROUNDS'] ?? 40); round++) {
      const script = Array.from({ length: 25 }, () => random.pick(steps)()).flat()
      const bytes = Buffer.concat([query(`set a.b = '0'`), ...script, SYNC, query('rollback'), query(`select 'end'`)])
      direct.socket.write(bytes)
      for (let at = 0; at < bytes.length;) {
        proxied.socket.write(bytes.subarray(at, (at += 1 + random.int(200))))
        if (random.int(5) === 0) moving ??= move()
        await new Promise((resolve) => setTimeout(resolve, random.int(5)))
      }
      await moving
      const what = `seed ${seed}, round ${round}: ${script.map((each) => each.toString('latin1', 0, 1) + each.toString('latin1', 5).replaceAll('\0', ' ').trim()).join('|')}`
      const wanted = await finish(direct, `directly, ${what}`)
      // A Query inside an extended batch can confuse PostgreSQL itself.
      if (wanted.includes('E XX000')) {
        for (const peer of [proxied, direct]) peer.end()
        ;[proxied, direct] = await open()
        continue
      }
      expect(await finish(proxied, what), what).toEqual(wanted)
      proxied.socket.write(query('select here()'))
      expect(await answers(proxied, isReady), what).toContain(`D ${regions.owner}`)
    }
    for (const peer of [proxied, direct]) peer.end()
  }, 600_000)
})

describe('logins', () => {
  it('need only the stored secret, if all regions have the same', async () => {
    const [east, west] = [
      await regions.east.database.connect('postgres'),
      await regions.west.database.connect('postgres'),
    ]
    for (const admin of [east, west]) await admin.query(`create role ada login password 'pä\u00adß'`)
    const secret = await value<string>(east, `select rolpassword from pg_authid where rolname = 'ada'`)
    await using proxy = await regions.startProxy({ users: () => new Users(`"ada" "${secret}"`, 'users') })
    const login = { user: 'ada', password: 'päß' }
    await expect(proxy.connect({ ...login, database: 'shop/100' })).rejects.toThrow(/does not have the SCRAM secret/)
    await west.query(`alter role ada password '${secret}'`)
    const client = await proxy.connect(login)
    await regions.moveTo('west')
    expect(await one(client, 'select here() || current_user')).toBe('westada')
  })

  it('of a role that the home has locked are refused, although the database would accept them', async () => {
    const atHome = { isLocked: false, validUntilMs: Infinity, secret: undefined, hasUnknownPassword: false }
    const users = new Users(`"app" "${TEST_PASSWORD}"`, 'users').following(() => atHome)
    await using proxy = await regions.startProxy({ users: () => users })
    expect(await write(await proxy.connect())).toBe('east')
    for (const change of [{ validUntilMs: 1 }, { validUntilMs: Infinity, isLocked: true }]) {
      Object.assign(atHome, change)
      await expect(proxy.connect()).rejects.toMatchObject({ code: '28000' })
    }
  })

  it('use TLS on both sides, and check both certificates', async () => {
    await using folder = await tempDir('meridian-proxy-')
    const context = createSecureContext(regions.certificate)
    let ca = regions.certificate.cert
    await using proxy = await regions.startProxy({
      clientTls: { context: () => context, isRequired: true },
      wayTo: () => Promise.resolve({ tls: { ca } }),
    })
    const secure = { ssl: { ca, host: '127.0.0.1' }, enableChannelBinding: true }
    const client = await proxy.connect(secure)
    await regions.moveTo('west')
    expect(await one(client, 'select ssl from pg_stat_ssl where pid = pg_backend_pid()')).toBe(true)
    await expect(proxy.connect()).rejects.toThrow(/only connections with TLS/)
    ca = (await selfSigned(folder.path)).cert
    await expect(proxy.connect(secure)).rejects.toThrow(/certificate that the proxy does not trust: .*sslrootcert/)
  })

  it.each([
    ['a length of 2 GB', Buffer.of(0x7f, 0, 0, 0), 'E 08P01'],
    ['HTTP', Buffer.from('GET / HTTP/1.1\r\n\r\n'), 'E 08P01'],
    ['no user', packet(OPENING.version3, ''), 'E 28000'],
    ['a query instead of a password', Buffer.concat([startup(), query('select 1')]), 'E 08P01'],
    ['a long password', Buffer.concat([startup(), message(CLIENT.password, 'x'.repeat(3000))]), 'E 54000'],
  ])('refuse %s', async (_, bytes, error) => {
    const peer = stranger(running.port)
    peer.socket.write(bytes)
    expect((await answers(peer)).slice(-2)).toEqual([error, 'closed'])
  })

  it('refuse protocol 2', async () => {
    const peer = stranger(running.port)
    peer.socket.write(packet(2 << 16, 'user', 'app', ''))
    const fields = Object.fromEntries(errorFields(await peer.next(Infinity, NEVER)))
    expect(fields).toMatchObject({ C: '0A000', D: 'Reason: protocol-version.' })
    expect(await answers(peer)).toEqual(['closed'])
  })

  it('refuse plain text that comes with the request for TLS', async () => {
    const peer = stranger(running.port)
    peer.socket.write(Buffer.concat([packet(OPENING.tls), startup()]))
    await peer.until(() => peer.reader.peek(1), NEVER)
    peer.reader.take(1)
    expect(await answers(peer)).toEqual(['E 08P01', 'closed'])
  })

  it('are limited in time and number, and idle sockets lock nobody out', async () => {
    await using quick = await regions.startProxy({ limits: { loginMs: 50 } })
    expect(await answers(stranger(quick.port))).toEqual(['E 57014', 'closed'])
    await using small = await regions.startProxy({ limits: { connections: 1 } })
    const idle = Array.from({ length: 100 }, () => stranger(small.port))
    await waitFor('the oldest are closed', () => idle.filter((peer) => peer.isClosed).length === 35)
    const first = await small.connect()
    await expect(small.connect()).rejects.toMatchObject({ code: '53300' })
    await first.end()
    await waitFor('the place is free', () => small.connect())
  })

  it('give their place back if the client leaves while they wait for an owner', async () => {
    await using small = await regions.startProxy({ limits: { connections: 1, holdMs: 600_000 } })
    regions.announce({ ok: false, reason: 'leaderless', region: undefined })
    const login = { host: '127.0.0.1', port: small.port, user: 'app', password: TEST_PASSWORD, database: 'shop/1' }
    const leaving = new pg.Client(login)
    leaving.connect().catch(() => {})
    await once(leaving.connection, 'authenticationOk')
    await expect(small.connect({ database: 'shop/100' })).rejects.toMatchObject({ code: '53300' })
    leaving.connection.stream.destroy()
    await waitFor('the place is free', () => small.connect({ database: 'shop/100' }))
  })

  it('survive damaged bytes, before and after the password, and leave no session behind', async () => {
    const seed = seedOf('damage')
    const random = seededRandom(seed)
    const errors = new Set<string>()
    const observer = { onHeld: () => {}, onMove: () => {}, onError: (code: string) => void errors.add(code) }
    await using proxy = await regions.startProxy({ observer })
    const damaged = (...parts: Buffer[]): Buffer => {
      const bytes = Buffer.concat(parts)
      for (let left = 1 + random.int(3); left > 0; left--)
        bytes[random.int(bytes.length)] = random.pick([0, 1, 0xff, random.int(256)])
      return bytes
    }
    const first = 'n,,n=,r=abc'
    const sasl = [
      message(CLIENT.password, 'SCRAM-SHA-256', first.length, Buffer.from(first)),
      message(CLIENT.password, 'c=biws'),
    ]
    const key = parseStatement('k', `select set_config('meridian.key', $1, false)`)
    for (let round = 0; round < 330; round++) {
      const isKnown = round % 11 === 0
      const peer = isKnown ? await rawSession(proxy.port) : stranger(proxy.port)
      peer.socket.end(
        isKnown
          ? damaged(query(`set a.b = 'c'`), key, bind('k'), execute(), closeStatement('k'), SYNC)
          : damaged(...random.pick([[], [packet(OPENING.gss)]]), startup('database', 'shop/1'), ...sasl),
      )
      await waitFor('it is closed', () => peer.isClosed, { everyMs: 1 })
    }
    await waitFor('no session is left', () => proxy.proxy.sessions === 0)
    expect(errors, `seed ${seed}`).toContain('08P01')
    expect(errors, `seed ${seed}`).not.toContain('XX000')
    expect(await here(await proxy.connect({ password: TEST_PASSWORD }))).toBe('east')
  })
})

describe('a session', () => {
  it('can be canceled after a move, also through another proxy, but not with a wrong key', async () => {
    await using other = await regions.startProxy({ peers: [`127.0.0.1:${running.port}`] })
    const client = await running.connect({ application_name: 'sleeper' })
    await regions.moveTo('west')
    for (const { port } of [running, other]) {
      const slept = client.query('select pg_sleep(600)').catch((error: unknown) => error)
      await activity('west', 'sleeper', `wait_event = 'PgSleep'`)
      await sendCancel(
        `127.0.0.1:${port}`,
        {},
        Buffer.concat([cancelOf(client).subarray(0, 12), Buffer.alloc(4)]),
        NEVER,
      )
      await activity('west', 'sleeper', `wait_event = 'PgSleep'`)
      await sendCancel(`127.0.0.1:${port}`, {}, cancelOf(client), NEVER)
      expect(await slept).toMatchObject({ code: '57014', severity: 'ERROR' })
    }
    regions.announceFreeze()
    const held = write(client).catch((error: unknown) => error)
    await activity('east', 'sleeper', `query like 'insert%'`)
    await sendCancel(`127.0.0.1:${running.port}`, {}, cancelOf(client), NEVER)
    expect(await held).toMatchObject({ code: '57014', severity: 'ERROR' })
    await regions.moveTo('east')
    expect(await here(client)).toBe('east')
  })

  it('is not crowded out by cancel requests for a proxy that hangs', async () => {
    const passed: Socket[] = []
    await using silent = createServer((socket) => passed.push(socket)).listen(0, '127.0.0.1')
    await once(silent, 'listening')
    await using proxy = await regions.startProxy({ peers: [`127.0.0.1:${(silent.address() as AddressInfo).port}`] })
    const requests = Array.from({ length: PASSING_MAX + 10 }, () => stranger(proxy.port))
    for (const peer of requests) peer.socket.write(packet(OPENING.cancel, 1, 2))
    try {
      await waitFor('the last are dropped', () => requests.filter((peer) => peer.isClosed).length === 10)
      await waitFor('the first are passed on', () => passed.length === PASSING_MAX)
    } finally {
      for (const socket of passed) socket.destroy()
    }
  })

  it('reads each side only as fast as the other takes', async () => {
    const reader = await rawSession(running.port)
    reader.socket.write(query(`set application_name = slow`))
    await answers(reader, isReady)
    reader.socket.write(query(`copy (select repeat('x', 100000) from generate_series(1, 1000000)) to stdout`))
    await activity('east', 'slow', `wait_event = 'ClientWrite'`)
    const writer = await rawSession(running.port)
    writer.socket.write(query('select pg_sleep(600)'))
    const data = copyData('x'.repeat(1 << 20))
    let sent = 0
    const send = (): void => void writer.socket.write(data, (error) => error ?? (sent++ < 200 && send()))
    const before = process.memoryUsage().arrayBuffers
    send()
    // Other sessions take turns with these two, which would use each turn if nothing held them back.
    const third = await running.connect()
    for (let turn = 0; turn < 1000; turn++) await third.query('')
    expect(sent).toBeLessThan(50)
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(30e6)
    for (const peer of [reader, writer]) peer.socket.destroy()
    await third.end()
  })

  it('keeps the order when an error makes the database skip a Query and a Close', async () => {
    const peer = await rawSession(running.port)
    peer.socket.write(Buffer.concat([bind('missing'), query('select 1'), closeStatement('a')]))
    await answers(peer, (answer) => answer === 'E 26000')
    peer.socket.write(Buffer.concat([SYNC, query('select 2')]))
    expect(await answers(peer, (answer) => answer === 'D 2')).toEqual(['Z I', 'T', 'D 2'])
    peer.end()
  })

  it('takes long parameters and rows, but no endless statement', async () => {
    const client = await running.connect()
    const long = 'x'.repeat(STATEMENT_BYTES_MAX + 1)
    expect((await one(client, 'select $1::text', [long])) === long).toBe(true)
    const tooLong = { code: '54000', severity: 'ERROR', message: expect.stringContaining('16 MiB') }
    await expect(client.query(`select '${long}'`)).rejects.toMatchObject(tooLong)
    await expect(client.query(`select set_config($1, $2, true)`, ['a.b', long])).rejects.toMatchObject(tooLong)
    await client.query('begin')
    await expect(client.query({ name: 'long', text: `select '${long}'` })).rejects.toMatchObject(tooLong)
    await expect(client.query('select 1')).rejects.toMatchObject({ code: '25P02' })
    await client.query('rollback')
    expect((await client.query({ name: 'long', text: 'select 1 as a' })).rows).toEqual([{ a: 1 }])
    await client.end()
  })

  it.each<[string, () => string[]]>([
    ['a long list', () => [`/* meridian.key=1 */ insert into notes (missing) values ${'(1,2,3),'.repeat(400_000)}(1)`]],
    ['many statements in one query', () => [`select missing;${'set a.b=1;'.repeat(80_000)}`]],
    ['many different queries', () => Array.from({ length: 100 }, (_, n) => `select notify${n}${',1'.repeat(1_500)}`)],
  ])('does not keep the event loop for %s', async (_, texts) => {
    const peer = await rawSession(running.port, 'shop')
    const queries = texts().map(query)
    using work = countMainThreadWork()
    peer.socket.write(Buffer.concat(queries))
    for (let left = queries.length; left > 0; left--) expect(await answers(peer, isReady)).toEqual(['E 42703', 'Z I'])
    expect(work.statements).toBeGreaterThanOrEqual(queries.length)
    expect(work.mostCharsInOneTurn).toBeLessThan(48 * 1024)
    peer.end()
  })

  it('replays a transaction with long statements, and checks them', async () => {
    const client = await running.connect({ database: 'shop' })
    const list = `${'1, '.repeat(10_000)}2`
    await client.query('begin')
    expect(await one(client, `select $1 in (${list})`, [2])).toBe(true)
    expect(await one(client, `insert into notes (tenant) select 100 where 2 in (${list}) returning here()`)).toBe(
      'west',
    )
    await expect(client.query(`select pg_advisory_xact_lock(1) where 2 in (${list})`)).rejects.toMatchObject({
      code: '0A000',
    })
    await client.query('rollback')
    await client.end()
  })

  it('ends with its database session', async () => {
    const client = await running.connect()
    await expect(client.query('select pg_terminate_backend(pg_backend_pid())')).rejects.toThrow(/administrator command/)
    await waitFor('it has ended', () =>
      client.query('').then(
        () => false,
        () => true,
      ),
    )
  })

  it('may finish its transaction when the proxy stops', async () => {
    const proxy = await regions.startProxy({ limits: { drainMs: 60_000 } })
    const [idle, busy] = [await proxy.connect(), await proxy.connect()]
    await busy.query('begin')
    const ended = ending(idle)
    const stopped = proxy[Symbol.asyncDispose]()
    expect(await ended).toMatchObject({ code: '57P01' })
    await write(busy)
    expect((await busy.query('commit')).command).toBe('COMMIT')
    await stopped
  })
})

it('warns at each login to a database that is forced open, and serves it although the map is ahead', async () => {
  const { agent } = regions.east
  await using proxy = await regions.startProxy()
  await using _ = { [Symbol.asyncDispose]: () => agent.query('delete from meridian.forced') }
  await agent.query(`insert into meridian.forced (since_ms, until_ms, reason, who, openings)
    select 1, ${Date.UTC(2999, 0)}, 'größer Ausfall', 'ann', array_agg(opening) from meridian.shard`)
  const { route } = regions.route('shop', '')
  regions.announce({ ok: true, route: { ...route, frozen: true, token: { ...route.token, epoch: 9n } } })
  const login = { host: '127.0.0.1', port: proxy.port, user: 'app', password: TEST_PASSWORD, database: 'shop/1' }
  for (const client of [new pg.Client(login), new pg.Client(login)]) {
    const warnings: unknown[] = []
    await client.on('notice', ({ message: text }) => warnings.push(text)).connect()
    expect(warnings).toEqual(['meridian: this database is forced open until 2999-01-01T00:00:00.000Z: größer Ausfall'])
    expect(await write(client)).toBe('east')
    await client.end()
  }
})
