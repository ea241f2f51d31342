import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { appendFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { outputOf } from '@meridian/chaos/drills'
import { loadProcessConfig } from '@meridian/deploy'
import { findPostgres } from '@meridian/postgres'
import { afterAll, beforeAll, describe, expect, inject, it, vi } from 'vitest'
import { parseDocument } from 'yaml'
import { MOVE_ABORTED, untilWith } from '../../support/command-error.ts'
import { marksIn } from '../../support/marks.ts'
import { meridian } from '../../support/meridian.ts'
import { ledgerIds, lostIn, startBank } from '../../support/postgres-bank.ts'
import type { Bank } from '../../support/postgres-bank.ts'
import { KINDS, startPostgresCluster } from '../../support/postgres-cluster.ts'
import type { ClusterSite, PostgresCluster } from '../../support/postgres-cluster.ts'
import { AMPLE_PAUSE } from '../../support/postgres-login.ts'
import { MAIN } from '../../support/program.ts'
import { secureGet } from '../../support/secure-get.ts'

const IS_WHOLE = inject('isLong')
vi.setConfig({ testTimeout: 1_000_000, hookTimeout: 600_000 })

const stores = (state: string) => ({ table: 'meridian.copy', when: `new.document ->> 'state' = '${state}'` })
const BARRIER = { table: 'meridian.copy', when: `new.document #> '{position,barrier}' is not null` }
/** The steps of a transfer, each with the database and the row that it writes. */
const STEPS = {
  'catch up': { at: 'target', table: 'meridian.mark', when: `new.term <> ''` },
  begin: { at: 'target', ...stores('leading') },
  open: { at: 'target', table: 'meridian.shard', when: 'true' },
  continue: { at: 'source', ...stores('following') },
  // Last, because a slow restart in these aborts the transfer: see `transfer`.
  freeze: { at: 'source', ...BARRIER },
  barrier: { at: 'target', ...BARRIER },
} as const
const HOLDS = { ...STEPS, 'first copy': { table: 'public.ledger', when: `new.id = 'last'` } }
const SIDES = ['source', 'target'] as const
// The range moves back and forth, so the order of the sides changes: each region plays each part.
const KILLS = (Object.keys(STEPS) as (keyof typeof STEPS)[]).flatMap((step, at) =>
  KINDS.flatMap((kind) => (at % 2 === 0 ? SIDES : SIDES.toReversed()).map((side) => [kind, side, step] as const)),
)
const FEW = ['agent,source,freeze', 'proxy,target,open', 'server,target,begin', 'database,target,continue']

/** With a budget of five minutes, as a new keyspace has it. */
const DEFAULT_POLICY = 'range policy shop --failover manual'

let cluster: PostgresCluster
beforeAll(async () => {
  cluster = await startPostgresCluster()
  const triggers = Object.values(HOLDS).map(
    ({ table, when }, lock) => `create trigger hold_${lock} before insert or update on ${table}
      for each row when (${when}) execute function hold(${lock}); alter table ${table} enable always trigger hold_${lock};`,
  )
  for (const site of cluster.sites) {
    await site.sql(`create function hold() returns trigger language plpgsql
      as 'begin perform pg_advisory_xact_lock_shared(tg_argv[0]::int); return new; end'; ${triggers.join('')}`)
  }
  await cluster.command(DEFAULT_POLICY)
  await cluster.settled()
})
afterAll(() => cluster?.[Symbol.asyncDispose]())

/** Makes a step wait in the middle of its transaction. So a kill meets it, however slow the machine is. */
async function hold(site: ClusterSite, step: keyof typeof HOLDS) {
  const lock = Object.keys(HOLDS).indexOf(step)
  const holder = await site.connectAdmin()
  await holder.query(`select pg_advisory_lock(${lock})`)
  const waiters = `select from pg_locks where locktype = 'advisory' and classid = 0 and objid = ${lock} and not granted`
  return {
    isReached: async (): Promise<boolean> => (await site.sql(waiters)).length > 0,
    [Symbol.dispose]: (): void => void holder.connection.stream.destroy(),
  }
}

/** It is repeated if it is aborted. After two that were too slow, the target refuses for 10 minutes. */
const transfer = ({ id }: ClusterSite, more = ''): Promise<string> =>
  untilWith({ timeoutMs: 800_000, everyMs: 500 })(
    `the transfer to ${id}`,
    () => cluster.command(`range transfer shop/1 --to ${id}${more}`),
    MOVE_ABORTED,
  )

/** Each tenant writes through the proxies of both regions that have its rows. Its owner is the first. */
async function openBank(): Promise<Bank> {
  const sites = await cluster.settled()
  const bank = await startBank({ until: cluster.until, sites }, [1, 2])
  for (const site of sites) await bank.wrote(site)
  return bank
}

function verify(exit = 0): Promise<string> {
  const urls = cluster.world.regions.map(({ database }) => database?.url)
  return cluster.command(`postgres verify ${urls.join(' ')} --timeout 60s`, [exit])
}

/** Acts as the person whom the default policy waits for. */
async function failOverByHand(lost: ClusterSite, heir: ClusterSite): Promise<void> {
  const ask = (line: string): Promise<string> => cluster.command(`${line} --region ${heir.id}`, [0, 6])
  await cluster.until('status prints the command', async () =>
    (await ask('status')).replaceAll(/\s+/g, ' ').includes(`meridian region failover ${lost.id}`),
  )
  expect(JSON.parse(await ask('range list shop --json')).ranges).toMatchObject([{ owner: lost.id }])
  await cluster.until('the failover', () =>
    cluster.command(`region failover ${lost.id} --powered-off --yes --region ${heir.id}`),
  )
}

/** Kills all processes of the owner's region, waits for the takeover, and starts them again. */
async function loseRegion(bank: Bank, lost: ClusterSite, heir: ClusterSite, isByHand = false): Promise<void> {
  const names = cluster.world.processes().flatMap(({ name, region }) => (region === lost.id ? [name] : []))
  await Promise.all(names.map((name) => cluster.kill(name)))
  if (isByHand) await failOverByHand(lost, heir)
  await cluster.until('the standby owns the range', async () => {
    return (await heir.sql(`select from meridian.copy where document ->> 'state' = 'leading'`)).length > 0
  })
  await bank.wrote(heir)
  await Promise.all(names.map((name) => cluster.start(name)))
  await cluster.settled()
  await bank.wrote(lost)
}

it('a proxy takes a session along, reads new users, tells its figures, and stops gracefully', async () => {
  const [source, target] = await cluster.settled()
  const client = await cluster.until('the login', () => source.connectApp(1))
  const port = async (): Promise<unknown> =>
    (await client.query({ name: 'port', text: 'select inet_server_port() as port' })).rows[0].port
  expect(await port()).toBe(source.port)
  await transfer(target)
  await cluster.until('the session has moved', async () => (await port()) === target.port)

  await expect(source.connectApp(1, { user: 'meridian' })).rejects.toMatchObject({ code: '28P01' })
  const secrets = join(cluster.world.dataDir, 'postgres')
  await appendFile(join(secrets, 'users'), `"meridian" "${await readFile(join(secrets, 'password'), 'utf8')}"\n`)
  await cluster.until('the new user logs in', () => source.connectApp(1, { user: 'meridian' }))
  const metrics = await source.get('proxy', '/metrics')
  expect(metrics).toMatch(/^meridian_postgres_proxy_moves_total\S* [1-9]/m)
  expect(metrics).toMatch(/^meridian_postgres_proxy_sessions\S* 2$/m)
  expect(metrics).toMatch(/^meridian_postgres_proxy_crossings_total\{outcome="forwarded".* \d+$/m)
  expect(metrics).toMatch(/^meridian_postgres_proxy_errors_total\{sqlstate="28P01"/m)
  const ended = new Promise((resolve) => client.once('error', resolve))
  await cluster.start(source.processes.proxy)
  expect(await ended).toMatchObject({ code: '57P01' })
  expect(source.log('proxy')).toMatch(/login refused.*"stopped"/s)
})

it('a proxy names tenants in its metrics only to a certificate with a role', async () => {
  const [site] = await cluster.settled()
  const certs = join(cluster.world.dataDir, 'certs')
  await cluster.command(`certs issue --client nobody --dir ${certs}`)
  const { proxies } = await loadProcessConfig(site.configFile)
  const { text } = await secureGet(`https://${proxies[0].metrics}/metrics`, join(certs, 'issued/clients/nobody'))
  expect(text).toContain('meridian_postgres_proxy_sessions')
  expect(text).not.toContain('tenant_lost_seconds')
  expect(await site.get('proxy', '/metrics')).toContain('tenant_lost_seconds')
})

it('no proxy accepts the old password once ALTER ROLE has returned', async () => {
  const [home, other] = await cluster.settled()
  const login = (site, password) => site.connectApp(1, { user: 'rotated', password })
  await home.sql(`create role rotated login password '0' in role app`)
  const client = await cluster.until('the login', () => login(home, '0'))
  for (const [old, next] of ['01', '12', '23']) {
    await (await cluster.until('the other region admits it', () => login(other, old))).end()
    await client.query(`alter role rotated password '${next}'`)
    for (const site of [other, home]) await expect(login(site, old)).rejects.toMatchObject({ code: '28P01' })
  }
  await client.end()
})

it('agents and proxies tell their health and their metrics', async () => {
  const [owner] = await cluster.settled()
  // The trigger that holds a first copy runs for copied rows. The agents report that for as long as it is so.
  await cluster.until('the agent names the trigger', async () =>
    (await owner.get('agent', '/readyz')).includes('the table ledger has a trigger that runs for copied rows'),
  )
  const switchHold = async (how: string): Promise<void> => {
    const lock = Object.keys(HOLDS).indexOf('first copy')
    for (const site of cluster.sites) await site.sql(`alter table public.ledger ${how} trigger hold_${lock}`)
  }
  await switchHold('disable')
  await using _ = { [Symbol.asyncDispose]: () => switchHold('enable always') }
  for (const site of cluster.sites)
    for (const kind of ['agent', 'proxy'] as const)
      await cluster.until(
        `the ${kind} of ${site.id} is ready`,
        async () => (await site.get(kind, '/readyz')) === 'ready\n',
      )
  await cluster.until('the owner has one stream', async () =>
    /^meridian_postgres_streams\S* 1$/m.test(await owner.get('agent', '/metrics')),
  )
})

it.each([
  ['by hand', DEFAULT_POLICY],
  ['within a lag limit', 'range policy shop --max-lag 5m'],
])(
  'after a takeover %s, the list has exactly the acknowledged transactions that the new owner lacks',
  async (_, policy) => {
    const isByHand = policy === DEFAULT_POLICY
    await using bank = await openBank()
    const [owner, standby] = await cluster.settled()
    await cluster.command(policy)
    // The stream stands still, so these writes reach no other region.
    const [sender] = await cluster.until('the stream runs', async () => {
      const senders = await owner.sql<{ pid: number }>('select pid from pg_stat_replication')
      return senders.length === 1 && senders
    })
    process.kill(sender?.pid ?? expect.unreachable(), 'SIGSTOP')
    for (const site of [owner, standby]) await bank.wrote(site)
    await loseRegion(bank, owner, standby, isByHand)
    await cluster.command(DEFAULT_POLICY)

    const missing = await bank.missing()
    expect(missing.length).toBeGreaterThanOrEqual(8)
    const lost = await lostIn(cluster)
    // The kill may have come between a commit and its acknowledgement.
    expect(ledgerIds(lost).filter((id) => !bank.unknown.has(id))).toEqual(missing)
    const sql = await cluster.command(`quarantine list --shard ${lost[0]?.shardId} --limit 100000 --sql`)
    const inserted = [...sql.matchAll(/^INSERT INTO "public"."ledger" .*'([\da-f-]{36})'/gm)].map(([, id]) => id ?? '')
    expect(inserted.toSorted()).toEqual(ledgerIds(lost))
    await cluster.command(`quarantine drop ${lost[0]?.shardId} --yes`)
    // A region that was failed over by hand may own no range until then.
    if (isByHand) await cluster.until('the return', () => cluster.command(`region return ${owner.id}`), MOVE_ABORTED)
  },
)

it('a migration reaches every database, while applications write through the proxies', async () => {
  await using bank = await openBank()
  const psql = join(findPostgres()[0].bin, 'psql')
  const change = 'alter table accounts add note text'
  const words = `schema run shop ${AMPLE_PAUSE}`.split(' ')
  const { code, err } = await meridian(cluster.world.dataDir, ...words, '--', psql, '-Xc', change)
  expect(code, err).toBe(0)
  for (const site of cluster.sites) await site.sql('select note from accounts')
  for (const site of await cluster.settled()) await bank.wrote(site)
  expect(await bank.missing(await cluster.settled())).toEqual([])
})

it('verify finds a row that was changed by hand', async () => {
  const [owner, standby] = await cluster.settled()
  await cluster.until('the account is made', () =>
    owner.sql('insert into accounts values (2, 1, 0) on conflict do nothing'),
  )
  await cluster.until(
    'it has arrived',
    async () => (await standby.sql('select from accounts where tenant = 2')).length > 0,
  )
  const add = (amount: number): Promise<unknown> =>
    standby.sql(`set local meridian.ddl = on; set local session_replication_role = replica;
      update accounts set balance = balance + ${amount} where tenant = 2 and id = 1`)
  await add(1)
  expect(await verify(6)).toMatch(/NOT equal.*\n {2}accounts \{"id": 1, "tenant": 2\} differs in balance/)
  await add(-1)
  await verify()
})

describe('a transfer loses no acknowledged transaction', () => {
  let bank: Bank
  let pair: [ClusterSite, ClusterSite]
  beforeAll(async () => {
    bank = await openBank()
    pair = await cluster.settled()
  })
  afterAll(() => bank?.stop())

  it.each(KILLS.filter((kill) => IS_WHOLE || FEW.includes(kill.join())))(
    'if the %s of the %s is killed in "%s"',
    async (kind, side, step) => {
      const [source, target] = pair
      const sides = { source, target }
      const victim = sides[side].processes[kind]
      {
        using held = await hold(sides[STEPS[step].at], step)
        const isBehind = `select from meridian.mark where term <> '' having meridian.now_ms() - max(wall_ms) > 1000`
        if (step === 'catch up') await cluster.until('it lags', async () => (await target.sql(isBehind)).length > 0)
        await transfer(target, ' --no-wait')
        let probes = 0
        await cluster.until(`the transfer reaches "${step}"`, async () => {
          if (++probes % 50 === 0) await cluster.command(`range transfer shop/1 --to ${target.id} --no-wait`)
          return held.isReached()
        })
        await cluster.kill(victim)
      }
      await cluster.start(victim)
      await transfer(target)
      pair = await cluster.settled()
      for (const site of [source, target]) await bank.wrote(site, 2)
      const acknowledged = [...bank.acknowledged.keys()]
      const lacking = 'select unnest($1::text[]) as id except select id from ledger'
      expect(await target.sql(lacking, [acknowledged])).toEqual([])
    },
  )

  it('and after all kills the sums are right, and the databases are equal', async () => {
    expect(await verify()).toMatch(/: equal, \d+ rows in 2 tables/)
    expect(await bank.missing()).toEqual([])
    expect(await lostIn(cluster)).toEqual([])
  })
})

describe.runIf(IS_WHOLE)('further', () => {
  it('the synchronous mode shows its price, and loses nothing with its region', async () => {
    const [owner, standby] = await cluster.settled()
    await owner.sql(`grant alter system on parameter synchronous_standby_names to meridian;
      grant execute on function pg_reload_conf to meridian`)
    const before = await readFile(owner.configFile, 'utf8')
    const config = parseDocument(before)
    config.setIn(['local', 'agents', 0, 'synchronousStandby'], standby.processes.agent.split('/')[1])
    await writeFile(owner.configFile, String(config))
    await cluster.start(owner.processes.agent)
    const tax = await cluster.until('tax shows the price', async () =>
      /commit in shop.*/.exec(await cluster.command('tax')),
    )
    expect(tax[0]).toMatch(/ [6-9]\d(\.\d+)? ms/)
    await cluster.command('range policy shop/ --failover auto')
    await using bank = await openBank()
    await loseRegion(bank, owner, standby)
    await cluster.command(DEFAULT_POLICY)
    expect(await bank.missing()).toEqual([])
    for (const shard of new Set((await lostIn(cluster)).map(({ shardId }) => shardId)))
      await cluster.command(`quarantine drop ${shard} --yes`)
  })

  it('a transfer shows the progress of a long copy, and survives a kill of the agent and the database in it', async () => {
    const [owner] = await cluster.settled()
    const target = cluster.sites[2] ?? expect.unreachable()
    await owner.sql(`insert into accounts values (3, 1, 0);
      insert into ledger select 3, n, 1 from generate_series(1, 100000) n; insert into ledger values (3, 'last', 1)`)
    const args = [MAIN, '--data', cluster.world.dataDir, 'range', 'transfer', 'shop/1', '--to', target.id]
    {
      using held = await hold(target, 'first copy')
      const running = outputOf(spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] }))
      await cluster.until('the copy waits', () => held.isReached())
      await cluster.until('the command tells', () => /copying to \S+: \d+ %/.test(running.text.err))
      for (const kind of ['agent', 'database'] as const) await cluster.kill(target.processes[kind])
    }
    for (const kind of ['agent', 'database'] as const) await cluster.start(target.processes[kind])
    await transfer(target)
    await cluster.settled()
    await cluster.until('the databases are equal', () => verify())
    expect(await target.sql('select count(*)::int from ledger where tenant = 3')).toEqual([{ count: 100_001 }])
  })

  it('the owner leaves soon after its standbys are removed', async () => {
    const [owner] = await cluster.settled()
    const url = cluster.world.regions.find(({ id }) => id === owner.id)?.database?.url
    await owner.sql('drop function hold cascade')
    await cluster.command('range standbys shop/1 --set none')
    await cluster.until('the fence is removed', () => cluster.command(`postgres uninstall ${url} --yes`), [
      'RANGE_BUSY',
    ])
    expect(await owner.sql('select slot_name from pg_replication_slots')).toEqual([])
  })
})

