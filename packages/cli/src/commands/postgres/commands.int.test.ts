import { execFile } from 'node:child_process'
import { EventEmitter } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { CLAIMS_ON, closeShard, findPostgres, openShard, switchClaims, value } from '@meridian/postgres'
import type { Finding } from '@meridian/postgres'
import { startPostgres, TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer, TestDatabase } from '@meridian/postgres/testing'
import { tempDir, waitFor } from '@meridian/testkit'
import type { TempDir } from '@meridian/testkit'
import { EVERY_KEY, parseShardId, token } from '@meridian/topology'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { createProgram } from '../../program/program.ts'
import { runProgram } from '../../program/run-program.ts'
import { addPostgresCommands } from './commands.ts'

let server: PostgresServer
let folder: TempDir
beforeAll(async () => {
  ;[server, folder] = await Promise.all([
    startPostgres({ settings: { shared_preload_libraries: 'pg_stat_statements' } }),
    tempDir(),
  ])
})
afterAll(() => Promise.all([server, folder].map((each) => each[Symbol.asyncDispose]())))

const signals = new EventEmitter()
async function postgres(...args: string[]): Promise<{ exit: number; stdout: string; stderr: string }> {
  const streams = { stdout: '', stderr: '' }
  const sink = (name: keyof typeof streams) => ({
    write: (chunk: string | Uint8Array) => (streams[name] += String(chunk)),
  })
  const write = { stdout: sink('stdout'), stderr: sink('stderr') }
  const program = createProgram({ version: '1.2.3', env: {}, signals, write })
  addPostgresCommands(program)
  return { exit: await runProgram(program, ['postgres', ...args]), ...streams }
}

async function tables(text: string): Promise<string[]> {
  const file = join(folder.path, 'tables.yaml')
  await writeFile(file, text)
  return ['--tables', file]
}

async function run(program: string, database: TestDatabase, ...args: string[]): Promise<string> {
  const env = { PGPASSWORD: TEST_PASSWORD, PGHOST: '127.0.0.1', PGPORT: `${server.port}`, PGUSER: 'meridian' }
  return (await promisify(execFile)(join(findPostgres()[0].bin, program), [...args, database.name], { env })).stdout
}
const schemaOf = async (database: TestDatabase): Promise<string> =>
  (await run('pg_dump', database, '--schema-only')).replaceAll(/^\\(un)?restrict .*/gm, '')

