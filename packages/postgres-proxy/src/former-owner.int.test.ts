// No client may read or commit in a database that has lost its tenant, whatever the session is doing at that moment.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { freezeShard, keyOfTenant, openShard, value } from '@meridian/postgres'
import { seededRandom, seedOf, startTcpCutter, waitFor } from '@meridian/testkit'
import { EMPTY_KEY, keyspaceName, parseShardId, token } from '@meridian/topology'
import type { Client } from 'pg'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import type { Routes } from './routes.ts'
import { closeStatement, parseStatement, SYNC } from './server-connection.ts'
import { answers, bind, copyData, execute, isReady, query, rawSession } from './testing/raw-client.ts'
import { failure, one, TwoRegions } from './testing/two-regions.ts'
import type { RunningProxy } from './testing/two-regions.ts'
import { CLIENT, FLUSH, message } from './wire/messages.ts'
import type { Peer } from './wire/peer.ts'

let regions: TwoRegions
let running: RunningProxy
beforeAll(async () => {
  regions = await TwoRegions.start()
  await regions.east.agent.query(`insert into public.notes (tenant, body) values (1, 'old')`)
})
afterAll(() => regions[Symbol.asyncDispose]())
beforeEach(async () => {
  await regions.moveTo('east')
  running = await regions.startProxy()
})
afterEach(() => running[Symbol.asyncDispose]())

const here = (client: Client): Promise<unknown> => one(client, 'select here()')
const run = (text: string, rowsMax = 0): Buffer[] => [parseStatement('', text), bind(''), execute(rowsMax)]
const count = (name: 'east' | 'west', from: string): Promise<number | undefined> =>
  value(regions[name].agent, `select count(*)::integer from ${from}`)

async function exchange(peer: Peer, messages: readonly Buffer[], last: string): Promise<string> {
  peer.socket.write(Buffer.concat(messages))
  return (await answers(peer, (answer) => answer === last)).join(', ')
}

const BEGIN = query('begin')
const ROLLBACK = query('rollback')
const SLEEP = 'select here() from pg_sleep(600)'
const SCRATCH = 'insert into scratch values (1)'
const COPY_DONE = message(CLIENT.copyDone)

/** What a client sends before the loss, the last response that it waits for, what it sends afterwards, and what it then gets. */
const SPANNING: Record<string, readonly [Buffer[], string, Buffer[], string]> = {
  'a read': [[BEGIN], 'Z T', [query('table notes'), ROLLBACK], 'E 40001, Z E, C, Z I'],
  'a write of no row': [
    [BEGIN],
    'Z T',
    [...run('delete from notes where false'), SYNC, ROLLBACK],
    'E 40001, Z E, C, Z I',
  ],
  'a row lock': [[query('begin; table notes for update')], 'Z T', [query('commit')], 'E 40001, Z I'],
  'a write': [[query(`begin; ${SCRATCH}; insert into notes values (1)`)], 'Z T', [query('end')], 'E 40001, Z I'],
  'a prepared COMMIT': [
    [parseStatement('c', 'COMMIT'), SYNC, BEGIN],
    'Z T',
    [bind('c'), execute(), SYNC],
    'E 40001, Z I',
  ],
  'a prepared ROLLBACK': [[BEGIN], 'Z T', [closeStatement('c'), ...run('rollback'), SYNC], '3, 1, 2, C, Z I'],
  'a read behind ROLLBACK': [[BEGIN], 'Z T', [query('rollback; select here()')], 'C, T, D west, C, Z I'],
  'a savepoint': [
    [query('begin; savepoint a')],
    'Z T',
    [query('rollback to a'), query('commit')],
    'E 40001, Z E, E 40001, Z I',
  ],
  'a cursor': [
    [query('begin; declare c cursor for table notes')],
    'Z T',
    [query('fetch c'), ROLLBACK],
    'E 40001, Z E, C, Z I',
  ],
  'a portal': [[...run('values (1), (2)', 1), FLUSH], 's', [execute(1), SYNC], 'E 40001, Z I'],
  'a pipeline': [[...run(SCRATCH), FLUSH], 'C', [SYNC], 'E 40001, Z I'],
  'BEGIN in a pipeline': [
    [...run('begin'), FLUSH],
    'C',
    [SYNC, query(SCRATCH), ROLLBACK],
    'E 40001, Z E, E 40001, Z E, C, Z I',
  ],
  'a pipeline that has committed': [[query('begin'), ...run('commit', 1), FLUSH], '2', [SYNC], 'C, Z I'],
  'a pipeline that has failed': [[...run('selec'), FLUSH], 'E 42601', [...run(SCRATCH), SYNC], 'Z I'],
  'COPY FROM': [[query('copy scratch from stdin'), copyData('1\n')], 'G', [copyData('2\n'), COPY_DONE], 'E 40001, Z I'],
  'a prepared COPY FROM': [
    [...run('copy scratch from stdin'), SYNC],
    'G',
    [copyData('2\n'), COPY_DONE, SYNC],
    'E 40001, Z I',
  ],
  'a long statement': [[parseStatement('', SLEEP), bind(''), FLUSH, execute(), SYNC], '2', [], 'E 40001, Z I'],
  'a long statement in a transaction': [[BEGIN, query(SLEEP)], 'Z T', [ROLLBACK], 'T, E 40001, Z E, C, Z I'],
}

