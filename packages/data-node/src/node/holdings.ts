import type { Holding } from '@meridian/protocol'
import { EVERY_KEY } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { toWireKey } from '../wire.ts'
import type { ShardHost } from './shard-host.ts'

/** The keys of which the disk has data in this shard. */
export function holdingsOf(host: ShardHost): Holding[] {
  const { role, quarantined } = host.position
  const { keyspace, ...own } = host.keys ?? { keyspace: '', ...EVERY_KEY }
  const holding = (kind: string, { start, end }: KeyRange): Holding => ({
    keyspace,
    start: toWireKey(start),
    end: toWireKey(end),
    kind,
  })
  return [
    ...(host.hasData ? [holding(role === 'none' ? 'leftover' : 'replica', own)] : []),
    ...(quarantined > 0 ? [holding('quarantine', own)] : []),
    ...host.foreignSpans.map((keys) => holding('log', keys)),
  ]
}
