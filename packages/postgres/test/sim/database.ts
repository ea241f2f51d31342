import { keyOfText, rangeContains } from '@meridian/topology'
import type { Key, KeyRange, NodeId, ShardId } from '@meridian/topology'
import { memo } from '../../src/db/memo.ts'
import type { FenceRow } from '../../src/stored/fence/fence.ts'
import { isKept } from '../../src/stored/state-queries.ts'
import type {
  Boot,
  Copy,
  DatabaseState,
  Filter,
  Mark,
  Position,
  Slot,
  Standing,
  Stream,
  Subscription as SubscriptionState,
  Successor,
  WorkerRestart,
  Writer,
} from '../../src/stored/state.ts'
import type { AppliedMark } from '../../src/streams/lost/list-received.ts'
import type { News } from '../../src/streams/news.ts'
import { lostWritesSince } from '../../src/streams/proof/sighting.ts'
import { voided } from '../../src/streams/steps/copies.ts'
import { copiesOf, withCopy } from './copies.ts'
import type { CopyRow } from './copies.ts'

// The simulation's model of one database. A copy is its record of its rows of a key range. A stream is a logical
// subscription, and a mark is a numbered heartbeat row in it, which may carry news of changed owners. A fence row
// permits writes to a shard until its lease ends. A boot is one run of the server, and its standing is the result of
// the check for a restore.

/**
 * A row's id: the letter of its tenant and a unique number, such as `a17`. Rows have no values, because applications
 * only insert.
 */
export type Row = string
/** The first character of a global row, which belongs to no tenant and has the lowest key. */
export const GLOBAL = '*'
/** The key of a row, by the code of its first character. */
const KEYS: Key[] = []
export const isIn = (keys: KeyRange, row: Row): boolean =>
  rangeContains(keys, (KEYS[row.charCodeAt(0)] ??= keyOfText(row.startsWith(GLOBAL) ? '' : row.charAt(0))))

export type MarkRow = Mark & { readonly priorBoot: string }

/**
 * The row filter of each publication, by its name. Each change creates a new object, so a transaction can keep the old
 * one.
 */
type Publications = Readonly<Partial<Record<string, readonly KeyRange[]>>>

/** A committed transaction. Its LSN is its index in the WAL. */
export interface Commit {
  readonly inserted?: readonly Row[]
  readonly deleted?: readonly Row[]
  /** Set if an apply worker made the commit. PostgreSQL 15 publishes such commits again. */
  readonly isEcho?: boolean
  /** The subscription that has applied the commit, and the end of the commit in the source's WAL. */
  readonly origin?: { readonly stream: string; readonly lsn: number } | undefined
  readonly mark?: MarkRow | undefined
  readonly news?: News | undefined
  /** The row filters at the start of the transaction, with which it is decoded. */
  readonly publications: Publications
}

/**
 * An application's unacknowledged transaction. If it has an LSN, it has committed and waits for the synchronous
 * standby.
 */
export interface Transaction extends Pick<Commit, 'publications'> {
  readonly inserted: Row[]
  readonly sinceMs: number
  lsn?: number
}

export interface Subscription {
  stream: Stream
  enabled: boolean
  flushes: boolean
  isCopied: boolean
  errors: number
  /**
   * The progress of the replication origin: the source's LSN after the last applied commit, or after the initial copy.
   */
  origin?: number
  /** The restarts of the apply worker since the last mark. */
  restarts?: readonly WorkerRestart[]
  mark?: MarkRow
  /** The applied marks that the retention slot can still decode. They take no place in the model's WAL. */
  applied?: readonly AppliedMark[]
}

/** An entry of the quarantine, the table `meridian.lost`, which reports lost writes to the operator. */
export interface Entry {
  readonly shard: ShardId
  readonly keys: KeyRange
  /** A `notice` says that a promotion has lost commits. It accounts for no row that some database still has. */
  readonly kind: 'listed' | 'saved' | 'unlisted' | 'notice'
  readonly rows: readonly Row[]
  readonly atMs: number
  savedAt?: string | undefined
}