it("adopts pgbench's tables by branch under writes, and leaves again without a failed write or a trace", async () => {
  const [first, second] = [await server.createDatabase('first'), await server.createDatabase('second')]
  await run('pgbench', first, '--initialize', '--init-steps=dtp')
  await run('pgbench', second, '--initialize', '--init-steps=dtp')
  const [app, agent] = [await first.session(), await first.connect()]
  await app.query(
    `insert into pgbench_branches values (1, 0); insert into pgbench_accounts values (1, 1, 0), (2, 1, 0)`,
  )
  const names = ['accounts', 'branches', 'tellers', 'history'].map((name) => `pgbench_${name}`)
  const args = [first.url(), second.url(), ...(await tables(`keyspace: bank\ncolumn: bid\ntables: [${names.join()}]`))]

  const refused = await postgres('install', ...args)
  expect(refused.exit).toBe(6)
  expect(refused.stdout).toMatch(
    /refused {2}each of these \d: bid is not in its replica identity.*\n +pgbench_accounts, /,
  )
  const report: { databases: { findings: Finding[] }[] } = JSON.parse(
    (await postgres('check', ...args, '--json')).stdout,
  )
  for (const [at, database] of [first, second].entries()) {
    const owner = await database.connect()
    for (const { severity, fix } of report.databases[at]?.findings ?? [])
      for (const statement of severity === 'refused' ? fix : []) await owner.query(statement)
  }
  expect(await postgres('check', ...args)).toMatchObject({ exit: 0 })
  const before = await schemaOf(first)
  expect((await postgres('install', ...args, '--dry-run')).stdout).toContain('create constraint trigger')
  expect(await value(agent, `select to_regnamespace('meridian')`)).toBeUndefined()

  // It holds up the last table, while the others have their fence and take writes.
  const slow = await first.session()
  await slow.query('begin; insert into pgbench_history (bid, delta) values (1, 0)')
  const stop = new AbortController()
  let written = 0
  const writing = Promise.all(
    ['read committed', 'repeatable read'].map(async (level, at) => {
      const session = await first.session()
      while (!stop.signal.aborted) {
        await session.query(
          `begin isolation level ${level}; update pgbench_accounts set abalance = abalance + 1 where aid = ${at + 1}`,
        )
        await session.query('insert into pgbench_history (bid, delta) values (1, 1); commit; select pg_sleep(0.01)')
        written += 1
      }
    }),
  )
  const moreWrites = (from = written): Promise<unknown> =>
    Promise.race([writing, waitFor('writes go on', () => written > from + 4)])
  const blocked = await postgres('install', ...args, '--lock-timeout', '300ms')
  expect(blocked.stderr).toMatch(/cannot fence pgbench_\w+: .* holds a lock/)
  await slow.query('commit')
  expect(await postgres('install', ...args)).toMatchObject({ exit: 0 })
  await moreWrites()
  await expect((await second.session()).query('insert into pgbench_branches values (2, 0)')).rejects.toThrow(
    'NOT_LEADER',
  )
  await openShard(agent, { id: parseShardId('1.0'), range: EVERY_KEY, token: token(1, 1) }, () => 3_600_000)
  await moreWrites()
  expect((await postgres('verify', first.url(), second.url())).stdout).toContain('No shard was compared')
  expect((await postgres('uninstall', first.url())).stderr).toContain('confirm with --yes')
  // An uninstall that stops halfway needs no lease any more.
  await slow.query('begin; insert into pgbench_history (bid, delta) values (1, 0)')
  expect((await postgres('uninstall', first.url(), '--yes', '--lock-timeout', '300ms')).stderr).toContain(
    'holds a lock',
  )
  await closeShard(agent, parseShardId('1.0'))
  await moreWrites()
  await slow.query('commit')
  expect(await postgres('uninstall', first.url(), '--yes')).toMatchObject({ exit: 0 })
  await moreWrites()
  stop.abort()
  await writing
  expect(await value(app, 'select sum(abalance) from pgbench_accounts')).toBe(String(written))
  expect(await schemaOf(first)).toBe(before)
})

it("keeps the fence over rows of another owner, and never drops a user's table", async () => {
  const database = await server.createDatabase('leaving', 'create table t (tenant uuid primary key)')
  const args = [database.url(), ...(await tables('keyspace: k\ncolumn: tenant\ntables: [t]'))]
  expect((await postgres('install', ...args)).stdout).toContain('takes writes once it owns a range')
  const agent = await database.connect()
  await agent.query(
    'set session_replication_role = replica; insert into public.t values (gen_random_uuid()); create table meridian.mine ()',
  )
  expect((await postgres('uninstall', database.url(), '--yes')).stderr).toContain('which this database does not own')
  expect((await postgres('uninstall', database.url(), '--yes', '--force')).stderr).toContain('meridian.mine')
  await agent.query('drop table meridian.mine')
  expect(await postgres('uninstall', database.url(), '--yes')).toMatchObject({ exit: 0 })
  expect((await postgres('uninstall', database.url())).stdout).toContain('has no fence')
})

it('shows no password, and says where one belongs', async () => {
  const file = join(folder.path, 'wrong')
  await writeFile(file, 's3cret\n')
  const at = `127.0.0.1:${server.port}/postgres`
  for (const url of [
    `postgres://app:s3cret@${at}`,
    `postgres://app@${at}?password=s3cret`,
    `postgres://app@${at}?password_file=${file}`,
  ]) {
    const { exit, stdout, stderr } = await postgres('check', url, '--json', '--debug')
    expect(exit).not.toBe(0)
    expect(stderr).toContain('?password_file=')
    expect(stdout + stderr).not.toContain('s3cret')
  }
})

