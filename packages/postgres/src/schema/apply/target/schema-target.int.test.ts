import type { Order } from '@meridian/agent'
import { silentLogger, systemClock } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import { digestOf, makeVersion, NO_VERSION, nodeId, Versions } from '@meridian/topology'
import type { Version } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { value, withDatabase } from '../../../db/connection.ts'
import { tablesFile } from '../../../db/tables-file.ts'
import { install } from '../../../setup/install/install.ts'
import { uninstall } from '../../../setup/install/uninstall.ts'
import { AGENT_LIMITS } from '../../../streams/plan/step.ts'
import { Session } from '../../../streams/session.ts'
import { publish } from '../../../streams/steps/publications.ts'
import { startPostgres } from '../../../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../../../testing/index.ts'
import { tableDigests } from '../../drift.ts'
import type { PlannedStep, SqlStep } from '../planned-version.ts'
import { SchemaTarget } from './schema-target.ts'

// Tests how an agent applies schema versions to one real database. The plans bypass the planner, because the agent must be
// safe whatever a plan says. The gate is the commit that makes a version active, and streams are logical replication.

let server: PostgresServer
beforeAll(async () => void (server = await startPostgres()))
afterAll(() => server[Symbol.asyncDispose]())

const SCHEMA = `create table notes (tenant bigint, id int, body text, primary key (tenant, id));
  create table logs (tenant bigint, id int, primary key (tenant, id)); alter table logs replica identity full;
  insert into notes values (1, 1, 'a'), (1, 2, 'a')`
const NOTES = { schema: 'public', name: 'notes' }
const TAGS = { schema: 'public', name: 'tags' }
const never = new AbortController().signal

const sqlStep = (sql: string, more: Partial<SqlStep> = {}): SqlStep => ({
  sql: [sql],
  transactional: true,
  freeze: false,
  tables: [NOTES],
  creates: [],
  drops: [],
  ...more,
})
const step = (sql: string, undo?: string, more: Partial<PlannedStep> = {}): PlannedStep => ({
  ...sqlStep(sql),
  stage: 'expand',
  source: 'V2.sql:1',
  undo: undo === undefined ? [] : [sqlStep(undo)],
  ...more,
})
function indexStep(kind: string): PlannedStep {
  const index = { schema: 'public', name: 'bodies' }
  const undo = [
    sqlStep('drop index concurrently bodies', { transactional: false, index: { ...index, action: 'drop' } }),
  ]
  const more = { transactional: false, index: { ...index, action: 'create' }, undo } as const
  return step(`create ${kind} concurrently bodies on notes (tenant, body)`, undefined, more)
}
const ADD_COLUMN = step(`alter table notes add extra json default '{}'`, 'alter table notes drop extra')
const addTable = (columns: string): PlannedStep =>
  step(`create table tags (${columns})`, 'drop table tags', {
    tables: [TAGS],
    creates: [{ ...TAGS, column: 'tenant' }],
  })

const texts = new Map<string, Buffer>()
const versions = new Versions(({ digests }) => Promise.resolve({ texts: digests.flatMap((id) => texts.get(id) ?? []) }))
function versionOf(parent: Version, steps: PlannedStep[], baseline?: string): Version {
  const label = String(parent.number + 1)
  const plan = JSON.stringify({ label, description: '', files: [], steps, baseline })
  const made = makeVersion({ subject: 'schema/shop', parent, label, texts: { plan } })
  for (const text of made.texts) texts.set(digestOf(text), text)
  return made.version
}
const BASELINE = versionOf(NO_VERSION, [], 'yes')

