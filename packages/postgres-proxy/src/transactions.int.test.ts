// Tests transactions that run in another database than their session's, because they name a tenant or write a global table.

import { closeShard } from '@meridian/postgres'
import { parseShardId } from '@meridian/topology'
import fc from 'fast-check'
import type { QueryConfig } from 'pg'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { parseStatement, SYNC } from './server-connection.ts'
import { answers, bind, execute, isReady, query, rawSession } from './testing/raw-client.ts'
import { one, TwoRegions } from './testing/two-regions.ts'
import type { RunningProxy } from './testing/two-regions.ts'

let regions: TwoRegions
let running: RunningProxy
beforeAll(async () => {
  regions = await TwoRegions.start()
  running = await regions.startProxy()
})
afterAll(async () => {
  await running[Symbol.asyncDispose]()
  await regions[Symbol.asyncDispose]()
})
afterEach(async () => {
  if (regions.owner === 'east') return
  await regions.moveTo('east')
  await closeShard(regions.west.agent, parseShardId('1.0'))
})

let ids = 0
const pooled = () => running.connect({ database: 'shop' })
const away = () => running.connect({ database: 'shop/100' })
/** The regions that have this person. */
async function having(id: number) {
  const found = []
  for (const name of ['east', 'west'] as const)
    if ((await one(regions[name].agent, 'select true from public.people where id = $1', [id])) === true)
      found.push(name)
  return found
}

describe('a transaction that names its tenant', () => {
  it.each([
    ['SET LOCAL', (tenant: number) => ({ text: `set local app.tenant_id = ${tenant}` })],
    [
      'set_config',
      (tenant: number) => ({ text: 'select set_config($1, $2, true)', values: ['app.tenant_id', tenant] }),
    ],
    [
      'a prepared one',
      (tenant: number) => ({ name: 'key', text: `select set_config('meridian.key', $1, true)`, values: [tenant] }),
    ],
    ['a comment', (tenant: number) => ({ text: `select $1::int /*app.tenant_id='${tenant}'*/`, values: [1] })],
  ])('by %s runs at its owner, and the next one does not', async (_, naming) => {
    const client = await pooled()
    for (const [tenant, region] of [
      [100, 'west'],
      [101, 'west'],
      [1, 'east'],
      [2, 'east'],
      [100, 'west'],
    ] as const) {
      await client.query('begin isolation level repeatable read')
      await client.query(naming(tenant))
      await client.query('insert into notes values ($1)', [tenant])
      expect(await one(client, `select here() || current_setting('transaction_isolation')`)).toBe(
        `${region}repeatable read`,
      )
      expect((await client.query('commit')).command).toBe('COMMIT')
    }
    expect(await one(client, 'select here()')).toBe('east')
    await client.end()
  })

  it('keeps what came before that, also in one batch with its BEGIN', async () => {
    const peer = await rawSession(running.port, 'shop')
    const run = (name: string, sql: string) => [parseStatement(name, sql), bind(name), execute()]
    const place = `select here() || current_setting('app.user')`
    peer.socket.write(
      Buffer.concat([
        ...run('b', 'begin'),
        ...run('', `set local app."user" = 'ann'`),
        ...run('', 'set local meridian.key = 100'),
        ...run('', place),
        SYNC,
      ]),
    )
    expect((await answers(peer, isReady)).join()).toBe('1,2,C,1,2,C,1,2,C,1,2,D westann,C,Z T')
    peer.socket.write(Buffer.concat([query('commit'), bind('b'), execute(), SYNC]))
    expect([...(await answers(peer, isReady)), ...(await answers(peer, isReady))].join()).toBe('C,Z I,2,C,Z T')
    peer.end()
  })

  it('leaves the tenant of the session to the statements that a client has sent behind it', async () => {
    const peer = await rawSession(running.port, 'shop/1')
    const sent = [
      '/* meridian.key=100 */ select here()',
      'select here()',
      'begin',
      'set local meridian.key = 100',
      'select here()',
      'commit',
      'select here()',
    ]
    peer.socket.write(Buffer.concat(sent.map(query)))
    const rows = []
    for (const _ of sent) rows.push(...(await answers(peer, isReady)).filter((answer) => answer.startsWith('D')))
    expect(rows).toEqual(['D west', 'D east', 'D west', 'D east'])
    peer.end()
  })

  it('waits for no other tenant, and is held while its own moves', async () => {
    const client = await pooled()
    await client.query('begin; set local app.tenant_id = 100; commit')
    regions.announceFreeze()
    await regions.closeFence()
    for (const sql of ['begin', 'set local app.tenant_id = 100', 'insert into notes values (100)', 'commit', 'begin'])
      await client.query(sql)
    const held = client.query('set local app.tenant_id = 1')
    regions.announceOwner('west')
    await regions.openFence()
    await held
    await client.query('insert into notes values (1)')
    expect((await client.query('commit')).command).toBe('COMMIT')
    await client.end()
  })

  it('takes the name of the application at the login too', async () => {
    const [first, second] = [await away(), await running.connect({ database: 'shop', options: '-c app.tenant_id=100' })]
    for (const client of [first, second]) {
      expect(await one(client, `select here() || current_setting('app.tenant_id')`)).toBe('west100')
      await client.end()
    }
  })
})

