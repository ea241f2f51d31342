import type { PostgresServer } from '@meridian/postgres/testing'
import { expect } from 'vitest'
import type { PostgresProxy } from '../../packages/postgres-proxy/src/index.ts'
import { MOVE_ABORTED } from './command-error.ts'
import { proxyOf, startReading } from './postgres-reads.ts'

const DATABASE = 'first_session'
/** A trial that takes longer proves nothing, because a region then stops waiting for the home. */
const TRIAL_MS_MAX = 3_000

/** Three regions. The home is `us`, tenant 57 is in `eu`, and tenant 90 is in `ap`, which has no sessions. */
export async function startWithUnreadRegion(stack: AsyncDisposableStack, servers: readonly PostgresServer[]) {
  const { regions, startProxy } = await startReading(stack, servers, { database: DATABASE })
  const { until, command } = regions
  const [us, eu, ap] = regions.sites
  for (const move of ['57 --to eu', '90 --to ap'])
    await until('the move', () => command(`tenant move shop/${move}`), MOVE_ABORTED)
  await regions.settled()
  await Promise.all([regions.fenceOpen(eu, 57), regions.fenceOpen(ap, 90)])
  const { connect } = await startProxy('eu')
  // A session of tenant 57 would try its insert in `eu` first, where `holdStream` would block it.
  const writer = await connect('shop/1')
  let [lastId, warnings] = [100, 0]
  writer.on('notice', () => warnings++)
  await ap.sql(`set application_name = 'meridian test'`)

  const isUnread = async () => (await us.sql(`select from meridian.unread_copy where node = 'ap-pg'`)).length > 0
  /** Skips the time that `ap` must be without sessions. */
  const becomeUnread = () =>
    until('the home knows that ap is unread', async () => {
      await ap.sql(`select setval('meridian.read_at', 0)`)
      return await isUnread()
    })

  /** Inserts a person from `eu`. Returns the id, or undefined if the commit has warned of a slow region. */
  async function signUp(): Promise<number | undefined> {
    const before = warnings
    await writer.query(`insert into people values (${++lastId})`)
    return warnings === before ? lastId : undefined
  }

  /** Keeps a region from applying new people, which its sessions can still read. */
  async function holdStream(site: typeof ap): Promise<AsyncDisposable> {
    const holder = await site.database.connect('postgres')
    await holder.query(`set application_name = 'meridian test'; begin; lock public.people in share mode`)
    return { [Symbol.asyncDispose]: () => holder.end() }
  }

  /** A write is acknowledged while `ap` lacks it. The first sessions of two proxies there must still read it. */
  async function expectFirstSessionsToRead(Proxy?: typeof PostgresProxy): Promise<void> {
    const found = await until('a trial has ended in time', async () => {
      await using trial = new AsyncDisposableStack()
      const proxies = await Promise.all([1, 2].map(() => proxyOf(trial, regions, 'ap', DATABASE, Proxy)))
      await becomeUnread()
      await using stream = new AsyncDisposableStack()
      stream.use(await holdStream(ap))
      const id = await signUp()
      if (id === undefined) return false
      const [{ declaredMs }] = await ap.sql(`select last_value as "declaredMs" from meridian.unread_at`)
      let hasRead = false
      const reads = Promise.allSettled(
        proxies.map(async (proxy, at) => {
          const app = await proxy.connect(at === 0 ? 'shop' : 'shop/90')
          const { rowCount } = await app.query(`select from people where id = ${id}`)
          hasRead = true
          return rowCount
        }),
      )
      const polls = `select from pg_stat_activity where application_name = 'meridian proxy' and wait_event = 'PgSleep'`
      const admin = trial.adopt(await ap.database.connect('postgres'), (db) => db.end())
      await until('both proxies wait', async () => hasRead || (await admin.query(polls)).rowCount === 2)
      await stream.disposeAsync()
      await until('ap has the person', async () => (await ap.sql(`select from people where id = ${id}`)).length > 0)
      const [{ nowMs }] = await ap.sql('select meridian.now_ms() as "nowMs"')
      const results = await reads
      await until('the home waits for ap again', async () => !(await isUnread()))
      return Number(nowMs) - Number(declaredMs) < TRIAL_MS_MAX && results
    })
    expect(found).toMatchObject([{ value: 1 }, { value: 1 }])
  }

  return { ...regions, ap, connect, startProxy, isUnread, becomeUnread, signUp, holdStream, expectFirstSessionsToRead }
}
