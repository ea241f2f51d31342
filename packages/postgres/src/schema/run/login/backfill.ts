import { EVERY_KEY, formatMs, MeridianError } from '@meridian/topology'
import type { KeyRange, NodeId } from '@meridian/topology'
import { minus, union } from '../../../db/key-sets.ts'
import { rangesCondition } from '../../../db/keys.ts'
import { quoteText } from '../../../db/quoting.ts'
import { waitSql } from '../../../stored/wait-sql.ts'
import { all } from '../../definitions/statement.ts'
import { aside, PASS_FENCE } from '../enter.ts'
import { settingsSql } from '../journal.ts'
import type { TransactionJournal } from '../journal.ts'
import { errorIn, queryOf } from '../wire.ts'
import type { Wire } from '../wire.ts'
import { countOf, withSumOfCounts } from './answers.ts'
import type { Classified } from './classify.ts'
import { heldBy } from './databases.ts'
import type { Databases, Member } from './databases.ts'
import { listedDelete } from './listed-delete.ts'
import { ALL_NOTES, noteSql } from './noted.ts'

// `meridian schema run` normally runs a migration tool's writes in every database while the application's writes are paused. An
// update of a million rows would exceed that pause, so with `--rows` the tool's sessions send such statements here instead.
// Each statement first has a trial run, which is rolled back, to find out who owns its rows. Then it commits at each owner.
//
// The members are the regions' databases. The first is the lead, which answers the tool's reads. A row's owner is the only
// database that may write it, which triggers called the fence enforce. A restricted tenant must not reach certain regions, not
// even as a value in SQL text. Streams are logical replication between the databases, and marks are numbered heartbeat rows in
// them: a subscriber that has a mark also has all that was committed before it.

/** The most replication lag with which a database may run the tool's statements. */
const AGE_MS_MAX = 2_000

const BY_KEY = 'Read the rows first, and change them one by one by their keys'

const refusal = (message: string): MeridianError => new MeridianError('INVALID_ARGUMENT', `with --rows, ${message}`)

/** The ranges of tenants that a database owns. Its `copies` are its ranges, and `leading` is the state of an owned one. */
const ownedBy = ({ state }: Member): KeyRange[] => union(state.copies.filter((copy) => copy.state === 'leading'))
/** The ranges of tenants that a database neither owns nor replicates. */
const lackedBy = ({ state }: Member): KeyRange[] => minus([EVERY_KEY], heldBy(state))

/** How a statement affects one database, according to a trial run in the lead. */
interface Reach {
  /** The database owns a row that the statement writes. */
  readonly owns: boolean
  /** The statement writes a row of a tenant that the database does not hold. */
  readonly lacks: boolean
}

/**
 * With `--rows`, a statement that changes rows of tenant or global tables runs at their owners, as a write of the application
 * does: checked by the fence, without a pause, and in a transaction of its own. Streams carry the result.
 */
export class Backfill {
  /** How many statements have committed changes to rows. The tool's rollback does not undo them. */
  kept = 0
  /** The tool has read rows that not every database may have, so its later statements may contain their values. */
  hasSeenRestricted = false
  readonly #databases: Databases
  /** The backfill's own connection to each database. `ask` returns a query's JSON value, and `send` the raw protocol response. */
  readonly #wires = new Map<Member, Wire>()
  /** For each database, the number of the mark that follows the backfill's last write there. */
  readonly #marks = new Map<NodeId, number>()
  #last: Promise<unknown> = Promise.resolve()

  /** @throws MeridianError INVALID_ARGUMENT unless the lead has every tenant */
  constructor(databases: Databases) {
    this.#databases = databases
    if (!databases.isLeadWhole)
      throw refusal(
        'one database must hold every tenant, and none does. Use one UPDATE without --rows, or a job that goes tenant by tenant through the proxy',
      )
  }

  /**
   * Waits until the backfill's writes have been replicated to the lead, so that the tool reads its own writes. `isWhole` means
   * that every database holds every tenant, so that none is restricted.
   */
  beforeRead(readsTenants: boolean): Promise<void> {
    this.hasSeenRestricted ||= readsTenants && !this.#databases.isWhole
    return this.#inTurn(() => this.#catchUp(this.#databases.members[0]))
  }

