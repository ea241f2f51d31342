import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { within } from '../../src/db/key-sets.ts'
import { hasStream, isKept } from '../../src/stored/state-queries.ts'
import type { ActionOf, Assignment, Facts, Step } from '../../src/streams/plan/step.ts'
import { isIn } from './database.ts'
import type { Database, Disk, Entry, Row } from './database.ts'

export type Rule =
  | 'one fence'
  | 'complete copy'
  | 'accounted for'
  | 'last copy'
  | 'planning ends'
  | 'exact list'
  | 'residency'
  | 'no needless stream'
  | 'no needless copy'
  | 'no copy goes early'
  | 'synchronous'
  | 'in step'
  | 'strict'
  | 'global rows are there'
  | 'home before tenant'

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
  readonly commits = new Map<Row, { readonly db: Database; readonly generation: number; readonly atMs: number }>()
  /** No database was restored, no slot lost or read by another, and no quarantine dropped. */
  isIntact = true
  /** All copies and streams are there, and no fault is to come. */
  isCalm = false
  /** It is to keep its complete copies, however slow the agents are. */
  keeper: Database | undefined
  /** By standby: rows in which it differs from its owner, while no mark can show that. See "Limits" in restore.md. */
  readonly unnoticed = new Map<Database, Set<Row>>()
  /** The rows that each database had before its last restore. */
  readonly takenBack = new Map<Database, ReadonlySet<Row>>()
  /** The keys whose last complete copy a restore has removed. */
  readonly unrecoverable: KeyRange[] = []
  readonly #databases: readonly Database[]
  readonly #dropped: Entry[] = []
  /** The rows with which each owner has begun a generation. */
  readonly #beginnings: { readonly node: NodeId; readonly assignment: Assignment; readonly rows: ReadonlySet<Row> }[] =
    []

  constructor(databases: readonly Database[]) {
    this.#databases = databases
    for (const db of databases) this.unnoticed.set(db, new Set())
  }

  committed(db: Database, rows: readonly Row[]): void {
    for (const row of rows) {
      const copy = db.copyOf(row)
      if (copy?.state !== 'leading' || copy.position.barrier !== undefined)
        throw new Violation('one fence', `${db.node} commits ${row} outside a running ownership`)
      this.commits.set(row, { db, generation: copy.position.generation, atMs: db.clock.nowMs })
    }
  }

  acknowledged(rows: readonly Row[], standby: NodeId | undefined): void {
    for (const row of rows) {
      const { generation = 0, atMs = 0 } = this.commits.get(row) ?? {}
      const next = this.#beginnings.find(
        ({ node, assignment }) => node === standby && assignment.generation > generation && isIn(assignment, row),
      )
      if (this.isIntact && next?.rows.has(row) === false)
        throw new Violation('synchronous', `${row} is acknowledged after ${standby} has taken over without it`)
      this.owed.set(row, atMs)
    }
  }

  begun(db: Database, assignment: Assignment): void {
    this.#beginnings.push({ node: db.node, assignment, rows: new Set(db.rowsOf(assignment)) })
  }

  /** Whether a later owner has begun without this row. */
  wasTakenOver(row: Row): boolean {
    const { generation = 0 } = this.commits.get(row) ?? {}
    return this.#beginnings.some(
      ({ assignment, rows }) => assignment.generation > generation && isIn(assignment, row) && !rows.has(row),
    )
  }

  /** @returns whether the rows are equal. Only damage from outside may make them differ. */
  compared(db: Database, owner: Database, keys: KeyRange): boolean {
    const differing = [...db.disk.rows.symmetricDifference(owner.disk.rows)].filter((row) => isIn(keys, row))
    if (this.isIntact && differing.length > 0)
      throw new Violation('complete copy', `${db.node} follows ${owner.node}, and differs in ${differing.join()}`)
    const unnoticed = this.unnoticed.get(db)
    for (const row of unnoticed ?? []) if (owner.disk.rows.has(row) && isIn(keys, row)) unnoticed?.delete(row)
    return differing.length === 0
  }

  checkNeeded(db: Database, what: string): void {
    if (this.isCalm) throw new Violation('no needless stream', `${db.node} makes ${what}`)
  }

  checkKept(db: Database): void {
    if (db === this.keeper) throw new Violation('no needless copy', `${db.node} gives a complete copy up`)
  }

  /** @param plannedMs of the step that is about to give rows up, or to delete them */
  checkReplaceable(db: Database, source: Database, plannedMs: number): void {
    if ((source.forgottenMs ?? Infinity) < plannedMs)
      throw new Violation('no copy goes early', `${db.node} lets its rows go, and ${source.node} can make no slot`)
  }

  /** A list has the rows that the successor began without. Only those of an earlier ownership may be left to a gap. */
  checkList(db: Database, { copy, successor, gap }: ActionOf<'list-lost'>, listed: readonly Row[]): void {
    if (!this.isIntact) return
    const { generation, node } = successor.position
    const begun = this.#beginnings.find(
      ({ assignment }) => assignment.shard === successor.shard && assignment.generation === generation,
    )
    const lacked = db.rowsOf(copy).filter((row) => !begun?.rows.has(row))
    const isDue = (row: Row) => gap === undefined || (this.commits.get(row)?.atMs ?? 0) >= copy.since.wallMs
    const wrong = [
      ...listed.filter((row) => !lacked.includes(row)),
      ...lacked.filter((row) => isDue(row) && !listed.includes(row)),
    ]
    if (wrong.length > 0)
      throw new Violation(
        'exact list',
        `${db.node} lists [${listed.join()}], and ${node} lacks [${lacked.join()}]. ${gap ?? ''}`,
      )
  }

  /** No ownership begins with a first copy, and no database resumes by itself while it sees a standby with rows that it lost. */
  checkPlan(db: Database, { peers, assignments }: Facts, steps: readonly Step[]): void {
    if (
      steps.some((step) => step.kind === 'seal-copy' && db.disk.subscriptions.get(step.copy.stream)?.isCopied === false)
    )
      throw new Violation('complete copy', `${db.node} seals a first copy that has not ended`)
    if (!steps.some((step) => step.kind === 'set-standing' && step.standing === 'resumed')) return
    for (const other of this.#databases.filter(({ node }) => typeof peers.get(node) === 'object'))
      for (const assignment of assignments.filter(({ role }) => role === 'leader'))
        for (const copy of within(other.copies, assignment).filter(hasStream)) {
          if (copy.position.generation !== assignment.generation) continue
          // Writes after the standby's last mark are a limit in restore.md.
          const markedMs = other.disk.subscriptions.get(copy.stream)?.mark?.wallMs ?? 0
          const isLost = (row: Row) => this.takenBack.get(db)?.has(row) && (this.owed.get(row) ?? 0) < markedMs
          this.checkHas(db, other.rowsOf(copy).filter(isLost), 'when it resumes')
        }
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
    const kept = db.copies.flatMap((copy) => (isKept(copy) && copy.shard === shard ? db.rowsOf(copy) : []))
    this.#dropped.push(...entries)
    // A limit in restore.md: this database had no rows left to keep, and only its entry protects those of others.
    this.giveUp(kept.length === 0 ? this.#toldBy(entries) : [...kept, ...entries.flatMap(({ rows }) => rows)])
  }

  giveUp(rows: readonly Row[]): void {
    for (const row of rows)
      if (!this.#databases.some((db) => db.admits(row) && db.disk.rows.has(row))) this.owed.delete(row)
  }

  checkDeleted(db: Database, rows: readonly Row[]): void {
    const last = rows.filter((row) => !this.#exists(row) && this.#counts(row))
    if (last.length > 0) throw new Violation('last copy', `${db.node} has deleted ${last.join()}`)
  }

  checkHas(db: Database, rows: readonly Row[], when: string): void {
    const lacked = rows.filter((row) => !db.disk.rows.has(row) && this.#counts(row))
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