let databases = 0
async function start({ schema = SCHEMA, peer = undefined as TestDatabase | undefined } = {}) {
  const database = await server.createDatabase(`shop_${++databases}`, schema)
  const admin = await database.connect()
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes', 'logs'] })
  await install(admin, tables, { keyType: 'bigint', adopt: true })
  await publish(admin, 'meridian_all')
  const over = new AbortController()
  const session = await Session.open(database.address(), nodeId('b'), over.signal)
  session.watch(systemClock, over.signal).catch(() => {})
  const peers = new Map(peer ? [[nodeId('a'), peer.address()]] : [])
  const config = { nodeId: nodeId('b'), database: database.address(), peers, clock: systemClock, log: silentLogger }
  const changed = async () => void (await session.observe())
  const target = new SchemaTarget({ config, limits: { ...AGENT_LIMITS, idleMs: 1 }, session, changed })
  const order = (stage: Order['stage'], version: Version, active: Version, hints = {}) =>
    ({
      subject: 'schema/shop',
      stage,
      version,
      active,
      versions,
      hints,
      running: true,
      progress: () => {},
    }) as unknown as Order
  const app = await database.session()
  return {
    database,
    admin,
    app,
    target,
    check: (version: Version, active = BASELINE, hints = {}) =>
      target.check(order('check', version, active, hints), never),
    expand: (version: Version, signal = never) => target.reach(order('expand', version, BASELINE), signal),
    revert: () => target.reach(order('revert', BASELINE, BASELINE), never),
    finish: (version: Version) => target.reach(order('contract', version, version), never),
    observe: () => target.observe('schema/shop', never),
    published: () => value(admin, `select attnames::text from pg_publication_tables where tablename = 'notes'`),
    index: () => value(admin, `select indisvalid from pg_index where indexrelid = to_regclass('public.bodies')`),
    [Symbol.dispose]: () => over.abort(),
  }
}