  /**
   * Finds the owners of the rows that a statement writes, commits it at each in turn, and returns the response for the tool.
   *
   * @param encode builds the protocol messages that run a text
   * @param settings those of the tool's session, which each transaction gets
   */
  write(
    statement: Classified,
    encode: (sql: string) => Buffer,
    settings: TransactionJournal['settings'],
  ): Promise<Buffer[]> {
    const bytes = encode(statement.sql)
    const begin = `begin isolation level read committed; reset all; reset role; ${settingsSql(settings)}; set local synchronous_commit to default`
    return this.#inTurn(async () => {
      const { answer, reaches } = await this.#findOwners(begin, bytes)
      // The trial run has failed, and the tool gets its error.
      if (reaches === undefined) return answer
      const owners = this.#databases.members.filter((_, at) => reaches[at]?.owns)
      // The command tag counts changed rows, but the fence has noted none.
      if (owners.length === 0 && countOf(answer) > 0)
        throw refusal('the fence must see each changed row. Do not switch triggers off')
      if (owners.length === 0) return answer
      this.#assertSameEffectAt(statement, owners)
      // An owner that lacks some of the written tenants must not get their values, which the statement's text may contain.
      const narrowedStatements = new Map<Member, Buffer>()
      for (const owner of owners)
        if (this.hasSeenRestricted && reaches[this.#databases.members.indexOf(owner)]?.lacks)
          narrowedStatements.set(owner, encode(await this.#narrowDeleteFor(owner, statement, begin)))
      // `isSeen`: the statement returns rows to the tool.
      this.hasSeenRestricted ||= statement.isSeen && !this.#databases.isWhole
      // With `owned`, each database skips the rows of the other owners. With `all`, the fence would refuse them.
      const rows = `set local meridian.rows = ${quoteText(owners.length > 1 ? 'owned' : 'all')}`
      const answers: Buffer[][] = []
      for (const owner of owners) {
        answers.push(await this.#runAt(owner, `${begin}; ${rows}`, narrowedStatements.get(owner) ?? bytes))
        if (errorIn(answers.at(-1) ?? []) !== undefined) return answers.at(-1) ?? []
        if (answers.length === 1) this.kept += 1
      }
      return withSumOfCounts(answers)
    })
  }

  /**
   * Finds the owners by running the statement in the lead, which holds every row, and rolling it back. The fence notes the
   * tenant of each written row. No other database sees the statement.
   */
  async #findOwners(begin: string, bytes: Buffer): Promise<{ answer: Buffer[]; reaches: Reach[] | undefined }> {
    const { members, keyType } = this.#databases
    const reaching = (keys: KeyRange[]): string => `bool_or(${rangesCondition(keyType, 'tenant', keys)}) is true`
    const each = members.map(
      (member) => `json_build_object('owns', ${reaching(ownedBy(member))}, 'lacks', ${reaching(lackedBy(member))})`,
    )
    // This query turns the fence's notes into one `Reach` for each member.
    const question = `select json_build_array(${each.join()}) from (select tenant::${keyType} from ${ALL_NOTES}) notes`
    await this.#catchUp(members[0])
    const wire = await this.#wireOf(members[0])
    const [, answer, reaches] = await Promise.all([
      // These four messages are pipelined. The first makes the fence admit every row, and note its tenant. `aside` runs
      // Meridian's SQL without the tool's role and search path.
      wire.run(`${begin}; ${PASS_FENCE}; ${aside(noteSql('tenants'))}`),
      wire.send(bytes),
      wire.ask<Reach[]>(aside(question)).catch((error: Error) => error),
      wire.run('rollback'),
    ])
    if (errorIn(answer) !== undefined) return { answer, reaches: undefined }
    if (reaches instanceof Error) throw reaches
    return { answer, reaches }
  }

  /** Throws unless running the statement at each of these owners has the same effect as in a single database. */
  #assertSameEffectAt({ node, functions, tables, isSeen }: Classified, owners: Member[]): void {
    const names = owners.map((owner) => owner.node).join(' and ')
    // The target table is a plain field in the parse tree, so any RangeVar node is a further table reference. `functions` are
    // the called functions that may change something.
    const readsMore = all(node, 'RangeVar').length > 0 || functions.length > 0
    const partial = owners.find((owner) => lackedBy(owner).length > 0)
    // Each owner commits on its own. A later one could read an earlier one's changes, and only row counts can be added up.
    if (owners.length > 1 && (readsMore || isSeen || 'InsertStmt' in node))
      throw refusal(
        `a statement that changes rows of ${names} must be a plain UPDATE or DELETE, without subqueries, joins, your functions and RETURNING. ${BY_KEY}`,
      )
    if (partial !== undefined && readsMore)
      throw refusal(
        `${partial.node} lacks tenants, so a statement that runs there cannot read ${tables.join(', ')} or call your functions. ${BY_KEY}`,
      )
  }

  /**
   * Rewrites `DELETE ... WHERE c IN (...)` without the values of tenants that the owner lacks. Throws for any other
   * statement.
   */
  async #narrowDeleteFor(owner: Member, statement: Classified, begin: string): Promise<string> {
    const { members, keyType } = this.#databases
    const wire = await this.#wireOf(members[0])
    const ask = async <T>(sql: string): Promise<T> =>
      (await Promise.all([wire.run(begin), wire.ask<T>(sql), wire.run('rollback')]))[1]
    const listed = listedDelete(statement)
    const column = listed && (await ask<string | null>(listed.tenantColumnSql))
    if (!listed || !column)
      throw refusal(
        `${owner.node} would get a statement that may hold values of a tenant that it must not have. ${BY_KEY}`,
      )
    // The lead finds the listed values whose rows belong to tenants that the owner holds, and only these stay in the list.
    const isHeld = `${rangesCondition(keyType, column, lackedBy(owner))} is not true`
    return listed.limitedTo(await ask<string[]>(listed.valuesSql(isHeld)))
  }

