import { MeridianError } from '@meridian/topology'
import { formatTable, quoteTable } from '../../../db/quoting.ts'
import { isHistory } from '../../../setup/inspect/known-tables.ts'
import { aside } from '../enter.ts'
import type { Before } from '../enter.ts'
import { lockedSql } from '../settle.ts'
import type { Classified } from './classify.ts'
import type { Databases } from './databases.ts'
import { areAllEqual, partsOf } from './equalize.ts'
import type { Comparing } from './equalize.ts'
import type { Named } from './named.ts'
import { formerSql, hashesSql } from './noted.ts'
import { digestOf } from './written.ts'
import type { Written } from './written.ts'

// Tracks which tables a transaction of `meridian schema run` takes its values from. The transaction runs in every region's
// database, but only one, the lead, answers the migration tool, and its rows replace those that come out differently
// elsewhere.
//
// That is wrong if the inputs differ. Example: only eu-west may hold tenant 7. If the tool read that tenant's rows, or a
// statement copied them into a table that every region has, they would leave eu-west. Such a transaction is refused.
//
// `isWhole` means that every database holds every tenant. A statement `isSeen` if it returns rows to the tool, `fills` if it
// may write rows, and `isBlind` if its writes may escape the notes that Meridian's triggers take of each written row.

type NamedTable = Named['tables'][number]

/**
 * How a table's rows compare between the databases:
 * - `equal`: all databases have the same rows.
 * - `split`: each has the rows of the tenants that it holds, and the holders of a tenant agree.
 * - `different`: a local table, which each region has for itself, or replicas that differ.
 */
type Likeness = 'equal' | 'split' | 'different'

/** A tenant table whose rows a transaction has used, also in a function or a trigger. */
export interface Used {
  readonly oid: string
  readonly name: string
  /** False if the table was only written, or checked for a foreign key. */
  readonly isRead: boolean
}