describe('a transaction that writes global rows', () => {
  it('goes to the home, with what it has read and prepared, and the session comes back', async () => {
    const client = await away()
    client.on('notice', ({ message }) => expect.fail(message))
    const [alone, read, named] = [++ids, ++ids, ++ids]
    await client.query('insert into people values ($1)', [alone])
    await client.query(`insert into people values (${++ids})`)
    expect([await having(alone), await having(ids)]).toEqual([['east'], ['east']])
    const count = { name: 'count', text: 'select count(*) from people where id = $1', values: [read] }
    for (const each of ['begin', count, 'savepoint a', `insert into people values (${read})`, 'release a'])
      await client.query(each)
    expect((await client.query(count)).rows).toEqual([{ count: '1' }])
    await client.query('commit')
    await client.query({ name: 'add', text: 'insert into people values ($1)', values: [named] })
    for (const id of [read, named]) expect(await having(id)).toEqual(['east'])
    expect((await client.query(count)).rows).toEqual([{ count: '0' }])
    await client.end()
  })

  it('is rolled back if the home answers otherwise, also with its COMMIT on the way', async () => {
    const [peer, id] = [await rawSession(running.port, 'shop/100'), ++ids]
    const ask = async (...all: string[]) => {
      peer.socket.write(Buffer.concat(all.map(query)))
      const found = []
      for (const _ of all) found.push(...(await answers(peer, isReady)))
      return found.join()
    }
    await ask('begin', 'select here()')
    expect(await ask(`insert into people values (${id})`, 'commit')).toBe('E 40001,Z E,E 40001,Z I')
    expect(await having(id)).toEqual([])
    expect(await ask('select here()')).toBe('T,D west,C,Z I')
    expect(await ask('begin', `insert into people values (${id})`, 'commit')).toBe('C,Z T,C,Z T,C,Z I')
    expect(await having(id)).toEqual(['east'])
    peer.end()
  })

  it.each([
    ['insert into scratch values (ID); commit; insert into people values (ID)'],
    ['do $$ begin insert into scratch values (ID); commit; insert into people values (ID); end $$'],
    ['insert into scratch values (ID)', 'insert into people values (ID)'],
    ['insert into people values (ID)', 'insert into scratch values (ID)'],
  ])('is not repeated with what has committed: %s', async (...sent) => {
    const [peer, id] = [await rawSession(running.port, 'shop/100'), ++ids]
    peer.socket.write(Buffer.concat(sent.map((sql) => query(sql.replaceAll('ID', String(id))))))
    const found = []
    for (const _ of sent) found.push(...(await answers(peer, isReady)))
    const counts = [regions.east, regions.west].map(({ agent }) =>
      one(agent, `select count(*)::int from public.scratch where n = ${id}`),
    )
    expect(await Promise.all(counts)).toEqual([0, 1])
    expect(await having(id)).toEqual(found.some((answer) => answer.startsWith('E')) ? [] : ['east'])
    peer.end()
  })

  it.each([
    ['insert into notes values (TENANT)', 'insert into people values (ID)'],
    ['insert into people values (ID)', 'insert into notes values (TENANT)'],
  ])('and a tenant works at the home, and is refused whole elsewhere: %s first', async (...writes) => {
    const client = await pooled()
    const run = async (tenant: number) => {
      const id = ++ids
      let error
      for (const sql of ['begin', `set local app.tenant_id = ${tenant}`, ...writes, 'commit'])
        await client
          .query(sql.replace('TENANT', String(tenant)).replace('ID', String(id)))
          .catch((each) => (error ??= each))
      return [error, await having(id)]
    }
    expect(await run(1)).toEqual([undefined, ['east']])
    expect(await run(100)).toMatchObject([{ code: '0A000', message: expect.stringContaining('people') }, []])
    await client.end()
  })

  it('is refused if it has read a tenant of which the home has no copy', async () => {
    const [client, id] = [await away(), ++ids]
    for (const sql of ['begin', `insert into people values (${id})`, 'select from notes where tenant = 100'])
      await client.query(sql)
    await expect(client.query('commit')).rejects.toThrow(/people and reads .*notes, but the home has no copy/)
    expect(await having(id)).toEqual([])
    await client.end()
  })

  it.each([
    ['begin', 'select from notes where false for update', /locks rows of .*notes/],
    ['begin', 'select pg_advisory_xact_lock(7)', /takes an advisory lock/],
    ['begin', 'select pg_advisory_xact_lock(7, 8)', /takes an advisory lock/],
    ['begin isolation level serializable', 'select from notes where false', /reads .*notes as serializable/],
    ['begin isolation level repeatable read', 'select from notes where false', undefined],
    ['begin isolation level serializable', 'select from people where false for update', undefined],
  ])('after "%s; %s" is refused by %s, although the home has a copy', async (begin, read, refusal) => {
    const [client, id] = [await away(), ++ids]
    await regions.east.agent.query(`insert into meridian.copy values ('', '{"state": "following"}')`)
    let error: string | undefined
    for (const sql of [begin, read, `insert into people values (${id})`, 'commit'])
      await client.query(sql).catch((each) => (error ??= String(each)))
    await regions.east.agent.query('delete from meridian.copy')
    expect([error, await having(id)]).toEqual(refusal ? [expect.stringMatching(refusal), []] : [undefined, ['east']])
    await client.end()
  })

  it('leaves no id of its first attempt, and no 40001 that would come again', async () => {
    const client = await away()
    await client.query(`insert into people values (2e6 + nextval('notes_id_seq'))`)
    await expect(client.query('select lastval()')).rejects.toMatchObject({ code: '55000' })
    for (const sql of ['begin', 'savepoint a', `insert into people values (${++ids})`, 'rollback to a'])
      await client.query(sql)
    await expect(client.query('insert into notes values (100)')).rejects.toMatchObject({ code: '0A000' })
    await client.end()
  })

  it('is held while the home moves', async () => {
    const [client, id] = [await running.connect({ database: 'shop/100', application_name: 'held' }), ++ids]
    regions.announceFreeze()
    await regions.closeFence()
    const written = client.query(`insert into people values (${id})`)
    await regions.activity('west', 'held', `query = 'discard sequences'`)
    regions.announceOwner('west')
    await regions.openFence()
    expect((await written).rowCount).toBe(1)
    expect(await having(id)).toEqual(['west'])
    await client.end()
  })
})