describe('a database', () => {
  it('hides what is new until the gate, takes it back without a trace, and never after the gate', async () => {
    using shop = await start()
    await shop.finish(BASELINE)
    const before = await shop.observe()
    const tags = addTable('tenant bigint, id bigserial, primary key (tenant, id)')
    const next = versionOf(BASELINE, [ADD_COLUMN, tags, indexStep('index')])
    await shop.check(next)
    expect(await shop.observe()).toMatchObject(before)
    await shop.expand(next)
    expect([(await shop.observe()).has, await shop.published()]).toEqual([next, '{tenant,id,body}'])
    await shop.app.query(`insert into notes values (1, 3); update notes set body = 'b'`)
    for (const early of [`update notes set extra = '[]'`, 'insert into tags values (1)'])
      await expect(shop.app.query(early)).rejects.toThrow('SCHEMA_NOT_ACTIVE')

    await shop.revert()
    expect(await shop.observe()).toEqual(before)
    expect(await value(shop.admin, `select to_regclass('public.tags')`)).toBeUndefined()

    await shop.finish(next)
    expect(await shop.published()).toBe('{tenant,id,body,extra}')
    await shop.app.query(`update notes set extra = '[]'; insert into tags values (1), (1)`)
    expect(await value(shop.app, 'select array_agg(id::int) from tags')).toEqual([32, 48])
    await expect(shop.app.query('truncate tags')).rejects.toThrow('TRUNCATE is not allowed')
    await expect(shop.revert()).rejects.toThrow('version 2 has passed a gate')
    await uninstall(shop.admin)
  })

  it('refuses steps that would harm the streams, and changes nothing', async () => {
    using shop = await start()
    await shop.finish(BASELINE)
    const before = await shop.observe()
    for (const [steps, message] of [
      [[step('alter table notes drop body')], 'column body only in a freeze'],
      [[step('alter table notes rename to memos')], 'only in a freeze'],
      [[step('alter table notes drop constraint notes_pkey')], 'replica identity'],
      [[step('alter table notes add since timestamptz default now()')], 'other values of since'],
      [[step('alter table notes add n serial')], 'other values of n'],
      [[step('alter table logs add n int')], 'REPLICA IDENTITY FULL'],
      [[step('alter table notes add check (id > 1)')], 'V2.sql:1: check constraint'],
      [[step('alter table nothing add n int')], 'does not exist'],
      [[ADD_COLUMN, indexStep('unique index')], 'could not create unique index'],
    ] as const) {
      const next = versionOf(BASELINE, [...steps])
      // A busy machine may end the trial early.
      await shop.check(next).catch((error: Error) => expect(error.message).toContain(message))
      await expect(shop.expand(next)).rejects.toThrow(message)
      expect(await shop.index()).toBeUndefined()
      await shop.revert()
      expect(await shop.observe()).toEqual(before)
    }
    for (const [steps, message] of [
      [[addTable('tenant bigint not null, id serial primary key')], 'Add to the migration: create unique index'],
      [[ADD_COLUMN, step(`alter table notes alter extra set default '[]'`)], 'Give the default in ADD COLUMN'],
    ] as const) {
      await expect(shop.expand(versionOf(BASELINE, [...steps]))).rejects.toThrow(message)
      await shop.revert()
    }
    expect(await shop.observe()).toEqual(before)
  })

  it('tries steps together that need each other, and others in spite of a lock', async () => {
    using shop = await start()
    await shop.finish(BASELINE)
    const tags = addTable('tenant bigint, id int, primary key (tenant, id)')
    const onTags = (sql: string) => step(sql, undefined, { tables: [TAGS] })
    const refers = step('alter table notes add foreign key (tenant, id) references tags not valid')
    await shop.check(versionOf(BASELINE, [tags, ADD_COLUMN, onTags('alter table tags add a int'), refers]))
    await shop.app.query('begin; lock notes in access share mode')
    const wrong = versionOf(BASELINE, [ADD_COLUMN, onTags('alter table tags add a int')])
    // A busy machine may end a trial early.
    await waitFor('it is refused', () =>
      shop.check(wrong).catch((error: Error) => error.message.includes('does not exist')),
    )
  })

  it('keeps what IF NOT EXISTS has found when it takes a version back', async () => {
    using shop = await start({ schema: `${SCHEMA}; create table tags (tenant int)` })
    await shop.finish(BASELINE)
    await shop.expand(versionOf(BASELINE, [{ ...addTable(''), sql: ['create table if not exists tags ()'] }]))
    await shop.revert()
    await shop.app.query('insert into tags values (1)')
  })

  it('builds an index again that was interrupted', async () => {
    using shop = await start()
    await shop.finish(BASELINE)
    const holder = await shop.database.session()
    await holder.query(`begin; insert into notes values (1, 9)`)
    const next = versionOf(BASELINE, [indexStep('index'), ADD_COLUMN])
    const stop = new AbortController()
    const stopped = shop.expand(next, stop.signal).catch(() => 'stopped')
    await waitFor('the index is begun', async () => (await shop.index()) === false)
    await waitFor('it names the wait', () => /runs V2.sql:1, and waits for process \d+/.test(shop.target.note ?? ''))
    stop.abort()
    expect(await stopped).toBe('stopped')
    // The backend has not noticed that its client is gone, and would finish the index.
    const superuser = await shop.database.connect('postgres')
    await superuser.query(`select pg_terminate_backend(pid, 60000) from pg_stat_progress_create_index`)
    await holder.query('rollback')
    expect(await shop.index()).toBe(false)
    await shop.expand(next)
    expect([await shop.index(), (await shop.observe()).has]).toEqual([true, next])
  })

  it('lets writes pass a step that waits for a lock', async () => {
    using shop = await start()
    await shop.finish(BASELINE)
    const [holder, superuser] = [await shop.database.session(), await shop.database.connect('postgres')]
    await holder.query('begin; lock notes in access share mode')
    await superuser.query(`alter database ${shop.database.name} set meridian.lock_wait_ms = 500`)
    const next = versionOf(BASELINE, [ADD_COLUMN])
    const failed = shop.expand(next).catch((error: Error) => error.message)
    await shop.app.query('insert into notes values (1, 3)')
    expect(await failed).toMatch(/process \d+ holds a lock on notes/)
    await holder.query('rollback')
    await superuser.query(`alter database ${shop.database.name} reset meridian.lock_wait_ms`)
    await shop.expand(next)
    expect((await shop.observe()).has).toEqual(next)
  })

  it('finds drift, and a later baseline accepts it', async () => {
    using other = await start()
    using shop = await start({ peer: other.database })
    await Promise.all([shop.finish(BASELINE), other.finish(BASELINE)])
    await shop.admin.query('create index on public.notes (body)')
    expect((await shop.observe()).details).toMatchObject({ drift: 'notes' })
    await expect(shop.check(versionOf(BASELINE, [ADD_COLUMN]))).rejects.toThrow('changed by hand')
    const again = versionOf(BASELINE, [], 'yes')
    await expect(shop.check(again)).rejects.toThrow('not the same as in a: notes')
    // The agent compares with its peers unless `schema run` has found these very tables everywhere, or records nothing.
    const digestIn = async ({ observe }: typeof shop) => (await observe()).details?.['tables']
    const foundInOther = { run: 'true', tables: await digestIn(other) }
    await expect(shop.check(again, BASELINE, foundInOther)).rejects.toThrow('not the same as in a: notes')
    await shop.check(again, BASELINE, { run: 'true', tables: await digestIn(shop) })
    await shop.check(again, BASELINE, { run: 'hold' })
    const withSteps = versionOf(BASELINE, [ADD_COLUMN])
    await expect(shop.check(withSteps, BASELINE, { run: 'hold' })).rejects.toThrow('changed by hand')
    await other.admin.query('create index on public.notes (body)')
    await shop.check(again)
    await shop.finish(again)
    expect((await shop.observe()).details).not.toHaveProperty('drift')
  })

  it('reads and prints times in UTC, and sees no drift in what was recorded in its own zone', async () => {
    using shop = await start({ schema: `${SCHEMA}; alter table notes add since timestamptz default '2020-01-01Z'` })
    await shop.admin.query(`alter database ${shop.database.name} set timezone = 'America/New_York'`)
    await shop.finish(BASELINE)
    const recorded = await withDatabase(shop.database.address(), tableDigests, { plain: true })
    expect(recorded).not.toEqual(await tableDigests(shop.admin))
    await shop.admin.query('update meridian.schema set tables = $1', [JSON.stringify(recorded)])
    const next = versionOf(BASELINE, [step(`alter table notes add due timestamptz default '2030-01-01'`)])
    await shop.check(next)
    await shop.finish(next)
    expect(await value(shop.app, 'select due from notes')).toEqual(new Date('2030-01-01T00:00Z'))
  })

  it('gives its offset to each sequence that a version brings into use, and moves no other', async () => {
    const own = (first: number): string =>
      `${SCHEMA}; create sequence spare; delete from notes;
       alter table notes add n int generated always as identity (start ${first} increment 16)`
    using other = await start({ schema: own(1) })
    using shop = await start({ schema: own(2), peer: other.database })
    await other.app.query('insert into notes values (1, 1)')
    const next = versionOf(BASELINE, [
      addTable('tenant bigint primary key, id int generated always as identity (increment 16)'),
      step('create sequence alone; create sequence pooled increment 50'),
      step(`alter table notes alter id set default nextval('spare')`, undefined, { stage: 'contract' }),
    ])
    await other.finish(next)
    await shop.finish(next)
    const generated = `select array_agg(nextval(name)::int) from unnest('{notes_n_seq,tags_id_seq,alone,spare,pooled}'::text[]) name`
    expect(await value(other.app, generated)).toEqual([17, 32, 32, 32, 1632])
    expect(await value(shop.app, generated)).toEqual([2, 33, 33, 33, 1683])
    await shop.app.query(`select setval('spare', 64)`)
    await expect(shop.finish(next)).rejects.toThrow('"spare" has the offset 0 in a too')
  })

  it('that is new takes the version of another with the same tables, without its steps', async () => {
    using other = await start()
    const next = versionOf(BASELINE, [
      step('alter table notes drop body', undefined, { stage: 'contract', freeze: true }),
    ])
    await other.finish(next)
    using shop = await start({ schema: `${SCHEMA}; alter table notes drop body`, peer: other.database })
    await shop.finish(next)
    expect(await shop.observe()).toEqual(await other.observe())
    expect(await value(shop.admin, 'select freezes from meridian.schema')).toBe(1)
  })

  it('gives up a change that is longer than a pause, and ends the pause', async () => {
    using shop = await start()
    await (
      await shop.database.connect('postgres')
    ).query(`alter database ${shop.database.name} set meridian.pause_ms = 300`)
    const slow = step('select pg_sleep(60)', undefined, { stage: 'contract', freeze: true })
    await expect(shop.finish(versionOf(BASELINE, [slow]))).rejects.toThrow('takes longer than')
    expect(await value(shop.admin, `select pg_sequence_last_value('meridian.paused_until')`)).toBe('0')
  })
})
