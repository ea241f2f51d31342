import type { Mirror, MirrorEvent } from '@meridian/store/mirror'
import type { StoreRecord } from '@meridian/store'
import {
  AUDIT_KEY,
  decodeRegionStore,
  decodeOpening,
  decodeSettings,
  DELETED_PREFIX,
  DRAIN_PREFIX,
  EVACUATION_PREFIX,
  EVENT_PREFIXES,
  EVERY_KEY,
  RELEASE,
  FOLLOWED_PREFIX,
  GlobalMap,
  JOB_INPUT_PREFIX,
  JOB_PREFIX,
  JOURNAL_PREFIX,
  LAST_PLACEMENT_KEY,
  MEMBER_PREFIX,
  OPENING_PREFIX,
  PAYLOAD_PREFIX,
  RANGE_PREFIX,
  rangeOfOpeningKey,
  rangesOverlap,
  RESTORE_KEY,
  SETTINGS_KEY,
  SUBJECT_PREFIX,
  TOPOLOGY_KEY,
  subjectCodec,
  UnreadableRecords,
  REGION_STORE_PREFIX,
} from '@meridian/topology'
import type {
  DeletedKeyspace,
  KeyRange,
  KeyspaceName,
  OpeningBounds,
  OperationId,
  PoolName,
  RangeDescriptor,
  RangeId,
  RangeMap,
  RegionId,
  RegionRecord,
  RegionStoreRecord,
  Revision,
  SettingsRecord,
  SubjectRecord,
} from '@meridian/topology'
import { NO_ACCESS } from './access/access-changes.ts'
import { ACCESS_KEY, decodeAccess } from './access/access-record.ts'
import type { AccessRecord } from './access/access-record.ts'
import { BACKUP_PLACE_PREFIX, backupPlaceCodec } from './backup/backup-places.ts'
import type { BackupPlaceRecord } from './backup/backup-places.ts'
import { BUDGET_HOLD_PREFIX, decodeBudgetHold } from './region-lease/budget-hold.ts'
import type { BudgetHold } from './region-lease/budget-hold.ts'
import { DRILLS_KEY } from './drill/drill-records.ts'
import { decodeEvacuation } from './evacuation/evacuation-record.ts'
import type { EvacuationRecord } from './evacuation/evacuation-record.ts'
import { decodeJob } from './job/job-record.ts'
import type { JobRecord } from './job/job-record.ts'
import { decodeJournal } from './journal/journal.ts'
import type { JournalEntry } from './journal/journal.ts'
import { decodeRegionLease, REGION_LEASE_PREFIX } from './region-lease/region-lease.ts'
import { ENDLESS_PREFIX, endlessCodec, endlessKey } from './endless/endless-record.ts'
import { SYNCHRONOUS_PREFIX, synchronousCodec, synchronousKey } from './synchronous/synchronous-record.ts'
import type { SynchronousRecord } from './synchronous/synchronous-record.ts'
import { readerCodec, READERS_PREFIX, readersKey } from './readers/reader-record.ts'
import type { ReaderRecord } from './readers/reader-record.ts'
import { PREFERENCE_KEY } from './leader-placement/leader-preference.ts'
import { PayloadView, isPayloadRecord } from './payload-view.ts'
import { ERASURE_SECRET_KEY } from './restore/erasures.ts'
import { PAUSE_KEY } from './takeover-pause/pause-record.ts'

/** Prefixes that a mirror of G must follow for this view and for region leases. */
export const GLOBAL_MIRROR_PREFIXES = [
  RANGE_PREFIX,
  MEMBER_PREFIX,
  REGION_LEASE_PREFIX,
  '/next-range-id',
  JOURNAL_PREFIX,
  DRAIN_PREFIX,
  EVACUATION_PREFIX,
  JOB_PREFIX,
  LAST_PLACEMENT_KEY,
  BACKUP_PLACE_PREFIX,
  SUBJECT_PREFIX,
  DELETED_PREFIX,
  OPENING_PREFIX,
  BUDGET_HOLD_PREFIX,
  REGION_STORE_PREFIX,
  SETTINGS_KEY,
  TOPOLOGY_KEY,
  RESTORE_KEY,
  ACCESS_KEY,
  DRILLS_KEY,
  PAUSE_KEY,
  PREFERENCE_KEY,
  SYNCHRONOUS_PREFIX,
  ENDLESS_PREFIX,
  READERS_PREFIX,
  ...EVENT_PREFIXES,
  JOB_INPUT_PREFIX,
  FOLLOWED_PREFIX,
  ERASURE_SECRET_KEY,
  AUDIT_KEY,
] as const