it('a session without a tenant writes at the owner of the key that it generates', async () => {
  const client = await pooled()
  await client.query('begin')
  const insert = `insert into notes values (100 + floor(random() * 100)) returning tenant, here()`
  const [born] = (await client.query(insert)).rows
  await client.query(`select set_config('app.tenant_id', $1, true)`, [born.tenant])
  await client.query('insert into notes values ($1)', [born.tenant])
  expect([born.here, (await client.query('commit')).command]).toEqual(['west', 'COMMIT'])
  await client.end()
})

it('a session sees the same OIDs of types in every database', async () => {
  const client = await pooled()
  const observe = async (tenant: number) => {
    const comment = `/* meridian.key=${tenant} */`
    const { fields } = await client.query(`select '{sad}'::mood[], 's'::size ${comment}`)
    const oids = fields.map(({ dataTypeID }) => dataTypeID)
    const names = `select typname, oid, typelem from pg_type where`
    const asked = [
      { text: `${names} oid = any($1) order by 1 ${comment}`, values: [oids] },
      { text: `${names} oid = $1 ${comment}`, values: [oids[0]], binary: true },
      { text: `${names} oid in (${oids.join(', ')}) order by 1 ${comment}` },
    ]
    const found = []
    for (const each of asked) found.push((await client.query(each as QueryConfig)).rows)
    return { oids, found }
  }
  const own = ({ agent }: typeof regions.east) => one(agent, `select 'public.mood'::regtype::oid`)
  expect(await own(regions.east)).not.toBe(await own(regions.west))
  const east = await observe(1)
  expect(east.found[0]).toMatchObject([{ typname: '_mood', typelem: await own(regions.east) }, { typname: 'size' }])
  expect(await observe(100)).toEqual(east)
  await client.end()
})

