import { createHash } from 'node:crypto'
import { shardRecordOf } from '@meridian/protocol'
import type { ShardRecord } from '@meridian/protocol'
import {
  EMPTY_KEY,
  factsOf,
  getOrInsert,
  mayHold,
  nodesOfShard,
  packedOf,
  placesOn,
  RELEASE,
  sameShards,
  shardsOn,
} from '@meridian/topology'
import type { NodeId, Page, RangeId, RegionId, Shard, ShardId, ShardPlacement } from '@meridian/topology'
import type { OtherRegions, StandbyPage } from '../other-regions.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import { takenAway } from '../pages/page-authority.ts'
import type { RegionView, RegionViewEvent } from '../region-view.ts'
import { PageHistory } from './page-history.ts'
import type { ShardChange } from './page-history.ts'

/** The data that assignments are made from, as this server has applied it. */
export interface AssignmentSources {
  readonly view: RegionView
  readonly region: RegionId
  readonly ranges: OwnedRanges
  readonly others: OtherRegions
}

/** Shards whose records must be sent to a node again. */
export type ChangedShards = Set<ShardId>

/** A node with more pages has no digest: each of its changes would wait for one, which only a new stream needs. */
const DIGEST_PAGES_MAX = 1024

interface TakenShards {
  readonly keys: string
  readonly shards: ReadonlySet<ShardId>
}

/** The learners of a range in other regions: their standby pages, and the addresses of the nodes in them. */
interface Learners {
  readonly pages: readonly Page[]
  readonly addresses: string
}

/**
 * Finds the nodes that a change concerns, once for all nodes. It compares the changed page with its previous version.
 * So the cost of a change depends on the number of shards in the page, not on the number of nodes.
 */
export class AssignmentBook {
  readonly #sources: AssignmentSources
  /** The lists in which to note the changes of a node. Undefined: the node has no stream here. */
  readonly #changesOf: (node: NodeId) => Iterable<ChangedShards> | undefined
  readonly #addresses: Map<NodeId, string>
  readonly #learners = new Map<RangeId, Learners>()
  /** The owner's page of each range that is followed here, as the nodes were last told of it. */
  readonly #owners = new Map<RangeId, Page | undefined>()
  /** See `digest`. An entry ends when a record of its page changes. */
  readonly #digests = new WeakMap<Page, bigint>()
  /** Each node asks every few seconds. An entry ends when a page of the node changes, or may have become settled or unsettled. */
  readonly #nodeDigests = new Map<NodeId, bigint>()
  readonly #history = new PageHistory()
  /** Shards of the owner pages here that G has given to other regions. */
  #taken: ReadonlyMap<RangeId, TakenShards> = new Map()
  /** Among these are all owner pages that do not have the generation of their range. */
  readonly #outdated: Set<RangeId>
  /** Whether each range has a residency rule of its own, as the nodes were last told. */
  readonly #restricted = new Map<RangeId, boolean>()

  constructor(sources: AssignmentSources, changesOf: (node: NodeId) => Iterable<ChangedShards> | undefined) {
    this.#sources = sources
    this.#changesOf = changesOf
    this.#addresses = new Map(sources.view.nodeRecords().map(({ nodeId, address }) => [nodeId, address]))
    this.#outdated = new Set(sources.view.pages.keys())
    this.#taken = this.#takenFrom()
  }

