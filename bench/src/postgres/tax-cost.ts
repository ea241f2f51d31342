import { join } from 'node:path'
import { loadRegionFolder, regionProcesses, Supervisor } from '@meridian/deploy'
import type { ProcessSpec } from '@meridian/deploy'
import { AdviceServiceDefinition, TenantServiceDefinition } from '@meridian/protocol'
import { mean } from '@meridian/tax/page'
import { distributionOf } from '../distribution.ts'
import { cpuMs } from '../process-use.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { pgbenchLoad } from './pgbench.ts'
import { selectOf } from './proxy-cost.ts'
import { Shop, SHOP } from './shop.ts'
import type { ShopOptions, ShopRegion } from './shop.ts'

const SESSIONS = 64
const PAGE = 1000

type TaxOptions = ShopOptions & { readonly statements: number; readonly tenants: number }

/** What advice for many tenants costs a server, and what counting costs a proxy. */
export async function runTaxCost(options: TaxOptions): Promise<SpeedLine[]> {
  await using shop = await Shop.open(options, options.tenants + 1)
  return [await adviceTime(options, shop), await countingCpu(options, shop)]
}

/** All tenants but the lowest have their clients in another region, so each is advised to move. */
async function adviceTime({ tenants, rounds, clock, signal, progress }: TaxOptions, shop: Shop): Promise<SpeedLine> {
  progress(`one transaction of each of ${figure(tenants)} tenants`)
  let next = 0
  const visit = async (): Promise<void> => {
    const session = await shop.session(SHOP, shop.standby.proxyPort)
    while (next < tenants) await session.query(`select /* meridian.key=${++next} */`)
    await session.end()
  }
  await Promise.all(Array.from({ length: SESSIONS }, visit))
  const { calls } = shop.cluster.client(shop.owner.id)
  const advise = async (): Promise<number> => {
    const request = { keyspace: SHOP, sinceMs: 0, limit: 0, room: [], ignoreGaps: false, byPolicy: false }
    return (await calls.of(AdviceServiceDefinition, { signal }).adviseTenants(request)).moves.length
  }
  const list = async (pageToken = ''): Promise<number> => {
    const request = { keyspace: SHOP, owner: '', standby: '', restrictedOnly: false, sort: '', after: '0', pageToken }
    const page = await calls.of(TenantServiceDefinition, { signal }).listTenants({ ...request, pageSize: PAGE })
    return page.tenants.length + (page.nextPageToken === '' ? 0 : await list(page.nextPageToken))
  }
  await shop.until('advice for all tenants', async () => (await advise()) === tenants, 1000)
  const timed = async (call: () => Promise<number>): Promise<number> => {
    const begunMs = clock.nowMs()
    if ((await call()) !== tenants) throw new Error('assertion: an answer lacks tenants')
    return clock.nowMs() - begunMs
  }
  const [advising, listing]: [number[], number[]] = [[], []]
  await list()
  for (let round = 0; round < rounds; round++) {
    advising.push(await timed(advise))
    listing.push(await timed(list))
  }
  return speedLine(`advice for ${figure(tenants)} tenants`, 'ms', distributionOf(advising).p50, { within: 2 }, [
    'listing them',
    distributionOf(listing).p50,
  ])
}

/** Two proxies work at the same time, so the speed of the machine is the same for both. They take turns at counting. */
async function countingCpu(options: TaxOptions, shop: Shop): Promise<SpeedLine> {
  const { statements, rounds, signal, progress } = options
  const { owner, standby } = shop
  await shop.move([1], standby, owner)
  await shop.follows(owner)
  const regions = [owner, standby]
  for (const { id, proxyId } of regions) await shop.cluster.world.kill(`${id}/${proxyId}`)
  const [counting, plain]: [number[], number[]] = [[], []]
  for (let turn = 0; turn < 2 * rounds; turn++) {
    const isCounting = (tenant: number): boolean => tenant === turn % 2
    await using supervisor = new Supervisor()
    const specs = await Promise.all(regions.map((region, tenant) => proxyOf(options, shop, region, isCounting(tenant))))
    await supervisor.start(specs.flat(), signal)
    const statementUs = async (region: ShopRegion, tenant: number): Promise<number> => {
      const database = `${SHOP}/${tenant}`
      await shop.until('the proxy', () => shop.session(database, region.proxyPort).then(Boolean, () => false))
      const { pid } = supervisor.list().find(({ name }) => name === region.proxyId) ?? {}
      const before = await cpuMs(pid)
      const target = { port: region.proxyPort, database, user: 'app', passwordFile: region.passwordFile }
      const { transactions } = await pgbenchLoad(target, statements, signal, selectOf(tenant))
      return (1000 * ((await cpuMs(pid)) - before)) / transactions
    }
    // The first load compiles code.
    await Promise.all(regions.map(statementUs))
    const used = await Promise.all(regions.map(statementUs))
    for (const [tenant, us] of used.entries()) (isCounting(tenant) ? counting : plain).push(us)
    progress(
      `turn ${turn + 1} of ${2 * rounds}: ${counting.at(-1)?.toFixed(1)} µs, without counts ${plain.at(-1)?.toFixed(1)} µs`,
    )
  }
  return speedLine('proxy, CPU for each transaction', 'µs', mean(counting), { within: 1.05 }, [
    'without counts',
    mean(plain),
  ])
}

async function proxyOf(
  { binaries }: ShopOptions,
  shop: Shop,
  region: ShopRegion,
  isCounting: boolean,
): Promise<ProcessSpec[]> {
  const { dataDir, lab } = shop.cluster.world
  return regionProcesses({
    folder: await loadRegionFolder(join(dataDir, 'regions', region.id)),
    dataDir: join(dataDir, 'state', region.id),
    extraEnv: { ...lab.grpcEnv(region.id), MERIDIAN_PROXY_COUNTS: isCounting ? 'on' : 'off' },
    binaries,
  }).filter(({ name }) => name === region.proxyId)
}
