import { DEFAULT_TIMING } from '@meridian/deploy'
import { value } from '@meridian/postgres'
import { MeridianError, waitMsOf } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { cpuMs, familyCpuMs, residentBytes } from '../process-use.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { loseRegion } from './lose-region.ts'
import { Payments, quickPayment } from './payments.ts'
import { Shop, SHOP } from './shop.ts'
import type { ShopOptions, ShopRegion } from './shop.ts'

const FEW = 4
const FIRST = 'a region is lost, first tenant writable'
const PERCENT = '% of a core'

type TenantsOptions = ShopOptions & { readonly perSecond: number; readonly tenants: number }
type Figure = readonly [what: string, unit: string, value: number, within?: number]

/** The same load and the same loss of a region, with a range for each tenant and with few ranges. Their owners alternate. */
export async function runManyTenants(options: TenantsOptions): Promise<SpeedLine[]> {
  const [few, many] = [await measure(options, FEW), await measure(options, options.tenants)]
  const lines = many.map(([what, unit, ours, within], at) =>
    speedLine(
      `${figure(options.tenants)} tenants with alternating owners: ${what}`,
      unit,
      ours,
      within === undefined ? undefined : { within },
      [`${FEW} ranges`, few[at]?.[2] ?? 0],
    ),
  )
  const [, , firstS = 0] = few.find(([what]) => what === FIRST) ?? []
  const wait = ["the lease's wait", waitMsOf(DEFAULT_TIMING.regionLeaseMs) / 1000] as const
  return [speedLine("first write after a region's loss", 's', firstS, { within: 1.12 }, wait), ...lines]
}

async function measure(options: TenantsOptions, ranges: number): Promise<Figure[]> {
  const { tenants, progress } = options
  await using shop = await Shop.open(options, tenants)
  const { owner, standby } = shop
  const { stay = [], leave = [] } = Object.groupBy(Array.from({ length: tenants }).keys(), (tenant) =>
    Math.floor((tenant * ranges) / tenants) % 2 === 0 ? 'stay' : 'leave',
  )
  await shop.lead()
  await shop.move(leave, standby, owner)
  for (const region of [owner, standby]) await shop.follows(region)
  const figures = await underLoad(options, shop, stay, leave)
  for (const [what, unit, found] of figures) progress(`${ranges} ranges, ${what}: ${figure(found)} ${unit}`)
  progress(`killing ${standby.id}`)
  const [first, last] = await loseRegion(options, shop, leave, tenants)
  return [...figures, [FIRST, 's', first], ['a region is lost, last tenant writable', 's', last]]
}

async function underLoad(
  options: TenantsOptions,
  shop: Shop,
  ofFirst: readonly number[],
  ofSecond: readonly number[],
): Promise<Figure[]> {
  const { perSecond, seconds, rounds, clock, random, signal, progress } = options
  const { owner, standby } = shop
  const application = async ({ proxyPort }: ShopRegion, own: readonly number[]): Promise<Payments> => {
    const sessions = await Promise.all(Array.from({ length: 8 }, () => shop.session(`${SHOP}/${own[0]}`, proxyPort)))
    return new Payments(options, sessions, perSecond / 2, async (session, account) => {
      const tenant = own[Math.floor(random() * own.length)] ?? 0
      await session.query(`set meridian.key = ${tenant}`)
      return quickPayment(() => tenant)(session, account)
    })
  }
  await using first = await application(owner, ofFirst)
  await using second = await application(standby, ofSecond)
  progress(`${perSecond} transactions/s for ${seconds * (rounds + 1)} s`)
  const used = (): Promise<number[]> =>
    Promise.all([
      familyCpuMs(shop.pid(owner, 'postgres')),
      familyCpuMs(shop.pid(standby, 'postgres')),
      cpuMs(shop.pid(owner, 'agent')),
      cpuMs(shop.pid(owner, 'proxy')),
    ])
  await clock.sleep(1000 * seconds, signal)
  const [before, begunMs] = [await used(), clock.nowMs()]
  await clock.sleep(1000 * seconds * rounds, signal)
  const [after, endMs] = [await used(), clock.nowMs()]
  const paid = [first, second].flatMap((payments) => payments.between(begunMs, endMs))
  const failures = [...first.failures, ...second.failures]
  if (paid.length === 0) throw new MeridianError('UNAVAILABLE', `no transaction worked: ${failures.at(-1)}`)
  const shares = ["the first owner's database", "the second owner's database", 'the agent', 'the proxy'].map(
    (what, at): Figure => [
      `CPU of ${what}`,
      PERCENT,
      (100 * ((after[at] ?? 0) - (before[at] ?? 0))) / (endMs - begunMs),
      ...(at < 2 ? ([1.2] as const) : ([] as const)),
    ],
  )
  const { p50, p99 } = distributionOf(paid.map(({ tookMs }) => tookMs))
  const slots = await value(await shop.connect(owner), 'select count(*) from pg_replication_slots where active')
  return [
    ['streams', 'slots', Number(slots)],
    ...shares,
    ['memory of the agent', 'MB', (await residentBytes(shop.pid(owner, 'agent'))) / 1e6],
    ['a transaction, median', 'ms', p50, 1.2],
    ['a transaction, p99', 'ms', p99],
    ['failed', 'transactions', failures.length],
  ]
}
