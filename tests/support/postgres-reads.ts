import { once } from 'node:events'
import { MeridianClient } from '@meridian/client'
import { silentLogger } from '@meridian/loop'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer } from '@meridian/postgres/testing'
import { keyspaceName, regionId } from '@meridian/topology'
import pg from 'pg'
import { onTestFinished, vi } from 'vitest'
import { PostgresProxy, routesOf, Users } from '../../packages/postgres-proxy/src/index.ts'
import type { ProxyOptions } from '../../packages/postgres-proxy/src/index.ts'
import { Receipts } from '../../packages/postgres-proxy/src/routing/facts/receipts.ts'
import { startPostgresRegions } from './postgres-regions.ts'
import type { Name, RegionsOptions, Site } from './postgres-regions.ts'

export const SCHEMA = `
  create table people (id bigint primary key);
  create table accounts (tenant bigint not null, code uuid not null default gen_random_uuid(), balance int not null default 0,
    note text, primary key (tenant, code), unique (code));
  create table members (tenant bigint, person bigint references people on delete cascade, primary key (tenant, person));
  create table jobs (name text)`
export const CODE = { 1: '00000000-0000-4000-8000-000000000001', 57: '00000000-0000-4000-8000-000000000057' }

/** Two regions with real streams, and the proxy of `us`. That is the home, and owns the tenants 1 and 57. */
export async function startReading(
  stack: AsyncDisposableStack,
  servers: readonly PostgresServer[],
  {
    standbys,
    ...options
  }: Partial<Pick<RegionsOptions, 'database' | 'agent' | 'schema' | 'tables' | 'global' | 'directory' | 'timing'>> & {
    readonly standbys?: readonly Name[]
  } = {},
) {
  const { database = 'reads' } = options
  const tables = { tables: ['accounts', 'members'], global: ['people'], local: ['jobs'] }
  const regions = stack.use(await startPostgresRegions({ servers, schema: SCHEMA, ...tables, ...options, database }))
  await regions.open(standbys)
  await regions.settled(standbys?.length)
  await regions.us.sql(`insert into people values (1), (2); insert into members values (1, 1), (57, 2);
    insert into accounts values (1, '${CODE[1]}', 0), (57, '${CODE[57]}', 1000)`)
  const startProxy = (site: Name) => proxyOf(stack, regions, site, database)
  return { regions, startProxy, ...(await startProxy('us')) }
}

/** Starts the proxy of one region. */
export async function proxyOf(
  stack: AsyncDisposableStack,
  regions: Awaited<ReturnType<typeof startPostgresRegions>>,
  site: Name,
  database: string,
  Proxy = PostgresProxy,
  wayTo?: (address: string) => Promise<{ via?: string }>,
  options: Partial<ProxyOptions> = {},
) {
  const region = regionId(site)
  const { router } = stack.use(
    new MeridianClient({ servers: [regions.serverOf(site)], region, bus: regions.bus, name: 'proxy' }),
  )
  const users = new Users(`"app" "${TEST_PASSWORD}"`, 'users')
  const { server } = stack.use(
    new Proxy({
      routes: routesOf(router, region),
      keyspace: { name: keyspaceName('shop'), database, keyType: 'bigint' },
      users: () => users,
      limits: { holdMs: 60_000, drainMs: 0 },
      log: silentLogger,
      wayTo,
      ...options,
    }),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const login = { host: '127.0.0.1', port: server.address().port, user: 'app', password: TEST_PASSWORD }
  const connect = async (name = 'shop', settings = '') => {
    const client = new pg.Client({ ...login, database: name, options: settings })
    await client.on('error', () => {}).connect()
    return client
  }
  return { connect, login }
}

/**
 * Commits a write, and keeps it from another database's copy until `work` has ended, or a proxy has asked for a receipt. A lock on
 * `members` holds the stream up, without hiding any other table.
 *
 * @param tenant one that the writing database owns, and that has a member
 */
export async function behind<T>(
  regions: Awaited<ReturnType<typeof startPostgresRegions>>,
  { from, to, tenant }: { from: Site; to: Site; tenant: number },
  write: string,
  work: () => Promise<T>,
): Promise<T> {
  const holder = await to.database.connect('postgres')
  onTestFinished(() => holder.end())
  await holder.query('begin; lock public.members in share mode')
  await from.sql(`update members set person = person where tenant = ${tenant}; ${write}`)
  using requests = vi.spyOn(Receipts.prototype, 'request')
  let hasEnded = false
  const result = work().finally(() => (hasEnded = true))
  result.catch(() => {})
  await regions.until('the work ends or waits', () => hasEnded || requests.mock.calls.length > 0)
  await holder.query('rollback')
  return await result
}
