import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { value } from '@meridian/postgres'
import { MeridianError } from '@meridian/topology'
import { startChromium, timeToDraw } from '../console/chromium.ts'
import { distributionOf } from '../distribution.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { ACCOUNTS, SHOP, Shop } from './shop.ts'
import type { ShopOptions } from './shop.ts'

const FEW = 100
const LOADS = { warmUp: 1, counted: 3 }
const CALL_MS = `performance.getEntriesByType('resource').find(({ name }) => name.includes('/tenants?')).duration`

interface Load {
  readonly drawnMs: number
  readonly callMs: number
}

/** How long the console takes to show its list, with few and with many tenants. The sizes take turns in one cluster. */
export async function runTenantList(options: ShopOptions & { readonly tenants: number }): Promise<SpeedLine[]> {
  const { rounds, tenants, signal, progress } = options
  await using open = new AsyncDisposableStack()
  const shop = open.use(await Shop.open(options, FEW))
  const browser = open.use(await startChromium())
  const link = await startConsole(options, shop, open)
  const admitted = await browser.newContext()
  await admitted.request.get(link)
  const storageState = await admitted.storageState()
  const url = new URL(`/console/tenants/${SHOP}`, link).href

  const [few, many]: [Load[], Load[]] = [[], []]
  for (let round = 1; round <= rounds; round += 1) {
    progress(`round ${round} of ${rounds}`)
    const turns = [
      [FEW, few],
      [tenants, many],
    ] as const
    for (const [size, loads] of round % 2 === 1 ? turns : turns.toReversed()) {
      await resize(shop, size)
      for (let load = -LOADS.warmUp; load < LOADS.counted; load += 1) {
        signal.throwIfAborted()
        await using context = await browser.newContext({ storageState })
        const { page, drawnMs } = await timeToDraw(context, url, 'td .tenant-key')
        if (load >= 0) loads.push({ drawnMs, callMs: await page.evaluate<number>(CALL_MS) })
      }
    }
  }
  const line = (what: string, field: keyof Load, goal?: { within: number }): SpeedLine => {
    const median = (loads: readonly Load[]): number => distributionOf(loads.map((load) => load[field])).p50
    return speedLine(`${figure(tenants)} tenants: ${what}`, 'ms', median(many), goal, [`${FEW} tenants`, median(few)])
  }
  return [line('the console shows its list', 'drawnMs', { within: 1.5 }), line('the call for that list', 'callMs')]
}

/** Runs `meridian console`. @returns its link */
async function startConsole({ binaries }: ShopOptions, shop: Shop, open: AsyncDisposableStack): Promise<string> {
  const args = [binaries.main, '--data', shop.cluster.world.dataDir, 'console', '--json']
  const command = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  command.stderr.pipe(process.stderr)
  const ended = once(command, 'exit')
  open.defer(async () => {
    // It tells of its end as of an error.
    command.stderr.unpipe()
    command.kill()
    await ended
  })
  const [line] = await Promise.race([once(createInterface(command.stdout), 'line'), ended])
  if (typeof line !== 'string' || !line.includes('"url"'))
    throw new MeridianError('UNAVAILABLE', 'meridian console did not start: see its message above')
  return (JSON.parse(line) as { url: string }).url
}

/** Resolves when the standby has the rows too, so that its work is over. */
async function resize(shop: Shop, tenants: number): Promise<void> {
  await using open = new AsyncDisposableStack()
  const owner = await shop.connect(shop.owner, { user: 'postgres' })
  const standby = await shop.connect(shop.standby, { user: 'postgres' })
  for (const db of [owner, standby]) open.defer(() => db.end())
  await owner.query(`delete from public.accounts where tenant >= ${tenants}`)
  await owner.query(`insert into public.accounts
    select tenant, id, 0 from generate_series(0, ${tenants - 1}) tenant, generate_series(1, ${ACCOUNTS}) id
    on conflict do nothing`)
  const rows = 'select count(*)::integer from public.accounts'
  await shop.until('the rows in the standby', async () => (await value(standby, rows)) === tenants * ACCOUNTS)
  // Deleted rows would make the small table as slow as the large one.
  for (const db of [owner, standby]) await db.query('vacuum (full, analyze) public.accounts')
}
