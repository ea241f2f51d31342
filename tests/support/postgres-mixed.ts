import { once } from 'node:events'
import { MeridianClient } from '@meridian/client'
import { silentLogger } from '@meridian/loop'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import { keyspaceName, regionId } from '@meridian/topology'
import pg from 'pg'
import type { Client, QueryResult } from 'pg'
import { expect, vi } from 'vitest'
import * as presentProxy from '../../packages/postgres-proxy/src/index.ts'
import { MixedHolds } from '../../packages/postgres-proxy/src/mixed-holds.ts'
import { MOVE_ABORTED } from './command-error.ts'
import { startPostgresRegions } from './postgres-regions.ts'
import type { PostgresRegions, RegionsOptions, Site } from './postgres-regions.ts'

// Runs mixed transactions, and stops their commits at chosen steps. Each inserts a global user and a tenant's seat with one id.

/** For each step of a commit, the agent's query after which it is done. */
export const STEPS = {
  requested: /as "hasVote"/,
  prepared: /^prepare transaction/,
  voted: /set vote =/,
  decided: /decision_for.* from /,
  finished: /await_readers\(\$1\)/,
}
export type Step = keyof typeof STEPS
/** The queries by which either agent could commit a prepared transaction. */
export const FINISHING = /^commit prepared|decision_for\(\$1, \$2\)$/

interface Faults {
  /** Queries that fail without being sent. */
  failing?: RegExp | undefined
  /** The answer to the next such query waits for the action, unless it is a retry of one of the `earlier` requests. */
  held?:
    | { readonly query: RegExp; readonly earlier: readonly string[]; readonly action: () => Promise<unknown> }
    | undefined
}

export function interceptQueries(stack: AsyncDisposableStack): Faults {
  const faults: Faults = {}
  const query = Reflect.get(pg.Client.prototype, 'query')
  Reflect.set(pg.Client.prototype, 'query', function (this: Client, ...given: unknown[]) {
    const { failing, held } = faults
    const text = typeof given[0] === 'string' ? given[0] : Object(given[0]).text
    if (failing?.test(text)) return Promise.reject(new Error('the link is down'))
    const answer = Reflect.apply(query, this, given)
    if (!held?.query.test(text)) return answer
    return answer.then(async (result: QueryResult) => {
      // One query may serve several requests, or find that none has reached its step.
      const ids = `${text} ${JSON.stringify(result.rows)}`.match(/[\da-f]{8}-[\da-f-]{27}/g)
      const isReached = ids?.some((id) => !held.earlier.includes(id)) ?? result.rowCount !== 0
      if (faults.held !== held || !isReached) return result
      faults.held = undefined
      await held.action()
      return result
    })
  })
  stack.defer(() => void Reflect.set(pg.Client.prototype, 'query', query))
  return faults
}

type ProxyPackage = typeof presentProxy

async function startProxy(
  stack: AsyncDisposableStack,
  regions: PostgresRegions,
  keyType: 'bigint' | 'text',
  first?: ProxyPackage,
) {
  const region = regionId('eu')
  const servers = [regions.serverOf('eu')]
  const { router } = stack.use(new MeridianClient({ servers, region, bus: regions.bus, name: 'proxy' }))
  const start = async ({ PostgresProxy, routesOf, Users } = presentProxy): Promise<presentProxy.PostgresProxy> => {
    const users = new Users(`"app" "${TEST_PASSWORD}"`, 'users')
    const started = new PostgresProxy({
      routes: routesOf(router, region),
      keyspace: { name: keyspaceName('shop'), database: regions.eu.database.name, keyType },
      users: () => users,
      limits: { holdMs: 100_000, drainMs: 0 },
      log: silentLogger,
    })
    await once(started.server.listen(0, '127.0.0.1'), 'listening')
    return started
  }
  let proxy = await start(first)
  stack.defer(() => proxy[Symbol.asyncDispose]())
  return {
    port: (): number => proxy.server.address().port,
    restart: async (): Promise<void> => {
      await proxy[Symbol.asyncDispose]()
      proxy = await start()
    },
  }
}

let databases = 0

interface MixedOptions extends Pick<RegionsOptions, 'servers' | 'agent' | 'prepare' | 'firstAgent' | 'release'> {
  /** The proxy's package until its restart, such as that of another release. */
  readonly firstProxy?: ProxyPackage
}