/**
 * The global tier as this server has applied it: the range map and the region registry, decoded once per change. It is
 * as old as its mirror. So a decision that is based on it must compare the mod revisions in `record`.
 */
export class GlobalView implements Disposable {
  readonly #mirror: Mirror
  readonly #payloads: PayloadView
  readonly #unsubscribe: () => void
  readonly #listeners = new Set<(ranges: readonly RangeId[]) => void>()
  readonly #map = new GlobalMap()
  readonly #journal = new Map<OperationId, JournalEntry>()
  readonly #drained = new Set<RegionId>()
  readonly #evacuations = new Map<RegionId, EvacuationRecord>()
  readonly #jobs = new Map<OperationId, JobRecord>()
  readonly #backupPlaces = new Map<string, BackupPlaceRecord>()
  readonly #holds = new Map<OperationId, BudgetHold>()
  readonly #synchronous = new Map<string, SynchronousRecord>()
  readonly #endless = new Map<string, readonly KeyRange[]>()
  readonly #readers = new Map<string, ReaderRecord>()
  readonly #unreadable = new UnreadableRecords()
  readonly #stores = new Map<RegionId, RegionStoreRecord>()
  #openings: ReadonlyMap<RangeId, OpeningBounds> = new Map()
  #subjects: ReadonlyMap<string, SubjectRecord> = new Map()
  #settings: SettingsRecord | undefined
  #access: AccessRecord | 'unreadable' = NO_ACCESS