describe.each([
  ['a transfer', () => regions.closeFence({ graceMs: 1 })],
  ['the end of the lease', () => regions.letLeaseEnd()],
])('after %s, of which the map says nothing yet', (_, lose) => {
  it('a running transaction gets 40001 and commits nothing, and its session goes on at the new owner', async () => {
    const sessions = await Promise.all(
      Object.entries(SPANNING).map(async ([name, [before, last, after, wanted]]) => {
        const peer = await rawSession(running.port)
        await exchange(peer, before, last)
        return { name, peer, after, wanted }
      }),
    )
    await lose()
    for (const { peer, after } of sessions) peer.socket.write(Buffer.concat(after))
    await regions.holding('east')
    regions.announceOwner('west')
    await regions.openFence()
    for (const { name, peer, wanted } of sessions) {
      expect.soft(await exchange(peer, [], 'Z I'), name).toBe(wanted)
      expect.soft(await exchange(peer, [query('select here()')], 'Z I'), name).toBe('T, D west, C, Z I')
      peer.end()
    }
    expect([await count('east', 'public.scratch'), await count('west', 'public.scratch')]).toEqual([0, 0])
  })

  it('new statements wait for the new owner, also of a new login and without a tenant', async () => {
    const [reader, deleter, without] = [
      await running.connect(),
      await running.connect(),
      await running.connect({ database: 'shop' }),
    ]
    await Promise.all([reader, deleter, without].map(here))
    await lose()
    const deleted = one(deleter, 'with gone as (delete from notes where false) select here()')
    const answered = Promise.all([here(reader), deleted, here(without), here(await running.connect())])
    await Promise.race([regions.holding('east'), answered])
    regions.announceOwner('west')
    await regions.openFence()
    expect(await answered).toEqual(['west', 'west', 'west', 'west'])
  })
})

it('stops COPY TO when the lease ends, and serves again when the agent is back', async () => {
  const peer = await rawSession(running.port)
  await exchange(
    peer,
    [query(`copy (select repeat('x', 9000), pg_sleep(0.01) from generate_series(1, 60000)) to stdout`)],
    'd',
  )
  const rest = answers(peer, isReady)
  await regions.letLeaseEnd()
  expect((await rest).slice(-2)).toEqual(['E 40001', 'Z I'])
  await regions.openFence()
  expect(await exchange(peer, [query('select here()')], 'Z I')).toContain('D east')
})

it('lets a transaction go on after a freeze that moved nothing, but not after a move there and back', async () => {
  const route = regions.route('', EMPTY_KEY)
  const client = await running.connect()
  await client.query('begin')
  await regions.closeFence()
  const answer = here(client)
  await regions.openFence()
  expect(await answer).toBe('east')
  await regions.moveTo('east')
  regions.announce(route)
  await expect(client.query('commit')).rejects.toMatchObject({ code: '40001', severity: 'ERROR' })
})

