import type { StandbyFacts } from '@meridian/global'
import type { RegionId, ShardId } from '@meridian/topology'
import type { Heard, RangePlaces } from './range-loads.ts'
import { shownText } from './transfer-ports.ts'

export type Trouble = NonNullable<StandbyFacts['trouble']>

/** `works` needs an answer of every node, so a missing entry never means it. */
export type Condition = Trouble | 'works'

/** An obstacle may end with SQL, which must stay whole. */
const CHARS_MAX = 2000

export const NOT_ASKED: Trouble = { state: 'unknown', why: 'its node has not answered yet' }
const SILENT: Trouble = { state: 'unknown', why: 'its node gives no answer' }

/** What the nodes of a range have told about the copy of each region. */
export function conditionsOf(owner: RegionId, { shards }: RangePlaces, heard: Heard): Map<RegionId, Condition> {
  const conditions = new Map<RegionId, Condition>()
  const note = (region: RegionId, shard: ShardId, address: string | undefined): void => {
    const told = address === undefined ? undefined : heard.get(address)?.get(shard)
    if (told?.obstacle)
      conditions.set(region, {
        state: 'stopped',
        why: shownText(told.obstacle, CHARS_MAX),
        ...(told.globalRows?.following === true && { followsHome: true }),
      })
    else if ((conditions.get(region) ?? 'works') === 'works') conditions.set(region, told ? 'works' : SILENT)
  }
  for (const { shardId, leader, standbys } of shards) {
    note(owner, shardId, leader)
    for (const [region, replicas] of standbys) for (const address of replicas) note(region, shardId, address)
  }
  return conditions
}
