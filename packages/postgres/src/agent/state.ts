import { compareEnds, EMPTY_KEY, rangesOverlap } from '@meridian/topology'
import type { KeyRange, NodeId, RangeId, ShardId } from '@meridian/topology'
import type { KeyType } from '../keys.ts'

// What a database knows about itself. LSNs are counts of bytes. They, generations and epochs stay far below 2^53.

/** A place in the writes of a term. */
export interface Position {
  /** The owner of the term. */
  readonly node: NodeId
  readonly term: string
  readonly generation: number
  /** This and the next three are those of the last mark. */
  readonly epoch: number
  readonly n: number
  readonly wallMs: number
  /** Set if nothing was written after the mark. Copies with the same barrier have the same rows. */
  readonly barrier?: string | undefined
  /** For a standby: its slot at the owner, and the LSN there up to which it has every commit. */
  readonly slot?: string | undefined
  readonly lsn?: number | undefined
  /** The copy may lack earlier commits. */
  readonly doubted?: boolean | undefined
  /** Its rows were found to differ from the owner's. */
  readonly differs?: boolean | undefined
  /** Of the owner's database when it wrote the mark. Absent in positions that 0.4.0 stored. */
  readonly boot?: string | undefined
}

/** For each former owner, how much of its writes the rows contain. */
export type History = Readonly<Partial<Record<NodeId, Position>>>

/** The time in which one database owns one shard under one generation. */
export interface Term extends KeyRange {
  readonly id: string
  readonly node: NodeId
  readonly shard: ShardId
  readonly rangeId: RangeId
  readonly generation: number
  /** What it continues. Absent for a new range. */
  readonly base?: Position | undefined
  readonly history: History
  /** Its commits come after this LSN, and all earlier changes of its keys before. */
  readonly lsn: number
  readonly beganMs: number
  /** Of its database when it began. */
  readonly boot?: string | undefined
  /** Its publication can decode everything after `lsn`, so a standby that is at `base` needs no copy. */
  readonly continuable: boolean
  readonly tables: string
  /** Of its database when it began. See {@link SchemaState}. */
  readonly freezes?: number
  /** The last epoch under which it took writes. */
  readonly openedEpoch: number
  /** Its commits wait for the synchronous standby. */
  readonly synchronous: boolean
}

/** What the rows of some keys are. Copies do not overlap. */
export type Copy = VoidCopy | StreamCopy | StillCopy

/** Rows that count for nothing, and are deleted before anything is copied there. */
export interface VoidCopy extends KeyRange {
  readonly state: 'void'
  readonly shard: ShardId
  /** How far they had come, or see {@link startOf}. They are deleted only when these writes are known to be elsewhere, or were saved. */
  readonly was?: Position | undefined
  /** They may be the last copy of some writes, and stay until a person drops the quarantine of `shard`. */
  readonly isKept?: boolean
}

interface Filled extends KeyRange {
  readonly shard: ShardId
  /** While it leads or has a stream, the mark of the term is newer: see {@link positionOf}. */
  readonly position: Position
  readonly history: History
  /** See {@link DatabaseState}. */
  readonly tables: string
  readonly timeline: string
}

/**
 * - `copying`: the first copy of a standby runs.
 * - `fetching`: an owner without rows copies them from a database in which they stand still.
 * - `following`: it is complete, and gets the owner's changes.
 */
export interface StreamCopy extends Filled {
  readonly state: 'copying' | 'fetching' | 'following'
  readonly stream: string
  readonly source: NodeId
  /** Its slot is to survive a failover of the source. */
  readonly failover: boolean
  /** Of its owner where it began. See {@link SchemaState}. */
  readonly freezes?: number
}

/**
 * - `leading`: the term is this database's.
 * - `retired`: its term has ended. The next owner may lack some of its transactions.
 * - `kept`: those cannot be listed, so the rows stay until a person drops the quarantine of `shard`.
 * - `sealed`: it is complete, and nothing changes it.
 */
export interface StillCopy extends Filled {
  readonly state: 'leading' | 'retired' | 'kept' | 'sealed'
}

export type FilledCopy = StreamCopy | StillCopy

/** The row that an owner updates several times a second. It travels in the streams of its term. */
export interface Mark {
  readonly term: string
  readonly epoch: number
  readonly n: number
  readonly wallMs: number
  readonly barrier: string | null
  readonly ended: boolean
  /** The owner's, see {@link DatabaseState}. */
  readonly tables: string
  readonly columns: string
  /** The standby that commits wait for. */
  readonly synchronous: NodeId | null
  /** Of this database when a barrier arrived. */
  readonly timeline: string | null
  /** The owner's, see {@link SchemaState}. */
  readonly level: number
  readonly freezes: number
  /** The barrier at which the last of these changes ran. */
  readonly frozenAt: string | null
  readonly boot?: string
  /** The next three are a standby's own. Its stream has skipped something after this mark. */
  readonly hasHole?: boolean | null
  /** Stands for the worker and the publication under which its rows were last compared with the owner's. */
  readonly compared?: string | null
  /** What that has found, for people. */
  readonly difference?: string | null
}

