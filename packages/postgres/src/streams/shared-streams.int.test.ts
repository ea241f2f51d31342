import { readFile } from 'node:fs/promises'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { A, B, C, startPool } from '../../test/played-pool.ts'
import { rows, value } from '../db/connection.ts'
import { steadyPublication } from '../stored/names.ts'
import { filterFor, markOf, steadyFrom } from '../stored/state-queries.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'
import { parseMessage } from './lost/pgoutput.ts'
import { refusedCopies } from './plan/copy-index.ts'
import { blockingWriter } from './plan/writers.ts'
import { recopy } from './proof/recopy.ts'
import { readmit } from './stall/readmit.ts'

// Tests moves and takeovers (region failovers) on real databases, where all ranges from one source share one subscription.

vi.setConfig({ testTimeout: 400_000 })
let server: PostgresServer
// With so little memory, PostgreSQL would send a transaction of a thousand rows before its commit.
beforeAll(
  async () =>
    void (server = await startPostgres({
      settings: { logical_decoding_work_mem: '64kB', max_connections: '200', max_prepared_transactions: '1' },
    })),
)
afterAll(() => server[Symbol.asyncDispose]())

type Pool = Awaited<ReturnType<typeof startPool>>
const NOTES = `select coalesce(string_agg(tenant || ':' || id || coalesce(body, ''), ' ' order by tenant, id), '') as notes from notes`
const notesOf = async (site: Pool['a']) => (await site.sql(NOTES))[0].notes
const allHave = (pool: Pool, notes: string, sites = pool.sites) =>
  pool.until(`all have ${notes.slice(0, 80)}`, async () =>
    (await Promise.all(sites.map(notesOf))).every((each) => each === notes),
  )
const copiesOf = (pool: Pool) => pool.sites.map((site) => site.count('copy-rows'))
const slotsOf = (pool: Pool) =>
  pool.sites.flatMap((site) => site.facts().local.slots.map(({ name }) => name)).toSorted()

/** Runs the manual's recipe for change data capture. @returns a function that lists the captured changes */
async function captureChanges(site: Pool['a']): Promise<() => Promise<string>> {
  const page = await readFile(new URL('../../../../docs/postgres/change-capture.md', import.meta.url), 'utf8')
  const [publication, slot, read] = page
    .matchAll(/^(?:CREATE|SELECT)[^;]+/gm)
    .map(([sql]) => sql.replaceAll('capture', `capture_${site.self}`))
  const consumer = await site.database.session('meridian')
  for (const sql of [publication, slot]) await consumer.query(sql)
  return async () => {
    const hasFilter = server.programs.major >= 16
    const changes: string[] = []
    let hasOrigin = false
    for (const { data } of await rows<{ data: Buffer }>(
      consumer,
      hasFilter ? read : read.replace(`, 'origin', 'none'`, ''),
    )) {
      const message = parseMessage(data)
      hasOrigin = message.kind !== 'begin' && (hasOrigin || data.toString('ascii', 0, 1) === 'O')
      if ('oid' in message && (hasFilter || !hasOrigin))
        changes.push(message.after?.slice(0, 2).join(':') ?? message.kind)
    }
    await consumer.query('select pg_drop_replication_slot($1)', [`capture_${site.self}`])
    return changes.join(' ')
  }
}

