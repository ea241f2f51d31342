import { rows, value } from '@meridian/postgres'
import { SHOP } from './shop.ts'
import type { Shop, ShopOptions } from './shop.ts'

const HOUR_MS = 3_600_000
const OPEN = `from meridian.shard where state = 'open' and low < $1`
const PAY = 'update public.accounts set balance = balance + 1 where tenant = any($1) and id = 1'

/**
 * Kills the second region, and waits until the first takes writes for its tenants.
 *
 * @returns the seconds until the first and until the last of them is written through the proxy
 */
export async function loseRegion(
  { clock }: ShopOptions,
  shop: Shop,
  lost: readonly number[],
  tenants: number,
): Promise<[number, number]> {
  const heir = await shop.connect(shop.owner)
  const begunMs = clock.nowMs()
  const written = async (count: number): Promise<number> => {
    const hasOpened = `select sum(least(high, $1) - low) >= ${tenants - lost.length + count} ${OPEN}`
    await shop.until(
      `${count} of the lost tenants to open`,
      async () => (await value(heir, hasOpened, [tenants])) === true,
    )
    const newest = await rows<{ low: number; high: number }>(
      heir,
      `select low::integer, least(high, $1)::integer as high ${OPEN} order by opening desc`,
      [tenants],
    )
    const [tenant] = newest.values().flatMap(({ low, high }) => lost.filter((each) => low <= each && each < high))
    const pay = async (): Promise<boolean> =>
      (await (await shop.session(`${SHOP}/${tenant}`)).query(PAY, [[tenant]])).rowCount === 1
    await shop.until(`a write of tenant ${tenant}`, () => pay().catch(() => false))
    return (clock.nowMs() - begunMs) / 1000
  }
  await shop.cluster.world.faults.begin({ kind: 'kill', region: shop.standby.id }, HOUR_MS)
  const seconds: [number, number] = [await written(1), await written(lost.length)]
  await shop.until('a write of every lost tenant', () =>
    heir.query(PAY, [lost]).then(
      ({ rowCount }) => rowCount === lost.length,
      () => false,
    ),
  )
  return seconds
}
