import { install, tablesFile } from '@meridian/postgres'
import { describe, expect, it } from 'vitest'
import { startNotes } from '../../support/postgres-notes.ts'
import { dropSlots, sharedServers } from '../../support/postgres-regions.ts'

const AS_REPLICA = 'set local session_replication_role = replica;'

describe('a copy that differs', () => {
  const servers = sharedServers(3)

  it('is noticed after a hole between two marks, and replaced when a person says so', async () => {
    await using regions = await startNotes(servers.slice(0, 2))
    const { us, eu } = regions
    await regions.until(
      'it is compared',
      async () => (await eu.sql(`select from meridian.proof, meridian.copy where document -> 'unproven' is null`))[0],
    )
    const [{ name }] = await us.sql(`select name from meridian.filter where settled::text <> '[]'`)
    await us.sql(`alter publication ${name} drop table notes; insert into notes values (1, 2)`)
    await regions.noted(eu, /the table notes lacks rows/)
    expect(eu.positions()).toMatchObject([{ installing: true }])
    expect(await regions.command(`postgres recopy ${eu.database.url()} --dry-run`)).toContain('shard 1.0')
    await regions.command(`postgres recopy ${eu.database.url()} --yes`)
    await regions.has(eu, [1, 2])
    await regions.settled()
  })

  it('because a second reader has consumed its slot takes over, and the skipped commits are listed', async () => {
    await using regions = await startNotes(servers.slice(0, 2))
    const { us, eu } = regions
    await regions.until('the steady stream has the copy', () => us.agent.status().streams === 1)
    // No mark is sent from here on, so none can show the holes.
    await us.stopAgent('planned')
    const consume = `select pg_replication_slot_advance(slot_name, pg_current_wal_flush_lsn())
      from pg_replication_slots where database = current_database() and slot_name !~ 'spare'`
    const insert = (id: number) => us.sql('insert into notes values (1, $1)', [id])
    const [{ name }] = await eu.sql('select name from meridian.stream')
    await regions.confirmed(us)
    await eu.stopAgent()
    const skip = async (...ids: number[]) => {
      await eu.sql(`alter subscription ${name} disable`)
      await regions.until('the slot is free', () => us.sql(consume), ['55006'])
      for (const id of ids) await insert(id)
      await us.sql(consume)
      await eu.sql(`alter subscription ${name} enable`)
    }
    await skip(2, 3)
    for (const id of [4, 5]) await insert(id)
    await regions.has(eu, [1, 4, 5])
    await skip(6)
    await insert(7)
    await regions.has(eu, [1, 4, 5, 7])
    regions.cutOff('us', true)
    await insert(8)
    await eu.startAgent()
    await us.startAgent()
    await regions.failOver('us')
    await regions.write(eu, 9, [])
    regions.cutOff('us', false)
    const lost = await regions.lost()
    expect(lost.map(({ document }) => document.changes.map((change) => change.new.id).join())).toEqual([
      '2',
      '3',
      '6',
      '8',
    ])
    await regions.has(us, [1, 4, 5, 7, 9])
    await regions.settled()
  })

  it('stops a transfer before any write waits', async () => {
    await using regions = await startNotes(servers.slice(0, 2), { agent: () => ({ limits: { idleMs: 1e6 } }) })
    const { us, eu } = regions
    const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'], shared: ['people'] })
    for (const site of regions.sites) {
      await site.sql(
        `create table people (id int primary key, name text); insert into people values (1, '${site.name}')`,
      )
      await install(await site.database.connect(), file, { keyType: 'bigint' })
    }
    const refusal = () => regions.command('range transfer shop/ --to eu').catch(String)
    expect(await refusal()).toContain('the shared table people has other values')
    await eu.sql(`update people set name = 'us'; ${AS_REPLICA} insert into notes values (1, 7, 'only here')`)
    expect(await refusal()).toContain("the table notes has rows that the owner's lacks")
    expect(us.count('freeze-fence')).toBe(0)

    // A new copy for another reason saves the row first.
    await dropSlots(us, `slot_name !~ 'spare'`)
    await regions.has(eu, [1])
    await regions.settled()
    expect(await regions.lost()).toMatchObject([{ document: { changes: [{ new: { id: '7', body: 'only here' } }] } }])
    await regions.command('range transfer shop/ --to eu')
  })

  it('after a rewrite by hand cannot take over, while VACUUM FULL changes nothing', async () => {
    // No comparison comes unasked, unless a copy is in doubt.
    await using regions = await startNotes(servers.slice(0, 2), { agent: () => ({ limits: { idleMs: 1e6 } }) })
    const { us, eu } = regions
    const copy = `select version, document #>> '{unproven,difference}' as difference from meridian.copy`
    await regions.until('the steady stream has the copy', () => us.agent.status().streams === 1)
    // Only a row from before the agent's last look tells VACUUM FULL from a rewrite.
    const old = `select from notes where xmin::text::bigint < pg_sequence_last_value('meridian.seen_before')`
    for (const site of [us, eu]) await regions.until('a look has seen the row', async () => (await site.sql(old))[0])
    const before = await eu.sql(copy)
    for (const site of [us, eu]) await site.sql('vacuum full notes')
    await regions.write(us, 2)
    expect(await eu.sql(copy)).toEqual(before)

    await us.sql(`alter table notes alter body type text using 'rewritten'`)
    await regions.write(us, 3)
    expect(await eu.sql(copy)).toMatchObject([{ difference: expect.stringContaining('the table notes') }])
    await regions.noted(eu, /the table notes has other values/)
    expect(eu.positions()).toMatchObject([{ installing: true }])
  })

  it('never comes of triggers that were switched off, of setval, or of a table that nobody has listed', async () => {
    const schema = `create table notes (tenant bigint, id serial, body text, primary key (tenant, id));
      alter sequence notes_id_seq increment 16`
    await using regions = await startNotes(servers.slice(0, 2), { schema })
    const { us, eu } = regions
    await regions.noted(eu, /the sequence notes_id_seq has the same offset as in the database of us/)
    await eu.sql(`select setval('notes_id_seq', 2)`)
    const offsets = 'select from meridian.course where remainder = 2'
    await regions.until('the offset is accepted', async () => (await eu.sql(offsets))[0])
    await regions.until('the other has seen it', () => us.agent.status().notes.length === 0)
    // The next value of eu, drawn before any agent can act.
    expect(await us.sql(`select setval('notes_id_seq', 2)::int, nextval('notes_id_seq')::int`)).toMatchObject([
      { nextval: 18 },
    ])
    const next = async (site: typeof us) =>
      Number((await site.sql(`select meridian.next_of('notes_id_seq') as n`))[0]?.['n'])
    await regions.until('both have gone on', async () => (await next(us)) % 16 === 1 && (await next(eu)) > 18)
    expect([await next(us), await next(eu)]).toEqual([65, 66])

    await us.sql('create table forgotten (tenant bigint)')
    expect(await regions.command('range transfer shop/ --to eu').catch(String)).toMatch(
      /would stay behind in forgotten, .*meridian postgres install/,
    )

    regions.cutOff('us', true)
    await us.sql(`update notes set body = 'lost'`)
    await regions.failOver('us')
    await regions.until('the write', () => eu.sql(`update notes set body = 'acknowledged'`))
    // This load keeps the agent from the triggers.
    const load = await eu.database.session('meridian')
    // On PostgreSQL 15 the agent is a superuser, and so has installed the guard, which would keep them on.
    await load.query(`set meridian.ddl = 'on'`)
    await load.query('alter table notes disable trigger user; commit; begin; lock table notes in row exclusive mode')
    regions.cutOff('us', false)
    await regions.noted(eu, /meridian: the table notes has lost the triggers/)
    await load.query('alter table notes enable trigger user; commit')
    expect(await regions.lost()).toMatchObject([{ document: { changes: [{ new: { body: 'lost' } }] } }])
    await regions.settled()
    const [{ lsn }] = await us.sql('select pg_current_wal_lsn() as lsn')
    const passed =
      'select from pg_stat_subscription where latest_end_lsn >= $1 and subname in (select name from meridian.stream)'
    await regions.until('the stream has passed the lost write', async () => (await eu.sql(passed, [lsn]))[0])
    expect(await eu.sql('select body from notes')).toEqual([{ body: 'acknowledged' }])
  })

  it('because it is ahead of the new owner is saved, until the old owner has the exact list', async () => {
    await using regions = await startNotes(servers)
    const [us, eu, ap] = regions.sites
    regions.cutStreams('eu', true)
    await regions.write(us, 2, [ap])
    await ap.stopAgent()
    regions.cutOff('us', true)
    regions.cutStreams('eu', false)
    await regions.failOver('us', 'eu')
    await regions.write(eu, 3, [])
    await ap.startAgent()
    await regions.has(ap, [1, 3])
    expect(await ap.sql(`select document::json #>> '{changes,0,new,id}' as id from meridian.lost`)).toEqual([
      { id: '2' },
    ])
    regions.cutOff('us', false)
    expect(await regions.lost()).toMatchObject([{ document: { changes: [{ operation: 'insert', new: { id: '2' } }] } }])
    expect(await ap.sql('select from meridian.lost')).toEqual([])
  })
})
