import { quoteText, value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { distributionOf } from '../distribution.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { pgbenchLoad } from './pgbench.ts'
import { ACCOUNTS, SHOP, TABLES, TABLES_SQL } from './shop.ts'
import type { Shop, ShopOptions } from './shop.ts'

export const BRANCHES = 100
const PLAIN = 'a plain subscription'
/** Of the highest rate that the owner reaches. */
const SHARES = [0.25, 0.5, 1]
const PROBE_EVERY_MS = 10
/** Each branch is a tenant. The first two belong to the part `transfer`. */
const TPC_B = `\\set tenant random(2, ${BRANCHES - 1})
\\set account random(1, ${ACCOUNTS})
\\set teller random(1, ${ACCOUNTS})
\\set delta random(-5000, 5000)
begin;
update accounts set balance = balance + :delta where tenant = :tenant and id = :account;
select balance from accounts where tenant = :tenant and id = :account;
update tellers set balance = balance + :delta where tenant = :tenant and id = :teller;
update branches set balance = balance + :delta where tenant = :tenant;
insert into history values (:tenant, gen_random_uuid(), :account, :delta, now());
end;`

/** The stream and a plain subscription bring the same transactions to the standby's server, over the same link. */
export async function runStreamLag(
  options: ShopOptions & { readonly transactions: number },
  shop: Shop,
): Promise<SpeedLine[]> {
  const { transactions, seconds, rounds, clock, signal, progress } = options
  const { owner, standby } = shop
  const [source, ours] = [
    await shop.connect(owner, { user: 'postgres' }),
    await shop.connect(standby, { user: 'postgres' }),
  ]
  await source.query(`insert into public.tellers select * from public.accounts;
    insert into public.branches select tenant, 0 from public.accounts where id = 1;
    create publication plain for table ${TABLES.map((name) => `public.${name}`).join(', ')}`)
  await ours.query('create database subscriber')
  const plain = await shop.connect(standby, { user: 'postgres', database: 'subscriber' })
  await plain.query(`set search_path = public; ${TABLES_SQL}`)
  await plain.query(`create subscription plain connection ${quoteText(await shop.link())} publication plain`)
  await shop.subscribed(plain)

  const load = (total: number, perSecond?: number) =>
    pgbenchLoad({ ...owner, user: 'postgres', database: SHOP }, total, signal, TPC_B, perSecond)
  const probe = (): Promise<unknown> =>
    value(source, 'update public.branches set balance = balance + 1 where tenant = 0 returning balance')
  const arrivalMs = async (db: Database, sent: unknown): Promise<number> => {
    const begunMs = clock.nowMs()
    const hasArrived = async (): Promise<boolean> =>
      (await value(db, 'select balance from public.branches where tenant = 0')) === sent
    await shop.until('the probe', hasArrived, PROBE_EVERY_MS)
    return clock.nowMs() - begunMs
  }
  const lagsMs = async (): Promise<[number, number]> => {
    const sent = await probe()
    return Promise.all([arrivalMs(ours, sent), arrivalMs(plain, sent)])
  }

  const highest = (await load(transactions)).perSecond
  const lines: SpeedLine[] = []
  for (const share of SHARES) {
    await lagsMs()
    const running = load(share * highest * seconds * rounds, share < 1 ? share * highest : undefined)
    const lags: [number, number][] = []
    do lags.push(await lagsMs())
    while ((await Promise.race([running, clock.sleep(100, signal)])) === undefined)
    const what = `stream, TPC-B at ${figure(Math.round((await running).perSecond))} transactions/s`
    progress(what)
    const median = (at: 0 | 1): number => distributionOf(lags.map((lag) => lag[at])).p50
    const busy = /^meridian_postgres_apply_busy_ratio\S* (\S+)/m.exec(await shop.standbyAgent('/metrics'))?.[1]
    const warnings = (await shop.standbyAgent('/readyz')).match(/apply worker .* is busy/g) ?? []
    lines.push(
      speedLine(`${what}: median lag`, 'ms', median(0), undefined, [PLAIN, median(1)]),
      ...(busy === undefined ? [] : [speedLine(`${what}: the worker is busy`, '% of the time', 100 * Number(busy))]),
      speedLine(`${what}: the agent warns`, 'warnings', warnings.length),
    )
  }

  // An owner on the same cores may never outrun the worker. So a lock holds both back, and each catches up alone.
  await lagsMs()
  for (const db of [ours, plain]) await db.query('begin; lock table public.tellers in share mode')
  const backlog = (await load(2 * transactions)).transactions
  const sent = await probe()
  const catchUpUs = async (db: Database): Promise<number> => {
    await db.query('rollback')
    return (1000 * (await arrivalMs(db, sent))) / backlog
  }
  const [oursUs, plainUs] = [await catchUpUs(ours), await catchUpUs(plain)]
  await plain.query('drop subscription plain')
  await source.query('drop publication plain')
  return [
    ...lines,
    speedLine('stream, a backlog of TPC-B: time for each transaction', 'µs', oursUs, undefined, [PLAIN, plainUs]),
    speedLine('stream: one worker stops keeping up at', 'transactions/s', 1e6 / oursUs),
  ]
}
