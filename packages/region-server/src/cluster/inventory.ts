import type { GlobalView } from '@meridian/global'
import { ShardCounts } from '@meridian/region'
import type { NodeHoldings, RegionView } from '@meridian/region'
import type { Router } from '@meridian/router'
import {
  EXPECTED_PREFIX,
  expectedNodeCodec,
  MeridianError,
  packedOf,
  regionStream,
  shardIdParts,
} from '@meridian/topology'
import type {
  ExpectedNode,
  NodeId,
  NodeRecord,
  Page,
  RangeDescriptor,
  RegionId,
  Shard,
  ShardId,
} from '@meridian/topology'

/** A region whose feed has proved nothing for longer is silent, ms. */
const SILENT_MS = 5000

export interface InventorySources {
  readonly region: RegionId
  readonly globalView: Pick<GlobalView, 'range' | 'ranges' | 'regions'>
  readonly regionView: Pick<RegionView, 'pages' | 'nodeRecords' | 'counts' | 'expected' | 'ageMs'>
  readonly router: Pick<Router, 'map' | 'follower' | 'knownMap'>
}

export interface OwnedShard {
  readonly range: RangeDescriptor
  readonly shard: Shard
}

/** The nodes and shards of all regions as one server knows them: its own region from its tier, the others from the feed. */
export class Inventory {
  readonly #sources: InventorySources
  /** Of other regions, with the digest of the stream that they were counted from. */
  readonly #counts = new Map<RegionId, { readonly digest: string | undefined; readonly counts: ShardCounts }>()

  constructor(sources: InventorySources) {
    this.#sources = sources
  }

  /** The own region first: it wins where two regions have the same name for something. */
  regions(): RegionId[] {
    const { region, globalView } = this.#sources
    return [...new Set([region, ...globalView.regions.keys()])]
  }

  isSilent(of: RegionId): boolean {
    const { region, regionView, router } = this.#sources
    return (of === region ? regionView.ageMs() : (router.follower(regionStream(of))?.ageMs() ?? Infinity)) > SILENT_MS
  }

  /** Call it before saying that something does not exist. @throws MeridianError UNAVAILABLE while the map of a region is missing */
  checkComplete(what: string): void {
    const { region, router } = this.#sources
    const missing = this.regions().filter((of) => of !== region && router.knownMap(of) === undefined)
    if (missing.length > 0)
      throw new MeridianError('UNAVAILABLE', `${what} is not known: the map of ${missing.join(', ')} has not arrived`)
  }

  nodes(of: RegionId): readonly NodeRecord[] {
    const { region, regionView, router } = this.#sources
    return of === region ? regionView.nodeRecords() : router.map.region(of).nodes.values()
  }

  /** Those that were registered and have never started. */
  pending(of: RegionId): ExpectedNode[] {
    const { region, regionView, router } = this.#sources
    const records =
      of === region
        ? regionView.expected().map(({ key, value }) => [key, value] as const)
        : (router.follower(regionStream(of))?.view.records ?? [])
    const expected: ExpectedNode[] = []
    for (const [key, value] of records) if (key.startsWith(EXPECTED_PREFIX)) expected.push(...readable(value))
    if (expected.length === 0) return []
    const started = new Set(this.nodes(of).map(({ nodeId }) => nodeId))
    return expected.filter(({ nodeId }) => !started.has(nodeId))
  }

  /** A node that has started or is pending, in whichever region. */
  findNode(id: NodeId): { readonly region: RegionId; readonly node: ExpectedNode | NodeRecord } | undefined {
    for (const region of this.regions()) {
      const node = [...this.nodes(region), ...this.pending(region)].find(({ nodeId }) => nodeId === id)
      if (node !== undefined) return { region, node }
    }
    return undefined
  }

  holdings(of: RegionId, node: NodeId): NodeHoldings {
    const { region, regionView, router } = this.#sources
    if (of === region) return regionView.counts.holdings(node)
    const digest = router.follower(regionStream(of))?.view.digest
    let known = this.#counts.get(of)
    if (known === undefined || known.digest !== digest) {
      const { pages } = router.map.region(of)
      known = {
        digest,
        counts: new ShardCounts(pages.values().flatMap(({ rangeId }) => [pages.get(rangeId)].filter(isThere))),
      }
      this.#counts.set(of, known)
    }
    return known.counts.holdings(node)
  }

  /** The page of the range's owner. Undefined while that of this generation is not known. */
  page({ owner, rangeId, generation }: RangeDescriptor): Page | undefined {
    const { region, regionView, router } = this.#sources
    const page = owner === region ? regionView.pages.get(rangeId)?.page : router.map.region(owner).pages.get(rangeId)
    return page?.generation === generation ? page : undefined
  }

  /** A shard keeps its id when its range is split or merged, so any range may have it. Most are in the one that their id names. */
  findShard(id: ShardId): OwnedShard | undefined {
    const { globalView } = this.#sources
    const among = (ranges: readonly RangeDescriptor[]): OwnedShard | undefined => {
      for (const range of ranges) {
        const page = this.page(range)
        const index = page && packedOf(page).indexOf(id)
        if (page !== undefined && index !== undefined) return { range, shard: packedOf(page).shard(index) }
      }
      return undefined
    }
    const first = globalView.range(shardIdParts(id).range)
    return (first && among([first])) ?? among(globalView.ranges.list())
  }
}

const isThere = (page: Page | undefined): page is Page => page !== undefined

/** One record that this version cannot read must not hide the other nodes. */
function readable(bytes: Uint8Array): ExpectedNode[] {
  try {
    return [expectedNodeCodec.decode(bytes)]
  } catch {
    return []
  }
}
