import { isDeepStrictEqual } from 'node:util'
import {
  generation,
  keyOfText,
  keyspaceName,
  MeridianError,
  operationId,
  rangeContains,
  rangeId,
  regionId,
} from '@meridian/topology'
import type {
  Key,
  KeyspaceName,
  Page,
  RangeDescriptor,
  RangeId,
  RangeStatus,
  RegionId,
  ReplicationPolicy,
  Revision,
} from '@meridian/topology'
import type { OtherRegions, OwnerPage, StandbyPage } from '../src/other-regions.ts'
import type { OwnedRanges } from '../src/owned-ranges.ts'

/** For the tests of this package: a region server's views of G and of the other regions. */

/**
 * `7:a-m#3` is range 7, [a, m), generation 3, active. `@us`: owned by us. `@us/eu`: owned by us, with standby eu. `?`:
 * vacant. `>`: moving. `=`: frozen. `!t1`: written by operation t1.
 */
export function range(text: string): RangeDescriptor {
  const match = /^(\d+):([^-]*)-([^@#?>=!]*)(?:@([a-z]+)((?:\/[a-z]+)*))?(?:#(\d+))?([?>=])?(?:!(\w+))?$/.exec(text)
  if (match === null) throw new Error(`no range: ${text}`)
  const [, id, start = '', end = '', owner = 'eu', standbys = '', gen = '1', mark = '', operation = 'rig'] = match
  return {
    rangeId: rangeId(Number(id)),
    keyspace: keyspaceName('cities'),
    start: keyOfText(start),
    end: keyOfText(end),
    owner: regionId(owner),
    standbys: standbys.split('/').filter(Boolean).map(regionId),
    generation: generation(BigInt(gen)),
    status: STATUS_OF_MARK[mark] ?? 'active',
    failover: 'auto',
    budgetMs: 0,
    operation: operationId(operation),
    stamp: { wallMs: 1, counter: 0, origin: 'rig' },
  }
}

const STATUS_OF_MARK: Readonly<Record<string, RangeStatus>> = { '?': 'vacant', '>': 'moving', '=': 'frozen' }

/** The part of G that this package uses. */
export class RigRanges implements OwnedRanges {
  #ranges: ReadonlyMap<RangeId, RangeDescriptor> = new Map()
  #revision = 100n
  /** While true, G cannot be reached. */
  cut = false
  /** Ranges whose pages were lost. */
  readonly lost = new Set<RangeId>()
  /** Number of linearizable reads of G. */
  reads = 0
  readonly #listeners = new Set<(changed: readonly RangeId[]) => void>()

  get revision(): Revision {
    return this.#revision as Revision
  }

  catchUp(): Promise<void> {
    this.reads += 1
    return this.cut ? Promise.reject(new MeridianError('UNAVAILABLE', 'G is cut off')) : Promise.resolve()
  }

  readonly #openings = new Map<RangeId, readonly Key[]>()

  get openings(): ReadonlyMap<RangeId, readonly Key[]> {
    return new Map(this.#openings)
  }

  opened(ids: readonly RangeId[]): Promise<void> {
    if (this.cut) return Promise.reject(new MeridianError('UNAVAILABLE', 'G is cut off'))
    for (const id of ids) this.#openings.delete(id)
    return Promise.resolve()
  }

  /** Adds an active range, which the controller must open with these shard bounds. */
  open(text: string, ...bounds: string[]): void {
    this.openAll([{ text, bounds }])
  }

  openAll(openings: readonly { readonly text: string; readonly bounds: readonly string[] }[]): void {
    const all = new Map(this.#ranges)
    for (const { text, bounds } of openings) {
      const opened = range(text)
      this.#openings.set(opened.rangeId, bounds.map(keyOfText))
      all.set(opened.rangeId, opened)
    }
    this.#change(all.values())
  }

  /** Sets what a range wants of its replicas. */
  want(
    id: RangeId,
    policy: ReplicationPolicy & Pick<RangeDescriptor, 'losslessFrom' | 'losslessTo' | 'residency'>,
  ): void {
    this.#change([...this.#ranges.values()].map((each) => (each.rangeId === id ? { ...each, ...policy } : each)))
  }

  set(...texts: string[]): void {
    this.#change(texts.map(range))
  }

  #change(ranges: Iterable<RangeDescriptor>): void {
    const before = this.#ranges
    this.#ranges = new Map([...ranges].map((each) => [each.rangeId, each]))
    const ids = new Set([...before.keys(), ...this.#ranges.keys()])
    const changed = [...ids].filter((id) => !isDeepStrictEqual(before.get(id), this.#ranges.get(id)))
    this.#revision += 1n
    for (const listener of this.#listeners) listener(changed)
  }

  ranges(): Iterable<RangeDescriptor> {
    return this.#ranges.values()
  }

  get(id: RangeId): RangeDescriptor | undefined {
    return this.#ranges.get(id)
  }

  isLost({ rangeId: id }: RangeDescriptor): boolean {
    return this.lost.has(id)
  }

  find(keyspace: KeyspaceName, key: Key): RangeDescriptor | undefined {
    return [...this.#ranges.values()].find((each) => each.keyspace === keyspace && rangeContains(each, key))
  }

  subscribe(listener: (changed: readonly RangeId[]) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }
}

/** The state of other regions, as the feed has delivered it. */
export class RigOthers implements OtherRegions {
  /** The age of the feed of a region, ms. Default 0. */
  readonly ages = new Map<RegionId, number>()
  readonly #owners = new Map<RangeId, OwnerPage>()
  readonly #standbys = new Map<string, StandbyPage>()
  readonly #listeners = new Set<(changed: readonly RangeId[] | undefined) => void>()

  /**
   * Sets a page of another region, an owner page or a standby page. Its nodes have the address `<id>.<region>:7001`.
   */
  put(region: string, page: Page): void {
    const name = regionId(region)
    if (page.role === 'owner')
      this.#owners.set(page.rangeId, { region: name, page, addressOf: (id) => `${id}.${region}:7001` })
    else
      this.#standbys.set(`${page.rangeId}@${region}`, { region: name, page, addressOf: (id) => `${id}.${region}:7001` })
    this.#changed([page.rangeId])
  }

  drop(region: string, id: RangeId): void {
    if (this.#owners.get(id)?.region === region) this.#owners.delete(id)
    this.#standbys.delete(`${id}@${region}`)
    this.#changed([id])
  }

  ownerPage(id: RangeId): OwnerPage | undefined {
    return this.#owners.get(id)
  }

  standbyPages(id: RangeId): readonly StandbyPage[] {
    return [...this.#standbys.values()].filter(({ page }) => page.rangeId === id)
  }

  ageMs(region: RegionId): number {
    return this.ages.get(region) ?? 0
  }

  subscribe(listener: (changed: readonly RangeId[] | undefined) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  #changed(ids: readonly RangeId[]): void {
    for (const listener of this.#listeners) listener(ids)
  }
}
