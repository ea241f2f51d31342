import { expect } from 'vitest'
import type { startReading } from './postgres-reads.ts'
import type { PostgresRegions, Site } from './postgres-regions.ts'
import { SteadyInserts } from './steady-inserts.ts'

type World = Awaited<ReturnType<typeof startReading>>
export type LeaseKind = 'ended' | 'ordinary' | 'stop' | 'endless'

/** The kind of lease that each open shard of the fence has, in the order of their keys. */
export async function leasesAt(site: Site): Promise<LeaseKind[]> {
  const rows = await site.sql<{ ms: number | null }>(
    `select (meridian.lease_end(lease) - meridian.now_ms())::float8 as ms from meridian.shard where state = 'open' order by start_key`,
  )
  return rows.map(({ ms }) =>
    (ms ?? 0) <= 0 ? 'ended' : (ms ?? 0) <= 9_000 ? 'ordinary' : (ms ?? 0) <= 120_000 ? 'stop' : 'endless',
  )
}

export const untilLeases = ({ regions }: World, ...kinds: LeaseKind[]): Promise<unknown> =>
  regions.until(`the leases are ${kinds.join()}`, async () => (await leasesAt(regions.us)).join() === kinds.join())

/** Whether the global tier keeps a range of `us` from its standby. */
export const isKeptFromTakeover = async (regions: PostgresRegions): Promise<boolean> =>
  /endless\s+lease/.test(await regions.command('region failover us --even-alive --dry-run --json', [0, 6]))

/** Runs `work` under a direct and a proxied writer of tenant 1, and an open transaction of each kind. None of them may fail. */
export async function unnoticed({ regions, connect }: World, work: () => Promise<void>): Promise<void> {
  const ways = [() => regions.us.connectApp(1), () => connect('shop/1')]
  await using used = new AsyncDisposableStack()
  const writers = ways.map((way) =>
    used.use(new SteadyInserts('row', way, 'insert into accounts (tenant, note) values (1, $1)')),
  )
  const open = await Promise.all(ways.map(async (way) => used.adopt(await way(), (client) => client.end())))
  for (const client of open) await client.query(`begin; insert into accounts (tenant) values (1)`)
  await work()
  const counts = writers.map(({ acknowledged }) => acknowledged.length)
  await regions.until('both write, or fail', () =>
    writers.every((each, at) => each.failures.length > 0 || each.acknowledged.length > (counts[at] ?? 0)),
  )
  expect(writers.flatMap(({ failures }) => failures)).toEqual([])
  for (const client of open) expect((await client.query('commit')).command).toBe('COMMIT')
}
