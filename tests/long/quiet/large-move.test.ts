import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { globalLeader } from '@meridian/lab'
import { expect, it } from 'vitest'
import { openMembers } from '../../../packages/lab/src/world/etcd-leader.ts'
import { startBank } from '../../support/postgres-bank.ts'
import { startPostgresCluster } from '../../support/postgres-cluster.ts'
import type { ClusterSite, PostgresCluster } from '../../support/postgres-cluster.ts'

const TENANTS = Number(process.env['MERIDIAN_TENANTS'] ?? 5000)

/** What a process logs when an election is won or lost, or when the lease of a region or a node has ended. */
const UPHEAVAL = /^(leadership (won|ended)|nodes declared dead|node registered|the lease of this region was revoked)$/

/** The time left of the shortest lease of an open shard, in ms. */
const LEASE_LEFT = `select coalesce((min(meridian.lease_end(lease)) - meridian.now_ms())::float8, 'infinity') as ms
  from (select distinct lease from meridian.shard where id is not null and state = 'open') leases`

/** The job has an election of its own, from which the servers withdraw when it has ended. */
const isOfJob = ({ role, msg, reason }): boolean =>
  role === 'job-place-tenants' && (msg === 'leadership won' || reason === 'Error: withdrawn')

function upheavals({ world, sites }: PostgresCluster, sinceWallMs: number): string[] {
  const logs = sites.flatMap((site) => [
    site.log('agent'),
    readFileSync(join(world.dataDir, 'state', `${site.processes.server.replace('/', '/logs/')}.log`), 'utf8'),
  ])
  return logs
    .flatMap((log) => log.match(/^\{.*\}$/gm) ?? [])
    .map((line) => JSON.parse(line))
    .filter(({ msg, time }) => UPHEAVAL.test(msg) && Date.parse(time) >= sinceWallMs)
    .filter((line) => !isOfJob(line))
    .map(({ msg, role = '' }) => `${msg} ${role}`)
}

/** It rises with each election in the global tier's etcd. */
async function raftTerm({ world }: PostgresCluster): Promise<bigint> {
  const voters = world.regions.flatMap(({ id, globalEtcd }) => (globalEtcd ? [{ ...globalEtcd, name: id }] : []))
  await using store = await openMembers(voters, 30_000)
  return (await store.list('/settings', { consistency: 'linearizable' })).raftTerm
}

/** A shard may change its lease sequence during a read, so the better of two reads counts. */
async function leaseLeftMs({ sql }: ClusterSite): Promise<number> {
  const [[first], [second]] = [await sql(LEASE_LEFT), await sql(LEASE_LEFT)]
  return Math.max(first.ms, second.ms)
}

it(
  `moves ${TENANTS} scattered tenants under writes, and loses no lease and no election`,
  { timeout: 3_600_000 },
  async () => {
    await using cluster = await startPostgresCluster()
    const { world, until } = cluster
    const [source, target] = await cluster.settled()
    // Otherwise the servers might move the leader on purpose.
    const leader = await until('the global leader', () => globalLeader(world))
    await cluster.command(`leader prefer ${leader}`)
    await cluster.command('range policy shop/ --max-lag any')
    await source.sql('insert into accounts select generate_series(1, $1::int), 1, 0', [2 * TENANTS])
    // The even tenants move. One writer's tenant stays between two of them, and the other's moves last.
    await using bank = await startBank({ until, sites: [source] }, [2 * TENANTS - 1, 2 * TENANTS])
    await bank.wrote(source)
    const file = join(world.dataDir, 'moves.csv')
    await writeFile(file, Array.from({ length: TENANTS }, (_, at) => `${2 * at + 2},${target.id}\n`).join(''))
    await until('the preferred leader', async () => (await globalLeader(world)) === leader)
    const [term, begunWallMs] = [await raftTerm(cluster), Date.now()]

    const move = cluster.command(`tenant move shop --from-file ${file}`)
    let leastLeaseMs = Infinity
    while ((await Promise.race([move, delay(500)])) === undefined)
      leastLeaseMs = Math.min(leastLeaseMs, await leaseLeftMs(source), await leaseLeftMs(target))
    const seconds = Math.round((Date.now() - begunWallMs) / 1000)
    process.stdout.write(`${TENANTS} tenants moved in ${seconds} s; the shortest lease had ${leastLeaseMs} ms left\n`)

    expect(await move).toContain(`${TENANTS} tenants placed`)
    expect.soft(leastLeaseMs).toBeGreaterThan(0)
    expect.soft(await raftTerm(cluster)).toBe(term)
    expect.soft(upheavals(cluster, begunWallMs)).toEqual([])
    await bank.wrote(source)
    expect([...bank.unknown]).toEqual([])
    expect(await bank.missing([source, target])).toEqual([])
  },
)