/** The name of the slot that has no subscriber, and retains the WAL from which lost transactions are listed. */
export const RETENTION_SLOT = 'retention'
const NO_ROWS: readonly Row[] = []
const FORM = { tables: 't', columns: 'c' }
const SCHEMA = { version: 0, digest: '', level: 0, freezes: 0, isPaused: false }
const UNSET = {
  barrier: null,
  synchronous: null,
  level: 0,
  freezes: 0,
  frozenAt: null,
  handover: null,
  hasHole: null,
  compared: null,
}

/** The durable state of a new database. A backup copies this state, and a restore replaces it. */
const emptyDisk = () => ({
  wal: [] as Commit[],
  rows: new Set<Row>(),
  copies: [] as CopyRow[],
  version: 0,
  /** The version of the last change that took keys from a filter. */
  narrowed: 0,
  filters: [] as Filter[],
  publications: {} as Publications,
  mark: { id: '', n: 0, wallMs: 0, boot: '', priorBoot: '', lsn: 0, ...FORM, ...UNSET } as MarkRow,
  lost: [] as Entry[],
  /** The confirmed LSN of each replication slot, by its name. */
  slots: new Map<string, number>(),
  subscriptions: new Map<string, Subscription>(),
  /** Streams that have no subscription yet. */
  filling: [] as Stream[],
  /**
   * Whether the tables have a complete set of global rows. Only `HomeLedger` uses it; it is here so that a restore
   * reverts it.
   */
  isHomeWhole: false,
  fenceRows: [] as FenceRow[],
  synchronousNames: '',
  boot: { id: '', standing: 'resumed' as Standing, lostWrites: null as boolean | null },
  ended: [] as Boot[],
  successors: [] as readonly Successor[],
  timeline: 1,
  probedMs: 0,
})
export type Disk = ReturnType<typeof emptyDisk>

/** One start of the server. `lostWrites` is what a clean shutdown or an agent that has kept running shows about it. */
interface Start {
  readonly id: string
  readonly replayed: number
  readonly wasStandby: boolean
  readonly lostWrites: boolean | null
}

type Writable<T> = { -readonly [Field in keyof T]: T[Field] }

const publicationsOf = memo((publications: Publications) =>
  Object.keys(publications).map((name) => ({ name, current: true, version: '' })),
)
const openOf = memo((fenceRows: readonly FenceRow[]) =>
  Object.fromEntries(fenceRows.filter(({ isOpen }) => isOpen).map(({ shard, token }) => [shard, token])),
)

/** A PostgreSQL server with the schema `meridian`, in memory. Every commit is durable. */
export class Database {
  readonly node: NodeId
  readonly major: number
  readonly clock: { nowMs: number }
  disk = emptyDisk()
  hasGlobalRows = false
  isUp = true
  /** Whether the region is cut off from the control plane. */
  isCut = false
  /** The databases that this one cannot connect to. */
  readonly severed = new Set<Database>()
  /** The running apply workers, by subscription. The time at which a worker connected serves as its `pid`. */
  readonly workers = new Map<string, { readonly pid: number; hasApplied?: true; waitsSinceMs?: number | undefined }>()
  readonly activeSlots = new Set<string>()
  readonly transactions = new Set<Transaction>()
  /**
   * The start time of a transaction that was left open in another database of the server. It blocks the creation of
   * slots.
   */
  openTransactionSinceMs: number | undefined
  /** The time at which the lease of each fence row ends. */
  readonly leases = new Map<ShardId, number>()
  /** When the server's physical standbys were started. They cannot follow a restored server, so a restore replaces them. */
  physicalStandbysSinceMs = -Infinity
  #parsed: { readonly rows: readonly CopyRow[]; readonly copies: readonly Copy[] } | undefined
  #start: Start = { id: 'first', replayed: 0, wasStandby: false, lostWrites: false }

  constructor(node: NodeId, major: number, clock: { nowMs: number }) {
    this.node = node
    this.major = major
    this.clock = clock
  }

