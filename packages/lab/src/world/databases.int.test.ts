import { join } from 'node:path'
import { REGIONS } from '@meridian/cli'
import { loadTopology, logFolder, privateFolder, Supervisor } from '@meridian/deploy'
import { findPostgres, parseAddress, readInstallation, value, withDatabase } from '@meridian/postgres'
import { freeBasePort, tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { sampleShop } from '../commands/sample-shop.ts'
import { startDatabases } from './databases.ts'
import { deriveTopology, labPorts } from './derive-topology.ts'
import { Steps } from './progress.ts'
import { worldPaths } from './world-folder.ts'

it('starts a database in a private folder, adopts it, and keeps its rows and later tables for the next start', async () => {
  await using folder = await tempDir()
  const [dataDir, postgres] = [join(folder.path, "a world's data"), sampleShop()]
  const shape = { regions: 3, etcdMembers: 1, basePort: await freeBasePort(), postgres, dataDir } as const
  const all = deriveTopology(await loadTopology(join(REGIONS, 'topology.yaml')), shape)
  expect(labPorts(all).forwards.filter(({ gatewayOnly }) => !gatewayOnly)).toHaveLength(6)
  const topology = { ...all, regions: all.regions.slice(0, 1) }
  await privateFolder(logFolder(worldPaths(dataDir).state(topology.regions[0]?.id ?? '')))
  const app = { ...parseAddress(topology.regions[0]?.postgres?.[0]?.url ?? ''), user: 'app' }
  for (const balance of ['1001', '1002']) {
    await using supervisor = new Supervisor({ onEvent: () => {} })
    const steps = new Steps(() => {}, Date.now)
    await startDatabases({
      // A newer PostgreSQL has been installed before the second start.
      postgres: { ...postgres, programs: balance === '1001' ? findPostgres()[0] : { bin: '/newer', major: 99 } },
      dataDir,
      topology,
      supervisor,
      steps,
      env: {},
      signal: new AbortController().signal,
    })
    const sql = 'update public.accounts set balance = balance + 1 where tenant_id = 42 returning balance'
    expect(await withDatabase(app, (db) => value(db, sql))).toBe(balance)
    await withDatabase({ ...app, user: 'meridian' }, async (db) => {
      expect(await value(db, `select has_parameter_privilege('work_mem', 'alter system')`)).toBe(true)
      // As a migration does.
      if (balance === '1001')
        await db.query(
          `create table public.reasons (); insert into meridian.listed_table values ('public.reasons', null)`,
        )
      expect((await readInstallation(db)).shared).toEqual([{ schema: 'public', name: 'reasons' }])
    })
  }
})
