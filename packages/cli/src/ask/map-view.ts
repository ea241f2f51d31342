import { doubtedKeyspace } from '@meridian/client'
import type { MeridianClient } from '@meridian/client'
import {
  counted,
  MeridianError,
  packedOf,
  rangeIsOpen,
  shardAt,
  shardCount,
  shardCreatedMs,
  shardEnd,
  shardToken,
} from '@meridian/topology'
import type {
  Key,
  KeyspaceName,
  NodeId,
  Page,
  RangeDescriptor,
  RangeId,
  RegionId,
  ShardId,
  Token,
} from '@meridian/topology'

/** The map as a client follows it. */
export type RouteMap = MeridianClient['router']['map']

/** A shard as the map has it. */
export interface ShardView extends Pick<RangeDescriptor, 'integerKeys'> {
  readonly shardId: ShardId
  readonly rangeId: RangeId
  readonly keyspace: KeyspaceName
  readonly start: Key
  readonly end: Key
  readonly region: RegionId
  readonly token: Token
  /** Undefined: the shard has no leader now. */
  readonly leader: NodeId | undefined
  /** Undefined: the leader's record has not been seen. */
  readonly address: string | undefined
  readonly replicas: readonly NodeId[]
  /** Milliseconds since 1970. Undefined: not known. */
  readonly createdMs: number | undefined
}

/** The page under which a region leads a range. */
export interface PageView extends Pick<RangeDescriptor, 'integerKeys' | 'births'> {
  readonly page: Page
  readonly region: RegionId
  readonly addressOf: (node: NodeId) => string | undefined
}

/** Everything the map says at one moment. The pages stay packed: a map may have a million shards. */
export interface MapView {
  readonly ranges: ReadonlyMap<RangeId, RangeDescriptor>
  readonly pages: ReadonlyMap<RangeId, PageView>
  /** Open ranges whose shards of this generation are not known yet: the range is changing. */
  readonly unseen: readonly RangeId[]
}

/** In order of keyspace and key. A page counts only under the generation of its range (SPEC T5). */
export function viewOf(map: RouteMap, keyspace?: KeyspaceName): MapView {
  const ranges = new Map<RangeId, RangeDescriptor>()
  const pages = new Map<RangeId, PageView>()
  const unseen: RangeId[] = []
  for (const range of map.global.ranges.list(keyspace)) {
    ranges.set(range.rangeId, range)
    const regional = map.region(range.owner)
    const page = regional.pages.get(range.rangeId)
    if (page?.role === 'owner' && page.generation === range.generation)
      pages.set(range.rangeId, {
        page,
        ...(range.integerKeys && { integerKeys: true }),
        ...(range.births && { births: range.births }),
        region: range.owner,
        addressOf: (node) => regional.nodes.get(node)?.address,
      })
    else if (rangeIsOpen(range)) unseen.push(range.rangeId)
  }
  return { ranges, pages, unseen }
}

/** Unpacks the shards of these pages, one after the other. */
export function* shardsOf(pages: Iterable<PageView>): Generator<ShardView, void> {
  for (const view of pages) for (let index = 0; index < shardCount(view.page); index += 1) yield shardIn(view, index)
}

/** The error for a keyspace of which the map has no range. */
export function missingKeyspace(router: MeridianClient['router'], keyspace: KeyspaceName): MeridianError {
  const doubt = router.doubtAbout(keyspace)
  if (doubt === undefined) return new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`)
  const { code, message } = doubtedKeyspace(keyspace, doubt)
  return new MeridianError(code, message)
}

/** @throws MeridianError SHARD_UNKNOWN */
export function knownShard(map: RouteMap, id: ShardId): ShardView {
  const { pages, unseen } = viewOf(map)
  for (const view of pages.values()) {
    const index = packedOf(view.page).indexOf(id)
    if (index !== undefined) return shardIn(view, index)
  }
  throw new MeridianError(
    'SHARD_UNKNOWN',
    `the map has no shard ${id}${unseen.length === 0 ? '' : `; ${unseenText(unseen)}`}`,
  )
}

export const unseenText = (unseen: MapView['unseen']): string =>
  `the shards of ${counted(unseen.length, 'open range')} are not known: they are changing or lost, or their region gave no answer`

function shardIn(view: PageView, index: number): ShardView {
  const { page, region, addressOf, integerKeys } = view
  const shard = shardAt(page, index)
  const leader = shard.status === 'assigned' ? shard.leader : undefined
  return {
    shardId: shard.shardId,
    rangeId: page.rangeId,
    keyspace: page.keyspace,
    ...(integerKeys && { integerKeys }),
    start: shard.start,
    end: shardEnd(page, index),
    region,
    token: shardToken(page, shard),
    leader,
    address: leader === undefined ? undefined : addressOf(leader),
    replicas: shard.replicas,
    createdMs: shardCreatedMs(view, shard.shardId),
  }
}

/** How many shards the view has. */
export const shardTotal = ({ pages }: MapView): number =>
  pages.values().reduce((sum, { page }) => sum + shardCount(page), 0)
