import { MeridianError } from '@meridian/topology'
import { formatTable, quoteTable } from '../../../db/quoting.ts'
import { isHistory } from '../../../setup/inspect/known-tables.ts'
import { aside } from '../enter.ts'
import type { Before } from '../enter.ts'
import { lockedSql } from '../settle.ts'
import type { Classified } from './classify.ts'
import type { Databases } from './databases.ts'
import { areAllEqual, partsOf } from './equalize.ts'
import type { Named } from './named.ts'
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

const refusal = (message: string): MeridianError => new MeridianError('INVALID_ARGUMENT', message)

/** The tool would take them for all rows, and could send them to a region that must not have them. */
export const unseen = (name: string): MeridianError =>
  refusal(
    `the regions have different rows in ${name}. ${SPLIT}, so the tool would see only the rows of one. ` +
      'Change them with SQL that returns no rows, such as one UPDATE, or tenant by tenant through the proxy',
  )

/** Where the values of a transaction may come from: the tables that it names, as they were before their first change. */
export class Sources {
  readonly #databases: Databases
  readonly #askAll: <T>(sql: string) => Promise<T[]>
  /** By the lead's OID. */
  readonly #noted = new Map<string, { readonly name: string; readonly likeness: Promise<Likeness> }>()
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
      if (!isOld || table.isTemporary || (!statement.fills && isStreamed)) continue
      const likeness = this.#noted.get(table.oid)?.likeness ?? this.#compare(table)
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

  /**
   * @param used what {@link USED} has found, if not every database holds every tenant
   * @returns why one database's rows of a table must not replace those of the others
   */
  async doubts(before: Before, used: readonly Used[]): Promise<(table: Written) => string | undefined> {
    const different = new Map<string, string>()
    for (const [oid, { name, likeness }] of this.#noted) if ((await likeness) === 'different') different.set(oid, name)
    const partial = await this.unequal(used)
    return (table) => {
      if (!this.#noted.has(table.oid) && before.tables[table.oid] !== undefined)
        return `Only a function or a foreign key has written it. Begin the transaction with: LOCK TABLE ${formatTable(table)}`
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
  }

  async #compare(table: NamedTable): Promise<Likeness> {
    const { members } = this.#databases
    // The transaction may have renamed the tenant column.
    const parts = partsOf(this.#databases, table.columns.find((name) => name === table.column) ?? null)
    const digests = parts.map(({ condition }) => digestOf(table.columns, condition))
    // The savepoint takes our lock back, which would count as a read.
    const found = await this.#askAll<string[]>(`savepoint meridian_digest;
      ${aside(`select to_json(array[${digests.join()}]) from ${quoteTable(table)}`)};
      rollback to meridian_digest; release meridian_digest`)
    if (areAllEqual(found)) return 'equal'
    const agree = parts.every(({ holders }, at) =>
      areAllEqual(holders.map((each) => found[members.indexOf(each)]?.[at])),
    )
    return agree ? 'split' : 'different'
  }
}