it.each(['postgres', 'meridian'] as const)(
  "inspect lists none of Meridian's own statements, after commands as %s",
  async (role) => {
    const database = await server.createDatabase(
      `idle_${role}`,
      `create table teams (id serial primary key);
     create table checks (id serial primary key, team_id int not null references teams, name text unique);
     create table flips (id serial primary key, check_id int not null references checks);
     insert into teams default values`,
    )
    const admin = await database.session('postgres')
    await admin.query('create extension pg_stat_statements; select pg_stat_statements_reset()')
    const file = join(folder.path, `${role}.yaml`)
    const inspect = async (as: 'postgres' | 'meridian') =>
      JSON.parse(
        (await postgres('inspect', database.url(as), '--tenant', 'teams', '--out', file, '--force', '--json')).stdout,
      )
    const listed = async () =>
      Object.values((await inspect('postgres')).statements)
        .flat()
        .filter((each) => each?.text)
    await inspect(role)
    for (const command of [['check'], ['adopt', '--dry-run'], ['adopt', '--yes'], ['check']]) {
      const { stdout } = await postgres(...command, database.url(role), '--tables', file)
      expect(stdout).toMatch(/refused|fence/)
      expect(await listed(), command.join(' ')).toEqual([])
    }
    expect(await value(admin, 'select complete from meridian.installation')).toBe(true)
    await admin.query('select from checks for update')
    expect(await listed()).toMatchObject([{ text: 'select from checks for update' }])
  },
  120_000,
)

it('inspect takes the bare name of a database, and other commands say how to write it', async () => {
  await server.createDatabase('bare', 'create table teams (id serial primary key)')
  onTestFinished(() => void vi.unstubAllEnvs())
  const env = { PGHOST: '127.0.0.1', PGPORT: `${server.port}`, PGUSER: 'meridian', PGPASSWORD: TEST_PASSWORD }
  for (const [name, text] of Object.entries(env)) vi.stubEnv(name, text)
  expect((await postgres('inspect', 'bare', '--tenant', 'teams')).stdout).toContain('keyspace: bare')
  const [, advised = ''] = /write (\S+)/.exec((await postgres('uninstall', 'bare')).stderr) ?? []
  expect((await postgres('uninstall', advised)).stdout).toContain('/bare has no fence')
})

