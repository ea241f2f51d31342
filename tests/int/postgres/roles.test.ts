import { hash } from 'node:crypto'
import { EventEmitter } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { createProgram, runProgram } from '@meridian/cli'
import { silentLogger } from '@meridian/loop'
import { rows, tablesFile, value } from '@meridian/postgres'
import { scramSecret } from '@meridian/postgres/adopt'
import { startPostgres, TEST_PASSWORD } from '@meridian/postgres/testing'
import { tempDir, waitFor } from '@meridian/testkit'
import { EVERY_KEY } from '@meridian/topology'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { addPostgresCommands } from '../../../packages/cli/src/commands/postgres/commands.ts'
import { Users } from '../../../packages/postgres-proxy/src/index.ts'
import { checkAddress } from '../../../packages/postgres-proxy/src/login/client-address.ts'
import { RoleKeeper } from '../../../packages/postgres/src/agent/role-keeper.ts'
import { Connections } from '../../../packages/postgres/src/db/connections.ts'
import { readAddressRules } from '../../../packages/postgres/src/roles/address-rules.ts'
import { DROP_ROLE_FUNCTIONS } from '../../../packages/postgres/src/roles/functions.ts'
import { readHomeLogins } from '../../../packages/postgres/src/roles/logins.ts'
import { createRoles, readRoles } from '../../../packages/postgres/src/setup/adopt/roles.ts'
import { addLoginFindings } from '../../../packages/postgres/src/setup/check/login-findings.ts'
import { skippedRoleFindings } from '../../../packages/postgres/src/setup/check/skipped-role-findings.ts'
import { install } from '../../../packages/postgres/src/setup/install/install.ts'
import { readOverview } from '../../../packages/postgres/src/stored/observe.ts'
import { HomeLogins } from '../../../packages/server/src/postgres-proxy/home-logins.ts'

// Two real servers. The tests poll the agents' role keepers themselves, say which database is the home, and build on each other.

vi.setConfig({ testTimeout: 120_000 })
const stack = new AsyncDisposableStack()
const { signal } = stack.adopt(new AbortController(), (stop) => stop.abort())
let us, eu
let nowMs = 0

const warnings = []

/** The settings that log statements with their parameters. */
const LOUD = {
  log_statement: 'all',
  log_min_duration_statement: '0',
  log_parameter_max_length_on_error: '-1',
  session_preload_libraries: 'auto_explain',
  'auto_explain.log_min_duration': '0',
  'auto_explain.log_nested_statements': 'on',
  'auto_explain.log_verbose': 'on',
}

async function startSite(isHome) {
  const server = stack.use(await startPostgres({ settings: { logging_collector: 'on', log_filename: 'all.log' } }))
  const database = await server.createDatabase('shop', 'create table notes (tenant bigint primary key)')
  const admin = await database.connect('postgres')
  await admin.query('alter role meridian nosuperuser replication')
  const db = await database.connect()
  await install(db, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] }), { keyType: 'bigint' })
  for (const [name, text] of Object.entries(LOUD)) await admin.query(`alter database shop set ${name} = '${text}'`)
  const forSteps = new Connections(() => database.connect())
  return {
    server,
    database,
    db,
    admin,
    isHome,
    forSteps,
    address: database.address(),
    sql: (text) => admin.query(text),
  }
}

function startKeeper(site) {
  const peers = new Map([['peer', site === us ? eu : us]])
  site.keeper = new RoleKeeper({
    session: site,
    address: site.address,
    pool: 'shop',
    peers,
    clock: { nowMs: () => nowMs },
    log: { ...silentLogger, info() {}, warn: (fields) => warnings.push(fields) },
  })
}

/** Polls the keepers of these sites, to which the others are down. @returns their notes */
async function settle(sites = [us, eu]) {
  for (const site of [us, eu]) site.state = 'down'
  const observe = async (site) => {
    site.state = { ...(await readOverview(site.db)), copies: [], unclaimed: site.isHome ? [EVERY_KEY] : [] }
  }
  for (const site of sites) await observe(site)
  for (let round = 0; round < 3; round++) {
    nowMs += 30_000
    for (const site of sites) await site.keeper.poll(signal).then(() => observe(site))
  }
  return sites.flatMap(({ keeper }) => keeper.notes)
}