it("no file, store or metric of another region has a restricted tenant's value", async () => {
  const [{ owner }] = JSON.parse(await cluster.command('range list shop --json')).ranges
  await cluster.until(
    'the rule',
    () => cluster.command(`tenant restrict shop/4242 --to ${owner} --force`),
    MOVE_ABORTED,
  )
  const mark = 'the diagnosis of tenant 4242'
  for (const [id, site] of cluster.sites.entries())
    await cluster.until(`a write through ${site.id}`, async () => {
      const app = await site.connectApp(4242)
      const write = `insert into accounts values (4242, ${id}, 0) on conflict do nothing;
        insert into ledger values (4242, '${mark} ${id}', ${id}) on conflict do nothing`
      return app.query(write).finally(() => app.end())
    })
  for (const site of cluster.sites) {
    await site.sql('checkpoint')
    const stored = await marksIn(join(cluster.world.dataDir, 'state', site.id), [mark])
    expect([site.id, stored.has(mark)]).toEqual([site.id, site.id === owner])
    for (const kind of ['agent', 'proxy'] as const) expect(await site.get(kind, '/metrics')).not.toContain(mark)
  }
})

it('no log, record or support bundle has the password', async () => {
  const { dataDir } = cluster.world
  const [us = expect.unreachable()] = cluster.sites
  const bundle = join(dataDir, 'bundle.tar.gz')
  await cluster.command(`support-bundle ${us.id} --out ${bundle}`)
  await cluster.command(`audit export ${dataDir}/exported`)
  const readable = spawnSync('find', [bundle, `${dataDir}/exported`, '-perm', '/077'], { encoding: 'utf8' })
  expect(readable).toMatchObject({ status: 0, stdout: '' })
  expect(execFileSync('tar', ['-xzvf', bundle, '-C', dataDir], { encoding: 'utf8' })).toMatch(/logs\/\S+-agent\.log/)
  // The stores and logs of all processes are here. Only PostgreSQL's own data may have it, for the streams.
  const grep = ['-rlF', '-f', 'postgres/password', '.']
  const found = spawnSync('grep', grep, { cwd: dataDir, encoding: 'utf8' }).stdout.trim().split('\n')
  const mayHave = /^\.\/(postgres\/users$|state\/[^/]+\/postgres\/data\/)/
  expect(found.filter((file) => !mayHave.test(file)).toSorted()).toEqual(['./postgres/password', './postgres/pgpass'])
})
