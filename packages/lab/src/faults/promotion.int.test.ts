import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { REGIONS } from '@meridian/cli'
import { loadTopology, logFolder, privateFolder, Supervisor } from '@meridian/deploy'
import { systemClock } from '@meridian/loop'
import { parseAddress, value, withDatabase } from '@meridian/postgres'
import { freeBasePort, tempDir } from '@meridian/testkit'
import { regionId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { sampleShop } from '../commands/sample-shop.ts'
import { startDatabases } from '../world/databases.ts'
import { deriveTopology } from '../world/derive-topology.ts'
import { Steps } from '../world/progress.ts'
import { worldPaths } from '../world/world-folder.ts'
import { promoteStandby } from './promotion.ts'

/** Stands for the agent's heartbeat, and counts the commits. */
const WRITE = `insert into meridian.mark as m (shard, term, generation, epoch, n, wall_ms, tables, columns)
  values ('', '', 0, 0, 1, extract(epoch from now()) * 1000, '', '')
  on conflict (shard, term) do update set n = m.n + 1, wall_ms = excluded.wall_ms returning n::int`

it('promotes a standby without and with loss, behind the same address, and keeps it for the next start', async () => {
  await using temporary = await tempDir()
  const [dataDir, postgres, region] = [temporary.path, sampleShop(), regionId('us-east')]
  const shape = { regions: 3, etcdMembers: 1, basePort: await freeBasePort(), postgres, dataDir } as const
  const all = deriveTopology(await loadTopology(join(REGIONS, 'topology.yaml')), shape)
  const topology = { ...all, regions: all.regions.slice(0, 1) }
  const state = worldPaths(dataDir).state(region)
  await privateFolder(logFolder(state))
  const url = topology.regions[0]?.postgres?.[0]?.url ?? ''
  const { hosts, passwordFile = '' } = parseAddress(url)
  const ask = <T>(sql: string) => withDatabase({ ...parseAddress(url), user: 'postgres' }, (db) => value<T>(db, sql))
  const start = (supervisor: Supervisor) => {
    const steps = new Steps(() => {}, Date.now)
    return startDatabases({ postgres, dataDir, topology, supervisor, steps, env: {}, signal: AbortSignal.any([]) })
  }
  const folder = join(state, 'postgres')
  const stored = () => ask<number>('select n::int from meridian.mark')
  let kept: number | undefined
  {
    await using supervisor = new Supervisor()
    const database = { url, passwordFile, port: hosts[0]?.port ?? 0, processName: `${region}/postgres` }
    const parts = { database, folder, bin: postgres.programs.bin, supervisor, processes: await start(supervisor) }
    /** One session writes until the former primary ends it. @returns how many of its commits are missing afterwards */
    const lostBy = async (loseMs: number, timeline: number): Promise<number> => {
      let acknowledged = 0
      const writing = withDatabase({ ...parseAddress(url), user: 'postgres' }, async (db) => {
        for (; ; await systemClock.sleep(10)) acknowledged = (await value<number>(db, WRITE)) ?? 0
      }).catch(() => {})
      const { proof } = await promoteStandby(parts, { kind: 'promote', region, loseMs })
      await writing
      expect(proof).toContain(`timeline ${timeline}`)
      // This is how the agent tells a promotion from a restore.
      expect(await ask('select to_timestamp(wall_ms / 1000.0) > pg_postmaster_start_time() from meridian.mark')).toBe(
        true,
      )
      return acknowledged - ((await stored()) ?? 0)
    }
    expect(await lostBy(0, 2)).toBeLessThanOrEqual(0)
    expect(await lostBy(2000, 3)).toBeGreaterThan(0)
    kept = await ask<number>(WRITE)
  }
  await using supervisor = new Supervisor()
  await start(supervisor)
  expect(await stored()).toBe(kept)
  expect((await readdir(folder)).toSorted()).toEqual(['data', expect.stringMatching(/^data-/)])
})