  /** Commits the statement in one owner. Then it sends a mark from there, for which `#catchUp` can wait in other databases. */
  async #runAt(owner: Member, begin: string, bytes: Buffer): Promise<Buffer[]> {
    if (owner !== this.#databases.members[0]) await this.#catchUp(owner)
    const wire = await this.#wireOf(owner)
    // `next_mark` returns the mark's number `n`. The mark need not wait for a synchronous standby.
    const [, answer, commit, mark] = await Promise.all([
      wire.run(begin),
      wire.send(bytes),
      wire.send(queryOf('commit')),
      wire.ask<number>(
        aside(
          `set local synchronous_commit = local; select to_json(n) from meridian.next_mark('{}'); select from meridian.send_mark(null)`,
        ),
      ),
    ])
    this.#marks.set(owner.node, mark)
    return errorIn(answer) === undefined && errorIn(commit) !== undefined ? commit : answer
  }

  /**
   * Waits until a database's incoming streams are current, and have delivered the backfill's writes.
   *
   * @throws MeridianError UNAVAILABLE after `lockWaitMs`, the limit for every wait on a database that is not ready
   */
  async #catchUp({ node, control, state }: Member): Promise<void> {
    const { lockWaitMs, clock } = this.#databases
    const wanted = Object.fromEntries(state.streams.map(({ source }) => [source, this.#marks.get(source) ?? 0]))
    // This query lists the sources whose permanent (`steady`) stream has not brought the wanted mark, or no recent one. A
    // stream's name contains the `term` of its row in `meridian.mark`. The query also has a row if replication skips a tenant
    // (has set it aside) after a row that could not be applied.
    const behind = `select key from jsonb_each_text(${quoteText(JSON.stringify(wanted))}) where not exists (
        select from meridian.stream join meridian.mark on term = split_part(name, '_', 2)
        where document ->> 'kind' = 'steady' and document ->> 'source' = key and n >= value::int8 and wall_ms > meridian.now_ms() - ${AGE_MS_MAX})
      union all select 'a tenant that it has set aside' from meridian.copy where document -> 'refusal' is not null`
    // `waitSql` polls inside the database for a limited time. The last query names a source that is still behind.
    const sql = `${waitSql(`not exists (${behind})`, AGE_MS_MAX)}; select to_json(key) from (${behind}) behind`
    for (const endMs = clock.nowMs() + lockWaitMs; ;) {
      const source = await control.ask<string | null>(sql)
      if (source === null) return
      if (clock.nowMs() > endMs)
        throw new MeridianError(
          'UNAVAILABLE',
          `after ${formatMs(lockWaitMs)}, ${node} still lacks rows of ${source}. See: meridian status`,
        )
    }
  }

  async #wireOf(member: Member): Promise<Wire> {
    const known = this.#wires.get(member)
    if (known !== undefined && known.lost === undefined) return known
    const wire = await this.#databases.connect(member)
    this.#wires.set(member, wire)
    return wire
  }

  /** Runs `work` after all earlier work, because the tool's sessions share the backfill's connections. */
  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work)
    this.#last = result.catch(() => {})
    return result
  }
}
