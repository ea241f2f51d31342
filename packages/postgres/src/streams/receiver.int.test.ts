import { keyBytes, keyOfBytes } from '@meridian/topology'
import type { Client } from 'pg'
import { afterAll, beforeAll, expect, it } from 'vitest'
import {
  FORMER,
  LAST,
  NOW_MS,
  OTHER,
  OWNER,
  RECEIVER_CASES,
  SELF,
  STEADY,
  TEMPORARY,
} from '../../test/receiver-cases.ts'
import type { Outcome, ReceiverCase } from '../../test/receiver-cases.ts'
import { Database } from '../../test/sim/database.ts'
import { atSignal } from '../../test/sim/receiver.ts'
import { rows, value } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { idOfStream } from '../stored/names.ts'
import { AGENT_WAIT_MS } from '../stored/sql/receiver-sql.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'

// Tests the receiver: the trigger with which a subscriber applies marks, the heartbeat rows that announce changes of
// ownership.

const STEP_MS = 500
/** Time passes only when the receiver sleeps. */
const FAKE_CLOCK = `
  create or replace function meridian.now_ms() returns bigint language sql return current_setting('test.now')::bigint;
  create schema fake;
  create function fake.pg_sleep(float8) returns text language sql
    return set_config('test.now', (meridian.now_ms() + ${STEP_MS})::text, true);
  set search_path = fake, pg_catalog`

let server: PostgresServer
let db: Client

beforeAll(async () => {
  server = await startPostgres()
  const database = await server.createDatabase('shop', 'create table notes (tenant text primary key)')
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
  await install(await database.connect(), file, { keyType: 'text' })
  db = await database.connect('postgres')
  await db.query(`update meridian.agent set node = '${SELF}'; ${FAKE_CLOCK}`)
})
afterAll(() => server[Symbol.asyncDispose]())

const streamsOf = ({ streams = {} }: ReceiverCase, timeline: string) =>
  [STEADY, TEMPORARY, OTHER].map((name) => {
    const { isStopped = false, isPromoted = false, isCompared = false, ...mark } = streams[name] ?? {}
    const [source, kind] = [name === OTHER ? FORMER : OWNER, name === TEMPORARY ? 'temporary' : 'steady']
    const stream = { name, source, kind, tables: 't', timeline: isPromoted ? 'earlier' : timeline }
    return { stream, isStopped, isCompared, last: { ...LAST, ...mark } }
  })
const nextMark = ({ mark }: ReceiverCase) => ({ ...LAST, n: LAST.n + 1, lsn: 100, ...mark })

const UNUSED = { shard: '', generation: 0, epoch: 0, ended: false, columns: '', level: 0, freezes: 0 }
const markRow = ({ wallMs, priorBoot, ...mark }: typeof LAST, stream = '') => ({
  ...UNUSED,
  ...mark,
  term: stream && idOfStream(stream),
  wall_ms: wallMs,
  prior_boot: priorBoot,
})

/** Runs a case with this session in place of the apply worker. Everything is rolled back, so no real worker starts. */
async function inPostgres(given: ReceiverCase): Promise<Outcome> {
  const { on = STEADY, news } = given
  await db.query(`begin; set local test.now = ${NOW_MS}; set local meridian.stream = '${on}'`)
  try {
    for (const { stream, isStopped, isCompared, last } of streamsOf(
      given,
      await value(db, 'select meridian.timeline()'),
    )) {
      const { name } = stream
      await db.query(`create subscription ${name} connection 'dbname=shop' publication none with (connect = false)`)
      if (!isStopped) await db.query(`alter subscription ${name} enable`)
      await db.query('insert into meridian.stream values ($1, $2)', [name, stream])
      await db.query('insert into meridian.mark select * from jsonb_populate_record(null::meridian.mark, $1)', [
        markRow(last, name),
      ])
      if (isCompared)
        await db.query(`insert into meridian.proof (id, compared) values ($1, 'version ' || pg_backend_pid())`, [
          idOfStream(name),
        ])
    }
    for (const { start, end, ...copy } of given.copies)
      await db.query('select meridian.put_copy($1, $2, $3, meridian.next_version())', [
        keyBytes(start),
        keyBytes(end),
        copy,
      ])

    const hex = (key) => Buffer.from(keyBytes(key)).toString('hex')
    const items = news?.items.map((item) => ({ ...item, start: hex(item.start), end: hex(item.end) }))
    await db.query('set local session_replication_role = replica; savepoint mark')
    let waits: Outcome['waits']
    try {
      await db.query('insert into meridian.signal values ($1, $2)', [
        markRow(nextMark(given)),
        news && { ...news, items },
      ])
      waits = (await value(db, `select meridian.now_ms() > ${NOW_MS}`)) ? 'a while' : 'no'
    } catch (error) {
      expect(String(error)).toContain('has listed its lost transactions')
      await db.query('rollback to mark')
      waits = 'for the list'
    }
    const copies = await rows(db, `select * from meridian.copies_in('', '') where document is not null order by 1`)
    const [stream] = await rows(
      db,
      `select n::int, not subenabled as "isStopped", has_hole is true as "hasHole"
       from pg_subscription, meridian.mark left join meridian.proof on id = term where subname = $1 and term = $2`,
      [on, idOfStream(on)],
    )
    const withKeys = (row) => ({ start: keyOfBytes(row.start_key), end: keyOfBytes(row.end_key), ...row.document })
    return { waits, copies: copies.map(withKeys), ...stream }
  } finally {
    await db.query('rollback')
  }
}

function inSimulation(given: ReceiverCase): Outcome {
  const { on = STEADY, news } = given
  const twin = new Database(SELF, 18, { nowMs: NOW_MS })
  for (const { stream, isStopped, isCompared, last } of streamsOf(given, twin.observe().timeline)) {
    const mark = { ...twin.disk.mark, ...last, id: idOfStream(stream.name), compared: isCompared ? '1' : null }
    twin.disk.subscriptions.set(stream.name, { stream, enabled: !isStopped, isCopied: true, mark })
  }
  twin.workers.set(on, { pid: 1 })
  twin.put(given.copies)
  const subscription = twin.disk.subscriptions.get(on)
  const isDone = () =>
    atSignal({ db: twin, subscription, flaw: undefined }, { ...twin.disk.mark, ...nextMark(given) }, news)
  let waitedMs = 0
  for (; waitedMs < AGENT_WAIT_MS && !isDone(); waitedMs += STEP_MS) twin.clock.nowMs += STEP_MS
  return {
    waits: waitedMs === 0 ? 'no' : waitedMs < AGENT_WAIT_MS ? 'a while' : 'for the list',
    copies: twin.copies,
    n: subscription.mark.n,
    isStopped: !subscription.enabled,
    hasHole: subscription.mark.hasHole === true,
  }
}

it.each(Object.entries(RECEIVER_CASES))('%s', async (_, given) => {
  const real = await inPostgres(given)
  const { copies: changed, ...stream } = given.outcome
  expect(real).toMatchObject({ waits: 'no', n: 10, isStopped: false, hasHole: false, ...stream })
  if (changed === undefined) expect(real.copies).toEqual(given.copies)
  else expect(real.copies.map((copy) => ({ unproven: undefined, ...copy }))).toMatchObject(changed)
  expect(inSimulation(given)).toEqual(real)
})
