import { value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { distributionOf } from '../distribution.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { SHOP, Shop } from './shop.ts'
import type { ShopOptions, ShopRegion } from './shop.ts'

const [AT_HOME, AWAY] = [1, 2]
const SAMPLES_PER_ROUND = 4

/** What a write of a global row, and naming the tenant in each transaction, cost in round trips. */
export async function runGlobalWrites(options: ShopOptions): Promise<SpeedLine[]> {
  const { clock, rounds } = options
  await using shop = await Shop.open(options, 4, { hasPeople: true })
  const { owner: home, standby: away } = shop
  await shop.move([AWAY], away, home)
  const rttMs = shop.cluster.world.matrix.rttMs(home.id, away.id)
  const pooled = ({ proxyPort }: ShopRegion): Promise<Database> => shop.session(SHOP, proxyPort)
  /** The median, in round trips. The first run logs in, and does not count. */
  const trips = async (run: () => Promise<unknown>): Promise<number> => {
    const tookMs: number[] = []
    for (let sample = 0; sample <= rounds * SAMPLES_PER_ROUND; sample++) {
      const begunMs = clock.nowMs()
      await run()
      if (sample > 0) tookMs.push(clock.nowMs() - begunMs)
    }
    return distributionOf(tookMs).p50 / rttMs
  }
  const transaction = async (db: Database, ...statements: string[]): Promise<void> => {
    for (const sql of ['begin', ...statements, 'commit']) await db.query(sql)
  }
  const naming = (tenant: number): string => `set local meridian.key = ${tenant}`
  const pay = (tenant: number): string => `update public.accounts set balance = balance + 1 where tenant = ${tenant}`

  const [near, far] = [await pooled(home), await pooled(away)]
  // Without a session, global writes would stop waiting for the third region at some point during the measurement.
  const third = await shop.connect(shop.third)
  await third.query(`set application_name = 'application'`)
  let [people, unread] = [0, 0]
  const signUp = (writer: Database, tenant: number) => async (): Promise<void> => {
    await writer.query(`insert into public.people values (${++people}) /* meridian.key=${tenant} */`)
    // With the way back of its session.
    const read = `select true from public.people where id = ${people} /* meridian.key=${tenant} */`
    if ((await value(writer, read)) === undefined) unread++
  }
  const [atHome, elsewhere] = [await trips(signUp(near, AT_HOME)), await trips(signUp(far, AWAY))]

  const ofTenant = await shop.session(`${SHOP}/${AT_HOME}`, away.proxyPort)
  const bySession = await trips(() => transaction(ofTenant, pay(AT_HOME)))
  const byTransaction = await trips(() => transaction(far, naming(AT_HOME), pay(AT_HOME)))
  const unit = 'round trips'
  return [
    speedLine('a global write and its read, away from the home', unit, elsewhere, { above: 3 }, [
      'at the home',
      atHome,
    ]),
    speedLine(`global writes that were not read back, of ${people}`, 'writes', unread, { most: 0 }),
    // Half a round trip is left for the work itself.
    speedLine('a transaction at a distant owner, with SET LOCAL', unit, byTransaction, { above: 0.5 }, [
      'tenant of the login',
      bySession,
    ]),
  ]
}
