import { cp, readFile } from 'node:fs/promises'
import { regionPorts } from '@meridian/deploy'
import { startPostgres, TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer } from '@meridian/postgres/testing'
import { freeBasePort, waitFor } from '@meridian/testkit'
import pg from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { loopbackMachines, whyNoLoopbackMachines } from '../../support/loopback-machines.ts'
import type { LoopbackMachines } from '../../support/loopback-machines.ts'

// Deploys two regions and a witness with the commands of docs/operating/deploy.md. The tests share one cluster, in this order.
// `tests/long/hosts` adds what needs separate hosts: installation, TLS to the databases, kills, and changes of address.

const SCHEMA = `create role owner; grant create on schema public to owner; set role owner;
  create table organizations (id bigint primary key);
  create table orders (id bigserial primary key, organization_id bigint not null references organizations, entry text not null);
  insert into organizations values (7), (42);
  grant all on all tables in schema public to app; grant all on all sequences in schema public to app`
const HERE = ['--address', '127.0.0.1', '--yes']
const STEP_MS_MAX = 300_000

const leftOut = whyNoLoopbackMachines()
const opened = new AsyncDisposableStack()
let machines: LoopbackMachines
let servers: Record<'us' | 'eu', PostgresServer>
let basePort: number
let tokens: string[] = []

describe.skipIf(leftOut !== '')(`${leftOut}a deployment on loopback`, { timeout: STEP_MS_MAX }, () => {
  beforeAll(async () => {
    servers = { us: opened.use(await startPostgres()), eu: opened.use(await startPostgres()) }
    machines = opened.use(await loopbackMachines())
    basePort = await freeBasePort()
    await (await servers.us.database('postgres').session('postgres')).query('create database shop')
    await (await servers.us.database('shop').session('postgres')).query(SCHEMA)
  })

  beforeEach(({ task, skip }) =>
    skip(task.suite?.tasks.some(({ result }) => result?.state === 'fail') === true, 'an earlier step has failed'),
  )

  afterAll(() => opened.disposeAsync())

  it('init puts a database behind a proxy, and invites two machines', async () => {
    const cluster = ['--region', 'us-east', '--tenant', 'organizations', '--base-port', String(basePort)]
    const out = await done('us', 'init', adminUrl('us'), ...cluster, ...HERE)
    expect(out).toContain(`Point the application at the proxy, 127.0.0.1:${proxyPort('us')}.`)
    tokens = out.match(/(?<=--token )\S+/g) ?? []
    expect(tokens).toHaveLength(2)
    await cp(machines.pathOf('us', 'state/certs'), machines.pathOf('backup'), { recursive: true })
    expect(await write('us', 7, 'init')).toEqual(['init'])
    expect(await write('us', 42, 'init')).toEqual(['init'])
  })

  it('a second region and a witness join', async () => {
    const [region = '', witness = ''] = tokens
    const joined = await done(
      'eu',
      'join',
      '--token',
      region,
      '--region',
      'eu-west',
      '--database',
      adminUrl('eu'),
      ...HERE,
    )
    expect(joined).toContain('copy all tenants without a standby to eu-west')
    expect(joined).toContain('1 voter: us-east')
    const voting = await done('w', 'join', '--token', witness, '--region', 'us-west', '--witness', ...HERE)
    expect(voting).toContain('3 voters: us-east, eu-west, us-west')
  })

  it('a repeated join uses no token and installs no fence, and keeps the processes', async () => {
    const repeated = JSON.parse(await done('eu', 'join', '--database', adminUrl('eu'), '--yes', '--json'))
    expect(repeated).toMatchObject({ ok: true, state: 'done', region: 'eu-west', host: 'h1', pool: 'shop' })
    expect(repeated.steps.slice(0, 2)).toEqual([
      'record this machine in the topology of the cluster meridian',
      'leave the processes of this machine running',
    ])
  })

  it('a tenant moves with its rows, and its former database refuses its writes', async () => {
    await done('us', 'tenant', 'move', 'shop/42', '--to', 'eu-west')
    expect(await write('eu', 42, 'move')).toEqual(['init', 'move'])
    const former = await servers.us.database('shop').session()
    await expect(former.query(`insert into orders values (default, 42, 'stray')`)).rejects.toThrow('NOT_LEADER')
  })

  it('the first machine is restored from a copy of its certs folder', async () => {
    await machines.lose('us')
    const source = [machines.pathOf('backup'), '--from', '127.0.0.1', '--base-port', String(basePort)]
    expect(await done('us', 'machine', 'restore', ...source, '--yes')).toContain("has taken the lost machine's place")
    expect(await write('us', 7, 'restore')).toEqual(['init', 'restore'])
    expect(await write('us', 42, 'restore')).toEqual(['init', 'move', 'restore'])
  })
})

const adminUrl = (machine: 'us' | 'eu'): string => servers[machine].database('shop').url('postgres')
const proxyPort = (machine: 'us' | 'eu'): number => regionPorts(basePort, machine === 'us' ? 0 : 1).proxy(1)

/** Runs a command that must succeed. @returns its standard output */
async function done(machine: string, ...args: readonly string[]): Promise<string> {
  const { code, out, err } = await machines.run(machine, ...args)
  expect(code, `${out}${err}`).toBe(0)
  return out
}

/** Writes an entry through a machine's proxy, once that knows the tenant's owner. @returns all entries of the tenant */
function write(machine: 'us' | 'eu', tenant: number, entry: string): Promise<string[]> {
  const attempt = async (): Promise<string[]> => {
    const ssl = { ca: await readFile(machines.pathOf('backup', 'root.crt')), host: '127.0.0.1' }
    const login = { user: 'app', password: TEST_PASSWORD, database: `shop/${tenant}` }
    const client = new pg.Client({ host: '127.0.0.1', port: proxyPort(machine), ...login, ssl })
    await client.on('error', () => {}).connect()
    try {
      await client.query('insert into orders (organization_id, entry) values ($1, $2)', [tenant, entry])
      const { rows } = await client.query('select distinct entry from orders where organization_id = $1 order by 1', [
        tenant,
      ])
      return rows.map((row) => row.entry)
    } finally {
      await client.end()
    }
  }
  return waitFor(`a write of tenant ${tenant}`, attempt, { timeoutMs: 120_000, everyMs: 500 })
}
