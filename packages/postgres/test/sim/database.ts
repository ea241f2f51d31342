import { keyOfText, rangeContains } from '@meridian/topology'
import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { isKept, keysOf, overlapping, without } from '../../src/agent/state.ts'
import type { Boot, Copy, DatabaseState, Mark, Slot, Standing, Term } from '../../src/agent/state.ts'

/** The letter of its tenant, and a number. Applications only insert. */
export type Row = string
export const isIn = (keys: KeyRange, row: Row): boolean => rangeContains(keys, keyOfText(row.charAt(0)))

export type MarkRow = Mark & { readonly shard: ShardId; readonly priorBoot: string }

/** Its LSN is its index in the WAL. */
export interface Commit {
  readonly inserted?: readonly Row[]
  readonly deleted?: readonly Row[]
  readonly mark?: MarkRow
  readonly isNew?: boolean
}

export interface Stream {
  readonly source: NodeId
  readonly publication: string
  readonly keys: KeyRange & { readonly shard: ShardId }
  enabled: boolean
  isCopied: boolean
  /** The end of the last commit that it has applied, or of its first copy. */
  origin?: number
}

/** A row of `meridian.lost`. */
export interface Entry {
  readonly shard: ShardId
  readonly keys: KeyRange
  readonly kind: 'listed' | 'saved' | 'unlisted'
  readonly rows: readonly Row[]
  readonly atMs: number
  savedAt?: string | undefined
}

const emptyDisk = () => ({
  wal: [] as Commit[],
  rows: new Set<Row>(),
  copies: [] as Copy[],
  terms: new Map<string, Term>(),
  marks: new Map<string, MarkRow>(),
  proofs: new Map<string, Pick<Mark, 'hasHole' | 'compared' | 'difference'>>(),
  lost: [] as Entry[],
  /** With their confirmed LSN. */
  slots: new Map<string, number>(),
  streams: new Map<string, Stream>(),
  publications: new Set<string>(),
  fences: new Map<ShardId, KeyRange & { token: string; untilMs: number }>(),
  boot: { id: '', standing: 'resumed' as Standing },
  ended: [] as Boot[],
  timeline: 1,
  probedMs: 0,
})
export type Disk = ReturnType<typeof emptyDisk>

export const SPARE = 'spare'
export const FORM = { tables: 't', columns: 'c' }
const SCHEMA = { version: 0, digest: '', level: 0, freezes: 0, isPaused: false }

/** A PostgreSQL server with the schema `meridian`, in memory. Every commit is durable. */
export class Database {
  readonly node: NodeId
  readonly clock: { nowMs: number }
  disk = emptyDisk()
  isUp = true
  /** From the other regions and the global tier. */
  isCut = false
  /** Of the running subscriptions: when each has connected. */
  readonly workers = new Map<string, number>()
  readonly activeSlots = new Set<string>()
  #start = { id: 'first', replayed: 0, isPromoted: false }

  constructor(node: NodeId, clock: { nowMs: number }) {
    this.node = node
    this.clock = clock
  }

  reaches(other: Database): boolean {
    return this.isUp && other.isUp && !this.isCut && !other.isCut
  }

  rowsOf(keys: KeyRange): Row[] {
    return [...this.disk.rows].filter((row) => isIn(keys, row))
  }

  admits(row: Row): boolean {
    return this.isUp && this.disk.fences.values().some((fence) => fence.untilMs > this.clock.nowMs && isIn(fence, row))
  }

  commit(commit: Commit): void {
    const { wal, rows, marks } = this.disk
    wal.push(commit)
    for (const row of commit.inserted ?? []) rows.add(row)
    for (const row of commit.deleted ?? []) rows.delete(row)
    if (commit.mark) marks.set(commit.mark.term, commit.mark)
  }

