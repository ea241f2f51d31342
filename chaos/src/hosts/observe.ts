import { GLOBAL_TIER, valueMark } from '@meridian/history'
import { prefixesOf, StoreWitness } from '@meridian/history/witness'
import { silentLogger, systemClock } from '@meridian/loop'
import { openEtcdStore } from '@meridian/store/etcd'
import { keyOfText, operationId, regionId } from '@meridian/topology'
import { untilKnown } from '@meridian/drill/wait-until'
import { createRanges } from '@meridian/drill/workload/create-ranges'
import { runRegionClient } from './region-client.ts'
import type { RegionClient } from './region-client.ts'

const REQUEST_MS_MAX = 3000
const END_MS_MAX = 10_000

// Opens one range per region and writes the first key of each, then records the commits of G until it is stopped.
await runRegionClient(async (own) => {
  const { options, recorder, tls, signal } = own
  const endpoints = options.voters.map(({ clientUrl }) => clientUrl)
  const clock = systemClock
  const store = await openEtcdStore({ endpoints, tls, clock, log: silentLogger, requestTimeoutMs: REQUEST_MS_MAX })
  const [witness, tier] = ['g-1', GLOBAL_TIER]
  const seen = { witness, tier, decodes: true, prefixes: prefixesOf(tier), store, recorder, clock }
  await using whole = new StoreWitness(seen)
  await openRanges(own)
  // Signals to the reader of this history that the ranges are open.
  recorder.record({ kind: 'act', name: 'observe', phase: 'begin' })
  const { promise: stopped, resolve } = Promise.withResolvers<void>()
  signal.addEventListener('abort', () => resolve())
  await stopped
  // Without an end, its history may lack the last commits.
  await whole.finish(AbortSignal.timeout(END_MS_MAX))
})

/** The range of each prefix is owned by the region at the same position; the next region is its standby. */
async function openRanges({ options, client, keyspace, recorder, signal }: RegionClient): Promise<void> {
  const regions = options.voters.map(({ region }) => regionId(region))
  const ranges = regions.flatMap((owner, at) => {
    const [prefix, standby = owner] = [options.prefixes[at], regions[(at + 1) % regions.length]]
    return prefix === undefined ? [] : [{ prefix, owner, standbys: [standby] }]
  })
  await createRanges({ clock: systemClock, signal }, client.client, keyspace, ranges)
  for (const [at, prefix] of options.prefixes.entries()) {
    // Range by range, which the servers of the previous release understand too.
    const [id, range] = [operationId(`${keyspace}-policy-${at}`), { keyspace, key: keyOfText(prefix) }]
    await untilKnown(systemClock, signal, () => client.client.operations.setPolicy(id, range, { maxLagMs: 'any' }))
    const value = Buffer.from(`${prefix}/first`)
    const [written] = await client.write(keyspace, [{ key: keyOfText(`${prefix}/first`), value }])
    if (written?.status !== 'ok') throw new Error(`${prefix}/first was not written: ${written?.code ?? 'no outcome'}`)
    recorder.record({ kind: 'sample', key: `${prefix}/first`, expected: valueMark(value), found: valueMark(value) })
  }
}