/** The home is `us`. The proxy and the tenant are in `eu`. */
export async function startMixed(options: MixedOptions, tenant = '57') {
  await using stack = new AsyncDisposableStack()
  const keyType = /^\d+$/.test(tenant) ? 'bigint' : 'text'
  const schema = `create table users (id int primary key); create table jobs (id int);
    create table counters (id int primary key, n int);
    create table seats (tenant ${keyType}, id int references users, primary key (tenant, id))`
  const tables = { schema, tables: ['seats'], global: ['users', 'counters'], local: ['jobs'] }
  const database = `mixed_${++databases}`
  const regions = stack.use(await startPostgresRegions({ ...options, ...tables, keyType, database }))
  const { until, command, sites } = regions
  await regions.open()
  await regions.settled()
  await until('the move', () => command(`tenant move shop/${tenant} --to eu`), MOVE_ABORTED)
  await regions.settled()
  const [proxy, faults] = [await startProxy(stack, regions, keyType, options.firstProxy), interceptQueries(stack)]
  // These tests stall several commits of one tenant at once, so its statements must not wait for the first.
  stack.use(vi.spyOn(MixedHolds.prototype, 'begin').mockReturnValue())
  /** By id, `committed` or the error that the application got. */
  const answers = new Map<number, string>()
  let lastId = 0

  async function connect() {
    const login = { host: '127.0.0.1', port: proxy.port(), user: 'app', password: TEST_PASSWORD }
    const app = new pg.Client({ ...login, database: `shop/${tenant}` }).on('error', () => {})
    await app.connect()
    return Object.assign(app, { [Symbol.asyncDispose]: () => app.end() })
  }

  const lock = `select from seats where tenant = ${pg.escapeLiteral(tenant)} and id = 0 for update`

  /** Runs one transaction, with these statements after and before the insert of the user. `$id` stands for its id. */
  async function signUp(last = `insert into seats values (${pg.escapeLiteral(tenant)}, $id)`, first = lock) {
    const id = ++lastId
    try {
      await using app = await connect()
      for (const sql of ['begin', first, 'insert into users values ($id)', last, 'commit'])
        await app.query(sql.replaceAll('$id', String(id)))
      answers.set(id, 'committed')
    } catch (error) {
      answers.set(id, `${error.code} ${error.message} ${error.hint}`)
    }
    return { id, answer: answers.get(id) }
  }

  /** Returns when `action` has run after this step of a commit. The commit then goes on. */
  async function signUpUntil(step: Step, action: (id: number) => unknown, last?: string) {
    // A transaction may fail before that step, for example while a lease is being renewed.
    return await until(`a commit is ${step}`, async () => {
      const earlier = (await regions.eu.sql('select id from meridian.mixed_request')).map(({ id }) => id)
      const [id, reached, released] = [lastId + 1, Promise.withResolvers<true>(), Promise.withResolvers<void>()]
      faults.held = { query: STEPS[step], earlier, action: () => (reached.resolve(true), released.promise) }
      const answer = signUp(last).then((result) => result.answer)
      const first = await Promise.race([reached.promise, answer])
      if (first !== true) throw new Error(first)
      const acted = Promise.try(action, id).finally(released.resolve)
      return { id, answer, acted }
    }).then(({ acted, ...commit }) => acted.then(() => commit))
  }

  const idsAt = async (site: Site, table: string): Promise<number[]> =>
    (await site.sql<{ id: number }>(`select id from ${table} order by id`)).map(({ id }) => id)
  const prepared = (site: Site) => site.sql('select gid from pg_prepared_xacts where database = current_database()')

  /** Waits until all commits have ended, and all copies are equal. Then each transaction must have both halves or neither. */
  async function expectAtomic(): Promise<number[]> {
    const unfinished = `select from pg_prepared_xacts where database = current_database()
      union all select from meridian.mixed_request where outcome is null`
    const users = await until('all databases have the same users and seats, and no commit is running', async () => {
      for (const site of sites) expect(await site.sql(unfinished)).toEqual([])
      const ids = await idsAt(regions.us, 'users')
      for (const site of sites) for (const table of ['users', 'seats']) expect(await idsAt(site, table)).toEqual(ids)
      return ids
    })
    if (options.release === undefined)
      for (const site of sites) expect(await site.sql('table meridian.mixed_hold')).toEqual([])
    const isUnknown = (answer: string): boolean => !/^(?:committed|40001|40P01|57P03|0A000)/.test(answer)
    const wrong = [...answers].filter(([id, is]) => !isUnknown(is) && users.includes(id) !== (is === 'committed'))
    expect(wrong).toEqual([])
    return users
  }

  /** The rows that `quarantine list` shows for this choice, once the list is complete. */
  async function listed(choice: string): Promise<string[]> {
    const list = await until('the list is complete', () => command(`quarantine list ${choice} --json`), ['FINDINGS'])
    return JSON.parse(list).transactions.flatMap(({ document }) =>
      document.changes.map((change) => `${change.operation} ${change.table} ${change.new?.id}`),
    )
  }

  const owned = stack.move()
  return {
    ...regions,
    faults,
    answers,
    restartProxy: proxy.restart,
    connect,
    signUp,
    signUpUntil,
    idsAt,
    prepared,
    expectAtomic,
    listed,
    /** Waits until a further transaction has committed. */
    works: () => until('a commit', async () => (expect((await signUp()).answer).toBe('committed'), true)),
    arrived: (site: Site, table: string, id: number) =>
      until(`${site.name} has ${table} ${id}`, async () => (await idsAt(site, table)).includes(id)),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}