  constructor(mirror: Mirror) {
    this.#mirror = mirror
    this.#payloads = new PayloadView(mirror)
    this.#map.apply(mirror.list('/'))
    this.#apply(this.#payloads.afterGlobal([...mirror.list('/')]))
    this.#unsubscribe = mirror.subscribe((event: MirrorEvent) => {
      if (event.changes.length === 0) return
      const ranges = this.#map.apply(event.changes)
      this.#apply(this.#payloads.afterGlobal(event.changes))
      for (const listener of this.#listeners) listener(ranges)
    })
  }

  get revision(): Revision {
    return this.#mirror.revision
  }

  get ranges(): RangeMap {
    return this.#map.ranges
  }

  get regions(): ReadonlyMap<RegionId, RegionRecord> {
    return this.#map.regions
  }

  /** Transfers and takeovers that run or ended lately. */
  get journal(): ReadonlyMap<OperationId, JournalEntry> {
    return this.#journal
  }

  /** Regions that get no ranges. */
  get drained(): ReadonlySet<RegionId> {
    return this.#drained
  }

  /** The last evacuation of each region, or return to it. */
  get evacuations(): ReadonlyMap<RegionId, EvacuationRecord> {
    return this.#evacuations
  }

  /** Jobs that run or ended lately, also of kinds that this version does not know. */
  get jobs(): ReadonlyMap<OperationId, JobRecord> {
    return this.#jobs
  }

  /** By name. */
  get backupPlaces(): ReadonlyMap<string, BackupPlaceRecord> {
    return this.#backupPlaces
  }

  /** What is rolled out, by `KIND/NAME`. Each change makes a new map. */
  get subjects(): ReadonlyMap<string, SubjectRecord> {
    return this.#subjects
  }

  /** The tombstones of deleted keyspaces. */
  get deleted(): ReadonlyMap<KeyspaceName, DeletedKeyspace> {
    return this.#map.deleted
  }

  /** Holds of lowered budgets, by the operation that lowered them. */
  get budgetHolds(): ReadonlyMap<OperationId, BudgetHold> {
    return this.#holds
  }

  /** Records that this version cannot read, by key, with the reason. */
  get unreadable(): ReadonlyMap<string, string> {
    return new Map([...this.#map.unreadable, ...this.#unreadable.reasons])
  }

  /** What G knows of the store of each region. */
  get regionStores(): ReadonlyMap<RegionId, RegionStoreRecord> {
    return this.#stores
  }

  /** Active ranges that their owner regions have not opened yet, with the requested shard bounds. */
  get openings(): ReadonlyMap<RangeId, OpeningBounds> {
    return this.#openings
  }

  /** Settings that must be the same for every process. Undefined: G has no such record, or it cannot be read. */
  get settings(): SettingsRecord | undefined {
    return this.#settings
  }

  /** Who may do what. If a newer version wrote a record that this one cannot read, the one before it counts. */
  get access(): AccessRecord | 'unreadable' {
    return this.#access
  }

  /** A backup is being restored, so the ranges do not have all their data yet. */
  get isRestoring(): boolean {
    return this.#mirror.get(RESTORE_KEY) !== undefined
  }

  /**
   * The newest format that may be written: every process can read it. Check it before you write a form that came with a
   * later format. It only rises, so an old value is safe.
   */
  get clusterVersion(): number {
    return this.#settings?.clusterVersion ?? RELEASE.oldestFormat
  }

  get mirror(): Mirror {
    return this.#mirror
  }

  get payloads(): Pick<PayloadView, 'stored' | 'isCurrent' | 'outdated' | 'missing' | 'subscribe'> {
    return this.#payloads
  }

  /** Takes the values that belong to digests from the mirror of the region, until the result is disposed. */
  followPayloads(regional: Pick<Mirror, 'get' | 'subscribe'>): Disposable {
    const apply = (): void => {
      this.#apply(this.#payloads.afterRegional(regional))
      for (const listener of this.#listeners) listener([])
    }
    apply()
    const end = regional.subscribe(({ changes }) => {
      if (changes.some(({ key }) => key.startsWith(PAYLOAD_PREFIX))) apply()
    })
    return { [Symbol.dispose]: end }
  }

  range(id: RangeId): RangeDescriptor | undefined {
    return this.#map.range(id)
  }

  /** Undefined: the database of this pool in this region is not in synchronous mode. */
  synchronous(region: RegionId, pool: PoolName | undefined): SynchronousRecord | undefined {
    return pool === undefined ? undefined : this.#synchronous.get(synchronousKey(region, pool))
  }

  /** Undefined: the keyspace has no global rows, nobody has listed their readers yet, or the record cannot be read. */
  readers(keyspace: KeyspaceName): ReaderRecord | undefined {
    return this.#readers.get(readersKey(keyspace))
  }

  /** The keys to which the database of this pool in this region may have an endless lease. */
  endlessKeys(region: RegionId, pool: PoolName): readonly KeyRange[] {
    return this.#endless.get(endlessKey(region, pool)) ?? []
  }

  /** Whether its owner may write some of its keys without the region lease. */
  isEndless(range: RangeDescriptor): boolean {
    return range.pool !== undefined && this.endlessKeys(range.owner, range.pool).some((it) => rangesOverlap(it, range))
  }

  /** The stored record of a key, for its mod revision. It has the value even if the global tier has only its digest. */
  record(key: string): StoreRecord | undefined {
    return isPayloadRecord(key) ? this.#payloads.get(key) : this.#mirror.get(key)
  }

  /** Calls `listener` after each change of anything that the mirror follows, with the ranges that came, changed or went. It must not throw. */
  subscribe(listener: (ranges: readonly RangeId[]) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
  }

  #apply(changes: readonly { readonly key: string; readonly value: Uint8Array | undefined }[]): void {
    const openings = changes.filter(({ key }) => key.startsWith(OPENING_PREFIX))
    if (openings.length > 0) {
      const next = new Map(this.#openings)
      for (const { key, value } of openings) {
        const bounds = this.#unreadable.read(key, value, decodeOpening)
        if (value === undefined) next.delete(rangeOfOpeningKey(key))
        else next.set(rangeOfOpeningKey(key), bounds ?? 'unreadable')
      }
      this.#openings = next
    }
    const subjects = changes.filter(({ key }) => key.startsWith(SUBJECT_PREFIX))
    if (subjects.length > 0) {
      const next = new Map(this.#subjects)
      for (const { key, value } of subjects) {
        const record = this.#unreadable.read(key, value, (bytes) => subjectCodec.decode(bytes))
        // An unreadable record keeps the earlier one. Without any, a keyspace would have no minimum schema.
        if (record !== undefined) next.set(key.slice(SUBJECT_PREFIX.length), record)
        else if (value === undefined) next.delete(key.slice(SUBJECT_PREFIX.length))
      }
      this.#subjects = next
    }
    for (const { key, value } of changes) {
      if (key.startsWith(JOURNAL_PREFIX)) {
        const operation = key.slice(JOURNAL_PREFIX.length) as OperationId
        const entry = this.#unreadable.read(key, value, decodeJournal)
        if (entry === undefined) this.#journal.delete(operation)
        else this.#journal.set(operation, entry)
      } else if (key.startsWith(DRAIN_PREFIX)) {
        const region = key.slice(DRAIN_PREFIX.length) as RegionId
        if (value === undefined) this.#drained.delete(region)
        else this.#drained.add(region)
      } else if (key.startsWith(EVACUATION_PREFIX)) {
        const region = key.slice(EVACUATION_PREFIX.length) as RegionId
        const evacuation = this.#unreadable.read(key, value, decodeEvacuation)
        if (evacuation === undefined) this.#evacuations.delete(region)
        else this.#evacuations.set(region, evacuation)
      } else if (key.startsWith(JOB_PREFIX)) {
        const operation = key.slice(JOB_PREFIX.length) as OperationId
        const job = this.#unreadable.read(key, value, decodeJob)
        if (job === undefined) this.#jobs.delete(operation)
        else this.#jobs.set(operation, job)
      } else if (key.startsWith(BACKUP_PLACE_PREFIX)) {
        const name = key.slice(BACKUP_PLACE_PREFIX.length)
        const place = this.#unreadable.read(key, value, (bytes) => backupPlaceCodec.decode(bytes))
        if (place === undefined) this.#backupPlaces.delete(name)
        else this.#backupPlaces.set(name, place)
      } else if (key.startsWith(REGION_LEASE_PREFIX)) {
        // Region leases are read from the mirror where they are needed. Here they are only checked, to report
        // unreadable ones.
        this.#unreadable.read(key, value, decodeRegionLease)
      } else if (key.startsWith(BUDGET_HOLD_PREFIX)) {
        const operation = key.slice(BUDGET_HOLD_PREFIX.length) as OperationId
        const hold = this.#unreadable.read(key, value, decodeBudgetHold)
        if (hold === undefined) this.#holds.delete(operation)
        else this.#holds.set(operation, hold)
      } else if (key.startsWith(SYNCHRONOUS_PREFIX)) {
        const record = this.#unreadable.read(key, value, (bytes) => synchronousCodec.decode(bytes))
        if (value === undefined) this.#synchronous.delete(key)
        // By an unreadable record, no standby is in step.
        else this.#synchronous.set(key, record ?? {})
      } else if (key.startsWith(ENDLESS_PREFIX)) {
        const record = this.#unreadable.read(key, value, (bytes) => endlessCodec.decode(bytes))
        if (value === undefined) this.#endless.delete(key)
        // An unreadable record may have any key.
        else this.#endless.set(key, record?.keys ?? [EVERY_KEY])
      } else if (key.startsWith(READERS_PREFIX)) {
        const record = this.#unreadable.read(key, value, (bytes) => readerCodec.decode(bytes))
        if (record === undefined) this.#readers.delete(key)
        else this.#readers.set(key, record)
      } else if (key.startsWith(REGION_STORE_PREFIX)) {
        const region = key.slice(REGION_STORE_PREFIX.length) as RegionId
        const store = this.#unreadable.read(key, value, decodeRegionStore)
        if (store !== undefined) this.#stores.set(region, store)
        // An unreadable record keeps the earlier one. Without any record, lost ranges would look like new ones.
        else if (value === undefined) this.#stores.delete(region)
      } else if (key === SETTINGS_KEY) {
        this.#settings = this.#unreadable.read(key, value, decodeSettings)
      } else if (key === ACCESS_KEY) {
        const access = value === undefined ? NO_ACCESS : this.#unreadable.read(key, value, decodeAccess)
        if (access !== undefined) this.#access = access
        // Not the empty record: that lets everybody in.
        else if (this.#access === NO_ACCESS) this.#access = 'unreadable'
      }
    }
  }
}
