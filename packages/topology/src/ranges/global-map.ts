import { EarlyDecoder } from '../records/early-decoder.ts'
import { decodeDeleted } from './deleted-keyspace.ts'
import type { DeletedKeyspace } from './deleted-keyspace.ts'
import type { KeyspaceName, RangeId, RegionId } from '../ids.ts'
import type { RegionRecord } from '../nodes/node-record.ts'
import type { RangeDescriptor } from './range-descriptor.ts'
import { RangeMap } from './range-map.ts'
import { decodeRange, decodeRegion } from '../records/record-codec.ts'
import { DELETED_PREFIX, MEMBER_PREFIX, RANGE_PREFIX, rangeKey, RESTORE_KEY } from '../records/records.ts'
import { schemaSubject, subjectCodec, subjectKey } from '../rollouts/subject-record.ts'
import type { SchemaVersion } from './min-schema.ts'
import { UnreadableRecords } from '../records/unreadable-records.ts'

const SCHEMA_PREFIX = subjectKey(schemaSubject(''))

/**
 * The range map and the regions, decoded from the records of the global tier once per change. Other records are ignored. If the
 * record of a range cannot be read, its keys belong to no range here. The ranges of a keyspace that is being deleted are left out, so
 * it goes as a whole, although its records take many commits to remove.
 */
export class GlobalMap {
  #ranges = RangeMap.empty
  readonly #byKey = new Map<string, RangeDescriptor>()
  readonly #byId = new Map<RangeId, RangeDescriptor>()
  readonly #regions = new Map<RegionId, RegionRecord>()
  readonly #deleted = new Map<KeyspaceName, DeletedKeyspace>()
  readonly #schemas = new Map<KeyspaceName, SchemaVersion>()
  readonly #unreadable = new UnreadableRecords()
  readonly #decoder = new EarlyDecoder(decodeRange)
  #isRestoring = false

  get ranges(): RangeMap {
    return this.#ranges
  }

  range(id: RangeId): RangeDescriptor | undefined {
    return this.#byId.get(id)
  }

  get regions(): ReadonlyMap<RegionId, RegionRecord> {
    return this.#regions
  }

  /** Tombstones. The feed does not carry them, so a router has none. */
  get deleted(): ReadonlyMap<KeyspaceName, DeletedKeyspace> {
    return this.#deleted
  }

  get unreadable(): ReadonlyMap<string, string> {
    return this.#unreadable.reasons
  }

  /** While a backup is restored, ranges are deleted and added again. */
  get isRestoring(): boolean {
    return this.#isRestoring
  }

  /** Decodes a record that `reset` will get, so that `reset` is short. */
  prepare(key: string, value: Uint8Array): void {
    if (key.startsWith(RANGE_PREFIX)) this.#decoder.prepare(value)
  }

  reset(records: Iterable<readonly [string, Uint8Array]>): void {
    this.#ranges = RangeMap.empty
    this.#byKey.clear()
    this.#byId.clear()
    this.#regions.clear()
    this.#deleted.clear()
    this.#schemas.clear()
    this.#unreadable.clear()
    this.#isRestoring = false
    this.apply([...records].map(([key, value]) => ({ key, value })))
  }

  /** @returns the ranges that came, changed or went */
  apply(changes: Iterable<{ readonly key: string; readonly value: Uint8Array | undefined }>): RangeId[] {
    const changed = new Set<RangeId>()
    const puts: RangeDescriptor[] = []
    const removes: RangeDescriptor[] = []
    const all = [...changes]
    const hidden = all.flatMap(({ key, value }) => (key.startsWith(DELETED_PREFIX) ? this.#bury(key, value) : []))
    const gated = all.flatMap(({ key, value }) => (key.startsWith(SCHEMA_PREFIX) ? this.#gate(key, value) : []))
    for (const { key, value } of hidden.length === 0 ? all : [...hidden, ...all]) {
      if (key.startsWith(RANGE_PREFIX)) {
        const known = this.#byKey.get(key)
        const read = this.#unreadable.read(key, value, (bytes) => inItsPlace(key, this.#decoder.read(bytes)))
        const range =
          read !== undefined && this.#deleted.get(read.keyspace)?.finished === false
            ? undefined
            : read && this.#withSchema(read)
        if (known !== undefined && this.#byId.get(known.rangeId) === known) this.#byId.delete(known.rangeId)
        if (known !== undefined) changed.add(known.rangeId)
        if (range !== undefined) {
          this.#byKey.set(key, range)
          this.#byId.set(range.rangeId, range)
          changed.add(range.rangeId)
          puts.push(range)
        } else if (known !== undefined) {
          this.#byKey.delete(key)
          removes.push(known)
        }
      } else if (key.startsWith(MEMBER_PREFIX)) {
        const region = key.slice(MEMBER_PREFIX.length) as RegionId
        const record = this.#unreadable.read(key, value, decodeRegion)
        if (record === undefined) this.#regions.delete(region)
        else this.#regions.set(region, record)
      } else if (key === RESTORE_KEY) this.#isRestoring = value !== undefined
    }
    this.#ranges = this.#ranges.apply(puts, removes)
    for (const keyspace of gated) {
      const ranges = this.#ranges.list(keyspace).map((range) => this.#withSchema(range))
      for (const range of ranges) {
        this.#byKey.set(rangeKey(keyspace, range.start), range)
        this.#byId.set(range.rangeId, range)
        changed.add(range.rangeId)
      }
      this.#ranges = this.#ranges.apply(ranges, [])
    }
    return [...changed]
  }

  /** Applies the record of a subject. An unreadable one changes nothing. @returns its keyspace, if another version is active now */
  #gate(key: string, value: Uint8Array | undefined): KeyspaceName[] {
    const keyspace = key.slice(SCHEMA_PREFIX.length) as KeyspaceName
    const active = this.#unreadable.read(key, value, (bytes) => subjectCodec.decode(bytes))?.active
    if (active === undefined && value !== undefined) return []
    if ((active?.digest ?? '') === (this.#schemas.get(keyspace)?.digest ?? '')) return []
    if (active === undefined || active.number === 0) this.#schemas.delete(keyspace)
    else this.#schemas.set(keyspace, { version: active.number, digest: active.digest })
    return [keyspace]
  }

  #withSchema(range: RangeDescriptor): RangeDescriptor {
    const minSchema = this.#schemas.get(range.keyspace)
    if (range.minSchema === minSchema) return range
    const { minSchema: _, ...others } = range
    return minSchema === undefined ? others : { ...others, minSchema }
  }

  /** Applies a tombstone. @returns the ranges that it hides, as deletions */
  #bury(key: string, value: Uint8Array | undefined): { readonly key: string; readonly value: undefined }[] {
    const keyspace = key.slice(DELETED_PREFIX.length) as KeyspaceName
    const tombstone = this.#unreadable.read(key, value, decodeDeleted)
    if (tombstone !== undefined) this.#deleted.set(keyspace, tombstone)
    else if (value === undefined) this.#deleted.delete(keyspace)
    if (tombstone?.finished !== false) return []
    return this.#ranges.list(keyspace).map(({ start }) => ({ key: rangeKey(keyspace, start), value: undefined }))
  }
}

/** Otherwise, whoever may write the key of one range could replace any other. */
function inItsPlace(key: string, range: RangeDescriptor): RangeDescriptor {
  const place = rangeKey(range.keyspace, range.start)
  if (place !== key) throw new Error(`the record is that of ${place}`)
  return range
}