  get copies(): readonly Copy[] {
    const rows = this.disk.copies
    if (rows !== this.#parsed?.rows) this.#parsed = { rows, copies: copiesOf(rows) }
    return this.#parsed.copies
  }

  copyOf(row: Row): Copy | undefined {
    return this.copies.find((copy) => isIn(copy, row))
  }

  reaches(other: Database): boolean {
    return this.isUp && other.isUp && !this.severed.has(other) && !other.severed.has(this)
  }

  rowsOf(keys: KeyRange): Row[] {
    // Comparing keys is slow, so each tenant is tested only once.
    const isTenantIn: boolean[] = []
    return [...this.disk.rows].filter((row) => (isTenantIn[row.charCodeAt(0)] ??= isIn(keys, row)))
  }

  admits(row: Row): boolean {
    return this.disk.fenceRows.some(
      (fenceRow) => fenceRow.isOpen && (this.leases.get(fenceRow.shard) ?? 0) > this.clock.nowMs && isIn(fenceRow, row),
    )
  }

  commit({
    inserted = NO_ROWS,
    deleted = NO_ROWS,
    isEcho = false,
    origin,
    mark,
    news,
    publications = this.disk.publications,
  }: Partial<Commit>): void {
    const { wal, rows } = this.disk
    wal.push({ inserted, deleted, isEcho, origin, mark, news, publications })
    for (const row of inserted) rows.add(row)
    for (const row of deleted) rows.delete(row)
  }

  /** Builds the next mark, as `meridian.next_mark` does. Nothing is stored until `sendMark`. */
  nextMark(): MarkRow {
    const { mark, boot, wal } = this.disk
    const wallMs = boot.standing === 'resumed' ? this.clock.nowMs : mark.wallMs
    return { ...mark, n: mark.n + 1, priorBoot: mark.boot, boot: boot.id, lsn: wal.length, wallMs }
  }

  sendMark(mark: MarkRow, news?: News): void {
    this.disk.mark = mark
    this.commit(this.disk.boot.standing === 'behind' ? {} : { mark, news })
  }

  /** Stores copies under a new version. A plain key range removes the copy of those keys. */
  put(copies: readonly (Copy | KeyRange)[]): void {
    const { disk } = this
    disk.version += 1
    for (const copy of copies) disk.copies = withCopy(disk.copies, copy, disk.version)
  }

  releaseKept(shard: ShardId): void {
    this.put(this.copies.filter((copy) => isKept(copy) && copy.shard === shard).map((copy) => voided(copy)))
  }

  close(fenceRows: readonly Pick<FenceRow, 'shard'>[]): void {
    const isAmong = (fenceRow: FenceRow) => fenceRows.some(({ shard }) => shard === fenceRow.shard)
    this.disk.fenceRows = this.disk.fenceRows.map((fenceRow) =>
      isAmong(fenceRow) ? { ...fenceRow, isOpen: false } : fenceRow,
    )
  }

  enable(stream: string, enabled: boolean): void {
    const subscription = this.disk.subscriptions.get(stream)
    if (subscription) subscription.enabled = enabled
    if (!enabled) this.workers.delete(stream)
  }

  snapshot(): Disk {
    return { ...structuredClone({ ...this.disk, wal: [] }), wal: [...this.disk.wal] }
  }

  stop(): void {
    this.isUp = false
    this.openTransactionSinceMs = undefined
    for (const lost of [this.workers, this.transactions, this.leases]) lost.clear()
  }

  start(wasStandby: boolean, lostWrites: boolean | null = null): void {
    this.isUp = true
    this.close(this.disk.fenceRows)
    this.#start = { id: `boot-${this.clock.nowMs}`, replayed: this.disk.wal.length, wasStandby, lostWrites }
  }

  /**
   * Records the position of the owner on which this database relies when it deletes rows, as `proof/successors.ts`
   * does.
   */
  recordSuccessor({ node, boot, wallMs, lsn = 0 }: Position): void {
    const { disk, clock } = this
    const known = disk.successors.find((each) => each.node === node && each.boot === boot)
    const latest = { wallMs: Math.max(wallMs, known?.wallMs ?? 0), lsn: Math.max(lsn, known?.lsn ?? 0) }
    disk.successors = [
      ...disk.successors.filter((each) => each !== known),
      { node, boot, ...latest, deletedMs: clock.nowMs },
    ]
  }

  /**
   * Records a new start of the server, as `proof/boots.ts` does. A missing retention slot is the sign of a restore. A promoted
   * server counts as restored too, unless it was already running when an agent last wrote to the database.
   */
  recordBoot(): void {
    const { boot, slots, mark, probedMs, ended } = this.disk
    const { id, replayed, wasStandby, lostWrites } = this.#start
    if (boot.id === id) return
    const lostSlots = this.copies.length > 0 && !slots.has(RETENTION_SLOT)
    const endedMs = Math.max(probedMs, mark.wallMs)
    const isPromoted = wasStandby && endedMs > this.physicalStandbysSinceMs
    const endedLsn = lostSlots || isPromoted ? replayed : null
    ended.push({ id: boot.id, system: null, endedMs, endedLsn, endedByPromotion: isPromoted })
    const stays = boot.standing === 'behind' || boot.standing === 'restored' || isPromoted
    const standing = stays ? boot.standing : lostSlots || lostWrites === true ? 'restored' : 'started'
    this.disk.boot = { id, standing, lostWrites: lostWritesSince(boot, lostWrites) }
  }

  /**
   * The state that an agent reads. A seed calls this thousands of times, so it avoids object spreads and `flatMap`.
   *
   * @param isPeer the reader is the agent of another database, which does not read the fence
   */
  observe(isPeer = false): DatabaseState {
    const { disk } = this
    const [streams, marks, slots]: [Stream[], Mark[], Slot[]] = [[], [disk.mark], []]
    const subscriptions: SubscriptionState[] = []
    for (const subscription of disk.subscriptions.values()) {
      streams.push(subscription.stream)
      if (subscription.mark) marks.push(subscription.mark)
      subscriptions.push(this.#stateOf(subscription))
    }
    for (const stream of disk.filling) streams.push(stream)
    let retentionSlot: Slot | null = null
    for (const [name, confirmed] of disk.slots) {
      const slot = { name, confirmed, active: this.activeSlots.has(name), lost: false, retainedBytes: 0 }
      if (name === RETENTION_SLOT) retentionSlot = slot
      else slots.push(slot)
    }
    const saved: { shard: ShardId; at: string }[] = []
    for (const { shard, savedAt } of disk.lost) if (savedAt !== undefined) saved.push({ shard, at: savedAt })
    return {
      node: this.node,
      keyspace: 'shop',
      keyType: 'text',
      hasGlobalRows: this.hasGlobalRows,
      installed: true,
      major: this.major,
      system: this.node,
      timeline: String(disk.timeline),
      nowMs: this.clock.nowMs,
      lsn: disk.wal.length,
      tables: FORM.tables,
      columns: FORM.columns,
      schema: SCHEMA,
      failoverSlots: false,
      synchronousNames: disk.synchronousNames,
      maySynchronize: true,
      standing: disk.boot.id === this.#start.id ? disk.boot.standing : 'unrecorded',
      lostWrites: disk.boot.lostWrites,
      boots: [...disk.ended, { id: disk.boot.id, system: null, endedMs: null, endedLsn: null }],
      successors: disk.successors,
      saved,
      version: disk.version,
      copies: this.copies,
      filters: disk.filters,
      streams,
      marks,
      slots,
      retentionSlot,
      writers: this.#writers(),
      subscriptions,
      publications: publicationsOf(disk.publications),
      fenceRows: isPeer ? [] : disk.fenceRows,
      open: isPeer ? {} : openOf(disk.fenceRows),
      unclaimed: [],
    }
  }

  #stateOf({ stream: { name }, enabled, flushes, isCopied, errors, origin }: Subscription): SubscriptionState {
    const [running, unready] = [this.workers.has(name), isCopied ? 0 : 1]
    const state: Writable<SubscriptionState> = {
      name,
      oid: 0,
      enabled,
      running,
      flushes,
      missing: 0,
      unready,
      errors,
      copying: null,
    }
    if (origin !== undefined) state.receivedLsn = state.passedLsn = origin
    return state
  }

  #writers(): Writer[] {
    const writers: Writer[] = []
    const add = (sinceMs: number | undefined, isHere: boolean): void => {
      if (sinceMs !== undefined)
        writers.push({ xid: '', database: '', pid: 0, gid: null, isHere, ageMs: this.clock.nowMs - sinceMs })
    }
    add(this.openTransactionSinceMs, false)
    add(this.transactions.values().next().value?.sinceMs, true)
    return writers.length > 1 ? writers.toSorted((a, b) => b.ageMs - a.ageMs) : writers
  }
}
