import type { Operation } from '@meridian/store'
import { MemoryStore } from '@meridian/store/memory'
import { decodeSettings, encodeSettings, SETTINGS_KEY } from '@meridian/topology'
import type { SimCluster } from './sim-cluster.ts'

/** The cluster version in the global tier, read without a server. */
export async function storedVersion(sim: SimCluster): Promise<number | undefined> {
  const stored = await new MemoryStore(sim.store('g').cluster).get(SETTINGS_KEY)
  return stored && decodeSettings(stored.value).clusterVersion
}

/** Makes the global tier look as an earlier release has left it. No process of this source writes such records. */
export async function storeAsOld(
  sim: SimCluster,
  clusterVersion: number,
  records: readonly Operation[] = [],
): Promise<void> {
  const store = new MemoryStore(sim.store('g').cluster)
  const stored = await store.get(SETTINGS_KEY)
  if (stored === undefined) throw new Error('assertion: no server has started yet')
  const value = encodeSettings({ ...decodeSettings(stored.value), clusterVersion })
  for (const operation of [{ kind: 'put', key: SETTINGS_KEY, value } as const, ...records])
    await store.txn({ guards: [], operations: [operation] })
}