async function command(flags = [], input = '') {
  let text = ''
  const sink = { write: (chunk) => Boolean((text += chunk)) }
  const stdin = Readable.from([Buffer.from(input)])
  const program = createProgram({
    version: '1',
    env: {},
    signals: new EventEmitter(),
    stdin,
    write: { stdout: sink, stderr: sink },
  })
  addPostgresCommands(program)
  return {
    exit: await runProgram(program, ['postgres', 'roles', us.database.url(), eu.database.url(), ...flags]),
    text,
  }
}
const as = (role) => ['--admin', us.database.url(role), '--admin', eu.database.url(role), '--yes']
const EQUAL = { exit: 0, text: expect.stringContaining('No role was found to differ') }

async function logsIn({ server }, user, password) {
  const client = new pg.Client({ host: '127.0.0.1', port: server.port, database: 'shop', user, password })
  return client.connect().then(
    () => client.end().then(() => true),
    () => false,
  )
}

beforeAll(async () => {
  ;[us, eu] = await Promise.all([startSite(true), startSite(false)])
  for (const site of [us, eu]) startKeeper(site)
}, 120_000)
afterAll(() => stack.disposeAsync())

it('without the functions, a lock reaches the proxies and the status, and one command makes the rest follow', async () => {
  expect(await settle()).toEqual([])
  await us.sql(`alter role app nologin password 'second'`)
  expect(await settle()).toEqual(['the role app should be locked. Run `meridian postgres roles shop --admin URL`'])
  expect((await readHomeLogins(eu.db)).get('app').isLocked).toBe(true)
  expect((await command([...as('postgres'), '--dry-run'])).text).toContain('should have the password of the home')
  expect((await command()).exit).toBe(6)
  expect(await command(as('postgres'))).toEqual(EQUAL)
  await settle()
  await us.sql('alter role app login')
  expect(await settle()).toEqual([])
  expect(await logsIn(eu, 'app', 'second')).toBe(true)
})

it('a role follows from its creation to its end', async () => {
  const describe = ({ admin }) =>
    rows(
      admin,
      `select rolname, rolpassword, rolcanlogin, rolinherit, rolconnlimit, rolvaliduntil,
       array(select concat(roleid::regrole, admin_option) from pg_auth_members where member = a.oid order by 1) as groups,
       array(select unnest(setconfig) from pg_db_role_setting where setrole = a.oid order by 1) as settings
     from pg_authid a where oid > 16383 and rolname <> 'meridian' order by 1`,
    )
  const follows = async (sql) => {
    await us.sql(sql)
    expect(await settle()).toEqual([])
    expect(await describe(eu)).toEqual(await describe(us))
  }
  await follows(`create role staff; create role "A'b" login password 'x' connection limit 3 valid until '2100-01-01' in role pg_read_all_data, app;
    grant staff to "A'b" with admin option; alter role "A'b" set search_path = "$user", "a, b", public; alter role "A'b" set app.currency = 'EUR'`)
  await eu.sql(`grant select on public.notes to "A'b"`)
  await follows(
    `revoke pg_read_all_data, app from "A'b"; alter role "A'b" reset all; alter role "A'b" rename to clerk; create role "A'b" noinherit`,
  )
  expect(await value(eu.db, `select has_table_privilege('clerk', 'public.notes', 'select')`)).toBe(true)
  await follows(`drop role clerk, staff, "A'b"`)
})

it('drops a copy that it has created just before it learns that the home has dropped the role', async () => {
  await us.sql(`create role brief login password 'x' in role pg_read_all_data`)
  await settle()
  // A migration runs in all databases at once, and the agent of `eu` notices it first.
  for (const site of [us, eu]) await site.sql('drop role brief')
  await eu.keeper.poll(signal)
  expect(await settle()).toEqual([])
  expect(await value(eu.db, `select to_regrole('brief')`)).toBeUndefined()
})

