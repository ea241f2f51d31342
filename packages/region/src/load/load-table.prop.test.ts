import { rangeId, shardId } from '@meridian/topology'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { LoadTable } from './load-table.ts'
import { loadAfter } from './shard-load.ts'
import type { ShardLoad } from './shard-load.ts'

const report = fc.record({
  ordinal: fc.constantFrom(0, 1, 70),
  source: fc.constantFrom('a 1', 'a 1', 'a 1', 'b 1'),
  reads: fc.nat(1000),
  writes: fc.dictionary(fc.constantFrom('ap', 'eu', 'sa', 'us'), fc.nat(1000), { noNullPrototype: true }),
  isNotable: fc.boolean(),
})

it('gives back each load as it was set, until it is forgotten', () => {
  fc.assert(
    fc.property(fc.array(report, { size: 'medium' }), fc.nat(50), (reports, keptFrom) => {
      const table = new LoadTable()
      const whole = new Map<ReturnType<typeof shardId>, ShardLoad>()
      for (const [atMs, { ordinal, source, reads, writes, isNotable }] of reports.entries()) {
        const id = shardId(rangeId(1), ordinal)
        const counts = { shardId: id, reads: reads + 2000 * atMs, writes, bytes: reads }
        const load = loadAfter(whole.get(id), { source, atMs, counts })
        whole.set(id, load)
        table.set(id, load, isNotable)
        expect(table.get(id)).toEqual(load)
      }
      table.forgetBefore(keptFrom)
      for (const [id, load] of whole) expect(table.get(id)).toEqual(load.atMs < keptFrom ? undefined : load)
    }),
  )
})
