import { valueMark } from '@meridian/history'
import { formatKey } from '@meridian/topology'
import type { Key, ShardId } from '@meridian/topology'
import { KEYSPACE } from '../cluster/plan.ts'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import type { SimRecorder } from './sim-recorder.ts'

/** Records when a value first is on a disk of a region, in a log or in a state. Returns what to call after each sync. */
export function valueRecording(sim: SimCluster, recorder: SimRecorder): (replica: string, shard: ShardId) => void {
  const regionOf = new Map(sim.plans.flatMap(({ region, nodes }) => nodes.map((node) => [node, region])))
  const recorded = new Set<string>()
  const looked = new WeakSet<object>()
  return (replica, shard) => {
    const [region, stored] = [regionOf.get(replica), sim.disks.get(replica)?.load(shard)]
    if (region === undefined || stored === undefined) return
    const found = (key: Key, bytes: Uint8Array | undefined): void => {
      const value = bytes && valueMark(bytes)
      if (value === undefined || recorded.has(`${region} ${value}`)) return
      recorded.add(`${region} ${value}`)
      recorder.record({ kind: 'disk.value', replica, region, keyspace: KEYSPACE, key: formatKey(key), value })
    }
    if (looked.has(stored)) return
    looked.add(stored)
    for (const [key, row] of stored.checkpoint.values) found(key, row?.value)
    for (const { session, items } of stored.entries) {
      // Without a session, only the values of a merge have a sequence and a value.
      for (const { sequence, key, value } of items) if (session !== '' || sequence > 0n) found(key, value)
    }
  }
}