it('inspect ranks the statements that would break, and says what it cannot see', async () => {
  const database = await server.createDatabase(
    'traffic',
    `create table teams (id serial primary key);
     create table checks (id serial primary key, team_id int not null references teams deferrable initially deferred, name text);
     create table flips (id serial primary key, check_id int not null references checks, processed timestamptz)`,
  )
  const [admin, app] = [await database.session('postgres'), await database.session()]
  const out = ['--out', join(folder.path, 'traffic.yaml'), '--force']
  const inspect = (...more: string[]) => postgres('inspect', database.url(), '--tenant', 'teams', ...more)

  const without = await inspect()
  expect(without.stdout).not.toContain('unknown')
  const [, remedy = ''] = /It is unknown which statements would break: .* run "(.*?)"/.exec(without.stderr) ?? []
  await admin.query(remedy)
  await app.query('select 1')
  expect((await inspect(...out)).stdout).toContain('of other roles. Grant it pg_read_all_stats')
  await admin.query('grant pg_read_all_stats to meridian; select pg_stat_statements_reset()')
  expect((await inspect(...out)).stdout).toContain('has no statement on a tenant table')

  await app.query(
    `begin; savepoint s; insert into teams default values; insert into checks (team_id) values (1); commit`,
  )
  await app.query('select * from flips f join checks c on c.id = f.check_id where c.team_id = $1', [1])
  await app.query('select * from flips where processed is null limit 1 for update')
  await app.query(`update checks set team_id = 1, name = 'secret' where id = 1 /* secret */`)
  await app.query(`delete from flips where processed < now() - interval '1 day'`)
  for (const [calls, query] of [
    [5, 'select count(*) from flips'],
    [4, `select id from checks where name in ('secret', 'b')`],
    [2, 'select max(id) from teams'],
    [1, 'select min(id) from teams'],
  ] as const)
    for (let call = 0; call < calls; call += 1) await app.query(query)

  const { exit, stdout } = await inspect(...out)
  expect([
    exit,
    ...stdout
      .replace(/since [\d-]+/, 'since then')
      .trimEnd()
      .split('\n'),
  ]).toEqual([
    0,
    'Of 18 calls on tenant tables since then, if their sessions name no tenant:',
    'Refused after the first move: 2 statements',
    '       1  delete from flips where processed < now() - interval ?',
    '          if its rows have two owners: it does not confine flips to a tenant, by its parent or by a key',
    '       1  select * from flips where processed is null limit ? for update',
    '          it locks rows, and does not confine flips to a tenant, by its parent or by a key',
    'Refused after a restriction, and waiting while a region is down: 1 statement',
    '       1  delete from flips where processed < now() - interval ?',
    '          it does not confine flips to a tenant, by its parent or by a key',
    'Refused for a restricted tenant, outside its regions: none seen',
    'Forwarded after a restriction, and waiting while a region is down: 4 statements (1 more with --all)',
    '       5  select count(*) from flips',
    '          it does not confine flips to a tenant, by its parent or by a key',
    '       4  select id from checks where name in (?)',
    '          it does not confine checks to a tenant, by team_id or by a key',
    '       2  select max(id) from teams',
    '          it does not confine teams to a tenant, by id or by a key',
    'Forwarded for a restricted tenant, outside its regions: 1 statement',
    '       1  update checks set team_id = ?, name = ? where id = ?',
    '          it names its tenant only by checks.id',
    'REVIEW: refused if the new tenant has another owner: 1 statement',
    '       1  update checks set team_id = ?, name = ? where id = ?',
    'Forwarding crosses the WAN. It needs an owner with a copy of all tenants, and a transaction that has not written.',
    'Not seen here: transactions that write two tenants, or a tenant and a global or local table.',
    'After a restriction, a migration that reads rows of tenants needs schema run --rows.',
  ])
  expect((await inspect(...out, '--all')).stdout.match(/delete from flips|select min/g)).toHaveLength(3)
  const json = (await inspect('--json')).stdout
  expect(json).not.toContain('secret')
  expect(JSON.parse(json).statements).toMatchObject({
    unknown: [],
    refusedAfterMove: [{ need: 'rows-of-one-owner' }, { need: 'one-owner' }],
    refusedAfterRestriction: [{ need: 'rows-of-one-owner' }],
    forwardedAfterRestriction: { length: 5 },
    waitingInOutage: [{ text: 'select count(*) from flips', calls: 5 }, {}, {}, {}, {}],
  })

  await admin.query('create unique index on public.checks (name); select pg_stat_statements_reset()')
  await app.query('select from checks where upper(name) = upper($1)', ['a'])
  await app.query('select pg_advisory_xact_lock(1)')
  const [index] = /create unique index .*upper.*/.exec((await inspect(...out)).stdout) ?? []
  await admin.query(String(index))
  expect(JSON.parse((await inspect('--json')).stdout).statements).toMatchObject({
    indexes: [],
    waitingInOutage: [],
    refusedAwayFromHome: [],
  })
})

it('installs the choices of a tables file, and advises an older keyspace to exempt its UUID keys', async () => {
  const database = await server.createDatabase(
    'claiming',
    `create table users (id int primary key);
     create table "Files" (t int not null, id uuid primary key, token text unique); alter table "Files" replica identity full`,
  )
  const file = await tables(
    'keyspace: shop\ncolumn: t\ntables: [Files]\nglobal: [users]\nclaims: { exempt: [Files_token_key] }',
  )
  expect(await postgres('install', database.url(), ...file)).toMatchObject({ exit: 0 })
  const claims = async (...flags: string[]): Promise<string> =>
    (await postgres('claims', database.url(), ...flags)).stdout
  expect(await claims()).toMatch(
    /claims are on.\n {2}"Files_pkey" is exempt: .* type uuid.*\n {2}"Files_token_key" is exempt\n$/,
  )
  expect(await claims('--include', '"Files_pkey"')).toMatch(/"Files_pkey" is claimed\n.* is exempt\n$/)

  // An upgrade from 0.7.0 leaves this table empty.
  await (await database.connect()).query('delete from meridian.uuid_key_rule')
  expect(await claims('--on')).toContain(`meridian postgres claims shop --exempt '"Files_pkey"'`)
  expect(await claims('--exempt', '"Files_pkey"')).toMatch(/"Files_pkey" is exempt\n.* is exempt\n$/)
})

