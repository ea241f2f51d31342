import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { regionMemberName } from '@meridian/deploy'
import { startWorld } from '@meridian/lab'
import { expect, it } from 'vitest'
import { worldDefaults } from '../../../packages/server/src/world.ts'
import { startPostgresCluster } from '../../support/postgres-cluster.ts'
import { MAIN } from '../../support/program.ts'

it('starts again after a planned stop, although every region has lost its etcd', { timeout: 600_000 }, async () => {
  let options
  await using cluster = await startPostgresCluster({
    startWorld: (given) => startWorld((options = given)),
    worldDefaults,
    main: MAIN,
  })
  const { world, sites, command, until } = cluster
  await cluster.settled()
  await world.stop()
  for (const { id } of sites) await rm(join(world.dataDir, 'state', id, regionMemberName(id, 1)), { recursive: true })

  await using _again = await startWorld({ ...options, fresh: false })
  await until('all regions to hold a lease', async () => {
    const { regions } = JSON.parse(await command('region list --json', [0, 6]))
    return regions.length === sites.length && regions.every(({ status }) => status === 'live')
  })
  expect(await command('keyspace list')).toContain('shop')
})
