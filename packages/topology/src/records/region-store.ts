import { rangeId, regionId } from '../ids.ts'
import type { RangeId, RegionId } from '../ids.ts'
import { MeridianError } from '../errors.ts'
import { counter, flag, integer, list, oneOf, optional, RecordCodec, text } from './json-record.ts'
import type { Field } from './json-record.ts'
import type { RangeDescriptor } from '../ranges/range-descriptor.ts'
import { generation, incarnation } from '../token.ts'
import type { Generation, Incarnation } from '../token.ts'

/**
 * - `beginning`: an empty store may begin as this incarnation, because no data can be lost.
 * - `established`: the store has begun. If it is found empty after this, it has lost its data.
 * - `lost`: the store was found empty. The region renews no lease until the next incarnation is established.
 */
export const REGION_STORE_STATES = ['beginning', 'established', 'lost'] as const
export type RegionStoreState = (typeof REGION_STORE_STATES)[number]

/** The record in G about a region's store. Only this record shows whether an empty store is new or has lost its data. */
export interface RegionStoreRecord {
  readonly incarnation: Incarnation
  readonly state: RegionStoreState
  /** Id of the established store. Empty while the first store is beginning. */
  readonly id: string
  /**
   * Ranges whose pages were lost with an earlier incarnation, with their generations at that time. The region never opens such
   * a range while it has this generation: it would begin empty, under tokens that were used before.
   */
  readonly lost: ReadonlyMap<RangeId, Generation>
  /** Wall clock when this incarnation was allowed to begin, ms. */
  readonly sinceWallMs: number
  /** While `beginning`: a backup is restored, and the region empties the store that it had before. */
  readonly replaces?: boolean | undefined
}

/** The identity that a regional store has in its own data. */
export interface StoreIdentity {
  readonly region: RegionId
  readonly incarnation: Incarnation
  /** Random, so that two stores with the same incarnation can be told apart. */
  readonly id: string
  /** Incarnation of G when the store began. */
  readonly global: Incarnation
}

/** A regional store as it was read. */
export type ObservedStore =
  | { readonly kind: 'empty' }
  /** From a version that gave stores no identity. */
  | { readonly kind: 'nameless'; readonly incarnation: Incarnation }
  | { readonly kind: 'named'; readonly identity: StoreIdentity }

export type StoreStep =
  /** The store is the right one: the server may work. */
  | { readonly kind: 'open'; readonly incarnation: Incarnation }
  /** Write this to G, if the record there is still the one that was read. */
  | { readonly kind: 'record'; readonly next: RegionStoreRecord }
  /** Delete everything in the store. */
  | { readonly kind: 'empty' }
  /** Write an identity of this incarnation to the store, if it has none. */
  | { readonly kind: 'begin'; readonly incarnation: Incarnation }
  /** Standbys take the region's ranges. After that, write the record of `nextIncarnationRecord` to G. */
  | { readonly kind: 'lost'; readonly record: RegionStoreRecord }
  /** A person has to decide. */
  | { readonly kind: 'refuse'; readonly why: string }

/**
 * The next step towards a store that may be opened. Read `known` before `found`. Otherwise, another server could establish the
 * store between the two reads, and it would look lost.
 *
 * @param global incarnation of G. The first store of a region begins with it, so that it is above those of a world that was lost
 * @param hadLease true if G has a lease record of the region. Then the region had a store, even if an older version did not record it
 */