it('cuts, moves, aborts and merges 300 ranges with the same six slots, also under repeatable read', async () => {
  await using pool = await startPool(
    server,
    'bigint',
    `alter database $DATABASE set default_transaction_isolation = 'repeatable read'`,
  )
  const { a, b } = pool
  pool.layOut([])
  pool.sendAssignments()
  await pool.settled()
  await pool.until('the first copies have ended', () => slotsOf(pool).length === 6)
  const slots = slotsOf(pool)
  await a.sql('insert into notes select generate_series(0, 299), 1')
  const odd = pool.layOut(Array.from({ length: 299 }, (_, at) => at + 1)).filter((_, at) => at % 2 === 1)
  pool.sendAssignments()
  await pool.settled()
  await pool.freeze(odd, C)
  for (const range of odd) Object.assign(range, { freeze: undefined, epoch: 2 })
  pool.sendAssignments()
  await pool.settled()
  await pool.move(odd, B)
  await pool.settled()
  await a.sql(`update notes set body = 'a' where tenant % 2 = 0`)
  await b.sql(`update notes set body = 'b' where tenant % 2 = 1`)
  await pool.move(odd, A)
  await pool.settled()
  pool.layOut([])
  pool.sendAssignments()
  const ownerships = () =>
    pool.sites.flatMap((site) => site.facts().local.copies.map((copy) => copy.state !== 'void' && copy.position.term))
  await pool.until('one ownership is left', () => new Set(ownerships()).size === 1)
  await a.sql('delete from notes where tenant > 1')
  await allHave(pool, '0:1a 1:1b')
  expect([slotsOf(pool), copiesOf(pool)]).toEqual([slots, [0, 1, 1]])
})

it.each([
  ['bigint', (n: number) => String(n)],
  ['uuid', (n: number) => `${String(n).padStart(8, '0')}-0000-0000-0000-000000000000`],
  ['text', (n: number) => `${String(n).padStart(3, '0')} "\\{,}'%ä`],
] as const)(
  'sends a region only its own %s tenants, and tears no transaction when it gets more',
  async (type, tenantOf) => {
    await using pool = await startPool(server, type)
    const { a, b } = pool
    const tenants = Array.from({ length: 200 }, (_, at) => tenantOf(at))
    const ranges = pool.layOut(tenants.slice(1), [A])
    for (const range of ranges.filter((_, at) => at % 2 === 1)) range.holders = [A, B]
    pool.sendAssignments()
    await pool.settled()
    const agent = await a.database.connect()
    await agent.query(`select pg_create_logical_replication_slot('wire', 'pgoutput', true)`)
    await a.sql(`insert into notes select unnest($1::${type}[]), id from generate_series(1, 10) id`, [tenants])
    await pool.until('the rows arrive', async () => (await b.sql('select from notes')).length === 1000)
    const sent = `select count(*)::int from pg_logical_slot_peek_binary_changes('wire', null, null, 'proto_version', '1', 'publication_names', $1)
    where substr(data, 1, 1) = 'I'`
    expect([
      await value(agent, sent, [steadyPublication(B)]),
      await value(agent, sent, [steadyPublication(C)]),
    ]).toEqual([1000, 0])
    await agent.end()

    await a.sql('begin')
    await a.sql('insert into notes values ($1, 11)', [tenants[0]])
    for (const range of ranges) range.holders = [A, B]
    pool.sendAssignments()
    await pool.until('the filter has all keys', () => filterFor(a.facts().local, B)?.keys.length === 1)
    await a.sql('insert into notes values ($1, 12)', [tenants[0]])
    expect(filterFor(a.facts().local, B)?.settled).toHaveLength(100)
    await a.sql('commit')
    await pool.settled()
    await a.sql(`update notes set body = 'later'`)
    await allHave(pool, await notesOf(a), [b])
  },
)