it.each([
  ['a new password', `alter role clerk password 'mine'`, 'password', 'changed (password)'],
  ['a setting', `alter role clerk set work_mem = '1MB'`, 'setting:work_mem', 'changed (setting:work_mem)'],
  ['a revoked membership', 'revoke app from clerk', 'member of:app', 'changed (member of:app)'],
  ['a dropped role', 'drop role clerk', 'create', 'dropped'],
])('reports that it undoes %s in another database, until the home makes the change', async (_, sql, property, what) => {
  warnings.length = 0
  await us.sql(`create role clerk login password 'leaked' in role app`)
  expect(await settle()).toEqual([])
  await eu.sql(sql)
  expect(await settle()).toEqual([expect.stringContaining(`the role clerk was ${what} here instead of at the home`)])
  expect(warnings.splice(0)).toEqual([{ name: 'clerk', property }])
  expect(await logsIn(eu, 'clerk', 'leaked')).toBe(true)
  await us.sql(sql)
  expect(await settle()).toEqual([])
  await us.sql('drop role if exists clerk')
  expect([await settle(), warnings]).toEqual([[], []])
})

it('follows a role with the prefix of a managed service, except on that service, where check names it', async () => {
  const names = ['azure_functions', 'cloudsql_proxy', 'meridian_app', 'rds_reader']
  await us.sql(
    'create role rds_superuser; create role boss login createrole in role app; create role streamer login replication in role app',
  )
  for (const name of names) await us.sql(`create role ${name} login password 'x' in role app`)
  expect(await settle()).toEqual([])
  for (const name of names.slice(0, 3)) expect(await logsIn(eu, name, 'x'), name).toBe(true)
  expect(await value(eu.db, `select to_regrole('rds_reader')`)).toBeUndefined()
  const named = async (isAlone) => (await skippedRoleFindings(us.db, isAlone)).map(({ subject }) => subject)
  expect(await named(true)).toEqual(['role rds_reader', 'role streamer'])
  expect(await named(false)).toEqual(['role boss', 'role rds_reader', 'role streamer'])
  await us.sql(`drop role rds_superuser, boss, streamer, ${names.join()}`)
  expect(await settle()).toEqual([])
})

it('stores nothing that depends on a password, removes what 0.7.0 has stored, and follows a secret with the same salt', async () => {
  const salt = Buffer.from('sixteen bytes 16')
  const [first, second] = ['first', 'second'].map((password) => scramSecret(password, salt))
  const documents = () => Promise.all([us, eu].map(({ db }) => value(db, 'select document from meridian.role_record')))
  await us.sql(`create role clerk login password '${first}' in role app`)
  await settle()
  const before = await documents()
  const [ofSalt, ofSecret] = [salt.toString('base64'), first].map((text) => hash('sha256', text).slice(0, 24))
  for (const { db } of [us, eu])
    await db.query('update meridian.role_record set document = replace(document::text, $1, $2)::json', [
      ofSalt,
      `${ofSalt} ${ofSecret}`,
    ])
  expect(JSON.stringify(await documents())).toContain(ofSecret)
  expect((await readHomeLogins(eu.db)).get('clerk').secret).toBe(first)
  expect([await settle(), await documents()]).toEqual([[], before])

  await us.sql(`alter role clerk password '${second}'`)
  expect([await settle(), await documents()]).toEqual([[], before])
  expect(await logsIn(eu, 'clerk', 'second')).toBe(true)
  await us.sql('drop role clerk')
  expect(await settle()).toEqual([])
})

it('derives the same secret from a password as PostgreSQL', async () => {
  const passwords = [
    'grün',
    'gru\u0308n',
    'soft\u00adhyphen',
    '\u00ad',
    'a\u2764\ufe0fb',
    'm²₹',
    'm²',
    'a\u00a0b',
    'a\u200bb',
    'ü\t²',
  ]
  for (const password of [...passwords, 'שלום²', 'שלוםa²', 'x\u1d43', 'a\u0340', '\u{1f21a}', '😀²']) {
    await us.sql(`begin; create role sample password '${password}'`)
    const secret = await value(us.admin, `select rolpassword from pg_authid where rolname = 'sample'`)
    await us.sql('rollback')
    expect(scramSecret(password, Buffer.from(secret.split(/[:$]/)[2], 'base64')), password).toBe(secret)
  }
})