export function nextStoreStep(
  region: RegionId,
  known: RegionStoreRecord | undefined,
  found: ObservedStore,
  global: Incarnation,
  wallMs: number,
  hadLease: boolean,
): StoreStep {
  if (found.kind === 'named' && found.identity.region !== region) {
    const why = `The regional store belongs to ${found.identity.region}, not to ${region}: set the endpoints of ${region}.`
    return { kind: 'refuse', why }
  }
  if (known === undefined) {
    if (found.kind === 'named') {
      const why =
        `The global tier does not know ${region}, but the region has a store. Either the global tier has lost its data, or this is ` +
        'another global tier. Restore it, or set the right endpoints.'
      return { kind: 'refuse', why }
    }
    const first = found.kind === 'empty' ? global : found.incarnation
    const state = found.kind === 'empty' && hadLease ? 'lost' : 'beginning'
    return { kind: 'record', next: { incarnation: first, state, id: '', lost: new Map(), sinceWallMs: wallMs } }
  }
  if (found.kind === 'empty') {
    if (known.state === 'beginning') return { kind: 'begin', incarnation: known.incarnation }
    if (known.state === 'lost') return { kind: 'lost', record: known }
    return { kind: 'record', next: { ...known, state: 'lost' } }
  }
  const held = found.kind === 'named' ? found.identity.incarnation : found.incarnation
  if (known.state === 'beginning' && known.replaces === true && held < known.incarnation) return { kind: 'empty' }
  if (held === known.incarnation) {
    if (known.state === 'beginning') {
      if (found.kind === 'nameless') return { kind: 'begin', incarnation: held }
      return {
        kind: 'record',
        next: { ...known, state: 'established', id: found.identity.id, replaces: undefined },
      }
    }
    if (found.kind === 'named' && found.identity.id === known.id) {
      // The data is back, for example because its disk is mounted again.
      if (known.state === 'lost') return { kind: 'record', next: { ...known, state: 'established' } }
      return { kind: 'open', incarnation: held }
    }
  }
  const why =
    `The regional store of ${region} has incarnation ${held}, but the global tier has ${known.incarnation} (${known.state}). ` +
    'So the store is an older copy. Stop it, move its data folder away and start it empty.'
  return { kind: 'refuse', why }
}

/** The record that allows the next incarnation of a lost store. `owned`: every range that the region owns and has opened. */
export function nextIncarnationRecord(
  lost: RegionStoreRecord,
  owned: readonly RangeDescriptor[],
  wallMs: number,
): RegionStoreRecord {
  return {
    ...lost,
    incarnation: incarnation(lost.incarnation + 1n),
    state: 'beginning',
    id: '',
    lost: new Map(owned.map((range) => [range.rangeId, range.generation])),
    sinceWallMs: wallMs,
  }
}

/** True if the pages of the range were lost with its owner's store, and no operator has decided what to do with it. */
export function isLostRange(
  record: RegionStoreRecord | undefined,
  range: Pick<RangeDescriptor, 'rangeId' | 'generation'>,
): boolean {
  return record?.lost.get(range.rangeId) === range.generation
}

/** The error for a range whose pages were lost with the region's store. */
export function lostRangeError({ rangeId }: Pick<RangeDescriptor, 'rangeId'>): MeridianError {
  return new MeridianError(
    'RANGE_BUSY',
    `The shards of range ${rangeId} were lost with the regional store. The range is not opened, because it would be empty. Give it ` +
      'to a standby (meridian region failover --even-alive), or give up its data (meridian range mark-lost).',
  )
}

/** Node epochs of this incarnation are above the returned value, and so above those of all earlier incarnations. */
export function nodeEpochFloor(of: Incarnation): bigint {
  return (of - 1n) << 32n
}

/**
 * The ranges that a backup brings into this incarnation of G have ids and generations above the returned value. So they are above
 * all that earlier incarnations have given out: none of them takes a million.
 */
export function restoreFloor(of: Incarnation): bigint {
  return of << 20n
}

/** `[[7,"3"]]`: range 7 had generation 3. */
const lostRanges: Field<ReadonlyMap<RangeId, Generation>> = {
  write: (lost) => [...lost].map(([id, held]) => [id, String(held)]),
  read: (value) =>
    new Map(rows.read(value).map(([id, held]) => [integer(rangeId).read(id), counter(generation).read(held)])),
}
const rows = list<readonly unknown[]>({
  write: (row) => row,
  read: (row) => {
    if (!Array.isArray(row)) throw new Error('has a row that is no list')
    return row as readonly unknown[]
  },
})

const stores = new RecordCodec<RegionStoreRecord>('regional store', {
  incarnation: counter(incarnation),
  state: oneOf(REGION_STORE_STATES),
  id: text(),
  lost: lostRanges,
  sinceWallMs: integer(),
  replaces: optional(flag),
})

const identities = new RecordCodec<StoreIdentity>('store identity', {
  region: text(regionId),
  incarnation: counter(incarnation),
  id: text(),
  global: counter(incarnation),
})

export const encodeRegionStore = (record: RegionStoreRecord): Uint8Array => stores.encode(record)
export const decodeRegionStore = (bytes: Uint8Array): RegionStoreRecord => stores.decode(bytes)
export const encodeStoreIdentity = (identity: StoreIdentity): Uint8Array => identities.encode(identity)
export const decodeStoreIdentity = (bytes: Uint8Array): StoreIdentity => identities.decode(bytes)