it("gives a third region the new owner's rows only after the old owner's, and lets no standby's delete through", async () => {
  await using pool = await startPool(server)
  const { a, b, c } = pool
  const [, moved] = pool.layOut([1])
  pool.sendAssignments()
  await pool.settled()
  await a.sql('insert into notes values (0, 1)')
  await allHave(pool, '0:1')
  // The apply worker for the old owner is blocked at this row.
  await c.sql('begin; select from notes for update')
  await a.sql(`update notes set body = 'a'; insert into notes values (1, 1, 'a')`)
  await pool.freeze([moved], B)
  pool.give([moved], B)
  pool.sendAssignments([B])
  const admin = await c.database.connect('postgres')
  const stream = steadyFrom(c.facts().local, B)?.name
  const waits = `select true from pg_stat_subscription join pg_stat_activity using (pid) where subname = $1 and wait_event = 'PgSleep'`
  // On PostgreSQL 15, the new owner first waits for that open transaction.
  if (server.programs.major >= 16)
    await pool.until('the stream from the new owner waits', () => value(admin, waits, [stream]))
  await c.sql('commit')
  await pool.settled([B])
  await b.sql(`update notes set body = body || 'b' where tenant = 1`)
  // The old owner replicates from the new one, although its region has not assigned that yet.
  await allHave(pool, '0:1a 1:1ab', [a, b])
  pool.sendAssignments()
  await allHave(pool, '0:1a 1:1ab')
  expect(a.count('copy-rows')).toBe(0)

  await admin.query('set session_replication_role = replica; delete from public.notes')
  const sent = await value<number>(admin, `select n::int from meridian.mark where term = ''`)
  await pool.until('its streams have passed the delete', () =>
    [a, b]
      .map((site) => site.facts().local)
      .every((local) => (markOf(local, steadyFrom(local, C)?.name)?.n ?? 0) > (sent ?? Infinity)),
  )
  expect([await notesOf(a), await notesOf(b)]).toEqual(['0:1a 1:1ab', '0:1a 1:1ab'])
})

it('lists exactly what a takeover of some tenants lost, although their stream has gone on, and with a move under way', async () => {
  await using pool = await startPool(server)
  const { a, b, c } = pool
  const [, loses, idle, moving] = pool.layOut([1, 2, 3])
  pool.sendAssignments()
  await pool.settled()
  const captures = await Promise.all(pool.sites.map(captureChanges))
  await a.sql('insert into notes select generate_series(0, 3), 1')
  await allHave(pool, '0:1 1:1 2:1 3:1')
  pool.link(A, B, false)
  await a.sql('insert into notes values (0, 2), (1, 2), (3, 2)')
  await a.sql('insert into notes values (1, 3)')
  await pool.freeze([moving], C)
  pool.give([loses, idle, moving], B)
  pool.sendAssignments([B])
  await pool.settled([B])
  await b.sql('insert into notes values (1, 4), (2, 4), (3, 4)')
  pool.link(A, B, true)
  await allHave(pool, '0:1 0:2 1:1 1:4 2:1 2:4 3:1 3:4', [b])
  const agent = await a.database.connect()
  const lsn = await value(agent, 'select pg_current_wal_lsn()')
  const passed = 'select confirmed_flush_lsn >= $2 from pg_replication_slots where slot_name = $1'
  await pool.until('the stream has confirmed the lost rows', () =>
    value(agent, passed, [steadyFrom(b.facts().local, A)?.name, lsn]),
  )
  const untouched = 'select xmin from notes where tenant = 2 and id = 1'
  const before = await a.sql(untouched)

  pool.sendAssignments()
  await pool.settled()
  await allHave(pool, await notesOf(b), [a, c])
  const listed = `select shard, concat(change ->> 'tenant', ':', change #>> '{new,id}') as note
    from meridian.lost left join json_array_elements(document::json -> 'changes') change on true order by 1, n`
  expect(await rows(agent, listed)).toEqual([
    { shard: '2.0', note: '1:2' },
    { shard: '2.0', note: '1:3' },
    { shard: '4.0', note: '3:2' },
  ])
  // A range that lost nothing is not copied again.
  expect(await a.sql(untouched)).toEqual(before)
  // Change data capture gets each write once, where it was made, and nothing of the new copies.
  expect(await Promise.all(captures.map((read) => read()))).toEqual([
    '0:1 1:1 2:1 3:1 0:2 1:2 3:2 1:3',
    '1:4 2:4 3:4',
    '',
  ])

  // A row that violates a NOT VALID constraint cannot be copied again, so its tenant keeps its old rows.
  for (const { database } of pool.sites)
    await (await database.connect()).query('alter table public.notes add check ((tenant, id) <> (3, 1)) not valid')
  await recopy(await c.database.connect(), { shard: c.facts().assignments[3].shard, differs: false })
  const refused = () => c.facts().local.copies.find(({ refusal }) => refusal)
  await pool.until('the tenant is set aside', refused)
  await b.sql('insert into notes values (4, 1)')
  await allHave(pool, await notesOf(b), [c])
  expect(refused()).toMatchObject({ state: 'sealed', refusal: { tenant: '3' } })
  await b.sql('delete from notes where (tenant, id) = (3, 1)')
  const sides = { db: await c.database.connect(), owner: await b.database.connect() }
  const { local } = c.facts()
  expect(await readmit({ ...sides, self: C, local, badRows: new Map() }, refusedCopies(local.copies))).toEqual(['3'])
  await allHave(pool, await notesOf(b))
})