it('an idle poll sends one statement', async () => {
  using queries = vi.spyOn(pg.Client.prototype, 'query')
  await eu.keeper.poll(signal)
  expect(queries).toHaveBeenCalledTimes(1)
})

it('leaves an unrelated role of the same name alone', async () => {
  await eu.sql(`create role reports login password 'theirs' in role pg_read_all_data`)
  await us.sql(`create role reports login password 'ours' in role app; create role junior in role reports`)
  expect(await settle()).toEqual([expect.stringContaining('the role reports has the name of an unrelated role')])
  expect(await value(eu.db, `select pg_has_role('junior', 'reports', 'member')`)).toBe(false)
  await us.sql('drop role reports, junior')
  expect(await settle()).toEqual([])
  expect(await logsIn(eu, 'reports', 'theirs')).toBe(true)
  await eu.sql('drop role reports')
})

it('the functions refuse what would give the agent more privileges, and every other caller', async () => {
  await eu.sql(`create role boss createrole; create role deputy in role boss; create role streamer replication;
    create role writer in role pg_write_all_data; create role neighbour; grant connect on database postgres to neighbour;
    create role filer; grant execute on function lo_export to filer`)
  const mighty = ['postgres', 'meridian', 'boss', 'deputy', 'streamer', 'writer', 'neighbour', 'filer', 'pg_monitor']
  for (const change of [
    ...mighty.flatMap((role) => [
      [role, 'password', 'x'],
      [role, 'drop', null],
      ['app', `member of:${role}`, 'inherit set'],
    ]),
    ['neighbour', 'login', null],
    ['app', 'member of:pg_read_all_data', 'admin inherit set'],
    ['app', 'bypassrls', 'true'],
    ['app', 'setting:session_preload_libraries', 'x'],
    ['app', 'setting:plperl.on_plperlu_init', 'x'],
    ['app', 'connection limit', '1 superuser'],
    ['app', 'superuser', 'true'],
  ]) {
    const refusal = await value(eu.db, 'select meridian.change_role($1, $2, $3)', change)
    expect(refusal, change.join()).toMatch(/administrators|agent lacks|another database|type integer|case not found/)
  }
  const callers = `select bool_or(has_function_privilege('app', oid, 'execute')) from pg_proc where proname in ('role_secrets', 'change_role')`
  expect(await value(eu.db, callers)).toBe(false)
  await expect(eu.sql('set local role writer; update meridian.role_record set single = true')).rejects.toThrow(
    'only the role of the agent may write',
  )
  await eu.sql('drop owned by neighbour, filer; drop role boss, deputy, streamer, writer, neighbour, filer')
})

it('a change of the home undoes no lock, and no later password', async () => {
  await us.sql('create role early login; create role late login; create role nearby login')
  await settle()
  await eu.sql('alter role nearby nologin')
  expect(await settle()).toEqual([expect.stringContaining('or be locked at the home too')])
  // The home fails before its agent has seen these.
  await us.sql(`alter role early nologin; alter role app password 'third'`)
  eu.isHome = true
  await settle([eu])
  await eu.sql(`alter role late nologin; alter role app password 'fourth'`)
  await settle([eu])
  // It returns, and at first takes itself for the home.
  startKeeper(us)
  await settle([us])
  eu.isHome = false
  expect(await settle()).toEqual([])
  for (const site of [us, eu]) {
    expect(
      await value(site.db, `select bool_or(rolcanlogin) from pg_roles where rolname in ('early', 'late', 'nearby')`),
    ).toBe(false)
    expect(await logsIn(site, 'app', 'fourth')).toBe(true)
  }
})