/** The time from one start of the server to the next, as far as the database has it. A restore cuts it short. */
export interface Boot {
  readonly id: string
  /** No mark of it is later. Null for the present one. */
  readonly endedMs: number | null
  /** Nor is any commit. Known only after a recovery. */
  readonly endedLsn: number | null
}

/**
 * A database leads nothing until its present boot is `resumed`.
 *
 * - `unrecorded`: no agent has seen this start of the server.
 * - `started`: it may have been put back from a copy of its disk.
 * - `restored`: it has lost its slots, so it probably was.
 * - `behind`: another database has writes that this one made and has no more.
 */
export type Standing = 'unrecorded' | 'started' | 'restored' | 'behind' | 'resumed'

export interface Slot {
  readonly name: string
  readonly active: boolean
  /** PostgreSQL has removed WAL that it needs. */
  readonly lost: boolean
  /** Null while it is being created. */
  readonly confirmed: number | null
  readonly retainedBytes: number
}

export interface Subscription {
  readonly name: string
  readonly oid: number
  readonly enabled: boolean
  readonly running: boolean
  /** The process that applies its changes. */
  readonly worker?: number | null
  /** It flushes each commit at once. */
  readonly flushes: boolean
  /** Tables that it does not know, and those whose first copy has not ended. */
  readonly missing: number
  readonly unready: number
  readonly errors: number
  /** Bytes so far of the tables that are being copied, by their oid. */
  readonly copying: Readonly<Record<string, number>> | null
}

export interface Publication {
  readonly name: string
  /** It has exactly the sharded tables. */
  readonly current: boolean
  /** No transaction runs that is older than its tables. PostgreSQL would decode such a one with an old catalog. */
  readonly settled: boolean
  /** Each change of it gives another. */
  readonly version?: string
}

/** In place of the digest of the columns: a table was dropped, or has a partition that `install` has not seen. Streams may lack rows. */
export const UNFENCED = 'unfenced'

export interface SchemaState {
  /** The last version whose steps before the gate have all run, with the digest of its manifest. */
  readonly version: number
  readonly digest: string
  /** Twice that version if its other steps have run too, and else one less. */
  readonly level: number
  /** How many changes ran inside a freeze. Rows travel only between databases with the same count. */
  readonly freezes: number
  /** All shards are to be frozen for such a change. */
  readonly isPaused: boolean
}

export interface DatabaseState {
  /** Whose agent runs here. Null before the first one. */
  readonly node: NodeId | null
  readonly keyspace: string
  readonly keyType: KeyType
  /** False while `install` or `uninstall` runs. */
  readonly installed: boolean
  readonly major: number
  readonly system: string
  /** A promotion changes it. */
  readonly timeline: string
  readonly nowMs: number
  readonly lsn: number
  /** Digests of the names of the sharded tables, and of their columns with types. What is hidden does not count. */
  readonly tables: string
  readonly columns: string
  readonly schema: SchemaState
  /** Streams wait for the standbys inside the region, so their slots may survive a failover. */
  readonly failoverSlots: boolean
  readonly synchronousNames: string
  readonly maySynchronize: boolean
  readonly standing: Standing
  readonly boots: readonly Boot[]
  /** Rows in quarantine that wait for the database that wrote them. `at` is the JSON of their position. */
  readonly saved: readonly { readonly shard: ShardId; readonly at: string }[]
  readonly copies: readonly Copy[]
  readonly terms: readonly Term[]
  readonly marks: readonly Mark[]
  /** Logical slots of this database, without the spare one. */
  readonly slots: readonly Slot[]
  /** Nobody reads it. It keeps the WAL from the start of new terms, because a new slot waits for every open transaction. */
  readonly spare: Slot | null
  readonly subscriptions: readonly Subscription[]
  readonly publications: readonly Publication[]
  /** Shards whose fence admits writes, with its token. */
  readonly open: Readonly<Partial<Record<ShardId, string>>> | null
  readonly unclaimed: readonly KeyRange[]
}

export const hasStream = (copy: Copy): copy is StreamCopy => 'stream' in copy

/** Whether it is complete, and nothing changes it. */
export const standsStill = (copy: Copy): copy is StillCopy =>
  copy.state === 'sealed' || copy.state === 'retired' || copy.state === 'kept'

/** Whether its rows stay until a person drops the quarantine. */
export const isKept = (copy: Copy): boolean => copy.state === 'kept' || (copy.state === 'void' && copy.isKept === true)

export const markOf = (state: DatabaseState, term: string): Mark | undefined =>
  state.marks.find((mark) => mark.term === term)

export const termOf = (state: DatabaseState, id: string | undefined): Term | undefined =>
  state.terms.find((term) => term.id === id)

export const subscriptionOf = (state: DatabaseState, copy: StreamCopy): Subscription | undefined =>
  state.subscriptions.find(({ name }) => name === copy.stream)