it('keeps its standbys behind a forgotten transaction of another database, and names that with a remedy', async () => {
  await using pool = await startPool(server, 'bigint', '', { slotBytesMax: 20e6 })
  const { a, b, c } = pool
  const ranges = pool.layOut([])
  pool.sendAssignments()
  await pool.settled()
  await pool.until('the first copies have ended', () => slotsOf(pool).length === 6)
  const slots = slotsOf(pool)
  const other = await (await server.createDatabase('other')).session('postgres')
  await other.query('begin; create table forgotten ()')
  const pid = await value<number>(other, 'select pg_backend_pid()')
  for (const id of [1, 2, 3]) {
    await a.sql(`select pg_logical_emit_message(false, 'filler', repeat('x', 8000000))`)
    await a.sql(`insert into notes values (1, ${id})`)
    await pool.until('all slots are confirmed', () =>
      pool.sites
        .map((site) => site.facts().local)
        .every(({ lsn, slots: own }) =>
          own.every(({ confirmed, retainedBytes }) => lsn - (confirmed ?? 0) < 4e6 && retainedBytes > id * 8e6),
        ),
    )
  }
  await allHave(pool, '1:1 1:2 1:3')
  expect(slotsOf(pool)).toEqual(slots)
  // The agent's role may not see when the transaction began.
  await pool.until('its age is counted', () => (a.facts().local.writers[0]?.ageMs ?? 0) > 500)
  expect(a.facts().local.writers[0]).toMatchObject({ pid, database: 'other', isHere: false })

  // A standby that must copy again keeps its old rows meanwhile, and takes over with them.
  for (const site of [b, c])
    await recopy(await site.database.connect(), { shard: b.facts().assignments[0].shard, differs: false })
  const admin = await a.database.connect('postgres')
  const waiting = `select count(*) = 2 from pg_stat_activity where application_name = 'meridian peer' and query ~ 'running::xid'`
  await pool.until('both wait for the transaction', () => value(admin, waiting))
  await other.query(`prepare transaction 'it''s left'`)
  pool.give(ranges, B)
  pool.sendAssignments([B])
  await pool.until('it takes writes', () => b.positions()[0]?.role === 'serving')
  expect([await notesOf(b), await notesOf(c), c.facts().local.copies[0]?.state]).toEqual([
    '1:1 1:2 1:3',
    '1:1 1:2 1:3',
    'sealed',
  ])

  await pool.until('it is seen as prepared', () => b.facts().local.writers[0]?.gid)
  const { local } = b.facts()
  const advice = blockingWriter({ ...local, writers: local.writers.map((each) => ({ ...each, ageMs: 60_000 })) })
  await other.query(/`(.*)`/.exec(advice ?? '')?.[1] ?? expect.unreachable())
  pool.sendAssignments([C])
  await b.sql('insert into notes values (1, 4)')
  await allHave(pool, '1:1 1:2 1:3 1:4', [c])
})