it('random transactions commit once if they were acknowledged, and else not at all', async () => {
  const statements = fc.constantFrom(
    'insert into people values (ID)',
    'insert into people values (ID) returning id',
    'insert into scratch values (ID)',
    'insert into notes values (1, ID)',
    'insert into notes values (100, ID)',
    'set local app.tenant_id = 100',
    `select set_config('meridian.key', '1', true)`,
    'select 1 /* meridian.key=100 */',
    'select 1',
    'select here()',
    'savepoint s',
  )
  const transactions = fc.record({
    body: fc.array(statements, { minLength: 1, maxLength: 4 }),
    isBlock: fc.boolean(),
    form: fc.constantFrom('simple', 'unnamed', 'named', 'one batch'),
    isPipelined: fc.boolean(),
  })
  const stored = `select id::int from public.people union all select n from public.scratch union all select id from public.notes where body is null`
  const play = async (database: string, all: (typeof transactions extends fc.Arbitrary<infer T> ? T : never)[]) => {
    const peer = await rawSession(running.port, database)
    for (const { body, isBlock, form, isPipelined } of all) {
      const written: number[] = []
      const texts = (isBlock ? ['begin', ...body, 'commit'] : body.slice(0, 1)).map((sql) =>
        sql.replace('ID', () => String(written[written.push(1e6 + ++ids) - 1])),
      )
      const extended = texts.map((sql) => {
        const name = form === 'named' ? `s${++ids}` : ''
        return Buffer.concat([parseStatement(name, sql), bind(name), execute()])
      })
      const batches =
        form === 'simple'
          ? texts.map(query)
          : (form === 'one batch' ? [Buffer.concat(extended)] : extended).map((each) => Buffer.concat([each, SYNC]))
      if (isPipelined) peer.socket.write(Buffer.concat(batches))
      const heard: string[] = []
      for (const batch of batches) {
        if (!isPipelined) peer.socket.write(batch)
        heard.push(...(await answers(peer, isReady)))
      }
      const rows = await Promise.all([regions.east, regions.west].map(({ agent }) => agent.query(stored)))
      const found = rows.flatMap((each) => each.rows.map(({ id }) => Number(id))).filter((id) => written.includes(id))
      const errors = heard.filter((answer) => answer.startsWith('E'))
      expect(
        found.toSorted((a, b) => a - b),
        heard.join(),
      ).toEqual(errors.length === 0 ? written : [])
      expect(['E 40001', 'E 0A000', 'E 25001', 'E 25P01', undefined], heard.join()).toContain(errors[0])
      if (heard.includes('closed')) return
      if (errors.length === 0) expect(heard.filter((answer) => answer === 'C')).toHaveLength(texts.length)
      if (heard.at(-1) === 'Z I') continue
      peer.socket.write(query('rollback'))
      expect(await answers(peer, isReady)).toEqual(['C', 'Z I'])
    }
    peer.end()
  }
  const sessions = fc.constantFrom('shop', 'shop/1', 'shop/100')
  await fc.assert(fc.asyncProperty(sessions, fc.array(transactions, { minLength: 1, maxLength: 6 }), play), {
    numRuns: Number(process.env['MERIDIAN_PROXY_ROUNDS'] ?? 60),
  })
}, 120_000)