  /** The region's store changed. */
  viewChanged({ pages, replaced, places, nodes }: Omit<RegionViewEvent, 'revision' | 'removals'>): void {
    const { view } = this.#sources
    const before = new Map(replaced.map((page, at) => [page.rangeId, { page, changed: places[at] }]))
    for (const id of pages) {
      const [old, page] = [before.get(id)?.page, view.pages.get(id)?.page]
      // With other bounds, it may overlap other pages than before.
      if (old?.start !== page?.start || old?.end !== page?.end) this.#nodeDigests.clear()
      this.#forgetHolders(old)
      this.#compare(old, page, before.get(id)?.changed)
    }
    if (pages.length > 0) this.rangesChanged(pages)
    for (const id of nodes) {
      const address = view.nodes.get(id)?.node.address
      if (this.#addresses.get(id) === address) continue
      if (address === undefined) this.#addresses.delete(id)
      else this.#addresses.set(id, address)
      for (const page of view.pagesOf(id)) for (const shard of shardsOn(page, [id])) this.#note(page, shard)
    }
  }

  /** These ranges changed in G, or their pages here. */
  rangesChanged(ids: Iterable<RangeId>): void {
    for (const id of ids) {
      this.#outdated.add(id)
      const page = this.#sources.view.pages.get(id)?.page
      this.#forgetHolders(page)
      const told = this.#restricted.get(id)
      this.#restricted.delete(id)
      if (told !== undefined && page !== undefined && told !== this.#followRule(page)) this.#noteAll(id)
    }
    const taken = this.#takenFrom()
    for (const id of new Set([...taken.keys(), ...this.#taken.keys()])) {
      const [before, after] = [this.#taken.get(id), taken.get(id)]
      if (before === after) continue
      const page = this.#sources.view.pages.get(id)?.page
      for (const shard of page?.shards ?? [])
        if (
          page !== undefined &&
          (before?.shards.has(shard.shardId) ?? false) !== (after?.shards.has(shard.shardId) ?? false)
        )
          this.#note(page, shard)
    }
    this.#taken = taken
  }

  /** Pages of other regions changed; undefined: any of them. */
  othersChanged(ids?: Iterable<RangeId>): void {
    for (const id of ids ?? this.#owners.keys()) this.#compareOwner(id)
    for (const id of ids ?? this.#learners.keys()) {
      const before = this.#learners.get(id)
      // No node was sent a record from this page yet.
      if (before === undefined) continue
      const after = this.#learnersOf(id)
      if (sameLearners(before, after)) continue
      this.#learners.set(id, after)
      this.#noteAll(id)
    }
  }

  /** The records of all shards that a node holds. */
  all(node: NodeId): ShardRecord[] {
    const records: ShardRecord[] = []
    for (const page of this.#sources.view.pagesOf(node)) {
      const isSettled = this.#isSettled(page)
      for (const place of placesOn(page, [node]))
        if (isSettled || this.#sources.view.locate(packedOf(page).shardId(place))?.stored.page === page)
          records.push(this.#recordOf(page, place))
    }
    return records
  }

  /**
   * If two servers have the same digest for a node, `all` gives the same records on both. After a change, it costs a step per
   * page, not per shard. 0 if there is none, as while a range of the node changes its generation.
   */
  digest(node: NodeId): bigint {
    if (this.#sources.view.pageCountOf(node) > DIGEST_PAGES_MAX) return 0n
    return getOrInsert(this.#nodeDigests, node, () => {
      let digest = 0n
      for (const page of this.#sources.view.pagesOf(node)) {
        if (!this.#isSettled(page)) return 0n
        digest ^= this.#knownDigestOf(page)
      }
      return digest
    })
  }

  /**
   * The shards that changed for a node since its digest was `held`. Undefined: that is not known, and it needs `all`.
   *
   * @param digest its `digest` now
   */
  missed(node: NodeId, digest: bigint, held: bigint): ChangedShards | undefined {
    if (digest === 0n || held === 0n) return undefined
    const pages = Array.from(this.#sources.view.pagesOf(node), ({ rangeId }) => rangeId)
    return this.#history.missed(node, pages, digest, held)
  }

  /** The message to a node about these shards. */
  changed(
    node: NodeId,
    shards: ChangedShards,
  ): { readonly changed: readonly ShardRecord[]; readonly removed: readonly ShardId[] } {
    const changed: ShardRecord[] = []
    const removed: ShardId[] = []
    for (const id of shards) {
      // If two pages hold a shard, a split or merge is being adopted. Then the page of the higher generation counts.
      const newest = this.#sources.view.locate(id)
      if (newest !== undefined && nodesOfShard(packedOf(newest.stored.page).placement(newest.index)).includes(node))
        changed.push(this.#recordOf(newest.stored.page, newest.index))
      else removed.push(id)
    }
    return { changed, removed }
  }

  #compare(before: Page | undefined, after: Page | undefined, changed: readonly number[] | undefined): void {
    if (before !== undefined && after !== undefined && (changed !== undefined || sameFrame(before, after))) {
      const [old, packed] = [packedOf(before), packedOf(after)]
      const changes: ShardChange[] = []
      for (const place of changed ?? Array(old.count).keys()) {
        const [shard, next] = [old.placement(place), packed.placement(place)]
        if (!sameShard(shard, next))
          changes.push({ shard: packed.shardId(place), nodes: [...nodesOfShard(shard), ...nodesOfShard(next)] })
      }
      for (const { shard, nodes } of changes) this.#tell(shard, nodes)
      this.#history.add(after.rangeId, () => this.#knownDigestOf(before) ^ this.#knownDigestOf(after), changes)
    } else
      for (const page of [before, after])
        if (page !== undefined) for (const shard of page.shards) this.#note(page, shard)
  }

  /** A standby node obeys a new leader of the owner region only after it was told of the leader's token. */
  #compareOwner(id: RangeId): void {
    // No node was sent a record of this page yet.
    if (!this.#owners.has(id)) return
    const page = this.#sources.view.pages.get(id)?.page
    const before = this.#owners.get(id)
    const after = this.#sources.others.ownerPage(id)?.page
    this.#owners.set(id, after)
    if (page?.role !== 'standby') this.#owners.delete(id)
    else if (before !== after)
      for (const [place, shard] of page.shards.entries())
        if (sameShardOf(page, place, before)?.epoch !== sameShardOf(page, place, after)?.epoch) this.#note(page, shard)
  }

  #noteAll(id: RangeId): void {
    const page = this.#sources.view.pages.get(id)?.page
    if (page !== undefined) for (const shard of page.shards) this.#note(page, shard)
  }

  #note(page: Page, shard: Shard): void {
    if (this.#digests.delete(page)) this.#forgetHolders(page)
    this.#history.forget(page.rangeId)
    this.#tell(shard.shardId, nodesOfShard(shard))
  }

  #forgetHolders(page: Page | undefined): void {
    if (page !== undefined) for (const node of factsOf(page).held.keys()) this.#nodeDigests.delete(node)
  }

  #tell(shard: ShardId, nodes: readonly NodeId[]): void {
    for (const node of nodes) for (const changes of this.#changesOf(node) ?? []) changes.add(shard)
  }

  /** From now on, the nodes are told when it changes. */
  #followOwner({ rangeId }: Page): Page | undefined {
    return getOrInsert(this.#owners, rangeId, (id) => this.#sources.others.ownerPage(id)?.page)
  }

  /** From now on, the nodes are told when they change. */
  #followLearners({ rangeId }: Page): Learners {
    return getOrInsert(this.#learners, rangeId, (id) => this.#learnersOf(id))
  }

  /** From now on, the nodes are told when it changes. */
  #followRule({ rangeId }: Page): boolean {
    return getOrInsert(this.#restricted, rangeId, (id) => this.#sources.ranges.get(id)?.residency !== undefined)
  }

  #knownDigestOf(page: Page): bigint {
    return getOrInsert(this.#digests, page, () => this.#digestOf(page))
  }

  /** Covers everything that `#recordOf` reads of a settled page. */
  #digestOf(page: Page): bigint {
    const { nodes } = this.#sources.view
    const away =
      page.role === 'owner' ? this.#followLearners(page) : { pages: [this.#followOwner(page)], addresses: '' }
    const addresses = Array.from(factsOf(page).held.keys(), (id) => nodes.get(id)?.node.address)
    // Another release may make other records of the same page.
    const hash = createHash('sha256').update(
      JSON.stringify([RELEASE.version, addresses, away.addresses, this.#followRule(page)]),
    )
    for (const each of [page, ...away.pages]) if (each !== undefined) hash.update(packedOf(each).bytes)
    return hash.digest().readBigUInt64BE()
  }

  /** Whether G agrees with the page, and no other page has its keys. */
  #isSettled(page: Page): boolean {
    const { view, ranges } = this.#sources
    return ranges.get(page.rangeId)?.generation === page.generation && view.pagesOver(page).length === 1
  }

  /** A former standby keeps its page until its own controller works. A forbidden region must not be fed for that long (I47). */
  #fedPages(id: RangeId): readonly StandbyPage[] {
    const { ranges, others } = this.#sources
    return others.standbyPages(id).filter(({ region }) => mayHold(ranges.get(id) ?? {}, region))
  }

  #learnersOf(id: RangeId): Learners {
    const standbys = this.#fedPages(id)
    return {
      pages: standbys.map(({ page }) => page),
      addresses: standbys
        .flatMap(({ page, addressOf }) => [...factsOf(page).held.keys()].map((node) => addressOf(node) ?? ''))
        .join(' '),
    }
  }

  /** Entries that did not change since the last call are the same objects. */
  #takenFrom(): ReadonlyMap<RangeId, TakenShards> {
    const { view, region, ranges } = this.#sources
    const taken = new Map<RangeId, TakenShards>()
    for (const id of this.#outdated) {
      const page = view.pages.get(id)?.page
      if (page?.role !== 'owner' || ranges.get(id)?.generation === page.generation) {
        this.#outdated.delete(id)
        continue
      }
      let keys = ''
      for (let range = ranges.find(page.keyspace, page.start); range !== undefined;) {
        if (range.owner !== region && range.generation > page.generation) keys += `${range.start}-${range.end} `
        const on: boolean = range.end !== EMPTY_KEY && (page.end === EMPTY_KEY || range.end < page.end)
        range = on ? ranges.find(page.keyspace, range.end) : undefined
      }
      if (keys === '') continue
      const before = this.#taken.get(page.rangeId)
      if (before?.keys === keys) {
        taken.set(page.rangeId, before)
        continue
      }
      const shards = page.shards.filter((_, index) => takenAway(ranges, region, page, index))
      taken.set(page.rangeId, { keys, shards: new Set(shards.map(({ shardId }) => shardId)) })
    }
    return taken
  }

  #recordOf(page: Page, index: number): ShardRecord {
    const { view, region, ranges } = this.#sources
    const record = shardRecordOf(page, index, region, { get: (id) => view.nodes.get(id)?.node })
    if (this.#followRule(page)) record.restricted = true
    if (page.role === 'standby') {
      const theirs = sameShardOf(page, index, this.#followOwner(page))
      const ownerLeader = theirs?.status === 'assigned' ? theirs.leader : undefined
      return { ...record, ownerToken: { generation: page.generation, epoch: theirs?.epoch ?? 0n }, ownerLeader }
    }
    this.#followLearners(page)
    const away = this.#fedPages(page.rangeId).flatMap((standby) => learnersOf(page, index, standby))
    if (!takenAway(ranges, region, page, index))
      return away.length === 0 ? record : { ...record, learners: [...record.learners, ...away] }
    // G has given the shard to another region, so no node here leads it, although the page still names a leader (R12).
    return { ...record, leader: '', leaderAddress: '', leaderNodeEpoch: 0n, learners: [] }
  }
}

function sameLearners(a: Learners, b: Learners): boolean {
  return (
    a.addresses === b.addresses &&
    a.pages.length === b.pages.length &&
    a.pages.every((page, place) => page === b.pages[place])
  )
}

/** Whether the fields that all records of a page share are equal in both pages. */
function sameFrame(a: Page, b: Page): boolean {
  return (
    a.generation === b.generation &&
    a.role === b.role &&
    a.freeze?.operation === b.freeze?.operation &&
    sameShards(a, b)
  )
}

function sameShard(a: ShardPlacement, b: ShardPlacement): boolean {
  return (
    a.epoch === b.epoch &&
    a.status === b.status &&
    (a.status === 'leaderless' ||
      (b.status === 'assigned' && a.leader === b.leader && a.leaderNodeEpoch === b.leaderNodeEpoch)) &&
    a.change === b.change &&
    a.replicas.length === b.replicas.length &&
    a.replicas.every((node, place) => node === b.replicas[place])
  )
}

/** Shard `index` of `page` in the page of another region, if that page has the same generation. */
function sameShardOf(page: Page, index: number, other: Page | undefined): ShardPlacement | undefined {
  if (other?.generation !== page.generation) return undefined
  const place = packedOf(other).indexOf(packedOf(page).shardId(index))
  return place === undefined ? undefined : packedOf(other).placement(place)
}

/** The replicas with which a standby region follows the shard. Without its address, a replica cannot be fed yet. */
function learnersOf(page: Page, index: number, standby: StandbyPage): ShardRecord['learners'] {
  return (sameShardOf(page, index, standby.page)?.replicas ?? []).flatMap((nodeId) => {
    const address = standby.addressOf(nodeId)
    return address === undefined ? [] : [{ nodeId, address }]
  })
}