it('a proxy overrules its users file, also when it starts while databases are down', async () => {
  await using folder = await tempDir('logins-')
  const file = new Users(`"app" "${scramSecret('old')}"\n"early" "x"`, 'users')
  const down = { ...us.address, database: 'absent' }
  const secret = await value(us.admin, `select rolpassword from pg_authid where rolname = 'app'`)
  for (const databases of [[down, eu.address], [down]]) {
    const [logins, stop] = [new HomeLogins(folder.path, () => databases), new AbortController()]
    const running = logins.run(stop.signal, { worked() {}, failed() {} }).catch(() => {})
    const users = file.following(await logins.ready(signal))
    stop.abort()
    await running
    expect(secret).toContain((await users.find('app').secret()).storedKey.toString('base64'))
    expect(() => users.assertUnlocked('early')).toThrow('not permitted to log in')
  }
})

it('a proxy goes by the home, also for a role that no agent has seen yet, and by its own region while the home is down', async () => {
  await using folder = await tempDir('logins-')
  let home = us.address
  const [logins, stop] = [
    new HomeLogins(
      folder.path,
      () => [eu.address],
      () => home,
    ),
    new AbortController(),
  ]
  const running = logins.run(stop.signal, { worked() {}, failed() {} }).catch(() => {})
  const find = await logins.ready(signal)
  await us.sql(`create role leased login password 'x' in role app`)
  await logins.catchUp(true, signal)
  expect(find('leased')).toMatchObject({ isLocked: false, secret: expect.stringContaining('SCRAM') })
  await us.sql('drop role leased')
  home = { ...us.address, database: 'absent' }
  await logins.catchUp(true, signal)
  expect(find('app').isLocked).toBe(false)
  stop.abort()
  await running
})

it('a proxy hears of a change at the home while the database of its own region is silent', async () => {
  await using folder = await tempDir('logins-')
  const use = Reflect.get(Connections.prototype, 'use')
  using _ = vi.spyOn(Connections.prototype, 'use').mockImplementation(function (work) {
    return work === readAddressRules ? new Promise(() => {}) : use.call(this, work)
  })
  const [stop, report] = [new AbortController(), { worked: vi.fn(), failed() {} }]
  const logins = new HomeLogins(
    folder.path,
    () => [eu.address],
    () => us.address,
  )
  const running = logins.run(stop.signal, report).catch(() => {})
  await waitFor('two polls', () => report.worked.mock.calls.length > 1)
  expect(logins.addressRules).toBeUndefined()
  stop.abort()
  await running
})

it('a proxy admits the clients that pg_hba.conf admits, and those of its lines for the proxies', async () => {
  await eu.sql('create role crew; create role pilot login in role crew')
  const file = `${eu.server.dataFolder}/pg_hba.conf`
  const before = readFileSync(file, 'utf8')
  onTestFinished(() => writeFileSync(file, before))
  const lines = [
    'host other all all trust',
    'host all +crew 10.1.0.0/16 reject',
    'hostssl shop all 10.2.0.0/16 scram-sha-256',
    'host shop app 10.3.0.0/16 ldap ldapserver=ldap ldapprefix="cn="',
    'host meridian_proxy app 10.4.0.0 255.255.0.0 scram-sha-256',
    'host all all 10.0.0.0/14 md5',
    'host all app fd00::/8 scram-sha-256',
  ]
  writeFileSync(file, `${lines.join('\n')}\n`)
  const rules = await readAddressRules(eu.db)
  const admits = (attempt) => {
    const [user, remoteAddress] = attempt.split(' ')
    return checkAddress({ remoteAddress, localAddress: '10.9.9.9' }, user, rules).then(
      () => true,
      () => false,
    )
  }
  const admitted = ['app 10.1.0.1', 'app ::ffff:10.4.0.1', 'pilot 10.3.0.1', 'app fd00::1', 'pilot 10.9.9.9']
  for (const attempt of admitted) expect(await admits(attempt), attempt).toBe(true)
  for (const attempt of ['pilot 10.1.0.1', 'app 10.3.0.1', 'pilot 10.4.0.1', 'app 10.5.0.1', 'pilot fd00::1'])
    expect(await admits(attempt), attempt).toBe(false)
  writeFileSync(file, 'host nonsense\n')
  await expect(readAddressRules(eu.db)).rejects.toThrow('pg_hba.conf has an error')
  await eu.sql('drop role pilot, crew')
})

