import { value } from '@meridian/postgres'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import type { Shop, ShopOptions } from './shop.ts'

/** Above the tenants of other parts. */
const LARGE = 1000
/** Of a small tenant. Each has 1,000 bytes. */
const ROWS = 50
const FILL = `insert into public.documents select tenant, id, left(repeat(md5(id::text), 31), 984)
  from unnest($1::bigint[]) tenant, generate_series(1, $2::integer) id`

/** Many small tenants and one as large as they all move to a region that has none of their rows. */
export async function runManyMoves(
  options: ShopOptions & { readonly moves: number },
  shop: Shop,
): Promise<SpeedLine[]> {
  const { moves, clock, progress } = options
  const { owner, standby, third } = shop
  // Neighbours would move as one range.
  const small = Array.from({ length: moves }, (_, at) => LARGE + 2 * (at + 1))
  const [source, follower, target] = await Promise.all([
    shop.connect(owner),
    shop.connect(standby),
    shop.connect(third),
  ])
  const timed = async (tenants: readonly number[]): Promise<number> => {
    const hasAll = async (db: typeof source): Promise<boolean> =>
      (await value(db, 'select count(*)::integer from public.documents where tenant = any($1)', [tenants])) ===
      moves * ROWS
    await source.query(FILL, [tenants, (moves * ROWS) / tenants.length])
    await shop.until('the rows at the standby', () => hasAll(follower))
    const begunMs = clock.nowMs()
    await shop.move(tenants, third, owner)
    const seconds = (clock.nowMs() - begunMs) / 1000
    if (!(await hasAll(target))) throw new Error('assertion: the new owner lacks rows')
    progress(`${tenants.length} moved in ${seconds.toFixed(1)} s`)
    return seconds
  }
  await shop.lead()
  // The first move between two regions also makes their streams.
  await shop.move([LARGE - 2], third, owner)
  const one = await timed([LARGE])
  return [
    speedLine(`${figure(moves)} small tenants moved by one command`, 's', await timed(small), undefined, [
      'one tenant of their size',
      one,
    ]),
  ]
}
