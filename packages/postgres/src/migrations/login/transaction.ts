import { formatMs, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import { aside, ENTER, OWN_SEQUENCES } from '../../agent/migration/enter.ts'
import type { Before } from '../../agent/migration/enter.ts'
import { finishSql, settingsSql } from '../../agent/migration/journal.ts'
import type { TransactionJournal } from '../../agent/migration/journal.ts'
import { leaveRecord, openRecord, prepareRecord, undoRecord } from '../../agent/migration/record.ts'
import { lendSql } from '../../agent/migration/sequences.ts'
import { OWN_SETTINGS, settle, settleLike } from '../../agent/migration/settle.ts'
import type { Decision } from '../../agent/migration/settle.ts'
import { errorIn, queryOf } from '../../agent/migration/wire.ts'
import type { Wire } from '../../agent/migration/wire.ts'
import { newId } from '../../agent/names.ts'
import { differing, tableDigests } from '../../agent/schema/drift.ts'
import { value } from '../../connection.ts'
import type { Database } from '../../connection.ts'
import { readGates } from '../../fence/fence.ts'
import { isHistory } from '../../inspect/known-tables.ts'
import { minus } from '../../key-sets.ts'
import { formatTable, quoteTable } from '../../quoting.ts'
import type { Classified } from './classify.ts'
import { heldBy, inAll } from './databases.ts'
import type { Databases, Member } from './databases.ts'
import { areAllEqual, equalize } from './equalize.ts'
import { namedSql } from './named.ts'
import type { Named } from './named.ts'
import { digestOf, digestSql, readWritten } from './written.ts'
import type { Written } from './written.ts'

/** Of the statements and the copied rows of one transaction. */
const JOURNAL_BYTES_MAX = 64 * 2 ** 20
/** How long the end of a pause is awaited, ms. */
const REOPEN_MS_MAX = 5_000

/** The steps of a commit, for tests that kill something there. */
export type CommitStep = 'paused' | 'compared' | 'prepared' | 'finished' | 'committed'

export interface TransactionOptions {
  readonly databases: Databases
  /** The tool's session in the lead, outside a transaction. */
  readonly lead: Wire
  readonly settings: TransactionJournal['settings']
  readonly onStep: (step: CommitStep) => Promise<void>
  /** Called once, when the writes go on. */
  readonly onEnd: (end: Ended) => void
}

export interface Ended {
  readonly outcome: 'committed' | 'rolled back' | 'unknown'
  readonly pauseMs: number
  readonly decisions: readonly Decision[]
  /** The databases that have missed the commit. Their agents repeat it. */
  readonly late: readonly string[]
}

const refusal = (message: string): MeridianError => new MeridianError('INVALID_ARGUMENT', message)

/**
 * A transaction in all databases, while all writes are paused. The lead answers. The others get the same statements, and
 * are not awaited before the commit.
 */
export class Transaction {
  /** When the pause began, for `ADD COLUMN ... DEFAULT now()`. */
  readonly time: string = new Date().toISOString()
  /** Else it only reads, and makes no version. */
  hasWritten = false
  readonly #options: TransactionOptions
  readonly #id = newId()
  readonly #limit = new AbortController()
  readonly #timer = new AbortController()
  readonly #begunMs: number
  readonly #steps: [string, string | null][] = []
  readonly #patches: string[] = []
  /** Each rejects if a database has not done as the lead did. */
  readonly #checks: Promise<unknown>[] = []
  /** By the lead's OID: whether the table was the same everywhere before its first change. */
  readonly #wasEqual = new Map<string, { readonly name: string; readonly isEqual: Promise<boolean> }>()
  readonly #prepared = new Set<string>()
  readonly #lent = new Set<string>()
  #before: Promise<Before>[] = []
  #bytes = 0
  #waitsFor: string | undefined
  #isCommitting = false
  #ended: Promise<void> | undefined

  /** Call {@link begin} next. */
  constructor(options: TransactionOptions) {
    this.#options = options
    this.#begunMs = options.databases.clock.nowMs()
  }

  async begin(): Promise<void> {
    const { databases, settings, onStep } = this.#options
    const { members, pauseMs, clock } = databases
    const { signal } = this.#limit
    clock.sleep(pauseMs, this.#timer.signal).then(
      () => this.#expire(),
      () => {},
    )
    await databases.each((db) => openRecord(db, this.#id, pauseMs), signal)
    await databases.awaitBarriers(signal, (why) => (this.#waitsFor = why))
    this.#waitsFor = undefined
    for (const member of members.slice(1)) void this.#check(member, this.#wireOf(member).run(settingsSql(settings)))
    this.#before = members.map((member) => this.#check(member, this.#wireOf(member).ask<Before>(ENTER)))
    await this.#before[0]
    await onStep('paused')
  }

  /** Sends messages to all databases. @returns the lead's answer */
  async send(bytes: Buffer, sql: string): Promise<Buffer[]> {
    const [lead, ...others] = this.#options.databases.members
    this.#count(bytes.length)
    const answer = this.#wireOf(lead).send(bytes)
    for (const member of others) {
      const compared = Promise.all([answer, this.#wireOf(member).send(bytes)]).then((both) => {
        const [ours, theirs] = both.map(errorIn)
        if (ours?.code === theirs?.code) return
        const where = theirs ? `${member.node}, but not in ${lead.node}` : `${lead.node}, but not in ${member.node}`
        throw refusal(
          `a statement fails in ${where}: ${(theirs ?? ours)?.message}. It begins: ${sql.trim().slice(0, 80)}`,
        )
      })
      void this.#check(member, compared)
    }
    this.#steps.push([bytes.toString('base64'), errorIn(await answer)?.code ?? null])
    return answer
  }

  /** Runs our own statements in all databases. */
  async run(sql: string): Promise<void> {
    const error = errorIn(await this.send(queryOf(aside(sql)), sql))
    if (error !== undefined) throw error
  }

  /** Names may now mean other tables, or a rollback to a savepoint has taken the lead's ids back. */
  forget(isRolledBack: boolean): void {
    this.#prepared.clear()
    if (isRolledBack) this.#lent.clear()
  }

  /** Before a statement that reads or writes rows: notes whether its tables are equal, and lends their sequences. */
  async prepareFor(statement: Classified): Promise<void> {
    const { databases, lead } = this.#options
    const { tables, functions, code, isSeen, fills, draws } = statement
    const key = JSON.stringify([tables, functions, code, isSeen, fills, draws])
    if (!(isSeen || fills) || tables.length + functions.length + code.length === 0 || this.#prepared.has(key)) return
    this.#prepared.add(key)
    const [named, before] = [await lead.ask<Named>(aside(namedSql(statement))), await this.#before[0]]
    for (const table of named.tables.filter(
      ({ oid }) => before?.tables[oid] !== undefined && databases.members.length > 1,
    )) {
      const isStreamed = table.isCopied && (databases.isWhole || !table.hasTenants)
      if (!fills && isStreamed) continue
      const name = formatTable(table)
      const sql = aside(`select to_json(${digestOf(table.columns)}) from ${quoteTable(table)}`)
      const isEqual =
        this.#wasEqual.get(table.oid)?.isEqual ??
        inAll(databases.members, (each) => this.#wireOf(each).ask(sql)).then(areAllEqual)
      this.#wasEqual.set(table.oid, { name, isEqual })
      const advice = 'The tool would see only the rows of one. Change such a table with SQL that returns no rows'
      const check = isEqual.then(
        (is) => is || !isSeen || Promise.reject(refusal(`the regions have different rows in ${name}. ${advice}`)),
      )
      void this.#check(databases.members[0], check)
    }
    const due = named.sequences.filter(([name]) => !this.#lent.has(name))
    for (const [name] of due) this.#lent.add(name)
    if (due.length > 0) await this.run(lendSql(due))
  }

  /**
   * Compares, stores the journal everywhere, and commits. After an error, call {@link rollBack}.
   *
   * @throws MeridianError OUTCOME_UNKNOWN if no database has confirmed the commit
   */
  async commit(decide: (db: Database, before: Before) => Promise<Decision[]>): Promise<void> {
    const { databases, settings, onStep } = this.#options
    const { members, defaults } = databases
    const immediate = 'set constraints all immediate'
    const violation = errorIn(await this.send(queryOf(immediate), 'COMMIT'))
    if (violation !== undefined) throw violation
    await Promise.all(this.#checks)
    const before = await Promise.all(this.#before)
    const beforeOf = (member: Member): Before => before[members.indexOf(member)] ?? assertNever()
    const [lead] = members
    const { decisions, settled } = await this.#inEach([lead], async (db) => {
      await db.query(OWN_SETTINGS)
      const decided = await decide(db, beforeOf(lead))
      await this.#assertOwnIds(db, beforeOf(lead))
      return { decisions: decided, settled: await settle(db, beforeOf(lead), decided, lead.offset) }
    }).then(([done]) => done ?? assertNever())
    const found = await this.#inEach(members, async (db, member) => {
      if (member !== lead) {
        await this.#assertOwnIds(db, beforeOf(member))
        await settleLike(db, beforeOf(member), decisions, member.offset, settled)
      }
      return { written: await readWritten(db, beforeOf(member)), tables: await tableDigests(db) }
    })
    const compared = await this.#compare(found, beforeOf(members[0]))
    await onStep('compared')

    await databases.each(async (db, member) => {
      const digests = compared.map(
        ([table, all]) => [formatTable(table), digestSql(table), all[members.indexOf(member)] ?? ''] as const,
      )
      const journal = {
        defaults,
        settings,
        steps: this.#steps,
        hasWritten: this.hasWritten,
        decisions,
        offset: member.offset,
        patches: this.#patches,
        digests,
      }
      if (!(await prepareRecord(db, this.#id, journal))) throw new Error('its agent has ended the pause')
    }, this.#limit.signal)
    await onStep('prepared')
    // Each then holds the row for which its streams wait at the others' commits.
    await inAll(members, (member) => this.#wireOf(member).run(finishSql(this.#id, this.hasWritten)))
    await onStep('finished')
    this.#limit.signal.throwIfAborted()
    this.#isCommitting = true
    const results = await Promise.allSettled(
      members.map(async (member) => {
        await this.#wireOf(member).run('commit')
        await onStep('committed')
      }),
    )
    const late = members.filter((_, at) => results[at]?.status === 'rejected').map(({ node }) => node)
    const outcome = late.length < members.length ? 'committed' : 'unknown'
    await (this.#ended ??= this.#end({ outcome, decisions, late }))
    if (outcome === 'unknown')
      throw new MeridianError(
        'OUTCOME_UNKNOWN',
        'no database has confirmed the commit. The agents commit it everywhere or nowhere',
      )
  }

  get isCommitting(): boolean {
    return this.#isCommitting
  }

  /** It can be repeated. */
  rollBack(): Promise<void> {
    return (this.#ended ??= this.#end({ outcome: 'rolled back', decisions: [], late: [] }))
  }

  async #compare(
    found: readonly { written: readonly Written[]; tables: Awaited<ReturnType<typeof tableDigests>> }[],
    before: Before,
  ): Promise<[Written, string[]][]> {
    const { databases } = this.#options
    const [first, ...others] = found
    for (const [at, { tables }] of others.entries()) {
      const names = first && differing(first.tables, tables)
      if (names !== undefined)
        throw refusal(`${databases.members[at + 1]?.node} would have other definitions of ${names}`)
    }
    if (others.length === 0) return []
    const unequal: string[] = []
    for (const { name, isEqual } of this.#wasEqual.values()) if (!(await isEqual)) unequal.push(name)
    const doubtAbout = (table: Written): string | undefined => {
      const own = this.#wasEqual.get(table.oid)?.name
      if (own === undefined && before.tables[table.oid] !== undefined)
        return `Only a function or a foreign key has written it. Begin the transaction with: LOCK TABLE ${formatTable(table)}`
      if (own !== undefined && unequal.includes(own)) return 'They differed before. See: meridian postgres verify'
      const [other] = isHistory(table) ? [] : unequal
      return other && `They may come from ${other}, which differs by region. Use that table in a transaction of its own`
    }
    const onPatch = (sql: string): void => {
      this.#count(Buffer.byteLength(sql))
      this.#patches.push(sql)
    }
    const comparing = {
      databases,
      inEach: this.#inEach,
      doubtAbout,
      bytesLeft: () => JOURNAL_BYTES_MAX - this.#bytes,
      onPatch,
    }
    const compared: [Written, string[]][] = []
    // A table that only a follower has written has the OID of none of the lead's.
    const all = found.flatMap(({ written }, at) => written.map((table) => (at === 0 ? table : { ...table, oid: '' })))
    for (const [table, ...same] of Map.groupBy(all, quoteTable).values()) {
      if (table === undefined) continue
      const views = [table, ...same]
      if (views.some(({ hasRows }) => hasRows) || !areAllEqual(views.map(({ fallbacks }) => fallbacks)))
        compared.push([table, await equalize(comparing, table)])
    }
    return compared
  }

  /** If no database has all rows, none can tell that two have drawn the same id for different rows. */
  async #assertOwnIds(db: Database, { sequences }: Before): Promise<void> {
    const { members } = this.#options.databases
    const lead = heldBy(members[0].state)
    if (members.every(({ state }) => minus(heldBy(state), lead).length === 0)) return
    await db.query(OWN_SETTINGS)
    const table = await value<string>(db, DRAWN, [JSON.stringify(sequences)])
    if (table !== undefined)
      throw refusal(
        `no database holds every tenant, so ${table} would get the same ids in several. Fill it through the proxy`,
      )
  }

  readonly #inEach = <T>(
    members: readonly Member[],
    work: (db: Database, member: Member) => Promise<T>,
  ): Promise<T[]> => inAll(members, (member) => this.#wireOf(member).use((db) => work(db, member)))

  /** After a rollback, a statement would commit by itself in one database. */
  #wireOf(member: Member): Wire {
    this.#limit.signal.throwIfAborted()
    return this.#connectionOf(member)
  }

  #connectionOf(member: Member): Wire {
    const { databases, lead } = this.#options
    return (member === databases.members[0] ? lead : member.follower) ?? assertNever()
  }

  #check<T>({ node }: Member, result: Promise<T>): Promise<T> {
    const named = result.catch((error: unknown) =>
      Promise.reject(isMeridianError(error) ? error : new MeridianError('UNAVAILABLE', `${node}: ${messageOf(error)}`)),
    )
    named.catch(() => {})
    this.#checks.push(named)
    return named
  }

  #count(bytes: number): void {
    if ((this.#bytes += bytes) > JOURNAL_BYTES_MAX)
      throw refusal(`the transaction has more than ${JOURNAL_BYTES_MAX / 2 ** 20} MiB of statements and data. Split it`)
  }

  #expire(): void {
    const { databases } = this.#options
    const limit = formatMs(databases.pauseMs)
    const error = new MeridianError(
      'UNAVAILABLE',
      this.#waitsFor === undefined
        ? `the transaction takes longer than the ${limit} for which writes may be paused. It may wait for a lock. Split it, or allow more with --pause`
        : `after a pause of ${limit}, ${this.#waitsFor}`,
    )
    this.#limit.abort(error)
    for (const member of databases.members)
      if (!this.#isCommitting || this.#connectionOf(member).isBusy) this.#connectionOf(member).cut(error)
    if (!this.#isCommitting) void this.rollBack()
  }

  async #end(ended: Omit<Ended, 'pauseMs'>): Promise<void> {
    const { databases, lead, onEnd } = this.#options
    const { members, clock } = databases
    this.#timer.abort()
    this.#limit.abort(new MeridianError('UNAVAILABLE', 'the transaction was rolled back'))
    const endMs = clock.nowMs() + REOPEN_MS_MAX
    const release = async (member: Member): Promise<void> => {
      const wire = this.#connectionOf(member)
      if (wire !== lead && wire.isBusy) wire.cut(new Error('the transaction was rolled back'))
      if (wire.status !== 'I') await wire.run('rollback').catch(() => {})
      if (wire !== lead)
        wire.run('discard temp; reset all; reset role; select from pg_advisory_unlock_all()').catch(() => {})
      await member.control.use(async (db) => {
        if (ended.outcome === 'rolled back') await undoRecord(db, this.#id)
        await leaveRecord(db)
        if (ended.late.includes(member.node)) return
        while (clock.nowMs() < endMs && !(await readGates(db)).every(({ isOpen }) => isOpen))
          await db.query('select pg_sleep(0.005)')
      })
    }
    // The agent of a database that does not answer does the same.
    const patience = new AbortController()
    await Promise.race([
      Promise.allSettled(members.map(release)),
      clock.sleep(REOPEN_MS_MAX, patience.signal).catch(() => {}),
    ])
    patience.abort()
    onEnd({ ...ended, pauseMs: Math.round(clock.nowMs() - this.#begunMs) })
  }
}

/** A tenant table from whose sequence this transaction has drawn. */
const DRAWN = `select refobjid::regclass::text from ${OWN_SEQUENCES}
  join pg_depend on classid = 'pg_class'::regclass and objid = seqrelid and refclassid = classid
  where seqrelid in (select relation from pg_locks where pid = pg_backend_pid()) and pg_sequence_last_value(seqrelid) is not null
    and (not $1::jsonb ? seqrelid::text or refobjid in (select relation from meridian.listed_table where tenant_column <> ''))`

function assertNever(): never {
  throw new Error('assertion: a database has no part in the transaction')
}