/** The query for {@link Used}, from `pg_locks`, which also shows indirect use. Run it before Meridian's own SQL locks tables. */
export const USED: string = aside(`select coalesce(json_agg(json_build_object(
    'oid', relation::oid::text, 'name', regexp_replace(relation::text, '^public\\.', ''),
    'isRead', relation in (${lockedSql(`= 'AccessShareLock'`)}))), '[]')
  from meridian.listed_table where tenant_column <> ''
    and relation in (${lockedSql(`in ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')`)})`)

export const SPLIT = 'Not every database holds every tenant'

/** A local table with more rows counts as different, unless the tool reads it. */
const LOCAL_ROWS_MAX = 10_000

const refusal = (message: string): MeridianError => new MeridianError('INVALID_ARGUMENT', message)

/**
 * The error for returning a split table's rows. The tool would take them for all rows, and could send them to a region that
 * must not have them.
 */
export const splitRowsError = (name: string): MeridianError =>
  refusal(
    `the regions have different rows in ${name}. ${SPLIT}, so the tool would see only the rows of one. ` +
      'Give the backfill a migration of its own, and run it with --rows. Or change them with SQL that returns no rows, such as one UPDATE, or tenant by tenant through the proxy',
  )

/**
 * The tables that one transaction names, and whether each was equal in all databases before its first change. Replication
 * keeps replicas equal, so a replicated table is read in full only if the notes may miss a change.
 */
export class Sources {
  readonly #databases: Databases
  readonly #askAll: <T>(sql: string) => Promise<T[]>
  /** The likeness of each table examined so far, by its OID in the lead. */
  readonly #examined = new Map<string, { readonly name: string; readonly likeness: Promise<Likeness> }>()
  /** The OIDs of the tables that were compared in full. */
  readonly #compared = new Set<string>()
  #split: string | undefined

  /** @param askAll runs a query inside the migration's transaction in each database */
  constructor(databases: Databases, askAll: <T>(sql: string) => Promise<T[]>) {
    this.#databases = databases
    this.#askAll = askAll
  }

  /** The first split table that a statement has named. From then on, any other table may contain its rows. */
  get split(): string | undefined {
    return this.#split
  }

  /**
   * Examines the tables of a statement, before the statement runs.
   *
   * @returns whether the statement names a split table
   * @throws MeridianError INVALID_ARGUMENT if the statement would not do what it does in a single database
   */
  async note(statement: Classified, tables: readonly NamedTable[], before: Before): Promise<boolean> {
    const { isWhole, isLeadWhole } = this.#databases
    const { fills, isBlind, retypes } = statement
    // If the statement only calls functions, the caller compares the returned rows instead.
    const isSeen = statement.isSeen && (isWhole || statement.tables.length > 0)
    let split: string | undefined
    for (const table of tables) {
      const [name, existedBefore] = [formatTable(table), before.tables[table.oid] !== undefined]
      if (table.isTemporary && existedBefore && isSeen && !isWhole)
        throw refusal(`the temporary table ${table.name} is of an earlier transaction. Use it in the one that makes it`)
      const isReplicatedEverywhere = table.column !== null && (isWhole || table.column === '')
      // An earlier statement may have copied rows of a split table into this one, which the tool is about to read.
      if (
        isSeen &&
        this.#split !== undefined &&
        !(existedBefore && isReplicatedEverywhere) &&
        (await this.#compare(table)) !== 'equal'
      )
        throw splitRowsError(table.isTemporary ? table.name : name)
      if (!existedBefore || table.isTemporary) continue
      const isRewritten = Object.entries(table.files).some(([oid, file]) => (before.tables[oid]?.[0] ?? file) !== file)
      const needsFullComparison =
        table.column === null || isBlind || (fills && isRewritten) || (retypes && table.hasNotes)
      // Skip a table that replication keeps equal, or whose rows the statement neither writes nor returns.
      if (!needsFullComparison && (isReplicatedEverywhere || !(fills || statement.isSeen))) continue
      let likeness = this.#examined.get(table.oid)?.likeness
      if (needsFullComparison && !this.#compared.has(table.oid)) {
        this.#compared.add(table.oid)
        const rows = table.hasNotes && !isRewritten ? 'former' : 'all'
        likeness = this.#compare(table, table.column === null && !table.isEverywhere && !isSeen ? 'few' : rows)
      }
      likeness ??= this.#probeForSplit(table)
      this.#examined.set(table.oid, { name, likeness })
      likeness.catch(() => {})
      // In this case only the commit needs the result, so the statement does not wait for it.
      if (isWhole && !isSeen) continue
      if ((await likeness) === 'equal') continue
      if (table.column && !isWhole) split ??= name
      if (!isSeen) continue
      const advice = 'The tool would see only the rows of one. Change such a table with SQL that returns no rows'
      throw split === name ? splitRowsError(name) : refusal(`the regions have different rows in ${name}. ${advice}`)
    }
    this.#split ??= split
    // Equal results prove nothing: each of two databases may count half of the rows.
    const target = tables.find(({ name, isEverywhere }) => isEverywhere && statement.targets.includes(name))
    if (split !== undefined && target !== undefined && !isLeadWhole && statement.tables.length > 1)
      throw refusal(
        `${formatTable(target)} is the same in all regions, and its rows would depend on ${split}. ${SPLIT}, so none ` +
          'can compute them. Read each tenant through the proxy, and write the result as constants',
      )
    return split !== undefined
  }

  /** Returns the tables among `used` that are not known to have had the same rows in all databases. */
  async unequal(used: readonly Used[]): Promise<Used[]> {
    const found = await Promise.all(used.map(async ({ oid }) => this.#examined.get(oid)?.likeness))
    return used.filter((_, at) => found[at] !== 'equal')
  }

  /**
   * Returns the tests that decide, at the commit, whether one database's rows of a table may replace the others'.
   *
   * @param used what {@link USED} has found, if not every database holds every tenant
   */
  async doubts(before: Before, used: readonly Used[]): Promise<Pick<Comparing, 'doubtAbout' | 'wasEqual'>> {
    const different = new Map<string, string>()
    for (const [oid, { name, likeness }] of this.#examined)
      if ((await likeness) === 'different') different.set(oid, name)
    const partial = await this.unequal(used)
    const doubtAbout = (table: Written): string | undefined => {
      if (different.has(table.oid)) return 'They differed before. See: meridian postgres verify'
      const [other] = different.values()
      if (other !== undefined && !isHistory(table))
        return `They may come from ${other}, which differs by region. Use that table in a transaction of its own`
      // A tenant's rows go only to those who hold it, but any other row goes everywhere.
      const source = partial.find(({ isRead }) => isRead || !table.column)?.name
      if (source === undefined) return undefined
      return table.column
        ? `${SPLIT}, and they may depend on other tenants' rows in ${source}. Set random values and computed times in a ` +
            'transaction of its own that reads no tenant table, or tenant by tenant through the proxy'
        : `${SPLIT}, and they may come from ${source}, whose rows must stay in their regions. Use that table in a transaction of its own`
    }
    // An empty OID stands for a table that only a database other than the lead has written.
    const wasEqual = ({ oid }: Written): boolean =>
      (oid !== '' && before.tables[oid] === undefined) || this.#compared.has(oid)
    return { doubtAbout, wasEqual }
  }

  /**
   * Finds out whether a table has rows that some database does not hold. This is cheap if an index begins with the tenant
   * column: each test reads at most one row.
   */
  async #probeForSplit(table: NamedTable): Promise<Likeness> {
    if (columnOf(table) === null) return this.#compare(table)
    const { members } = this.#databases
    const partial = partsOf(this.#databases, columnOf(table)).filter(({ holders }) => holders.length < members.length)
    const tests = partial.map(({ condition }) => `exists (select from ${quoteTable(table)} where ${condition})`)
    const found = await this.#askAside<boolean>(`select to_json(${['false', ...tests].join(' or ')})`)
    return found.includes(true) ? 'split' : 'equal'
  }

  /**
   * Runs a query in all databases under a savepoint. The rollback releases its locks, which {@link USED} would count as
   * reads.
   */
  #askAside<T>(sql: string): Promise<T[]> {
    return this.#askAll<T>(
      `savepoint meridian_digest; ${aside(sql)}; rollback to meridian_digest; release meridian_digest`,
    )
  }

  /**
   * Compares a table's digests between the databases.
   *
   * @param rows `all` current rows, the `former` rows from before the transaction, or `few`: up to {@link LOCAL_ROWS_MAX}
   */
  async #compare(table: NamedTable, rows: 'all' | 'former' | 'few' = 'all'): Promise<Likeness> {
    const { members, keyType } = this.#databases
    const parts = partsOf(this.#databases, columnOf(table))
    const digests = parts.map(({ condition }) =>
      rows === 'former' ? hashesSql(condition) : digestOf(table.columns, condition),
    )
    const from = {
      all: quoteTable(table),
      former: formerSql(table, columnOf(table), keyType),
      few: `(select * from ${quoteTable(table)} limit ${LOCAL_ROWS_MAX + 1}) few`,
    }[rows]
    const found = await this.#askAside<string[]>(`select to_json(array[${digests.join()}]) from ${from}`)
    if (rows === 'few' && found.some(([digest = '']) => Number.parseInt(digest) > LOCAL_ROWS_MAX)) return 'different'
    if (areAllEqual(found)) return 'equal'
    const agree = parts.every(({ holders }, at) =>
      areAllEqual(holders.map((each) => found[members.indexOf(each)]?.[at])),
    )
    return agree ? 'split' : 'different'
  }
}

/** The table's tenant column. Null if it has none, or the transaction has renamed it. */
const columnOf = ({ columns, column }: NamedTable): string | null => columns.find((name) => name === column) ?? null
