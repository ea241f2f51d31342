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

type NamedTable = Named['tables'][number]

/**
 * - `equal`: all databases have the same rows.
 * - `split`: each has the rows of the tenants that it holds, and those who hold a tenant agree.
 * - `different`: a local table, or copies that differ.
 */
type Likeness = 'equal' | 'split' | 'different'

/** A tenant table whose rows a transaction has used, also in a function or a trigger. */
export interface Used {
  readonly oid: string
  readonly name: string
  /** Else it was only written, or checked for a foreign key. */
  readonly isRead: boolean
}

/** PostgreSQL's locks tell what names cannot. It must run before our own statements lock tables. */
export const USED: string = aside(`select coalesce(json_agg(json_build_object(
    'oid', relation::oid::text, 'name', regexp_replace(relation::text, '^public\\.', ''),
    'isRead', relation in (${lockedSql(`= 'AccessShareLock'`)}))), '[]')
  from meridian.listed_table where tenant_column <> ''
    and relation in (${lockedSql(`in ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')`)})`)

export const SPLIT = 'Not every database holds every tenant'

/** A local table with more rows counts as different, unless the tool reads it. */
const LOCAL_ROWS_MAX = 10_000

const refusal = (message: string): MeridianError => new MeridianError('INVALID_ARGUMENT', message)

/** The tool would take them for all rows, and could send them to a region that must not have them. */
export const unseen = (name: string): MeridianError =>
  refusal(
    `the regions have different rows in ${name}. ${SPLIT}, so the tool would see only the rows of one. ` +
      'Give the backfill a migration of its own, and run it with --rows. Or change them with SQL that returns no rows, such as one UPDATE, or tenant by tenant through the proxy',
  )

/**
 * Where the values of a transaction may come from: the tables that it names, as they were before their first change.
 * Streams keep copies equal, so a copied table is read in full only if the notes of the fence may miss a change.
 */
export class Sources {
  readonly #databases: Databases
  readonly #askAll: <T>(sql: string) => Promise<T[]>
  /** By the lead's OID. */
  readonly #noted = new Map<string, { readonly name: string; readonly likeness: Promise<Likeness> }>()
  /** Those that were read in full. */
  readonly #compared = new Set<string>()
  #split: string | undefined

  /** @param askAll asks in the transaction of each database */
  constructor(databases: Databases, askAll: <T>(sql: string) => Promise<T[]>) {
    this.#databases = databases
    this.#askAll = askAll
  }

  /** The first split table that a statement has named. Its rows may be in any other table since. */
  get split(): string | undefined {
    return this.#split
  }

  /**
   * Call it before the statement runs.
   *
   * @returns whether it names a split table
   * @throws MeridianError INVALID_ARGUMENT if it would not do what it does in a single database
   */
  async note(statement: Classified, tables: readonly NamedTable[], before: Before): Promise<boolean> {
    const { isWhole, isLeadWhole } = this.#databases
    const { fills, isBlind, retypes } = statement
    // What a function returns is compared instead.
    const isSeen = statement.isSeen && (isWhole || statement.tables.length > 0)
    let split: string | undefined
    for (const table of tables) {
      const [name, isOld] = [formatTable(table), before.tables[table.oid] !== undefined]
      if (table.isTemporary && isOld && isSeen && !isWhole)
        throw refusal(`the temporary table ${table.name} is of an earlier transaction. Use it in the one that makes it`)
      const isStreamed = table.column !== null && (isWhole || table.column === '')
      if (isSeen && this.#split !== undefined && !(isOld && isStreamed) && (await this.#compare(table)) !== 'equal')
        throw unseen(table.isTemporary ? table.name : name)
      if (!isOld || table.isTemporary) continue
      const isRewritten = Object.entries(table.files).some(([oid, file]) => (before.tables[oid]?.[0] ?? file) !== file)
      const isUnnoted = table.column === null || isBlind || (fills && isRewritten) || (retypes && table.hasNotes)
      if (!isUnnoted && (isStreamed || !(fills || statement.isSeen))) continue
      let likeness = this.#noted.get(table.oid)?.likeness
      if (isUnnoted && !this.#compared.has(table.oid)) {
        this.#compared.add(table.oid)
        const rows = table.hasNotes && !isRewritten ? 'former' : 'all'
        likeness = this.#compare(table, table.column === null && !table.isEverywhere && !isSeen ? 'few' : rows)
      }
      likeness ??= this.#lookForSplit(table)
      this.#noted.set(table.oid, { name, likeness })
      likeness.catch(() => {})
      if (isWhole && !isSeen) continue
      if ((await likeness) === 'equal') continue
      if (table.column && !isWhole) split ??= name
      if (!isSeen) continue
      const advice = 'The tool would see only the rows of one. Change such a table with SQL that returns no rows'
      throw split === name ? unseen(name) : refusal(`the regions have different rows in ${name}. ${advice}`)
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

  /** Those of which not all databases are known to have had the same rows. */
  async unequal(used: readonly Used[]): Promise<Used[]> {
    const found = await Promise.all(used.map(async ({ oid }) => this.#noted.get(oid)?.likeness))
    return used.filter((_, at) => found[at] !== 'equal')
  }

  /** @param used what {@link USED} has found, if not every database holds every tenant */
  async doubts(before: Before, used: readonly Used[]): Promise<Pick<Comparing, 'doubtAbout' | 'wasEqual'>> {
    const different = new Map<string, string>()
    for (const [oid, { name, likeness }] of this.#noted) if ((await likeness) === 'different') different.set(oid, name)
    const partial = await this.unequal(used)
    const doubtAbout = (table: Written): string | undefined => {
      if (different.has(table.oid)) return 'They differed before. See: meridian postgres verify'
      if (isHistory(table)) return undefined
      const [other] = different.values()
      if (other !== undefined)
        return `They may come from ${other}, which differs by region. Use that table in a transaction of its own`
      // A tenant's rows go only to those who hold it, but any other row goes everywhere.
      const source = partial.find(({ isRead }) => isRead || !table.column)?.name
      if (source === undefined) return undefined
      return table.column
        ? `${SPLIT}, and they may depend on other tenants' rows in ${source}. Set times and random values in a ` +
            'transaction of its own that reads no tenant table, or tenant by tenant through the proxy'
        : `${SPLIT}, and they may come from ${source}, whose rows must stay in their regions. Use that table in a transaction of its own`
    }
    const wasEqual = ({ oid }: Written): boolean =>
      (oid !== '' && before.tables[oid] === undefined) || this.#compared.has(oid)
    return { doubtAbout, wasEqual }
  }

  /** It reads no more than one row of each database, if an index begins with the tenant. */
  async #lookForSplit(table: NamedTable): Promise<Likeness> {
    if (columnOf(table) === null) return this.#compare(table)
    const { members } = this.#databases
    const partial = partsOf(this.#databases, columnOf(table)).filter(({ holders }) => holders.length < members.length)
    const tests = partial.map(({ condition }) => `exists (select from ${quoteTable(table)} where ${condition})`)
    const found = await this.#askAside<boolean>(`select to_json(${['false', ...tests].join(' or ')})`)
    return found.includes(true) ? 'split' : 'equal'
  }

  /** The savepoint takes our lock back, which would count as a read. */
  #askAside<T>(sql: string): Promise<T[]> {
    return this.#askAll<T>(
      `savepoint meridian_digest; ${aside(sql)}; rollback to meridian_digest; release meridian_digest`,
    )
  }

  /** @param rows `former` are those from before the transaction */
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

/** Null also if the transaction has renamed the tenant column. */
const columnOf = ({ columns, column }: NamedTable): string | null => columns.find((name) => name === column) ?? null
