import type { KeyRange, ShardId } from '@meridian/topology'
import { isKept } from '../../src/agent/state.ts'
import { isIn } from './database.ts'
import type { Database, Disk, Entry, Row } from './database.ts'

export type Rule = 'one fence' | 'complete copy' | 'accounted for' | 'last copy' | 'planning ends'

export class Violation extends Error {
  readonly rule: Rule

  constructor(rule: Rule, what: string) {
    super(`${rule}: ${what}`)
    this.rule = rule
  }
}

/** Knows each acknowledged row. It judges by tables and quarantines, never by the agents' positions. */
export class Ledger {
  /** With the time of the commit. A row leaves when a person gives it up, or a restore destroys its last copy. */
  readonly owed = new Map<Row, number>()
  readonly writers = new Map<Row, Database>()
  /** By standby: rows in which it differs from its owner, while no mark can show that. See "Limits" in restore.md. */
  readonly unnoticed = new Map<Database, Set<Row>>()
  /** The rows that each database had before its last restore. */
  readonly takenBack = new Map<Database, ReadonlySet<Row>>()
  readonly #databases: readonly Database[]
  readonly #dropped: Entry[] = []

  constructor(databases: readonly Database[]) {
    this.#databases = databases
    for (const db of databases) this.unnoticed.set(db, new Set())
  }

  /** A restore also takes entries of the quarantine back, as restore.md says. */
  afterRestore(db: Database, before: Disk): void {
    this.takenBack.set(db, before.rows)
    this.giveUp(this.#toldBy(before.lost.filter(({ atMs }) => !db.disk.lost.some((entry) => entry.atMs === atMs))))
    for (const row of this.owed.keys()) if (!this.#exists(row)) this.owed.delete(row)
  }

  /** The operator has read the entries and the kept rows, and gives up those that no open owner has. */
  beforeDrop(db: Database, shard: ShardId): void {
    const entries = db.disk.lost.filter((entry) => entry.shard === shard)
    const kept = db.disk.copies.flatMap((copy) => (isKept(copy) && copy.shard === shard ? db.rowsOf(copy) : []))
    this.#dropped.push(...entries)
    // A limit in restore.md: this database had no rows left to keep, and only its entry protects those of others.
    this.giveUp(kept.length === 0 ? this.#toldBy(entries) : [...kept, ...entries.flatMap(({ rows }) => rows)])
  }

  giveUp(rows: readonly Row[]): void {
    for (const row of rows)
      if (!this.#databases.some((db) => db.admits(row) && db.disk.rows.has(row))) this.owed.delete(row)
  }

  checkDeleted(db: Database, rows: readonly Row[]): void {
    const last = rows.filter((row) => this.#counts(row) && !this.#exists(row))
    if (last.length > 0) throw new Violation('last copy', `${db.node} has deleted ${last.join()}`)
  }

  checkHas(db: Database, rows: readonly Row[], when: string): void {
    const lacked = rows.filter((row) => this.#counts(row) && !db.disk.rows.has(row))
    if (lacked.length > 0) throw new Violation('complete copy', `${db.node} lacks ${lacked.join()} ${when}`)
  }

  checkAccounted(owner: Database, keys: KeyRange): void {
    const told = this.#toldBy([...this.#dropped, ...this.#databases.flatMap(({ disk }) => disk.lost)])
    for (const row of this.owed.keys()) {
      if (!isIn(keys, row) || owner.disk.rows.has(row) || !this.#counts(row)) continue
      if (!told.includes(row)) throw new Violation('accounted for', `no quarantine tells of ${row}`)
    }
  }

  #toldBy(entries: readonly Entry[]): Row[] {
    return entries.flatMap(({ kind, rows, keys, atMs }) =>
      kind === 'unlisted' ? [...this.owed].flatMap(([row, ms]) => (ms < atMs && isIn(keys, row) ? row : [])) : rows,
    )
  }

  #counts(row: Row): boolean {
    return this.owed.has(row) && !this.unnoticed.values().some((rows) => rows.has(row))
  }

  #exists(row: Row): boolean {
    return this.#databases.some(({ disk }) => disk.rows.has(row) || disk.lost.some(({ rows }) => rows.includes(row)))
  }
}