it('claims unique values in a new keyspace, and asks before an upgrade sends their hashes to other regions', async () => {
  const database = await server.createDatabase(
    'choosing',
    'create table users (id int primary key); create table notes (t int, id int, slug text unique, primary key (t, id))',
  )
  const args = [database.url(), ...(await tables('keyspace: shop\ncolumn: t\ntables: [notes]\nglobal: [users]'))]
  const db = await database.connect()
  const claims = async (): Promise<string> => (await postgres('claims', database.url())).stdout
  const forget = () => db.query('delete from meridian.claim_settings; update meridian.installation set version = 6')

  expect(await postgres('install', ...args)).toMatchObject({ exit: 0 })
  expect(await claims()).toContain('claims are on')
  await forget()
  expect(await postgres('install', ...args)).toMatchObject({ exit: 0 })
  expect(await claims()).toContain('claims are on')

  await forget()
  const slot = 'meridian_0123456789ab_0123456789ab'
  await db.query(`select pg_create_logical_replication_slot('${slot}', 'pgoutput')`)
  expect((await postgres('install', ...args)).stderr).toMatch(/notes_slug_key.*--claims on/s)
  expect((await db.query('select version from meridian.installation')).rows).toEqual([{ version: 6 }])
  expect(await postgres('install', ...args, '--claims', 'off')).toMatchObject({ exit: 0 })
  expect(await claims()).toContain('claims are off')
  await db.query(`select pg_drop_replication_slot('${slot}')`)
})

const NOTES =
  'create table users (id int primary key); create table notes (t int, id int, slug text unique, primary key (t, id))'
async function twoDatabases(name: string): Promise<{ both: [TestDatabase, TestDatabase]; args: string[] }> {
  const [first, second] = [
    await server.createDatabase(`${name}_1`, NOTES),
    await server.createDatabase(`${name}_2`, NOTES),
  ]
  const file = await tables('keyspace: shop\ncolumn: t\ntables: [notes]\nglobal: [users]')
  return { both: [first, second], args: [first.url(), second.url(), '--no-streams', ...file] }
}

it('switches claims on everywhere if the databases disagree about them', async () => {
  const { both, args } = await twoDatabases('disagreeing')
  expect(await postgres('install', ...args, '--claims', 'off')).toMatchObject({ exit: 0 })
  const [first, second] = [await both[0].connect(), await both[1].connect()]
  await switchClaims(second, CLAIMS_ON)
  expect(await postgres('install', ...args)).toMatchObject({ exit: 0 })
  for (const db of [first, second])
    expect(await value(db, 'select name from meridian.claimed_index')).toBe('notes_slug_key')
})

it('keeps the exemptions of the tables file when it switches claims on', async () => {
  const { both, args } = await twoDatabases('exempting')
  expect(await postgres('install', ...args, '--claims', 'off')).toMatchObject({ exit: 0 })
  await switchClaims(await both[1].connect(), CLAIMS_ON)
  const file = 'keyspace: shop\ncolumn: t\ntables: [notes]\nglobal: [users]\nclaims: { exempt: [notes_slug_key] }'
  expect(await postgres('install', ...args.slice(0, 3), ...(await tables(file)))).toMatchObject({ exit: 0 })
  for (const database of both)
    expect(await value(await database.connect(), 'select exempt from meridian.claim_settings')).toEqual([
      'notes_slug_key',
    ])
})

it('says after Ctrl-C how far install has come in each database', async () => {
  const { both, args } = await twoDatabases('interrupted')
  const [slow, watcher] = [await both[1].session(), await both[1].connect()]
  await slow.query('begin; insert into notes values (1, 1)')
  const installing = postgres('install', ...args)
  const waits = `select true from pg_locks where relation = 'public.notes'::regclass and not granted`
  await waitFor('install waits for the table', async () => (await value(watcher, waits)) === true)
  signals.emit('SIGINT', 'SIGINT')
  expect(await installing).toMatchObject({
    exit: 130,
    stderr: expect.stringMatching(
      /interrupted_1\S* has the fence.*\n.*interrupted_2\S* is changed in part, up to the step ".+"\.\n.*run the command again/,
    ),
  })
  await slow.query('rollback')
  expect(await postgres('install', ...args)).toMatchObject({ exit: 0 })
})
