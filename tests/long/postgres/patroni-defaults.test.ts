import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { globSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { outputOf } from '@meridian/chaos/drills'
import { lockHolder, regionPorts, signalProcess } from '@meridian/deploy'
import type { JudgedClaim } from '@meridian/history/checkers'
import { connect, rows, value, withDatabase } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { startPostgres, TEST_PASSWORD } from '@meridian/postgres/testing'
import { freeBasePort, freePort, startEtcd, tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { TABLES_SQL, USERS } from '../../../packages/drill/src/workload/postgres/all/tables.ts'
import { allowingFirst } from '../../support/allow-everywhere.ts'
import { CommandError, MOVE_ABORTED, untilWith } from '../../support/command-error.ts'
import { startPatroni } from '../../support/patroni.ts'
import type { Patroni } from '../../support/patroni.ts'
import { runAsAdmin } from '../../support/physical-standby.ts'
import { MAIN, THIS_SOURCE } from '../../support/program.ts'

// Two regions made by `init` and `join`. The database of us-east, which is the home, is a pair of Patroni with its defaults.

const [US, EU, RESTRICTED] = ['9001', '9002', '9003']
const SCHEMA = `set role owner;
  create table public.meridian_drill (tenant bigint, run text, name text, amount bigint, primary key (tenant, run, name));
  ${TABLES_SQL}
  grant select, insert, update, delete on all tables in schema public to app`
const TENANT_TABLES = ['meridian_drill', 'meridian_drill_entries', 'meridian_drill_values']
const TABLES = { keyspace: 'shop', column: 'tenant', tables: TENANT_TABLES, global: ['meridian_drill_users'] }

/** Stops the `region up` that `init` or `join` has started in the background. */
async function stopMachine(state: string): Promise<void> {
  for (const folder of globSync(join(state, 'regions/*/*/lock')).map((lock) => dirname(lock))) {
    const pid = await lockHolder(folder)
    if (pid !== undefined) signalProcess(pid, 'SIGTERM')
    await waitFor('the region stops', async () => (await lockHolder(folder)) === undefined, { timeoutMs: 120_000 })
  }
}

it(
  "every kind of write survives a switchover, a failover and a lossy failover with Patroni's defaults",
  { timeout: 1_800_000 },
  async () => {
    await using stack = new AsyncDisposableStack()
    const folder = stack.use(await tempDir('meridian-patroni-')).path
    const machines = stack.use(await tempDir('meridian-machines-')).path
    // Patroni speaks JSON to etcd.
    const { endpoints } = stack.use(await startEtcd({ extraArgs: ['--enable-grpc-gateway=true'] }))
    const etcd = new URL(endpoints[0] ?? '').host
    const [first, away] = [stack.use(await startPostgres()), stack.use(await startPostgres())]
    await runAsAdmin(away, 'drop role meridian, app')
    for (const sql of ['drop role meridian', 'create role owner', 'create database shop owner owner'])
      await runAsAdmin(first, sql)
    const shop = first.database('shop')
    await withDatabase(shop.address('postgres'), (db) => db.query(SCHEMA))
    await first.stop()

    const a = { name: 'a', other: 'b', port: first.port, dataFolder: first.dataFolder }
    const b = { name: 'b', other: 'a', port: await freePort(), dataFolder: join(folder, 'b') }
    type Member = typeof a
    const patronis = new Map<Member, Patroni>()
    const start = async (member: Member): Promise<void> => {
      const options = { ...member, folder, etcd, programs: first.programs, hasDefaults: true }
      patronis.set(member, stack.use(await startPatroni(options)))
    }
    const addressOf = ({ port }: Pick<Member, 'port'>): DatabaseAddress => ({
      ...shop.address('postgres'),
      hosts: [{ host: '127.0.0.1', port }],
    })
    const ask = <T>(member: Pick<Member, 'port'>, sql: string): Promise<T | undefined> =>
      withDatabase(addressOf(member), (db) => value<T>(db, sql))
    let said = ''
    const diagnose = (): string =>
      [...patronis.values().map((each) => each.logs().slice(-1_500)), said.slice(-3_000)].join('\n')
    const until = untilWith({ timeoutMs: 240_000, everyMs: 250, diagnose })
    const leads = (member: Member): Promise<unknown> =>
      until(`${member.name} leads`, () => ask(member, 'select not pg_is_in_recovery()'))
    const toStandby = ({ other }: Member): string => `from pg_stat_replication where application_name = '${other}'`
    const hasStandby = (leader: Member): Promise<unknown> =>
      until(`${leader.other} streams`, () => ask(leader, `select state = 'streaming' ${toStandby(leader)}`))
    await start(a)
    await leads(a)
    await start(b)
    await hasStandby(a)

    const begin = (machine: string, line: string, env: Record<string, string> = {}): ChildProcess => {
      const own = { MERIDIAN_STATE: join(machines, machine), XDG_CONFIG_HOME: join(machines, `${machine}.config`) }
      return spawn(process.execPath, [MAIN, ...line.split(' ')], {
        env: { ...process.env, MERIDIAN_HOME: THIS_SOURCE.home, PGPASSWORD: TEST_PASSWORD, ...own, ...env },
        stdio: ['ignore', 'pipe', 'pipe'],
      })
    }
    const command = async (machine: string, line: string, exits = [0]): Promise<string> => {
      const { code, out, err } = await outputOf(begin(machine, line)).ended
      if (!exits.includes(code ?? -1)) throw new CommandError(line, code, out + err)
      return out || err
    }
    const urls = {
      us: `postgres://postgres@127.0.0.1:${a.port},127.0.0.1:${b.port}/shop`,
      eu: `postgres://postgres@127.0.0.1:${away.port}/shop`,
    }
    const [basePort, tablesFile, here] = [
      await freeBasePort(),
      join(machines, 'shop.yaml'),
      '--address 127.0.0.1 --yes',
    ]
    await writeFile(tablesFile, JSON.stringify(TABLES))
    stack.defer(async () => void (await Promise.all(['us', 'eu'].map((each) => stopMachine(join(machines, each))))))
    const init = `init ${urls.us} --region us-east --tables ${tablesFile} --base-port ${basePort} ${here}`
    const [, token] = /--token (\S+)/.exec(await command('us', init)) ?? []
    await command('eu', `join --token ${token} --region eu-west --database ${urls.eu} ${here}`)
    const operator = allowingFirst((line, exits) => command('us', line, exits))
    for (const line of [`move shop/${EU}`, `move shop/${RESTRICTED}`, `restrict shop/${RESTRICTED}`])
      await until(line, () => operator(`tenant ${line} --to eu-west`), MOVE_ABORTED)

    const proxy = (slot: number, tenant: string): string =>
      `postgres://app@127.0.0.1:${regionPorts(basePort, slot).proxy(1)}/shop%2F${tenant}`
    const workload = begin('us', 'workload run --kind postgres --writes all --json', {
      MERIDIAN_WORKLOAD_POSTGRES: `us-east=${proxy(0, US)} eu-west=${proxy(1, EU)}`,
      MERIDIAN_WORKLOAD_DATABASES: `us-east=${urls.us} eu-west=${urls.eu}`,
      MERIDIAN_WORKLOAD_RESTRICTED: RESTRICTED,
    })
    stack.defer(() => void workload.kill('SIGKILL'))
    workload.stderr?.on('data', (chunk) => (said += String(chunk)))
    const { ended } = outputOf(workload)

    /** Waits until eu-west has received further global rows, and further rows of the tenant of us-east. */
    async function moreWrites(): Promise<void> {
      for (const from of [USERS, `public.meridian_drill_entries where tenant = ${US}`]) {
        const count = async (): Promise<number> => (await ask(away, `select count(*)::int from ${from}`)) ?? 0
        const before = await count()
        await until(`more rows of ${from}`, async () => (await count()) > before + 2)
      }
    }
    async function healed(leader: Member): Promise<void> {
      await leads(leader)
      const boot = await until('the agent has seen the start', () =>
        ask<string>(leader, `select id from meridian.boot where ended_ms is null and timeline = meridian.timeline()`),
      )
      const follows = `select every(document ->> 'state' = 'leading' or document ->> 'state' = 'following'
        and document #>> '{position,boot}' = '${boot}') from meridian.copy where document is not null`
      await until('eu-west follows', () => ask(away, follows))
      await moreWrites()
      await hasStandby(leader)
    }
    /** Kills the leader when eu-west has all its commits, because no database could list a write that only the leader has. */
    async function kill(leader: Member): Promise<void> {
      const db = await connect(addressOf(leader))
      const lock = `rollback; begin; lock table ${[...TENANT_TABLES.map((each) => `public.${each}`), USERS].join()} in share mode`
      await until('the writes wait', () => db.query(lock))
      const lsn = await value<string>(db, 'select pg_current_wal_flush_lsn()')
      const behind = `select from pg_replication_slots where slot_type = 'logical' and active and confirmed_flush_lsn < '${lsn}'`
      await until('eu-west has all commits', async () => (await rows(db, behind)).length === 0)
      patronis.get(leader)?.kill()
      await db.end()
    }
    /** By default, Patroni does not rewind a former primary, so an operator has it cloned again. */
    async function replace(member: Member): Promise<void> {
      await rm(member.dataFolder, { recursive: true })
      await start(member)
    }

    await moreWrites()
    await until('the switchover', () =>
      patronis
        .get(a)
        ?.switchOver()
        .then(() => true),
    )
    await healed(b)

    await kill(b)
    await leads(a)
    await replace(b)
    await healed(a)

    signalProcess((await ask<number>(a, `select pid ${toStandby(a)}`)) ?? expect.unreachable(), 'SIGSTOP')
    await moreWrites()
    await kill(a)
    await leads(b)
    await replace(a)
    await healed(b)

    workload.kill('SIGINT')
    const { out } = await ended
    const { claims }: { claims: JudgedClaim[] } = JSON.parse(out.trim().split('\n').at(-1) ?? '')
    expect(
      claims.filter(({ verdict }) => verdict !== 'valid'),
      said,
    ).toEqual([])
    expect(claims.map(({ claim }) => claim)).toEqual(expect.arrayContaining(['writes', 'unique', 'mixed', 'heals']))
    const { transactions } = JSON.parse(await command('us', 'quarantine list shop --json', [6]))
    expect(transactions).toContainEqual(expect.objectContaining({ region: 'eu-west', unlisted: null }))
  },
)
