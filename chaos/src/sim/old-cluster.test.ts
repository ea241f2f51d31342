import { AUTHORITY_ROLE } from '@meridian/global'
import { electionPrefix } from '@meridian/store'
import type { Operation } from '@meridian/store'
import { MemoryStore } from '@meridian/store/memory'
import { SETTINGS_KEY } from '@meridian/topology'
import { expect, test, vi } from 'vitest'
import { storeAsOld, storedVersion } from './cluster/old-cluster.ts'
import { forgettableSignals } from './kernel/forgettable-signals.ts'
import { TenantWorld } from './tenants/tenant-world.ts'
import { waitsOf } from './waits.ts'

vi.setConfig({ testTimeout: 120_000 })

/** A cluster of version 6. The regions in `running` go on, and stand for those of the old release. */
async function oldCluster(running: readonly number[] = []) {
  const world = await new TenantWorld(1).open()
  const { sim } = world
  const { answer } = waitsOf(sim)
  const before = [0, 1, 2].map((at) => world.server(at))
  for (const at of [0, 1, 2]) if (!running.includes(at)) world.kill(at)
  await answer(storeAsOld(sim, 6))
  /** The keys of each commit in any store. */
  const commits: string[][] = []
  sim.storeTap = {
    sent: () => {},
    answered: () => {},
    read: () => {},
    decided: (_, { operations }, { committed }) => {
      if (committed && operations.length > 0) commits.push(operations.map(({ key }) => key))
    },
  }
  const serves = (at: number): boolean => world.server(at) !== before[at]
  const commit = (operation: Operation) =>
    answer(new MemoryStore(sim.store('g').cluster).txn({ guards: [], operations: [operation] }))
  return { world, sim, commits, serves, commit, version: () => answer(storedVersion(sim)) }
}

test('regions that start one after another raise the version once, before anything else is written', async () => {
  using _ = forgettableSignals()
  const { world, sim, commits, serves, version } = await oldCluster()
  world.start(1)
  await world.pass(3000)
  world.start(2)
  await world.until('two regions', () => serves(1) && serves(2))
  expect(await version()).toBe(7)
  world.start(0)
  await world.until('the last region', () => serves(0))
  expect(commits.filter((keys) => keys.includes(SETTINGS_KEY))).toEqual([commits[0]])
  expect(sim.failures).toEqual([])
})

test('a server refuses while an older one runs, and names the procedure', async () => {
  using _ = forgettableSignals()
  const { world, sim, serves, version } = await oldCluster([0])
  world.start(1)
  await world.pass(60_000)
  expect(sim.failures[0]?.error).toMatchObject({
    code: 'VERSION_MISMATCH',
    message: expect.stringMatching(`still runs in ${world.region(0)}.*"Upgrade a stopped cluster"`),
  })
  expect([serves(1), await version()]).toEqual([false, 6])
  world.kill(0)
  await world.until('the start', () => serves(1))
  expect(await version()).toBe(7)
})

test('a server waits for an older one that only campaigns, as in a barred region', async () => {
  using _ = forgettableSignals()
  const { world, serves, commit, version } = await oldCluster()
  const key = `${electionPrefix(AUTHORITY_ROLE)}1`
  await commit({ kind: 'put', key, value: Buffer.from('old:1') })
  world.start(1)
  await world.pass(60_000)
  expect([serves(1), await version()]).toEqual([false, 6])
  await commit({ kind: 'delete', key })
  await world.until('the start', () => serves(1))
  expect(await version()).toBe(7)
})