export const usableSlot = (state: DatabaseState, name: string | undefined): Slot | undefined =>
  state.slots.find((slot) => slot.name === name && !slot.lost)

/** Whether the spare slot has every commit after this LSN. */
export const spareReaches = ({ spare }: DatabaseState, lsn: number): boolean =>
  spare !== null && !spare.lost && spare.confirmed !== null && spare.confirmed <= lsn

export function positionOf(state: DatabaseState, copy: FilledCopy): Position {
  const mark = markOf(state, copy.position.term)
  if (mark === undefined || standsStill(copy) || copy.state === 'fetching') return copy.position
  const { epoch, n, wallMs, boot } = mark
  return { ...copy.position, epoch, n, wallMs, boot, barrier: mark.barrier ?? undefined }
}

/** Rows that were given up for a term get this position, so that they stay if its database loses the term. */
export function startOf({ node, id, generation, base, beganMs, lsn, boot }: Term): Position {
  return { node, term: id, generation, epoch: 0, n: base?.n ?? 0, wallMs: beganMs, lsn, boot }
}

/** Whether a position is in the past of the database that wrote it. False after a restore. Undefined: this state cannot tell. */
export function stillKnows(writer: DatabaseState, { boot, wallMs, lsn = 0 }: Position): boolean | undefined {
  if (boot === undefined) return true
  const known = writer.boots.find(({ id }) => id === boot)
  if (writer.standing === 'unrecorded' || (known === undefined && writer.nowMs < wallMs)) return undefined
  return known !== undefined && wallMs <= (known.endedMs ?? Infinity) && lsn <= (known.endedLsn ?? Infinity)
}

/** Whether the owner stays closed after a restore, and this copy has writes that it has lost. */
export const isAheadOf = (local: DatabaseState, copy: StreamCopy, owner: DatabaseState | string | undefined): boolean =>
  typeof owner === 'object' && owner.standing === 'behind' && stillKnows(owner, positionOf(local, copy)) === false

/** Of the owner, as far as the stream has come. */
export const freezesOf = (state: DatabaseState, copy: StreamCopy): number =>
  markOf(state, copy.position.term)?.freezes ?? copy.freezes ?? 0

/**
 * Whether a stream may have left something out. A promoted database may lack commits that the old primary has confirmed,
 * and PostgreSQL does not send them again. It also skips tables that the subscription does not know. And rows from before
 * a freeze fit no table that has changed since.
 */
export function isDoubted(state: DatabaseState, copy: StreamCopy): boolean {
  const mark = markOf(state, copy.position.term)
  if (mark !== undefined && (mark.hasHole || mark.difference || mark.tables !== copy.tables)) return true
  if (freezesOf(state, copy) < state.schema.freezes && !mark?.barrier) return true
  return copy.timeline !== state.timeline && !(mark?.barrier && mark.timeline === copy.timeline)
}

/** Whether copies at these positions have the same rows. */
export function isSamePosition(a: Position | undefined, b: Position | undefined): boolean {
  if (a === undefined || b === undefined || a.term !== b.term || a.doubted || b.doubted) return false
  return (a.barrier !== undefined && a.barrier === b.barrier) || (a.lsn !== undefined && a.lsn === b.lsn)
}

export function isBefore(a: Position, b: Position): boolean {
  if (a.generation !== b.generation) return a.generation < b.generation
  return a.n === b.n ? (a.lsn ?? Infinity) < (b.lsn ?? 0) : a.n < b.n
}

/** The term, and those of the same database that it continues. The oldest comes first. */
export function chainOf(state: DatabaseState, id: string | undefined): Term[] {
  const term = termOf(state, id)
  return term === undefined ? [] : [...chainOf(state, term.base?.term), term]
}

/** The terms that run in this database. */
export const ledTerms = (state: DatabaseState): Term[] =>
  state.copies.flatMap((copy) => (copy.state === 'leading' ? (termOf(state, copy.position.term) ?? []) : []))

export const keysOf = ({ start, end }: KeyRange): KeyRange => ({ start, end })

export const overlapping = <T extends KeyRange>(all: readonly T[], keys: KeyRange): T[] =>
  all.filter((each) => rangesOverlap(each, keys))

export const covers = (outer: KeyRange, inner: KeyRange): boolean =>
  outer.start <= inner.start && compareEnds(outer.end, inner.end) >= 0

/** The ranges must overlap. */
export const intersection = (a: KeyRange, b: KeyRange): KeyRange => ({
  start: a.start > b.start ? a.start : b.start,
  end: compareEnds(a.end, b.end) < 0 ? a.end : b.end,
})

/** What is left of `whole` outside of `cut`. */
export function without<T extends KeyRange>(whole: T, cut: KeyRange): T[] {
  if (!rangesOverlap(whole, cut)) return [whole]
  return [
    ...(whole.start < cut.start ? [{ ...whole, end: cut.start }] : []),
    ...(cut.end !== EMPTY_KEY && compareEnds(cut.end, whole.end) < 0 ? [{ ...whole, start: cut.end }] : []),
  ]
}
