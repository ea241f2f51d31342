import type { CopySights, GlobalView } from '@meridian/global'
import type { TaxRow } from '@meridian/protocol'
import type { RttMatrix } from '@meridian/tax'
import type { RegionId } from '@meridian/topology'

export interface SynchronousParts {
  readonly region: RegionId
  readonly globalView: Pick<GlobalView, 'ranges'>
  readonly copies: Pick<CopySights, 'isSynchronous'>
  readonly rtts: Pick<RttMatrix, 'lookupFresh'>
}

/** What commits in this region pay for a synchronous standby: a row for each keyspace and standby. No server sees the commits themselves. */
export function synchronousRows({ region, globalView, copies, rtts }: SynchronousParts): TaxRow[] {
  const rows = new Map<string, TaxRow>()
  for (const range of globalView.ranges.list()) {
    const { keyspace, owner, standbys, pool } = range
    if (owner !== region || pool === undefined) continue
    for (const standby of standbys.filter((each) => copies.isSynchronous?.(range, each)))
      rows.set(`${keyspace} ${standby}`, {
        operation: `commit in ${keyspace}`,
        tier: 'data',
        clientRegion: region,
        leaderRegion: standby,
        floorMs: rtts.lookupFresh(region, standby) ?? 0,
        floorReason: `one round trip from ${region} to its synchronous standby ${standby}`,
        count: 0n,
        p50Ms: 0,
        p99Ms: 0,
        maxMs: 0,
        ratioP50: 0,
      })
  }
  return [...rows.values()]
}
