import { codeOf, counted, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import type { RangeVar } from 'libpg-query'
import { quoteText } from '../../../db/quoting.ts'
import { reasonDetail } from '../../../db/refusal-text.ts'
import { all, as } from '../../definitions/statement.ts'
import { settingsSql } from '../journal.ts'
import type { TransactionJournal } from '../journal.ts'
import { errorIn, wireMessage, queryOf } from '../wire.ts'
import type { Wire } from '../wire.ts'
import { withoutValues } from './answers.ts'
import type { Backfill } from './backfill.ts'
import { buildIndex, runEverywhere } from './build-index.ts'
import type { Classified, Parsed } from './classify.ts'
import type { MigrationLogin, Names } from './login.ts'
import { obstaclesSql, removeObstaclesSql, withOneTime, withoutConcurrently } from './rewrite.ts'
import type { Obstacles } from './rewrite.ts'
import { SqlPrepared } from './sql-prepared.ts'
import { Transaction } from './transaction.ts'

// Routes the statements of one connection that a migration tool has made to `meridian schema run`. The command's listener
// speaks PostgreSQL's protocol with the tool, and calls a `ToolSession` for each statement. The tool sees one PostgreSQL
// session, which lives in the lead, one of the regions' databases. But logical replication carries no DDL, so changes must run
// in all databases, while the application's writes are paused. The login (`MigrationLogin`) is the state that all of the tool's
// connections share. It gives them turns, so that only one changes the databases at a time.
//
// Example: `BEGIN; SET LOCAL lock_timeout = '1s'` runs in the lead alone. At a following ALTER TABLE, the session rolls back,
// pauses writes, and repeats the SET in a transaction in all databases. With `--rows`, a backfill instead commits each plain
// row change at once in the region that owns the rows. A restricted tenant is one that some regions must not have, and
// `isWhole` means that every database holds every tenant.
//
// `Names` sorts the tables: `tenant` ones have rows of tenants, `streamed` ones are replicated, and `regional` ones may differ
// by region. A session's `status` is that of ReadyForQuery: `I` (idle), `T` (in a transaction) or `E` (in a failed one).

/** The settings that PostgreSQL reports with ParameterStatus when a client connects. */
const REPORTED = [
  'server_version',
  'server_encoding',
  'client_encoding',
  'application_name',
  'default_transaction_read_only',
  'in_hot_standby',
  'is_superuser',
  'session_authorization',
  'DateStyle',
  'IntervalStyle',
  'TimeZone',
  'integer_datetimes',
  'standard_conforming_strings',
]
const NOT_SUPPORTED = '0A000'
const ENDS_TRANSACTION = '2D000'
const COMMITS_ITSELF =
  'a procedure or DO block cannot commit or roll back in a migration, because all databases commit together. Nothing of it is kept. ' +
  'Use a function, or one call for each batch. For pg_partman, run: SELECT partman.run_maintenance()'
const IS_DEFAULT_MODE = `select pg_catalog.to_json(pg_catalog.current_setting('transaction_isolation') = 'read committed'
  and pg_catalog.current_setting('transaction_read_only') = 'off')`
const NEEDS_DEFAULT_MODE =
  'with --rows, a transaction that changes rows must be READ COMMITTED and READ WRITE, or it would not see its own changes'
/**
 * The SQLSTATEs for Meridian's errors. 08007 is transaction_resolution_unknown. Others get 55000,
 * object_not_in_prerequisite_state.
 */
const SQLSTATES: Readonly<Partial<Record<string, string>>> = {
  INVALID_ARGUMENT: NOT_SUPPORTED,
  OUTCOME_UNKNOWN: '08007',
}

/** Builds the protocol messages that run a statement with this text, up to the one that causes ReadyForQuery. */
export type Encode = (sql: string) => Buffer

const complete = (tag: string): Buffer[] => [wireMessage('C', `${tag}\0`)]

/** Builds an ErrorResponse message. An error of PostgreSQL keeps its SQLSTATE, and one of Meridian gets a fitting one. */
function failure(error: unknown, reason?: string): Buffer {
  const own = isMeridianError(error) || !/^[\dA-Z]{5}$/.test(String(codeOf(error)))
  const code = own ? (SQLSTATES[String(codeOf(error))] ?? '55000') : String(codeOf(error))
  const text = `${own ? 'meridian: ' : ''}${messageOf(error).replaceAll('\0', '')}`
  const name = own && code === NOT_SUPPORTED ? 'migration-statement' : reason
  const detail = name === undefined ? '' : `D${reasonDetail(name)}\0`
  return wireMessage('E', `SERROR\0VERROR\0C${code}\0M${text}\0${detail}\0`)
}

/**
 * One connection of a tool. Until a transaction must write, only the lead runs it, and nothing is paused. Then it begins
 * again in all databases. Answers are messages of PostgreSQL's protocol, without ReadyForQuery.
 */
export class ToolSession {
  /** The statements that the tool has made with SQL PREPARE, so that an EXECUTE is classified like its query. */
  readonly prepared: SqlPrepared = new SqlPrepared()
  readonly #login: MigrationLogin
  /** The connection to the lead. `send` returns the raw response, `run` throws on an error, and `ask` returns a JSON value. */
  readonly #lead: Wire
  readonly #pid: number
  /** Settings with a dot in their name, which `pg_settings` does not list. */
  readonly #customSettings = new Set<string>()
  /** The statements to repeat if the current transaction is restarted in all databases. */
  #toRepeat: { readonly bytes: Buffer; readonly statement: Classified }[] = []
  /** Set while the current transaction runs in all databases. */
  #transaction: Transaction | undefined
  /** The current transaction was begun by this class, and not by a BEGIN of the tool. */
  #isImplicit = false
  /** True while a statement that allows no transaction, such as VACUUM, runs in all databases. */
  #isAlone = false
  /**
   * With `--rows`: how many statements the backfill had committed at each savepoint, and (under `''`) at the transaction's
   * start.
   */
  readonly #committedAt = new Map<string, number>()

  private constructor(login: MigrationLogin, lead: Wire, pid: number) {
    this.#login = login
    this.#lead = lead
    this.#pid = pid
  }

  static async open(login: MigrationLogin, lead: Wire, settings: ReadonlyMap<string, string>): Promise<ToolSession> {
    try {
      const [pid, reported] = await Promise.all([
        lead.ask<number>('select pg_backend_pid()'),
        lead.ask<Record<string, string>>(`${settingsSql([...settings])};
          select json_object_agg(name, current_setting(name)) from unnest('{${REPORTED.join()}}'::text[]) name`),
      ])
      const session = new ToolSession(login, lead, pid)
      for (const name of settings.keys()) session.#customSettings.add(name)
      for (const [name, text] of Object.entries(reported)) lead.parameters.set(name, text)
      return session
    } catch (error) {
      lead.close()
      throw error
    }
  }

  /** The transaction status to send in ReadyForQuery: `I`, `T` or `E`. */
  get status(): string {
    return this.#lead.status
  }

  /** The values to send in ParameterStatus messages. */
  get parameters(): ReadonlyMap<string, string> {
    return this.#lead.parameters
  }

  /** Why the session cannot go on. */
  get lost(): Error | undefined {
    return this.#lead.lost
  }

  /**
   * Runs one statement, and returns the response for the tool.
   *
   * @param isOneOfMany the statement shares its query with others, so they form one implicit transaction
   */
  async run(parsed: Parsed, encode: Encode, isOneOfMany: boolean): Promise<Buffer[]> {
    const answer = await this.#guarded(async () => {
      const names = await this.#login.names
      // `harmless` lists the functions that change nothing. The result's `way` is its category, such as `read` or `write`.
      const statement = this.prepared.classify(parsed, names.harmless)
      if (isOneOfMany && this.status === 'I' && !['begin', 'commit', 'rollback'].includes(statement.way)) {
        await this.#lead.run('begin')
        this.#isImplicit = true
      }
      return this.#run(statement, encode, names)
    })
    const error = errorIn(answer)
    if (error === undefined) this.prepared.note(parsed)
    if (error?.code === ENDS_TRANSACTION && ('CallStmt' in parsed.node || 'DoStmt' in parsed.node))
      return [failure(new MeridianError('INVALID_ARGUMENT', COMMITS_ITSELF))]
    return this.#forTool(answer)
  }

  /** Forwards messages that execute nothing, such as Parse and Describe, to the lead. */
  describe(bytes: Buffer): Promise<Buffer[]> {
    return this.#guarded(() => this.#lead.send(bytes))
  }

  /**
   * Returns an error response, and aborts any open transaction as a real error would, by sending invalid SQL to the lead.
   *
   * @param reason the stable name of a refusal, for the error's detail
   */
  refuse(error: unknown, reason?: string): Promise<Buffer[]> {
    return this.#guarded(async () => {
      if (this.status === 'T') await this.#lead.send(queryOf('refused'))
      return [failure(error, reason)]
    })
  }

  /** Ends an implicit transaction, if there is one. Returns an error response if the commit fails, and otherwise no message. */
  async sync(): Promise<Buffer[]> {
    if (!this.#isImplicit) return []
    const answer = await this.#guarded(() => this.#end(true))
    return errorIn(answer) === undefined ? [] : this.#forTool(answer)
  }

  /** Cancels the statement that is running in the lead, as a CancelRequest would. */
  async cancel(): Promise<void> {
    const [{ control }] = this.#login.databases.members
    await control.use((db) => db.query('select pg_cancel_backend($1)', [this.#pid])).catch(() => {})
  }

  /** Aborts the running work because the tool has disconnected. A transaction that is already committing goes on. */
  interrupt(): void {
    if (this.#transaction?.isCommitting) return
    this.#lead.close()
    // The followers are the connections to the other databases.
    if (this.#isAlone) for (const { follower } of this.#login.databases.members) follower?.close()
    void this.#transaction?.rollBack()
  }

  /** Closes the session, and rolls back any open transaction. */
  async close(): Promise<void> {
    this.#lead.close()
    await this.#transaction?.rollBack()
  }

  /**
   * Removes row values from errors if some database lacks tenants. Tools such as Prisma store an error in their history
   * table, which every region has.
   */
  #forTool(answer: Buffer[]): Buffer[] {
    const { isWhole, note } = this.#login.databases
    return isWhole ? answer : withoutValues(answer, note)
  }

  /**
   * Runs `work`, and turns an exception into an error response after rolling back in all databases. If the tool had begun a
   * transaction, the lead is left in an aborted one, as the tool expects.
   */
  async #guarded(work: () => Promise<Buffer[]>): Promise<Buffer[]> {
    const wasOpen = this.status !== 'I'
    try {
      return await work()
    } catch (error) {
      await this.#transaction?.rollBack()
      const isOpen = wasOpen && !this.#isImplicit
      this.#reset()
      await this.#lead.send(queryOf(`rollback; ${isOpen ? 'begin; select 1 / 0' : ''}`)).catch(() => {})
      return [failure(this.lost ?? error)]
    }
  }

  /**
   * Routes a statement by its category (`way`), in this order:
   * 1. Transaction control. The category `mode` is SET TRANSACTION.
   * 2. Statements that allow no transaction: `index` is CREATE INDEX CONCURRENTLY, and `upkeep` is maintenance such as VACUUM.
   * 3. With `--rows`, plain reads and row changes, which go to the backfill.
   * 4. Any other statement runs in the lead alone, until one needs the pause. From then on, all but reads run in all databases.
   *
   * A statement `isSeen` if it returns rows to the tool, and `fills` if it may write rows. `code` is the body of a DO block.
   * `tables` are all that it names, and `targets` those whose rows it changes.
   */
  async #run(statement: Classified, encode: Encode, names: Names): Promise<Buffer[]> {
    const { way, sql, node } = statement
    const lead = this.#lead
    const { backfill } = this.#login
    const rollbackError = backfill && this.#followRollbacks(backfill, statement)
    if (rollbackError !== undefined) return this.refuse(rollbackError)
    if (way === 'commit' || way === 'rollback') {
      if (this.#transaction !== undefined) return this.#end(way === 'commit')
      this.#reset()
      return lead.send(encode(sql))
    }
    const isRollbackTo = as(node, 'TransactionStmt')?.kind === 'TRANS_STMT_ROLLBACK_TO'
    // Let the lead respond that the transaction is aborted.
    if (this.status === 'E' && !isRollbackTo) return lead.send(encode(sql))
    if (way === 'refused') {
      const text =
        'PREPARE and EXECUTE of what may write, two-phase commits and AND CHAIN do not work in a migration. Send the statement itself'
      return this.refuse(new MeridianError('INVALID_ARGUMENT', text))
    }
    if (way === 'begin') this.#isImplicit = false
    // No other writer runs in a pause, so the isolation level means nothing.
    if (way === 'begin' || way === 'mode')
      return this.#transaction ? complete(way === 'begin' ? 'BEGIN' : 'SET') : lead.send(encode(sql))
    // Inside a transaction, the lead rejects CREATE INDEX CONCURRENTLY with PostgreSQL's own error.
    if (way === 'index' || (way === 'upkeep' && this.status === 'I'))
      return this.status === 'I' ? this.#runAlone(statement, encode) : lead.send(encode(sql))
    // Remember each dotted name in a SET, so that `#settings` can read its value.
    if (way === 'setting') for (const [name] of sql.matchAll(/\b[a-z_]\w*(\.\w+)+/gi)) this.#customSettings.add(name)

    const backfillResponse = backfill && (await this.#runAsRows(backfill, statement, encode, names))
    if (backfillResponse !== undefined) return backfillResponse

    const wasIdle = this.status === 'I'
    const transaction =
      this.#transaction ?? ((await this.#needsPause(statement, names)) ? await this.#pause() : undefined)
    if (transaction === undefined) {
      const bytes = encode(sql)
      // A restart need not repeat reads, except those that take an advisory lock for the transaction.
      if (this.status !== 'I' && (way !== 'read' || /advisory_xact/i.test(sql)))
        this.#toRepeat.push({ bytes, statement })
      return lead.send(bytes)
    }
    // Rewrite the statement: a new column's DEFAULT now() must give existing rows the same time in all databases, and
    // CONCURRENTLY cannot run in the transaction that the pause has begun.
    const text = withOneTime(statement, transaction.time) ?? (wasIdle ? withoutConcurrently(statement) : sql)
    // This aligns the databases' sequences, and has the written rows noted, so that the commit can compare them.
    await transaction.prepareFor(statement)
    if (way === 'read') return lead.send(encode(sql))
    // Only a transaction that has changed something leads to a new schema version, and LOCK TABLE changes nothing.
    transaction.hasWritten ||= way === 'write' && !('LockStmt' in node)
    // The statement may change the catalog, so drop what the transaction has cached about tables and triggers.
    if (isRollbackTo || !statement.fills || statement.code !== '' || 'AlterTableStmt' in node)
      transaction.forget(isRollbackTo)
    // Remove Meridian's own triggers and row filters where they would make an ALTER TABLE fail. The commit restores them.
    const question = obstaclesSql(statement)
    const obstacles = question === undefined ? null : await transaction.askCatalog<Obstacles | null>(question)
    if (obstacles !== null && removeObstaclesSql(obstacles) !== '') await transaction.run(removeObstaclesSql(obstacles))
    return transaction.answer(encode(text), statement)
  }

  /**
   * Tracks savepoints under `--rows`, where a rollback undoes no row change. Warns the user at a ROLLBACK, and returns an
   * error for a ROLLBACK TO, after which the tool would go on as if its changes were undone.
   */
  #followRollbacks({ kept }: Backfill, { node, way }: Classified): MeridianError | undefined {
    const { kind, savepoint_name: name = '' } = as(node, 'TransactionStmt') ?? {}
    // `kept` counts all statements that the backfill has committed so far.
    if (this.status === 'I' || !this.#committedAt.has('')) this.#committedAt.set('', kept)
    if (kind === 'TRANS_STMT_SAVEPOINT') this.#committedAt.set(name, kept)
    const count = kept - (this.#committedAt.get(name) ?? kept)
    if (count === 0) return undefined
    const text = `with --rows, each statement commits by itself, so a rollback leaves the rows of ${counted(count, 'statement')} as they are now`
    if (way === 'rollback' || (way === 'commit' && this.status === 'E')) this.#login.databases.note(text)
    return kind === 'TRANS_STMT_ROLLBACK_TO' ? new MeridianError('INVALID_ARGUMENT', text) : undefined
  }

  /**
   * Runs a plain read or row change under `--rows`, without a pause. Returns undefined if the statement must take the usual
   * path.
   */
  async #runAsRows(
    backfill: Backfill,
    statement: Classified,
    encode: Encode,
    names: Names,
  ): Promise<Buffer[] | undefined> {
    const { way, node, sql, tables, targets, isSeen, fills, code } = statement
    const isPlain = ['InsertStmt', 'UpdateStmt', 'DeleteStmt'].some((kind) => kind in node) && targets.length === 1
    const writes = isPlain && targets.every((name) => names.streamed.has(name))
    const reads = way === 'read' && isSeen && all(node, 'LockingClause').length === 0
    // The backfill cannot take a statement once the writes are paused, nor one that uses a table that differs by region.
    if (this.#transaction !== undefined || !(writes || reads) || tables.some((name) => names.regional.has(name))) {
      // The usual path sends the text to all regions. After the tool has read restricted tenants, a DO block or a write that
      // uses tenant tables may contain their values.
      if (!backfill.hasSeenRestricted || !fills || (code === '' && !tables.some((name) => names.tenant.has(name))))
        return undefined
      const text =
        'with --rows, the tool has read restricted tenants, and this statement would go to all regions. ' +
        'Use a plain UPDATE, INSERT or DELETE in a transaction without DDL, or run the command again for the later migrations'
      return this.refuse(new MeridianError('INVALID_ARGUMENT', text))
    }
    if (reads) {
      // Wait until the lead has replicated the backfill's earlier writes.
      await backfill.beforeRead(tables.some((name) => names.tenant.has(name)))
      if (this.status !== 'I' && /advisory_xact/i.test(sql)) this.#toRepeat.push({ bytes: encode(sql), statement })
      return this.#lead.send(encode(sql))
    }
    const [isDefaultMode, settings] = await Promise.all([this.#lead.ask<boolean>(IS_DEFAULT_MODE), this.#settings()])
    if (!isDefaultMode) return this.refuse(new MeridianError('INVALID_ARGUMENT', NEEDS_DEFAULT_MODE))
    // Keep tenants from moving to another region while the backfill writes at their owners.
    await this.#login.holdOwners()
    const answer = await backfill.write(statement, encode, settings)
    // The error came from another connection. Invalid SQL aborts the tool's own transaction too.
    if (errorIn(answer) !== undefined && this.status === 'T') await this.#lead.send(queryOf('refused'))
    return answer
  }

  /**
   * Whether a statement needs a transaction in all databases. A write does, unless it would do nothing or be refused as
   * read-only. A read does not if replication keeps its tables equal everywhere. But a read of tenants' rows inside a
   * transaction must also be current, which only a pause ensures.
   */
  async #needsPause({ way, node, tables, isSeen }: Classified, names: Names): Promise<boolean> {
    const isOpen = this.status !== 'I'
    if (way === 'write') {
      const { if_not_exists: mayExist, relation } = as(node, 'CreateStmt') ?? {}
      const isThere = mayExist && relation && (await this.#lead.ask<boolean>(existsSql(relation)))
      return (
        !isThere &&
        !(await this.#lead.ask<boolean>(`select to_json(current_setting('transaction_read_only')::boolean)`))
      )
    }
    if (!isSeen) return false
    // A cursor or a row lock would not survive the restart of the transaction at a later write, so the pause begins now.
    if (isOpen && ('DeclareCursorStmt' in node || all(node, 'LockingClause').length > 0)) return true
    // A read of tenants also needs all databases if some of them lack tenants.
    const needsTenants = isOpen || !this.#login.databases.isWhole
    return tables.some((name) => names.regional.has(name) || (needsTenants && names.tenant.has(name)))
  }

  /** Pauses the application's writes, and restarts the tool's transaction in all databases. */
  async #pause(): Promise<Transaction> {
    const login = this.#login
    if (this.status === 'I') this.#isImplicit = true
    else await this.#lead.run('rollback')
    const settings = await this.#settings()
    const endTurn = await login.takeTurn()
    if (this.lost !== undefined) {
      endTurn()
      throw this.lost
    }
    const transaction = new Transaction({
      databases: login.databases,
      lead: this.#lead,
      settings,
      onStep: (step) => login.onStep(step),
      onEnd: (ended) => {
        login.pauses.push(ended)
        endTurn()
      },
    })
    this.#transaction = transaction
    await transaction.begin()
    for (const { bytes, statement } of this.#toRepeat)
      await (statement.way === 'read' ? this.#lead.send(bytes) : transaction.send(bytes, statement.sql))
    return transaction
  }

  async #end(commits: boolean): Promise<Buffer[]> {
    const transaction = this.#transaction
    const isCommit = commits && this.status === 'T'
    // As in PostgreSQL, a failed commit leaves no transaction open. This flag keeps `#guarded` from beginning an aborted one.
    this.#isImplicit = true
    if (transaction === undefined) await this.#lead.run(isCommit ? 'commit' : 'rollback')
    else await (isCommit ? transaction.commit(this.#login.decide) : transaction.rollBack())
    this.#reset()
    return complete(isCommit ? 'COMMIT' : 'ROLLBACK')
  }

  /** Runs a statement that allows no transaction, such as VACUUM or CREATE INDEX CONCURRENTLY, in all databases. */
  async #runAlone(statement: Classified, encode: Encode): Promise<Buffer[]> {
    const login = this.#login
    const alone = {
      databases: login.databases,
      lead: this.#lead,
      settings: await this.#settings(),
      bytes: encode(statement.sql),
    }
    const endTurn = await login.takeTurn()
    this.#isAlone = true
    try {
      return await (statement.way === 'upkeep' ? runEverywhere(alone) : buildIndex(alone, statement))
    } finally {
      this.#isAlone = false
      endTurn()
    }
  }

  /**
   * Reads the tool's session settings, to repeat them elsewhere. The role comes last, because it may not be allowed to set
   * the others. The transaction's own modes and `application_name` are left out.
   */
  #settings(): Promise<TransactionJournal['settings']> {
    return this.#lead
      .ask(`select pg_catalog.json_agg(array[name, pg_catalog.current_setting(name, true)] order by name = 'role') from (
      select name from pg_catalog.pg_settings where source = 'session' and context = 'user' and name !~ '^transaction_(iso|read|def)|^application_name$'
      union select unnest(array[${['role', ...this.#customSettings]
        .filter((name) => /^role$|\./.test(name))
        .map(quoteText)
        .join()}])) names
      where pg_catalog.current_setting(name, true) is not null`)
  }

  #reset(): void {
    this.#transaction = undefined
    this.#toRepeat = []
    this.#committedAt.clear()
    this.#isImplicit = false
  }
}

/** Whether `CREATE TABLE IF NOT EXISTS` would do nothing. Many tools begin with one. */
const existsSql = ({ schemaname, relname = '', relpersistence }: RangeVar): string => `select to_json(exists (
  select from pg_class c join pg_namespace n on n.oid = relnamespace where relname = ${quoteText(relname)}
    and nspname = ${schemaname === undefined ? 'current_schema()' : quoteText(schemaname)} and ${relpersistence !== 't'}))`
