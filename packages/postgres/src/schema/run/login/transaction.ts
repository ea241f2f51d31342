import { formatMs, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import { value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { formatTable, quoteTable } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { newId } from '../../../stored/names.ts'
import { waitSql } from '../../../stored/wait-sql.ts'
import { differing, tableDigests } from '../../drift.ts'
import type { TableDigests } from '../../drift.ts'
import { aside, ENTER } from '../enter.ts'
import type { Before } from '../enter.ts'
import { finishSql, settingsSql } from '../journal.ts'
import type { TransactionJournal } from '../journal.ts'
import { leaveRecord, openRecord, prepareRecord, undoRecord } from '../record.ts'
import { lendSql, sequenceFloorsOf } from '../sequences.ts'
import { OWN_SETTINGS, settle, settleLike } from '../settle.ts'
import type { Decision } from '../settle.ts'
import { errorIn, queryOf } from '../wire.ts'
import type { Wire } from '../wire.ts'
import { haveSameRows, withGreatestCount } from './answers.ts'
import { abortBlockers } from './blockers.ts'
import type { Classified } from './classify.ts'
import { inAll } from './databases.ts'
import type { Databases, Member } from './databases.ts'
import { areAllEqual, equalize } from './equalize.ts'
import type { Compared, Comparing } from './equalize.ts'
import { assertOwnIds, readUsedSequences } from './generated-ids.ts'
import { namedSql } from './named.ts'
import type { Named } from './named.ts'
import { FORGET_NOTES, noteSql } from './noted.ts'
import type { Noting } from './noted.ts'
import { Sources, SPLIT, splitRowsError, USED } from './sources.ts'
import type { Used } from './sources.ts'
import { readWritten } from './written.ts'
import type { Written } from './written.ts'

// Commits one transaction of a migration tool in every region's database or in none, for `meridian schema run`. If an ADD
// COLUMN committed in us-east but not in eu-west, logical replication (the streams) from us-east to eu-west would stop.
//
// The databases are the members. The first is the lead, whose responses the tool gets, and the others are followers. Each has
// one connection (a `Wire`) for the transaction, and a `control` connection outside it. `ToolSession`, which serves one
// connection of the tool, creates a `Transaction` at the first statement that needs all databases, and then calls:
// 1. `begin`: opens a record in each database's `meridian.migration`, which pauses the application's writes. It waits until the
//    streams have delivered all rows, and then begins a transaction in each database, with replication switched off.
// 2. `prepareFor` and `answer`, for each statement. The fence (Meridian's triggers, which normally check who may write a row)
//    now notes each written row, so that the commit can compare these rows without scanning whole tables.
// 3. `commit`: "settles" each database, which adapts its publications, sequences and fence to the new tables. It patches rows
//    that differ between the databases, and stores a journal of the transaction in each record. Then all commit. If a database
//    misses the commit, its agent (the process that manages it) replays the journal.
//
// Every round trip prolongs the pause. The lead may be far away, so questions about the catalog go to the nearest database.
//
// `isWhole` means that every database holds every tenant. Otherwise a table is "split" if the databases hold different rows of
// it. `aside` wraps Meridian's own SQL, so that it runs without the tool's role and search path.

/** The size limit for the statements and the patched rows of one transaction. */
const JOURNAL_BYTES_MAX = 64 * 2 ** 20
/** How long to wait, after the transaction, for the databases to accept writes again. */
const REOPEN_MS_MAX = 5_000

/**
 * Maps each phase to the next one. The comment on a line describes that next phase, which all databases reach before the
 * transaction goes on. Up to `finished`, any failure undoes the transaction.
 */
const NEXT_PHASE = {
  pausing: 'paused', // No write runs, and streams have brought every row. The tool's statements run.
  paused: 'compared', // Fence, streams and sequences fit the new tables, and definitions and rows are equal.
  compared: 'prepared', // Each record has the journal.
  prepared: 'finished', // Each transaction has set its record to committed, and holds a lock that makes incoming streams wait.
  finished: 'committing', // From here on there is no way back: one commit makes the agents repeat it in all others.
  committing: 'committed', // One database has confirmed. This phase is entered once for each that does.
  committed: 'committed',
} as const

/** The phases that are reported to `onStep`, so that tests can kill a process at each. */
export type CommitStep = Exclude<keyof typeof NEXT_PHASE, 'pausing' | 'committing'>

export interface TransactionOptions {
  readonly databases: Databases
  /** The tool's session in the lead, outside a transaction. */
  readonly lead: Wire
  /** The settings of the tool's session, which the followers get too. */
  readonly settings: TransactionJournal['settings']
  readonly onStep: (step: CommitStep) => Promise<void>
  /** Called once, when the transaction has ended and the pause is over. */
  readonly onEnd: (end: Ended) => void
}

export interface Ended {
  readonly outcome: 'committed' | 'rolled back' | 'unknown'
  readonly pauseMs: number
  readonly decisions: readonly Decision[]
  /** The databases that have missed the commit. Their agents repeat it. */
  readonly late: readonly string[]
  /** Set if the transaction has exceeded the limit of the pause: what happened, and what to do. */
  readonly expiry?: string
}

/** Chooses how each table that the transaction has created is distributed: as a tenant, global, shared or local table. */
export type Decide = (
  db: Database,
  before: Before,
  hasRows: (table: QualifiedName) => Promise<boolean>,
) => Promise<Decision[]>

/** What the transaction has done in one database: the tables that it has written, and a digest of each table's definition. */
interface Outcome {
  readonly written: readonly Written[]
  readonly tables: TableDigests
}

const refusal = (message: string): MeridianError => new MeridianError('INVALID_ARGUMENT', message)

/**
 * A transaction in all databases, while all writes are paused. The lead answers. The others get the same statements, and
 * are not awaited before the commit.
 */
export class Transaction {
  /** When the pause began, for `ADD COLUMN ... DEFAULT now()`. */
  readonly time: string = new Date().toISOString()
  /** False while the transaction has only read. Such a transaction leads to no new schema version. */
  hasWritten = false
  readonly #options: TransactionOptions
  readonly #id = newId()
  /** Aborted when the pause exceeds its time limit, or the transaction ends. */
  readonly #limit = new AbortController()
  readonly #timer = new AbortController()
  readonly #begunMs: number
  /** For the journal: each message that was sent, as base64, with the SQLSTATE of its error in the lead, or null. */
  readonly #steps: [string, string | null][] = []
  /** For the journal: SQL that overwrites differing rows, with the databases that hold those rows. */
  readonly #patches: { readonly sql: string; readonly holders: readonly Member[] }[] = []
  /** The pending results that the commit awaits. Each rejects if a database has failed, or has not done as the lead did. */
  readonly #checks: Promise<unknown>[] = []
  /** Tracks whether the tables that the statements use had equal rows in all databases, and refuses unsafe uses. */
  readonly #sources: Sources
  /** Caches, by {@link keyOf}, whether a statement names a split table, and whether its functions or triggers may run DDL. */
  readonly #statementCache = new Map<string, { readonly isSplit: boolean; readonly mayDefine: boolean }>()
  /** The sequences that all databases have restarted at the lead's next value, so that they generate the same ids. */
  readonly #restartedSequences = new Set<string>()
  /** For each member, what its catalog said about tables and sequences when the transaction began. */
  #before: Promise<Before>[] = []
  #bytes = 0
  /** What `begin` is still waiting for. The error reports this if the time limit passes. */
  #waitsFor: string | undefined = 'not every owner has stopped its writes and sent its last rows'
  #expiry: string | undefined
  /**
   * What the fence notes about written rows: nothing (`off`), the `rows`, or also their `tenants`. Undefined if that must be
   * set before the next write.
   */
  #noting: Noting | undefined
  #hasNoted = false
  #phase: keyof typeof NEXT_PHASE = 'pausing'
  #ended: Promise<void> | undefined

  /** Call {@link begin} next. */
  constructor(options: TransactionOptions) {
    this.#options = options
    this.#begunMs = options.databases.clock.nowMs()
    const { members } = options.databases
    const askAll = <T>(sql: string): Promise<T[]> => inAll(members, (each) => this.#wireOf(each).ask<T>(sql))
    this.#sources = new Sources(options.databases, <T>(sql: string) =>
      this.#requireForCommit(members[0], askAll<T>(sql)),
    )
  }

  async begin(): Promise<void> {
    const { databases, settings } = this.#options
    const { members, pauseMs, clock } = databases
    const { signal } = this.#limit
    clock.sleep(pauseMs, this.#timer.signal).then(
      () => this.#expire(),
      () => {},
    )
    await Promise.all([
      databases.each((db) => openRecord(db, this.#id, pauseMs), signal),
      // A barrier is the heartbeat row after a database's last write. Once all have arrived, no row is on its way.
      databases.awaitBarriers(signal, (why) => (this.#waitsFor = why)),
    ])
    this.#waitsFor = undefined
    for (const member of members.slice(1))
      void this.#requireForCommit(member, this.#wireOf(member).run(settingsSql(settings)))
    // `ENTER` begins the transaction, lets it pass the fence, switches the publications off, and returns the catalog's state.
    this.#before = members.map((member) => this.#requireForCommit(member, this.#wireOf(member).ask<Before>(ENTER)))
    await this.#before[0]
    await this.#enter('paused')
    // If a database fails, the transaction's own statements report that.
    abortBlockers(databases, () => this.#phase === 'paused', this.#timer.signal).catch(() => {})
  }

  /** Waits until the followers have done all that was sent to them. Otherwise only the commit waits for that. */
  async awaitFollowers(): Promise<void> {
    await Promise.all(this.#checks)
  }

  /** Sends protocol messages to all databases, adds them to the journal, and returns the lead's response. */
  async send(bytes: Buffer, sql: string): Promise<Buffer[]> {
    return (await this.#send(bytes, sql)).answer
  }

  /** Runs a statement of the tool in all databases, and returns the response for the tool. Call {@link prepareFor} first. */
  async answer(bytes: Buffer, statement: Classified): Promise<Buffer[]> {
    const { databases, lead } = this.#options
    const { answer, others } = await this.#send(bytes, statement.sql)
    if (databases.isWhole || errorIn(answer) !== undefined) return answer
    // A function that returns rows to the tool (`isSeen`) may have read a split table that the statement does not name.
    const calls = statement.isSeen && statement.functions.length > 0
    if (!calls && !this.#statementCache.get(keyOf(statement))?.isSplit) return answer
    const theirs = await Promise.all(others)
    // If the results differ, `USED` finds the tenant tables that the transaction has locked, and the error names a split one.
    if (calls && !haveSameRows([answer, ...theirs])) {
      const [used] = await this.#sources.unequal(await lead.ask<Used[]>(USED))
      if (used !== undefined) throw splitRowsError(used.name)
    }
    // A tool that repeats a statement until it changes no row must go on until no database has any left.
    return withGreatestCount(answer, theirs)
  }

  /** Awaits only the lead. Each follower must fail or succeed as the lead does, or the commit is refused. */
  async #send(bytes: Buffer, sql: string): Promise<{ answer: Buffer[]; others: Promise<Buffer[]>[] }> {
    const [lead, ...followers] = this.#options.databases.members
    this.#addJournalBytes(bytes.length)
    const answer = this.#wireOf(lead).send(bytes)
    const others = followers.map((member) => {
      const compared = Promise.all([answer, this.#wireOf(member).send(bytes)]).then((both) => {
        const [ours, theirs] = both.map(errorIn)
        if (ours?.code === theirs?.code) return both[1]
        const where = theirs ? `${member.node}, but not in ${lead.node}` : `${lead.node}, but not in ${member.node}`
        const why = (theirs ?? ours)?.message
        throw refusal(`a statement fails in ${where}: ${why}. It begins: ${sql.trim().slice(0, 80)}`)
      })
      return this.#requireForCommit(member, compared)
    })
    this.#steps.push([bytes.toString('base64'), errorIn(await answer)?.code ?? null])
    return { answer: await answer, others }
  }

  /** Runs a query that reads only the catalog, with the tool's settings, and returns its value as {@link Wire.ask} does. */
  async askCatalog<T>(sql: string): Promise<T> {
    try {
      return await this.#wireOf(this.#options.databases.nearest).ask<T>(sql)
    } catch (error) {
      // If an earlier statement has failed in that database alone, this is the error to report.
      await Promise.all(this.#checks)
      throw error
    }
  }

  /** Runs our own statements in all databases. */
  async run(sql: string): Promise<void> {
    const error = errorIn(await this.send(queryOf(aside(sql)), sql))
    if (error !== undefined) throw error
  }

  /**
   * Drops what {@link prepareFor} has cached, because names may now mean other tables, and triggers may be new or deferred.
   *
   * @param isRolledBack a rollback to a savepoint may also have undone the restart of sequences
   */
  forget(isRolledBack: boolean): void {
    this.#statementCache.clear()
    this.#noting = undefined
    if (isRolledBack) this.#restartedSequences.clear()
  }

  /**
   * Prepares for a statement that reads or writes rows: finds out whether its tables are equal in all databases, restarts
   * their sequences at the lead's values, and makes the fence note the written rows.
   */
  async prepareFor(statement: Classified): Promise<void> {
    const { databases, lead } = this.#options
    const { tables, functions, code, isSeen, fills, retypes } = statement
    // Only three kinds of statements need preparing:
    // - One that returns rows (`isSeen`), because the tool would take the lead's rows for those of all databases.
    // - One that may write rows (`fills`), because the commit must compare them.
    // - A change of a column's type (`retypes`), because it may rewrite a table, after which earlier notes are useless.
    // A statement reaches no rows unless it names a table or function, or is a DO block (`code`).
    if (!(isSeen || fills || (retypes && this.#hasNoted)) || tables.length + functions.length + code.length === 0)
      return
    const key = keyOf(statement)
    let prepared = this.#statementCache.get(key)
    const sql = []
    // Once any statement has named a split table, other tables may have got its rows, so each read is examined again.
    if (prepared === undefined || (isSeen && this.#sources.split !== undefined)) {
      const { mayDefine, ...named } = await lead.ask<Named>(aside(namedSql(statement)))
      const before = (await this.#before[0]) ?? assertNever()
      // `isBlind` means that the fence may miss written rows, as it can if the statement runs DDL (`mayDefine`).
      const judged = { ...statement, isBlind: statement.isBlind || (fills && mayDefine) }
      const isSplit = databases.members.length > 1 && (await this.#sources.note(judged, named.tables, before))
      this.#statementCache.set(key, (prepared = { isSplit, mayDefine }))
      const due = named.sequences.filter(([name]) => !this.#restartedSequences.has(name))
      for (const [name] of due) this.#restartedSequences.add(name)
      // `lendSql` restarts each sequence, in every database, at the lead's next value.
      if (due.length > 0) sql.push(lendSql(due))
    }
    // Notes are off where they could be incomplete, would cost more than a scan (`writesAll`: there is no WHERE), or would be
    // compared with nothing. If some database lacks tenants, each note also records the row's tenant.
    const isUnnoted = prepared.mayDefine || statement.writesAll || databases.members.length === 1
    const noting = isUnnoted ? 'off' : databases.isWhole ? 'rows' : 'tenants'
    if (fills && noting !== this.#noting) {
      sql.push(noteSql(noting))
      this.#noting = noting
      this.#hasNoted ||= noting !== 'off'
    }
    if (sql.length > 0) await this.run(sql.join(';'))
    // The statement may bring new triggers.
    if (prepared.mayDefine) this.#noting = undefined
  }

  /**
   * Compares, stores the journal everywhere, and commits. After an error, call {@link rollBack}.
   *
   * @throws MeridianError OUTCOME_UNKNOWN if no database has confirmed the commit
   */
  async commit(decide: Decide): Promise<void> {
    const { decisions, compared } = await this.#settle(decide)
    await this.#enter('compared')
    await this.#prepare(decisions, compared)
    await this.#enter('prepared')
    // `finishSql` sets the record to committed inside the transaction, so that both take effect together.
    await inAll(this.#options.databases.members, (each) => this.#wireOf(each).run(finishSql(this.#id, this.hasWritten)))
    await this.#enter('finished')
    this.#limit.signal.throwIfAborted()
    await this.#enter('committing')
    await this.#commitAll(decisions)
  }

  get isCommitting(): boolean {
    return NEXT_PHASE[this.#phase] === 'committed'
  }

  /** Rolls back in all databases, and ends the pause. Further calls return the same promise. */
  rollBack(): Promise<void> {
    return (this.#ended ??= this.#end({ outcome: 'rolled back', decisions: [], late: [] }))
  }

  async #enter(phase: CommitStep | 'committing'): Promise<void> {
    if (NEXT_PHASE[this.#phase] !== phase) throw new Error(`assertion: ${phase} does not follow ${this.#phase}`)
    this.#phase = phase
    if (phase !== 'committing') await this.#options.onStep(phase)
  }

  /** Checks deferred constraints, settles all databases, and then makes their rows equal. */
  async #settle(decide: Decide): Promise<{ decisions: Decision[]; compared: Compared[] }> {
    const { databases } = this.#options
    const lead = this.#wireOf(databases.members[0])
    const timeZone = lead.parameters.get('TimeZone') ?? 'UTC'
    // These statements are pipelined. After a failure the later ones fail too, so the results are examined in their order.
    const [constraints, used, settled] = await Promise.allSettled([
      this.send(queryOf('set constraints all immediate'), 'COMMIT'),
      // The tenant tables that the transaction has used, also through functions and triggers.
      databases.isWhole ? [] : lead.ask<Used[]>(USED),
      this.#settleAll(decide),
    ])
    const violation = errorIn(resultOf(constraints))
    if (violation !== undefined) throw violation
    await Promise.all(this.#checks)
    // `doubts` has the tests that decide whether one database's rows of a table may overwrite those of the others.
    const doubts = await this.#sources.doubts((await this.#before[0]) ?? assertNever(), resultOf(used))
    const { decisions, found } = resultOf(settled)
    return { decisions, compared: await this.#compare(found, { ...doubts, timeZone }) }
  }

  /** Plans and settles in the nearest database, which takes many queries, and then in all others in one round trip. */
  async #settleAll(decide: Decide): Promise<{ decisions: Decision[]; found: Outcome[] }> {
    const { members, nearest, isLeadWhole } = this.#options.databases
    const before = await Promise.all(this.#before)
    // A sequence whose increment has changed must continue beyond the ids of all databases. Its floor is that bound.
    const sequenceFloors = sequenceFloorsOf(before)
    const beforeOf = (member: Member): Before => ({
      ...(before[members.indexOf(member)] ?? assertNever()),
      sequenceFloors,
    })
    // If no database holds every tenant, one sequence value could go to different rows in different regions. `assertOwnIds`
    // refuses that below.
    const usedSequences = isLeadWhole
      ? []
      : await this.#inEach(members, (db, each) => readUsedSequences(db, beforeOf(each)))
    const hasRows = async (table: QualifiedName): Promise<boolean> => {
      const [[, found] = []] = await this.#inEach([members[0]], (db) =>
        Promise.all([db.query(OWN_SETTINGS), value(db, `select true from ${quoteTable(table)} limit 1`)]),
      )
      return found === true
    }
    // `OWN_SETTINGS` replaces the tool's settings with Meridian's. `offset` is the database's index among all, which chooses
    // the ids that only it generates. `settleLike` repeats in another database what `settle` has worked out.
    const { decisions, settled } = await this.#inEach([nearest], async (db) => {
      await db.query(OWN_SETTINGS)
      const decided = await decide(db, beforeOf(nearest), hasRows)
      return { decisions: decided, settled: await settle(db, beforeOf(nearest), decided, nearest.offset) }
    }).then(([done]) => done ?? assertNever())
    const found = await this.#inEach(members, async (db, member) => {
      const read = (): Promise<[Written[], TableDigests]> =>
        Promise.all([readWritten(db, beforeOf(member)), tableDigests(db)])
      const [written, tables] = await (member === nearest
        ? read()
        : settleLike(db, beforeOf(member), decisions, member.offset, settled, read))
      assertOwnIds(usedSequences[members.indexOf(member)] ?? [], written)
      return { written, tables }
    })
    return { decisions, found }
  }

  /**
   * Stores the journal in each database. This is not PREPARE TRANSACTION: the journal lets an agent run the transaction again.
   */
  async #prepare(decisions: readonly Decision[], compared: readonly Compared[]): Promise<void> {
    const { databases, settings } = this.#options
    const { members, defaults } = databases
    const sequenceFloors = sequenceFloorsOf(await Promise.all(this.#before))
    await databases.each(async (db, member) => {
      // With these, an agent that replays the transaction can check that each table gets the same rows.
      const digests = compared.map(
        ({ table, sql, digests: all }) => [formatTable(table), sql, all[members.indexOf(member)] ?? ''] as const,
      )
      const patches = this.#patches.flatMap(({ sql, holders }) => (holders.includes(member) ? sql : []))
      const [steps, { hasWritten }, { offset }] = [this.#steps, this, member]
      const journal = { defaults, settings, steps, hasWritten, decisions, offset, sequenceFloors, patches, digests }
      if (!(await prepareRecord(db, this.#id, journal))) throw new Error('its agent has ended the pause')
    }, this.#limit.signal)
  }

  async #commitAll(decisions: readonly Decision[]): Promise<void> {
    const { members } = this.#options.databases
    const commit = async (member: Member): Promise<unknown> => this.#wireOf(member).run('commit')
    const results = await Promise.allSettled(members.map((each) => commit(each).then(() => this.#enter('committed'))))
    const late = members.filter((_, at) => results[at]?.status === 'rejected').map(({ node }) => node)
    const outcome = late.length < members.length ? 'committed' : 'unknown'
    await (this.#ended ??= this.#end({ outcome, decisions, late }))
    const unconfirmed = 'no database has confirmed the commit. The agents commit it everywhere or nowhere'
    if (outcome === 'unknown') throw new MeridianError('OUTCOME_UNKNOWN', unconfirmed)
  }

  /** Refuses table definitions that differ between the databases, and patches rows that differ, as after `now()`. */
  async #compare(
    found: readonly Outcome[],
    patchRules: Pick<Comparing, 'doubtAbout' | 'wasEqual' | 'timeZone'>,
  ): Promise<Compared[]> {
    const { databases } = this.#options
    const [first, ...others] = found
    for (const [at, { tables }] of others.entries()) {
      const names = first && differing(first.tables, tables)
      const why = databases.isWhole ? '' : `. ${SPLIT}, so DDL must not depend on their rows`
      if (names !== undefined)
        throw refusal(`${databases.members[at + 1]?.node} would have other definitions of ${names}${why}`)
    }
    if (others.length === 0) return []
    const onPatch = (sql: string, holders: readonly Member[]): void => {
      this.#addJournalBytes(Buffer.byteLength(sql))
      this.#patches.push({ sql, holders })
    }
    const bytesLeft = (): number => JOURNAL_BYTES_MAX - this.#bytes
    const comparing = { databases, inEach: this.#inEach, ...patchRules, bytesLeft, onPatch }
    const compared: Compared[] = []
    // OIDs differ between databases, and only the lead's are used. So a table that only another database has written gets none.
    const all = found.flatMap(({ written }, at) => written.map((table) => (at === 0 ? table : { ...table, oid: '' })))
    for (const [table, ...same] of Map.groupBy(all, quoteTable).values()) {
      if (table === undefined) continue
      const perDatabase = [table, ...same]
      // `ADD COLUMN ... DEFAULT now()` gives existing rows a value (`fallbacks`) without writing them, so there are no notes.
      // If these values differ, `notes` (the count of noted writes) becomes null, which makes the comparison read the whole
      // table. If they are equal, a table without written rows needs no comparison.
      const hasSameFallbacks = areAllEqual(perDatabase.map(({ fallbacks }) => fallbacks))
      if (hasSameFallbacks && perDatabase.every(({ hasRows, notes }) => !hasRows || notes === 0)) continue
      const notes = hasSameFallbacks && perDatabase.every((each) => each.notes !== null) ? table.notes : null
      const isRewritten = perDatabase.some((each) => each.isRewritten)
      compared.push(await equalize(comparing, { ...table, notes, isRewritten }))
    }
    return compared
  }

  readonly #inEach = <T>(
    members: readonly Member[],
    work: (db: Database, member: Member) => Promise<T>,
  ): Promise<T[]> => inAll(members, (member) => this.#wireOf(member).use((db) => work(db, member)))

  /**
   * The transaction's connection to a database. Throws after a rollback, when a statement would autocommit in that database
   * alone.
   */
  #wireOf(member: Member): Wire {
    this.#limit.signal.throwIfAborted()
    return this.#connectionOf(member)
  }

  #connectionOf(member: Member): Wire {
    const { databases, lead } = this.#options
    return (member === databases.members[0] ? lead : member.follower) ?? assertNever()
  }

  /** Makes the commit depend on this result, without waiting for it now. An error gets the name of its database. */
  #requireForCommit<T>({ node }: Member, result: Promise<T>): Promise<T> {
    const named = result.catch((error: unknown) =>
      Promise.reject(isMeridianError(error) ? error : new MeridianError('UNAVAILABLE', `${node}: ${messageOf(error)}`)),
    )
    named.catch(() => {})
    this.#checks.push(named)
    return named
  }

  #addJournalBytes(bytes: number): void {
    if ((this.#bytes += bytes) > JOURNAL_BYTES_MAX)
      throw refusal(`the transaction has more than ${JOURNAL_BYTES_MAX / 2 ** 20} MiB of statements and data. Split it`)
  }

  /** Ends a transaction that has exceeded the limit of the pause. Once it is committing, only busy connections are cut. */
  #expire(): void {
    const { databases } = this.#options
    const limit = formatMs(databases.pauseMs)
    const error = new MeridianError(
      'UNAVAILABLE',
      this.#waitsFor === undefined
        ? `the transaction takes longer than the ${limit} for which writes may be paused. It may wait for a lock. Split it, or allow more with --pause`
        : `after a pause of ${limit}, ${this.#waitsFor}`,
    )
    this.#expiry = error.message
    this.#limit.abort(error)
    for (const member of databases.members)
      if (!this.isCommitting || this.#connectionOf(member).isBusy) this.#connectionOf(member).cut(error)
    if (!this.isCommitting) void this.rollBack()
  }

  /**
   * Cleans up after a commit or a rollback: resets the connections, releases each database's record, and waits until its ranges
   * of tenants (`meridian.shard`) accept writes again.
   */
  async #end(ended: Omit<Ended, 'pauseMs'>): Promise<void> {
    const { databases, lead, onEnd } = this.#options
    const { members, clock } = databases
    this.#timer.abort()
    this.#limit.abort(new MeridianError('UNAVAILABLE', 'the transaction was rolled back'))
    const reopened = waitSql(
      `not exists (select from meridian.shard where id is not null and state <> 'open')`,
      REOPEN_MS_MAX,
    )
    const release = async (member: Member): Promise<void> => {
      const wire = this.#connectionOf(member)
      if (wire !== lead && wire.isBusy) wire.cut(new Error('the transaction was rolled back'))
      // The status `I` means that no transaction is open.
      if (wire.status !== 'I') await wire.run('rollback').catch(() => {})
      if (wire !== lead)
        wire.run('discard temp; reset all; reset role; select from pg_advisory_unlock_all()').catch(() => {})
      await member.control.use((db) =>
        Promise.all([
          ended.outcome === 'rolled back' && undoRecord(db, this.#id),
          leaveRecord(db),
          !ended.late.includes(member.node) && db.query(reopened),
        ]),
      )
      // Delete the fence's notes of written rows, which mean nothing once the transaction has ended.
      if (this.#hasNoted) member.control.run(FORGET_NOTES).catch(() => {})
    }
    // Do not wait long for a database that does not respond: its agent cleans up in the same way.
    const stopTimer = new AbortController()
    await Promise.race([
      Promise.allSettled(members.map(release)),
      clock.sleep(REOPEN_MS_MAX, stopTimer.signal).catch(() => {}),
    ])
    stopTimer.abort()
    const expiry = ended.outcome === 'committed' ? undefined : this.#expiry
    onEnd({ ...ended, ...(expiry !== undefined && { expiry }), pauseMs: Math.round(clock.nowMs() - this.#begunMs) })
  }
}

const keyOf = ({ tables, targets, functions, code, isSeen, fills, usesSequences, isBlind }: Classified): string =>
  JSON.stringify([tables, targets, functions, code, isSeen, fills, usesSequences, isBlind])

function resultOf<T>(result: PromiseSettledResult<T>): T {
  if (result.status === 'rejected') throw result.reason
  return result.value
}

function assertNever(): never {
  throw new Error('assertion: a database has no part in the transaction')
}