it('holds a tenant of the part of a split that has left, while its map shows one shard', async () => {
  const [stays, leaves] = [await running.connect(), await running.connect({ database: 'shop/60' })]
  await here(leaves)
  const [middle, end] = [keyOfTenant('bigint', '50'), keyOfTenant('bigint', '100')]
  for (const [id, range] of [
    ['1.1', { start: EMPTY_KEY, end: middle }],
    ['1.2', { start: middle, end }],
  ] as const)
    await openShard(regions.east.agent, { id: parseShardId(id), range, token: token(1000, 1) }, () => 3_600_000)
  await freezeShard(regions.east.agent, parseShardId('1.2'))
  expect(await here(stays)).toBe('east')
  const answer = here(leaves)
  await Promise.race([regions.holding('east'), answer])
  await regions.moveTo('west')
  expect(await answer).toBe('west')
})

it('answers nothing when it hears no more of the fence, and never says 40001 of a commit', async () => {
  const watches: Socket[] = []
  let isDeaf = false
  // Only the proxy's own connection falls silent.
  await using relay = createServer((from) => {
    const to = connect(regions.east.server.port, '127.0.0.1')
    for (const socket of [from, to]) socket.on('error', () => {}).on('close', () => [from.destroy(), to.destroy()])
    from.pipe(to).pipe(from)
    from.once('data', (startup) => {
      if (startup.includes('meridian proxy')) watches.push(isDeaf ? to.destroy() : to)
    })
  }).listen(0, '127.0.0.1')
  await once(relay, 'listening')
  const via = `127.0.0.1:${(relay.address() as AddressInfo).port}`
  await using deaf = await regions.startProxy({
    wayTo: (address) => Promise.resolve(address === regions.address('east') ? { via } : {}),
  })
  const [reader, committer] = [await deaf.connect(), await deaf.connect({ application_name: 'committer' })]
  await regions.east.agent.query('select pg_advisory_lock(-1)')
  const committed = committer.query('select pg_advisory_xact_lock(-1)').catch((error: unknown) => error)
  await regions.activity('east', 'committer', `wait_event = 'advisory'`)
  const [plainReader, brake] = [
    await deaf.connect({ application_name: 'reader' }),
    await regions.east.database.connect(),
  ]
  await brake.query('begin; lock table public.people')
  const plainRead = failure(plainReader, 'select count(*) from people')
  await regions.activity('east', 'reader', `wait_event = 'relation'`)
  isDeaf = true
  for (const socket of watches) socket.unpipe().resume()
  await regions.closeFence()
  const read = here(reader)
  await regions.east.agent.query('select pg_advisory_unlock(-1)')
  await brake.end()
  for (const name of ['committer', 'reader']) await regions.activity('east', name, `state = 'idle'`)
  regions.announceOwner('west')
  await regions.openFence()
  expect(await read).toBe('west')
  expect(await committed).toMatchObject({ code: '08007', severity: 'FATAL' })
  expect(await plainRead).toMatch(/^08006 .* has changed nothing/)
})

it.each(['dies', 'falls silent'])('gives 08006 if the database %s during a query of the proxy', async (fault) => {
  await using cutter = await startTcpCutter(regions.address('west'))
  await using proxy = await regions.startProxy({
    wayTo: (address) => Promise.resolve(address === regions.address('west') ? { via: cutter.address } : {}),
    limits: { holdMs: 12_000 },
  })
  const client = await proxy.connect({ database: 'shop/100' })
  // The proxy sends this when it undoes the first attempt of a global write.
  cutter.onBytes('upstream', (_, chunk) => {
    if (!chunk.includes('discard sequences')) return 'pass'
    cutter.dropResponses(true)
    return fault === 'dies' ? 'cut' : 'pass'
  })
  expect(await failure(client, 'insert into people values (1)')).toMatch(/^08006 /)
})

it('keeps a transaction when only its own connection is ended', async () => {
  const client = await running.connect()
  await client.query('begin')
  const admin = await regions.east.database.connect('postgres')
  await admin.query(
    `select pg_terminate_backend(pid, 60000) from pg_stat_activity where application_name = 'meridian proxy'`,
  )
  await admin.end()
  expect([await here(client), (await client.query('commit')).command]).toEqual(['east', 'COMMIT'])
})

