import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { within } from '../../src/db/key-sets.ts'
import { hasStream, isKept } from '../../src/stored/state-queries.ts'
import type { ActionOf, Assignment, Facts, Step } from '../../src/streams/plan/step.ts'
import { isIn } from './database.ts'
import type { Database, Disk, Entry, Row } from './database.ts'

/** The invariants of the simulation. See docs/internals/testing.md. */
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

/**
 * The simulation's oracle. It tracks every acknowledged row, and throws a `Violation` if an agent loses one without
 * reporting it. It judges by the contents of the tables and quarantines, never by the positions that agents claim.
 *
 * A quarantine is a database's report of lost writes, which the operator reads and drops. A copy is a database's record
 * of its rows of a key range, and an ownership is the time for which it takes that range's writes. The generation rises
 * with each change of owner. A mark is a heartbeat row in a subscription.
 */
export class Ledger {
  /**
   * The acknowledged rows that must not be lost, with their commit times. A row is removed when the operator gives it
   * up, or a restore destroys its last copy.
   */
  readonly protectedRows = new Map<Row, number>()
  readonly commits = new Map<Row, { readonly db: Database; readonly generation: number; readonly atMs: number }>()
  /** True until a database is restored, a slot is lost or read by a clone, or a quarantine is dropped. */
  isIntact = true
  /** Set when replication is fully set up and no fault will follow, so that no new subscription is needed. */
  isCalm = false
  /** A database that must not replace its complete copies, however slow the agents are. */
  keeper: Database | undefined
  /**
   * For each standby, the rows in which it differs from its owner although no mark can show that. They are exempt; see
   * "Limits" in restore.md.
   */
  readonly unnoticed = new Map<Database, Set<Row>>()
  /** The rows that each database had before its last restore. */
  readonly rowsBeforeRestore = new Map<Database, ReadonlySet<Row>>()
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
      const { db, generation = 0, atMs = 0 } = this.commits.get(row) ?? {}
      const next = this.#beginnings.find(
        ({ node, assignment }) => node === standby && assignment.generation > generation && isIn(assignment, row),
      )
      // The row is not lost if its database has since taken the range back, and has kept its rows.
      const copy = db?.disk.rows.has(row) ? db.copyOf(row) : undefined
      const isBack = copy?.state === 'leading' && copy.position.generation > (next?.assignment.generation ?? Infinity)
      if (this.isIntact && next?.rows.has(row) === false && !isBack)
        throw new Violation('synchronous', `${row} is acknowledged after ${standby} has taken over without it`)
      this.protectedRows.set(row, atMs)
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

  /** Whether a standby's rows equal the owner's. A difference breaks a rule, unless a database or slot was damaged. */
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

  /** Checks that a step planned at `plannedMs` gives up no rows while an older transaction at the source blocks the new copy. */
  checkReplaceable(db: Database, source: Database, plannedMs: number): void {
    if ((source.openTransactionSinceMs ?? Infinity) < plannedMs)
      throw new Violation('no copy goes early', `${db.node} lets its rows go, and ${source.node} can make no slot`)
  }

  /**
   * Checks that a list of lost transactions has exactly the rows that the new owner began without. A list that declares
   * a `gap` may omit rows of earlier ownerships.
   */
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

  /** Checks that a standby lists no row as lost in a promotion whose commit the promoted owner has. */
  checkLost(db: Database, owner: Database, listed: readonly Row[]): void {
    const committed = new Set(owner.disk.wal.flatMap(({ inserted = [], isEcho }) => (isEcho ? [] : inserted)))
    const wrong = listed.filter((row) => committed.has(row))
    if (wrong.length > 0)
      throw new Violation('exact list', `${db.node} lists ${wrong.join()}, which ${owner.node} has not lost`)
  }

  /**
   * Checks that a plan treats no unfinished initial copy as complete, and reopens no restored database while a standby
   * has rows which it has lost. A silent standby is exempt only if another standby of the range answers.
   */
  checkPlan(db: Database, { peers, assignments }: Facts, steps: readonly Step[]): void {
    if (
      steps.some((step) => step.kind === 'seal-copy' && db.disk.subscriptions.get(step.copy.stream)?.isCopied === false)
    )
      throw new Violation('complete copy', `${db.node} seals a first copy that has not ended`)
    if (!steps.some((step) => step.kind === 'set-standing' && step.standing === 'resumed')) return
    const answers = (node: NodeId): boolean => typeof peers.get(node) === 'object'
    const counts = ({ node }: Database, { learners }: Assignment): boolean =>
      answers(node) || (learners.includes(node) && !learners.some(answers))
    for (const assignment of assignments.filter(({ role }) => role === 'leader'))
      for (const other of this.#databases.filter((each) => counts(each, assignment)))
        for (const copy of within(other.copies, assignment).filter(hasStream)) {
          if (copy.position.generation !== assignment.generation) continue
          // Writes after the standby's last mark are a limit in restore.md.
          const markedMs = other.disk.subscriptions.get(copy.stream)?.mark?.wallMs ?? 0
          const isLost = (row: Row) =>
            this.rowsBeforeRestore.get(db)?.has(row) && (this.protectedRows.get(row) ?? 0) < markedMs
          this.checkHas(db, other.rowsOf(copy).filter(isLost), 'when it resumes')
        }
  }

  /** Exempts the rows that a restore has destroyed, and those whose quarantine entries it has removed. */
  afterRestore(db: Database, before: Disk, isPromotion: boolean): void {
    // What a promotion has lost does not keep a database closed.
    this.rowsBeforeRestore.set(db, isPromotion ? (this.rowsBeforeRestore.get(db) ?? new Set()) : before.rows)
    this.giveUp(this.#reportedBy(before.lost.filter(({ atMs }) => !db.disk.lost.some((entry) => entry.atMs === atMs))))
    for (const row of this.protectedRows.keys()) if (!this.#exists(row)) this.protectedRows.delete(row)
  }

  /**
   * Exempts the rows that the operator gives up by dropping a quarantine: those that it reports or keeps, unless an
   * open owner has them.
   */
  beforeDrop(db: Database, shard: ShardId): void {
    const entries = db.disk.lost.filter((entry) => entry.shard === shard)
    const kept = db.copies.flatMap((copy) => (isKept(copy) && copy.shard === shard ? db.rowsOf(copy) : []))
    this.#dropped.push(...entries)
    // A limit in restore.md: this database had no rows left to keep, and only its entry protects those of others.
    this.giveUp(kept.length === 0 ? this.#reportedBy(entries) : [...kept, ...entries.flatMap(({ rows }) => rows)])
  }

  giveUp(rows: readonly Row[]): void {
    for (const row of rows)
      if (!this.#databases.some((db) => db.admits(row) && db.disk.rows.has(row))) this.protectedRows.delete(row)
  }

  checkDeleted(db: Database, rows: readonly Row[]): void {
    const gone = rows.filter((row) => !this.#exists(row))
    const last = gone.filter((row) => this.#isProtected(row))
    if (last.length > 0) throw new Violation('last copy', `${db.node} has deleted ${last.join()}`)
    // These rows were exempt, and are lost. An older backup that brings one back does not make it protected again.
    for (const row of gone) this.protectedRows.delete(row)
  }

  checkHas(db: Database, rows: readonly Row[], when: string): void {
    const lacked = rows.filter((row) => !db.disk.rows.has(row) && this.#isProtected(row))
    if (lacked.length > 0) throw new Violation('complete copy', `${db.node} lacks ${lacked.join()} ${when}`)
  }

  checkAccounted(owner: Database, keys: KeyRange): void {
    const reported = this.#reportedBy([...this.#dropped, ...this.#databases.flatMap(({ disk }) => disk.lost)])
    for (const row of this.protectedRows.keys()) {
      if (!isIn(keys, row) || owner.disk.rows.has(row) || !this.#isProtected(row)) continue
      if (!reported.includes(row)) throw new Violation('accounted for', `no quarantine tells of ${row}`)
    }
  }

  #reportedBy(entries: readonly Entry[]): Row[] {
    return entries.flatMap(({ kind, rows, keys, atMs }) =>
      kind === 'unlisted'
        ? [...this.protectedRows].flatMap(([row, ms]) => (ms < atMs && isIn(keys, row) ? row : []))
        : rows,
    )
  }

  #isProtected(row: Row): boolean {
    return this.protectedRows.has(row) && !this.unnoticed.values().some((rows) => rows.has(row))
  }

  #exists(row: Row): boolean {
    return this.#databases.some(({ disk }) => disk.rows.has(row) || disk.lost.some(({ rows }) => rows.includes(row)))
  }
}