it('a proxy returns to the password of the backups, but only when no database has the later one', async () => {
  await using folder = await tempDir('logins-')
  const secretAtProxy = async () => {
    const [logins, stop] = [new HomeLogins(folder.path, () => [eu.address]), new AbortController()]
    const running = logins.run(stop.signal, { worked() {}, failed() {} }).catch(() => {})
    const find = await logins.ready(signal)
    stop.abort()
    await running
    return find('app').secret
  }
  const before = await secretAtProxy()
  for (const site of [us, eu]) site.backup = await value(site.db, 'select document::text from meridian.role_record')
  await us.sql(`alter role app password 'after the backup'`)
  await settle()
  const later = await secretAtProxy()
  expect(later).not.toBe(before)

  for (const site of [us, eu]) {
    await site.sql(`set log_statement = none`)
    await site.sql(`alter role app password '${before}'; reset log_statement`)
    await site.db.query('update meridian.role_record set document = $1', [site.backup])
    startKeeper(site)
  }
  await settle([eu])
  expect(await secretAtProxy()).toBe(later)
  await settle()
  expect(await secretAtProxy()).toBe(before)
})

it('a joining server gets the readers of all data with their secrets, and check names a login that is missing', async () => {
  await us.sql(`create role reader login password 'r' in role pg_read_all_data`)
  const checked = [us, eu].map(({ db }) => ({ db, findings: [] }))
  await addLoginFindings(checked)
  expect(checked.map(({ findings }) => findings)).toMatchObject([[], [{ subject: 'role reader' }]])
  const [db, roles] = [await eu.database.connect('postgres'), await readRoles(us.db)]
  await db.query('begin')
  await createRoles(
    db,
    roles.filter(({ name }) => name === 'reader'),
    eu.server.programs.major,
    eu.address,
  )
  await db.query('commit')
  expect(await logsIn(eu, 'reader', 'r')).toBe(true)
  expect(await settle()).toEqual([])
  await us.sql('drop role reader, early, late, nearby; alter role app password null')
  expect(await settle()).toEqual([])
})

it('where secrets are hidden, the command sets a password, and the status names one that was changed by hand', async () => {
  for (const site of [us, eu]) {
    await site.sql(`${DROP_ROLE_FUNCTIONS} create role master login createrole password '${TEST_PASSWORD}'`)
  }
  await us.sql(`set local role master; create role web login password 'hidden'`)
  expect(await settle()).toEqual([expect.stringContaining('the role web should be created')])
  expect(await command(as('master'))).toEqual({
    exit: 6,
    text: expect.stringContaining('the role web has no password'),
  })
  for (const password of ['told', 'told again']) {
    expect(await command([...as('master'), '--password', 'web'], `${password}\n`)).toEqual(EQUAL)
    expect(await settle()).toEqual([])
    expect(await logsIn(eu, 'web', password)).toBe(true)
    const secret = await value(us.admin, `select rolpassword from pg_authid where rolname = 'web'`)
    expect((await readHomeLogins(eu.db)).get('web').secret).toBe(secret)
    await us.sql(`alter role web password 'by hand'`)
    expect((await settle())[0]).toContain('the role web has got a password at the home that Meridian cannot read')
    expect((await readHomeLogins(eu.db)).get('web')).toMatchObject({ secret: undefined, hasUnknownPassword: true })
  }
})

it('no server has logged a secret, or a failed login', async () => {
  for (const { server, database } of [us, eu]) {
    await (await database.connect()).query(`select 'the end'`)
    const log = () => readFileSync(`${server.dataFolder}/log/all.log`, 'utf8')
    await waitFor('the log', () => log().includes('the end'))
    expect(log().match(/SCRAM-SHA-256\$|authentication failed.*/g)).toBeNull()
  }
})
