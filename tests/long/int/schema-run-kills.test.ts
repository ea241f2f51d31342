import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { startLoginRegions } from '../../support/postgres-login.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'

const LOGIN = join(import.meta.dirname, '../../support/stepping-login.ts')
const BEFORE_COMMIT = ['paused', 'compared', 'prepared', 'finished']

// One cluster goes through all cases, under writes.
describe('a migration of schema run', () => {
  const servers = sharedServers(3, { settings: { wal_retrieve_retry_interval: '200ms' } })
  let shop: Awaited<ReturnType<typeof startLoginRegions>>
  let made = 0
  beforeAll(async () => void (shop = await startLoginRegions({ servers })), 400_000)
  afterAll(() => shop?.[Symbol.asyncDispose]())

  /** Starts a login with a migration that draws random values and ids, and lets it go up to a step. */
  async function loginAt(step: string, pauseMs = 120_000, statement?: string) {
    const name = `made_${(made += 1)}`
    const sql =
      statement ??
      `alter table accounts add ${name} float8; update accounts set ${name} = random();
       create table ${name} (id serial primary key, tenant bigint not null, at timestamptz default now());
       insert into ${name} (tenant) values (1), (11); insert into users (mail) values ('${name}')`
    const urls = shop.regions.sites.map(({ database }) => database.url())
    const child = spawn(process.execPath, [LOGIN, String(pauseMs), sql, ...urls], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    onTestFinished(() => void child.kill('SIGKILL'))
    const [closed, lines] = [once(child, 'close'), createInterface({ input: child.stdout })[Symbol.asyncIterator]()]
    let isWaiting = false
    const goTo = async (wanted: string): Promise<string> => {
      for (;;) {
        if (isWaiting) child.stdin.write('\n')
        const line = String((await lines.next()).value)
        isWaiting = true
        if (line.startsWith(wanted)) return line
        if (/^(end|undefined)/.test(line)) throw new Error(`the login did not come to "${wanted}": ${line}`)
      }
    }
    if (step !== '') await goTo(step)
    const { us, eu, sites, until } = shop.regions
    const has = (some: readonly Site[] = sites): Promise<unknown[]> =>
      shop.everywhere(`select to_regclass('${name}') is not null`, some)
    return {
      name,
      child,
      goTo,
      has,
      kill: async (): Promise<void> => void (child.kill('SIGKILL'), await closed),
      /** Waits until all databases have ended it in this way, and work. */
      async ends(state: 'committed' | 'undone'): Promise<void> {
        await until('no database is in doubt', async () =>
          (await shop.everywhere('select state from meridian.migration')).every(
            (each) => each === 'committed' || each === 'undone',
          ),
        )
        expect(await shop.everywhere('select state from meridian.migration')).toEqual(sites.map(() => state))
        if (statement === undefined) expect(await has()).toEqual(sites.map(() => state === 'committed'))
        if (statement === undefined && state === 'committed') {
          await until('us writes', () => us.sql(`insert into ${name} (tenant) values (1)`))
          await until('eu writes', () => eu.sql(`insert into ${name} (tenant) values (11)`))
          await until('the rows are streamed', async () =>
            (await shop.everywhere(`select count(*) >= 4 from ${name}`)).every(Boolean),
          )
        }
        await shop.sound()
      },
    }
  }
  const endTransactionIn = (site: Site): Promise<unknown> =>
    site.sql(`select pg_terminate_backend(pid, 10000) from pg_stat_activity
      where application_name = 'meridian schema run' and state = 'idle in transaction' and datname = current_database()`)

  it.each(BEFORE_COMMIT)('is undone everywhere if the login is killed when it is %s', async (step) => {
    const login = await loginAt(step)
    await login.kill()
    await login.ends('undone')
  })

  it('is committed everywhere if the login is killed after the commit of one database', async () => {
    const login = await loginAt('finished')
    const { us, sites } = shop.regions
    for (const site of sites.filter((_, at) => at !== 2)) await endTransactionIn(site)
    const replays = us.count('migration replay')
    await login.goTo('committed')
    await login.kill()
    await login.ends('committed')
    expect(us.count('migration replay')).toBe(replays + 1)
  })

  it('is undone if the login hangs', async () => {
    const login = await loginAt('finished', 15_000)
    login.child.kill('SIGSTOP')
    await login.ends('undone')
  })

  it.each(BEFORE_COMMIT)('is committed everywhere if an agent is killed when it is %s', async (step) => {
    const login = await loginAt(step)
    const { eu } = shop.regions
    await eu.stopAgent()
    if (step !== 'finished') await eu.startAgent()
    expect(await login.goTo('end')).toBe('end: ok')
    if (step === 'finished') await eu.startAgent()
    await login.ends('committed')
  })

  it.each([
    [1, 'paused'],
    [0, 'compared'],
    [1, 'prepared'],
  ])('is undone everywhere if database %i is killed when it is %s', async (at, step) => {
    const login = await loginAt(step)
    const other = at === 0 ? shop.regions.eu : shop.regions.us
    await servers[at]?.kill()
    expect(await login.goTo('end')).not.toBe('end: ok')
    await shop.bank.wrote(other, 2, [at === 0 ? 11 : 1])
    await servers[at]?.start()
    await login.ends('undone')
  })

  it.each([0, 1])(
    'is repeated by database %i, which was killed before its commit and takes nothing until then',
    async (at) => {
      const login = await loginAt('finished')
      const { us, eu } = shop.regions
      const [dead, other, [own, theirs]] = at === 0 ? [us, eu, [1, 11]] : [eu, us, [11, 1]]
      await dead.stopAgent()
      await servers[at]?.kill()
      expect(await login.goTo('end')).toBe('end: ok')
      await shop.bank.wrote(other, 2, [theirs ?? 0])
      await other.sql(
        `insert into ${login.name} (tenant) values (${theirs}); insert into ledger values (${theirs}, '${login.name}', null)`,
      )
      await servers[at]?.start()
      const errors = `select sum(apply_error_count) > 0 from pg_stat_subscription_stats`
      await shop.regions.until(
        'its streams have met the commit',
        async () => (await shop.everywhere(errors, [dead]))[0] === true,
      )
      expect(await login.has([dead])).toEqual([false])
      expect(await dead.sql(`select from ledger where id = '${login.name}'`)).toEqual([])
      await expect(dead.sql(`update accounts set id = id where tenant = ${own}`)).rejects.toMatchObject({
        code: '40001',
      })
      await other.sql(`delete from ledger where id = '${login.name}'`)
      await dead.startAgent()
      await login.ends('committed')
    },
  )

  it('stays paused while the only database that may have committed is dead with the login', async () => {
    const login = await loginAt('finished')
    const { us, eu } = shop.regions
    await eu.stopAgent()
    await us.stopAgent()
    for (const site of [us, eu]) await endTransactionIn(site)
    await login.goTo('committed')
    await login.kill()
    await servers[2]?.kill()
    await Promise.all([us.startAgent(), eu.startAgent()])
    await shop.regions.noted(us, /in doubt: ap-pg may have committed/)
    await expect(us.sql('update accounts set id = id where tenant = 1')).rejects.toMatchObject({ code: '40001' })
    await servers[2]?.start()
    await login.ends('committed')
  })

  it('leaves no index if the login is killed while one database still builds it', async () => {
    const { us, eu, until } = shop.regions
    const holder = await eu.database.session()
    await holder.query('begin; lock users in row exclusive mode')
    const login = await loginAt('', undefined, 'create index concurrently by_mail on users (mail)')
    await until(
      'us has the index',
      async () =>
        (await us.sql(`select from pg_index where indexrelid = to_regclass('by_mail') and indisvalid`)).length > 0,
    )
    await login.kill()
    await holder.end()
    await login.ends('undone')
    expect(await shop.everywhere(`select to_regclass('by_mail')`)).toEqual([null, null, null])
  })

  it('gets its version from the next run, and has lost no write', async () => {
    expect(await shop.migrate('select 1')).toMatchObject({ pauses: [], version: { label: 'run-1' } })
    expect(await shop.regions.command('schema show shop')).toContain('made_5')
    expect(await shop.bank.missing()).toEqual([])
  })
})