  /** With the trigger `stamp_mark`. */
  raiseMark(term: string, change: Partial<Mark>): MarkRow {
    const old = this.disk.marks.get(term)
    if (old === undefined) throw new Error(`${this.node} has no mark of ${term}`)
    const mark = { ...old, n: old.n + 1, ...change, priorBoot: old.boot ?? '', boot: this.disk.boot.id }
    this.commit({ mark })
    return mark
  }

  storeCopy(keys: KeyRange, copy: Copy | undefined): void {
    const { copies } = this.disk
    const old = overlapping(copies, keys)
    const rest = copies.flatMap((each) => (old.includes(each) ? without(each, keys) : [each]))
    this.disk.copies = [...rest, ...(copy ? [copy] : [])].toSorted((a, b) => (a.start < b.start ? -1 : 1))
    this.commit({})
  }

  releaseKept(shard: ShardId): void {
    for (const copy of this.disk.copies)
      if (isKept(copy) && copy.shard === shard) this.storeCopy(copy, { ...keysOf(copy), state: 'void', shard })
  }

  snapshot(): Disk {
    return { ...structuredClone({ ...this.disk, wal: [] }), wal: [...this.disk.wal] }
  }

  start(isPromoted: boolean): void {
    this.isUp = true
    this.#start = { id: `boot-${this.clock.nowMs}`, replayed: this.disk.wal.length, isPromoted }
  }

  /** As in `proof/boots.ts`. */
  recordBoot(): void {
    const { boot, copies, slots, marks, terms, probedMs, ended } = this.disk
    const { id, replayed, isPromoted } = this.#start
    if (boot.id === id) return
    const lostSlots = copies.length > 0 && !slots.has(SPARE)
    const endedMs = Math.max(probedMs, ...terms.keys().map((term) => marks.get(term)?.wallMs ?? 0))
    ended.push({ id: boot.id, endedMs, endedLsn: lostSlots ? replayed : null })
    const stays = boot.standing === 'behind' || boot.standing === 'restored' || isPromoted
    this.disk.boot = { id, standing: stays ? boot.standing : lostSlots ? 'restored' : 'started' }
  }

  observe(): DatabaseState {
    const { disk } = this
    const slots = [...disk.slots].map(([name, confirmed]): Slot => ({
      name,
      confirmed,
      active: this.activeSlots.has(name),
      lost: false,
      retainedBytes: 0,
    }))
    return {
      node: this.node,
      keyspace: 'shop',
      keyType: 'text',
      installed: true,
      major: 15,
      system: this.node,
      timeline: String(disk.timeline),
      nowMs: this.clock.nowMs,
      lsn: disk.wal.length,
      tables: FORM.tables,
      columns: FORM.columns,
      schema: SCHEMA,
      failoverSlots: false,
      synchronousNames: '',
      maySynchronize: false,
      standing: disk.boot.id === this.#start.id ? disk.boot.standing : 'unrecorded',
      boots: [...disk.ended, { id: disk.boot.id, endedMs: null, endedLsn: null }],
      saved: disk.lost.flatMap(({ shard, savedAt }) => (savedAt === undefined ? [] : [{ shard, at: savedAt }])),
      copies: disk.copies,
      terms: [...disk.terms.values()],
      marks: [...disk.marks.values()].map((mark) =>
        disk.proofs.has(mark.term) ? Object.assign({}, mark, disk.proofs.get(mark.term)) : mark,
      ),
      slots: slots.filter(({ name }) => name !== SPARE),
      spare: slots.find(({ name }) => name === SPARE) ?? null,
      subscriptions: [...disk.streams].map(([name, { enabled, isCopied }]) => ({
        name,
        oid: 0,
        enabled,
        running: this.workers.has(name),
        flushes: false,
        missing: 0,
        unready: isCopied ? 0 : 1,
        errors: 0,
        copying: null,
      })),
      publications: [...disk.publications].map((name) => ({ name, current: true, settled: true })),
      open: Object.fromEntries([...disk.fences].map(([shard, { token }]) => [shard, token])),
      unclaimed: [],
    }
  }
}