it('reports the true outcome of every transaction while moves race them', async () => {
  const seed = seedOf('racing moves')
  const random = seededRandom(seed)
  const acknowledged: string[] = []
  const unknown = new Set<string>()
  let [made, isMoving] = [0, true]
  const work = async (): Promise<void> => {
    let peer = await rawSession(running.port)
    while (isMoving) {
      const id = `race ${made++}`
      const insert = `insert into notes (tenant, body) values (1, '${id}')`
      const batches = random.pick([
        [[query(insert)]],
        [[...run('select 1'), ...run(insert), SYNC]],
        [[BEGIN], [query('select 1')], [query(insert)], [query('commit')]],
        [
          [...run('begin'), ...run(insert), SYNC],
          [...run('commit'), SYNC],
        ],
      ])
      let got: string[] = []
      for (const batch of batches) {
        for (const whole of batch) await new Promise((resolve) => peer.socket.write(whole, () => setImmediate(resolve)))
        got = await answers(peer, isReady)
        if (got.some((answer) => answer.startsWith('E'))) break
      }
      if (got.includes('closed')) {
        if (!got.includes('E 40001')) unknown.add(id)
        peer = await rawSession(running.port)
      } else if (!got.includes('E 40001')) acknowledged.push(id)
      else if (got.includes('Z E')) await exchange(peer, random.pick([[ROLLBACK], [...run('rollback'), SYNC]]), 'Z I')
    }
    peer.end()
  }
  const workers = Promise.all(Array.from({ length: 4 }, work))
  for (let move = 0; move < 20; move++) {
    const before = acknowledged.length
    await waitFor('more commits', () => acknowledged.length > before + 10, { everyMs: 1 })
    if (move % 2 === 0) await regions.closeFence()
    await regions.moveTo()
  }
  isMoving = false
  await workers
  const sql = `select array(select body from public.notes where body like 'race%')`
  const stored = await Promise.all([regions.east, regions.west].map(({ agent }) => value<string[]>(agent, sql)))
  const known = stored.flatMap((ids) => ids ?? []).filter((id) => !unknown.has(id))
  expect(known.toSorted(), `seed ${seed}`).toEqual(acknowledged.toSorted())
  // Only a machine that stands still for a read lease causes an unknown outcome.
  expect(unknown.size).toBeLessThanOrEqual(4)
})

it('without a map, serves just the tenants that the fence of its own region has open', async () => {
  let hasMap = false
  const routes: Routes = {
    hasMap: () => hasMap,
    route: (...asked) =>
      hasMap ? regions.route(...asked) : { ok: false, reason: 'keyspace-unknown', region: undefined },
    replicas: () => [],
    subscribe: (listener) => regions.subscribe(listener),
    homeKey: () => EMPTY_KEY,
  }
  const ownMembers = [regions.address('west')]
  const keyspace = { name: keyspaceName('shop'), database: 'store', keyType: 'bigint', ownMembers } as const
  await using unmapped = await regions.startProxy({ routes, keyspace, limits: { holdMs: 2000 } })
  const connected = (database: string) => waitFor('a login in time', () => unmapped.connect({ database }))
  const own = await connected('shop/100')
  await own.query('begin; insert into notes values (100)')
  expect(await here(await connected('shop'))).toBe('west')
  await expect(unmapped.connect()).rejects.toMatchObject({
    code: '57P03',
    message: expect.stringContaining('the proxy has no map'),
  })
  hasMap = true
  await regions.moveTo('east')
  expect(await here(await connected('shop/1'))).toBe('east')
  expect((await own.query('commit')).command).toBe('COMMIT')
})

it('answers nothing from a database that has crashed, until its agent opens it', async () => {
  await here(await running.connect())
  await regions.east.server.kill()
  await regions.east.server.start()
  const answer = here(await running.connect())
  await Promise.race([regions.holding('east'), answer])
  regions.announceOwner('west')
  await regions.openFence()
  expect(await answer).toBe('west')
})
