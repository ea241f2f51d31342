// Finds the tenants of a statement whose own values name none, by running small queries, called probes, before it. The proxy
// creates a `Probing` for such an execution if its database lacks a current copy of all tenants. The statement can still run if
// one database owns all the tenants that are found. A tenant's owner is the one database that may write it.
//
// For `select * from projects p join checks c on c.project_id = p.id where p.owner_id = 7`, one probe finds the projects of user
// 7, and so the tenants. For `delete from members where user_id = 7`, each owner is asked which of its tenants have such a row.
//
// This is a semi-join reduction. A probe reads one table, under conditions that each row must meet to affect the statement, and
// its result narrows the tables that are joined to it. Global tables, which every database has, are read only where the statement
// will run, so neither the lag of their other copies nor the transaction's own writes can hide a row.
//
// A join to a unique key needs no other owner if this database owns a row for each of the values. So `select * from logs l left
// join orders o on o.id = l.order_id where l.id = 7` is settled locally, without assuming that a log has the tenant of its order.
//
// "Here" and "local" mean the database that is to run the statement. A use is one mention of a table in the statement, and its
// filter is the tree of those conditions. Pins are the statement's values that name tenants, and a look-up is a query for the
// tenant of a row with a given key. `Values` is a list of a column's possible values, or undefined if they are not known.

import type { KeyRange } from '@meridian/topology'
import { homeTenant, rangesCondition } from '../db/keys.ts'
import type { AnalyzedText } from './analyzer.ts'
import type { Pin } from './pins.ts'
import type { Comparison } from './predicates.ts'
import type { Filter, Join, PlannedColumn, PlannedUse } from './probe-plan.ts'
import { conditionOf, GLOBAL_ROWS, mayBeGlobal, tenantsOfKeysSql, timeSql, valuesIn, valuesSql } from './probe-sql.ts'
import type { Known, Values } from './probe-sql.ts'
import { comparedValues, namedBy } from './values.ts'
import type { Bound, Named } from './values.ts'

/** The limits for the round trips of one statement, for those of them that go to other regions, and for its look-ups. */
const [ROUNDS_MAX, REMOTE_ROUNDS_MAX, LOOK_UPS_MAX] = [24, 3, 1_000]
/** Once the search has handled this many characters of values, it takes further ones as unknown, so as not to block the proxy. */
const CHARS_MAX = 1024 * 1024

/** The single value that each query has returned. It is undefined if the query has failed or returned no row. */
export type Results = readonly (string | undefined)[]

/** The databases in which probes run. */
export interface ProbedDatabases {
  /** Runs queries in the database that is to run the statement. */
  readonly askHere: (queries: readonly string[]) => Promise<Results>
  /** Runs queries at each other owner, for the ranges that it owns. Undefined if no other region may be asked. */
  readonly askOthers: ((queriesFor: (ranges: readonly KeyRange[]) => string[]) => Promise<Results[]>) | undefined
  /** Whether the database that is to run the statement owns all these tenants. */
  readonly areHere: (tenants: readonly string[]) => boolean
  /** Whether these tenants have one owner, and the statement may still go there. For no tenants: whether it may move at all. */
  readonly canGoTo: (tenants: readonly string[]) => boolean
}

/** One probe, for the values of a column in the rows that meet a condition. */
interface Query {
  readonly target: PlannedColumn
  readonly use: PlannedUse
  readonly condition: string
  /** Only this database need be asked, because every database has the whole table, or this one owns all the use's tenants. */
  readonly isLocal: boolean
  /** The condition is one join to a unique column, with `count` values. The result counts if all these rows are owned here. */
  readonly keys?: { readonly join: Join; readonly count: number }
}

const idOf = ({ use, column }: PlannedColumn): string => `${use} ${column}`

const sqlOf = ({ use, target, condition, keys }: Query): string =>
  keys ? tenantsOfKeysSql(use, keys.join.column, condition, keys.count) : valuesSql(use, target.column, condition)

/** Returns the single conditions of a filter, without the ANDs and ORs that combine them. */
const leavesOf = (filter: Filter): Filter[] => ('parts' in filter ? filter.parts.flatMap(leavesOf) : [filter])

/**
 * The search for the tenants of one execution of a statement. The code that writes a probe's SQL asks it for the values that
 * are known so far, through the three methods of `Known`: `comparedIn`, `joinedBy` and `mayBeNull`.
 */
export class Probing implements Known {
  /**
   * A probe has read a column other than a tenant column, so a commit in this database can make the result incomplete. Unless
   * the statement shares the probes' snapshot, the caller may then have to confirm the result with `isUnchanged`.
   */
  hasFollowedJoins = false
  /** The result may lack tenants. It only chooses the database in which the statement is probed again. */
  isOnlyRoute = false
  readonly #analyzed: AnalyzedText
  readonly #parameters: readonly Bound[]
  readonly #databases: ProbedDatabases
  readonly #uses: readonly PlannedUse[]
  /** The tenant column of each use of a tenant table. */
  readonly #tenantColumns: readonly PlannedColumn[]
  /** The same without the branches of ORs, whose tenants count only through the uses that they narrow. */
  readonly #reached: readonly PlannedColumn[]
  /** All values that a column can have in the rows that affect the statement. */
  readonly #values = new Map<string, Values>()
  /** For a join to a unique column: the tenants of all rows that it can find, if this database owns them. */
  readonly #tenantsOfKeys = new Map<Filter, Values>()
  /** The probes that have run, by their column and SQL. */
  readonly #asked = new Set<string>()
  /** The values that each probe has found, by its SQL for this database. `isUnchanged` runs these queries again. */
  readonly #localResults = new Map<string, Values>()

  /** The value of each comparison with `now()`. */
  #times: ReadonlyMap<Comparison, Values> | undefined
  #charsLeft = CHARS_MAX
  /** What a probe may carry to other regions. */
  readonly #shareable: Known = {
    comparedIn: (comparison) => this.comparedIn(comparison),
    joinedBy: (join) => (join.isContent === true ? undefined : this.joinedBy(join)),
    mayBeNull: (parameter) => this.mayBeNull(parameter),
  }

  constructor(analyzed: AnalyzedText, parameters: readonly Bound[], databases: ProbedDatabases) {
    this.#analyzed = analyzed
    this.#parameters = parameters
    this.#databases = {
      ...databases,
      areHere: (tenants) => databases.areHere(this.#routed(tenants)),
      canGoTo: (tenants) => databases.canGoTo(this.#routed(tenants)),
    }
    this.#uses = analyzed.analysis.probePlan?.uses ?? []
    this.#tenantColumns = this.#uses.flatMap(({ tenant }, use) => (tenant ? { use, column: tenant.column } : []))
    this.#reached = this.#tenantColumns.filter(({ use }) => this.#uses[use]?.isBranch !== true)
  }

  /**
   * Returns all tenants whose rows can affect the statement, or undefined if they cannot be listed. Call it once.
   *
   * The search starts from the tenants that the statement names. Each round passes what is known along the joins, and then runs
   * the probes whose conditions have become narrower: the local ones if there are any, or else those that need the other owners.
   * It ends when one database owns all tenants found, no new probe is left, or a limit is reached.
   */
  async findTenants(): Promise<Values> {
    const { areHere, canGoTo, askOthers } = this.#databases
    if (this.#uses.length === 0) return undefined
    const ofParents = await this.#findDistantKeys()
    this.isOnlyRoute = ofParents !== undefined
    if (this.isOnlyRoute) return ofParents
    await this.#readPins()
    this.#times ??= await this.#readTimes()
    for (let [rounds, remoteRounds] = [0, 0]; ; rounds++) {
      this.#propagate()
      const tenants = unionOf(this.#reached.map((column) => this.#valuesOf(column)))
      if ((tenants && (areHere(tenants) || canGoTo(tenants))) || rounds === ROUNDS_MAX)
        return tenants && this.#routed(tenants)
      const queries = this.#nextQueries()
      const local = queries.filter(({ isLocal }) => isLocal)
      if (local.length > 0) await this.#run(local, undefined)
      else if (queries.length > 0 && askOthers && remoteRounds++ < REMOTE_ROUNDS_MAX)
        await this.#run(queries, askOthers)
      else return tenants && this.#routed(tenants)
    }
  }

  /** Returns the tenants whose owner the statement needs. Every owner can read global rows, but only the home can write or lock them. */
  #routed(tenants: readonly string[]): readonly string[] {
    if (!tenants.includes(GLOBAL_ROWS)) return tenants
    const others = tenants.filter((tenant) => tenant !== GLOBAL_ROWS)
    if (this.#analyzed.analysis.probePlan?.readsGlobalRows === true) return others
    return [...new Set([...others, homeTenant(this.#uses.find(({ tenant }) => tenant)?.tenant?.type ?? 'text')])]
  }

  /** Repeats the probes of the statement's own database, and returns whether they find no new value. */
  async isUnchanged(askHere: ProbedDatabases['askHere']): Promise<boolean> {
    const results = await askHere([...this.#localResults.keys()])
    return this.#localResults.values().every((before, at) => {
      const now = valuesIn([results[at]])
      return now !== undefined && new Set(now).isSubsetOf(new Set(before))
    })
  }

  /** Returns a new search for the same execution, which may use other sessions. */
  again(databases: ProbedDatabases): Probing {
    const next = new Probing(this.#analyzed, this.#parameters, databases)
    next.#times = this.#times
    return next
  }

  /** The values with which a column is compared. `fromNow` marks a comparison with `now()` plus or minus an interval. */
  comparedIn(comparison: Comparison): Values {
    return comparison.fromNow === undefined ? this.#givenIn(comparison) : this.#times?.get(comparison)
  }

  /** The values of the comparison's own literals and parameters. */
  #givenIn(comparison: Comparison): Values {
    return this.#withinLimit(() => comparedValues(comparison, this.#analyzed.literals, this.#parameters))
  }

  /** The values that a join can take from the column `source` of another use. */
  joinedBy(join: Join): Values {
    const values = this.#withinLimit(() => this.#valuesOf(join.source))
    return join.needsTenants === true && values !== undefined && mayBeGlobal(join, values) ? undefined : values
  }

  #withinLimit(read: () => Values): Values {
    const values = this.#charsLeft > 0 ? read() : undefined
    for (const value of values ?? []) this.#charsLeft -= value.length + 1
    return values
  }

  #valuesOf(column: PlannedColumn): Values {
    return this.#values.get(idOf(column))
  }

  mayBeNull(parameter: number): boolean {
    const value = this.#parameters[parameter - 1]?.value
    // A composite value whose fields are all NULL passes IS NULL too. As text it is in parentheses, and in binary it ends in -1.
    return !value || value.includes('(') || (value.length > 8 && value.readInt32BE(value.length - 4) === -1)
  }

  /**
   * For a write or a lock: returns the tenants of the keys that it names, if another database owns them all. `delete from pings
   * where check_id = 7` must go to the owner of check 7 even if that has no pings, because the transaction cannot move to another
   * database after a write.
   */
  async #findDistantKeys(): Promise<Values> {
    const [{ writes, locks }, { askOthers, areHere, canGoTo }] = [this.#analyzed.analysis, this.#databases]
    if (!askOthers || !(writes.has('tenant') || locks.has('tenant')) || !canGoTo([])) return undefined
    const named = namedBy(this.#analyzed, this.#parameters)
    if (named === undefined || named.lookUps.length > LOOK_UPS_MAX) return undefined
    const found = [...(await askOthers(() => named.lookUps)).flat(), ...(await this.#databases.askHere(named.lookUps))]
    const tenants = [...named.tenants, ...found.filter((tenant) => tenant !== undefined)]
    return !areHere(tenants) && canGoTo(tenants) ? tenants : undefined
  }

  /** Has the database evaluate each expression such as `now() - $1`, so that all probes compare with the same time. */
  async #readTimes(): Promise<Map<Comparison, Values>> {
    const queries = new Map<Comparison, string>()
    for (const each of this.#uses.flatMap(({ filter }) => leavesOf(filter))) {
      if (each.kind !== 'comparison' || each.fromNow === undefined) continue
      const intervals = this.#givenIn(each)
      if (intervals !== undefined) queries.set(each, timeSql(each, intervals))
    }
    const results = queries.size === 0 ? [] : await this.#databases.askHere([...queries.values()])
    return new Map(queries.keys().map((comparison, at) => [comparison, valuesIn([results[at]])]))
  }

  /** Notes the tenants that the statement names itself, or by the keys of rows that this database has. */
  async #readPins(): Promise<void> {
    const { analysis, literals } = this.#analyzed
    // `namedBy` reads pins only from an analysis that does not reach all tenants. So each use's pins are passed as a `keyed`
    // one.
    const nameBy = (pins: readonly Pin[]): Named | [] =>
      namedBy({ analysis: { ...analysis, reach: 'keyed', pins }, literals }, this.#parameters) ?? []
    const named = this.#uses.map(({ pins, tentativePins }) =>
      [...(pins ? [pins] : []), ...tentativePins.map((pin) => [pin])].flatMap(nameBy),
    )
    const lookUps = [...new Set(named.flat().flatMap((each) => each.lookUps))].slice(0, LOOK_UPS_MAX)
    const results = lookUps.length === 0 ? [] : await this.#databases.askHere(lookUps)
    const found = new Map(lookUps.map((sql, at) => [sql, results[at]]))
    for (const column of this.#tenantColumns)
      for (const own of named[column.use] ?? []) {
        const ofKeys = own.lookUps.map((sql) => found.get(sql))
        if (own.openIf?.entries().some(([sql, global]) => found.get(sql) === global)) continue
        // A copy may be stale, so only a row that this database owns proves its tenant.
        if (ofKeys.every((tenant) => tenant !== undefined) && this.#databases.areHere(ofKeys))
          this.#values.set(idOf(column), this.#better(this.#valuesOf(column), unionOf([own.tenants, ofKeys])))
      }
  }

  /** Whether this database has all rows of a use: every database has the whole table, or this one owns the use's tenants. */
  #isLocal(use: number): boolean {
    const column = this.#uses[use]?.tenant?.column
    if (column === undefined) return true
    const tenants = this.#valuesOf({ use, column })
    return tenants !== undefined && this.#databases.areHere(tenants)
  }

  /** Chooses between two lists that each include all tenants of a use: the first that is owned here, or else the shorter. */
  #better(a: Values, b: Values): Values {
    if (a === undefined || b === undefined || a === b) return a ?? b
    return [a, b].find(this.#databases.areHere) ?? (b.length < a.length ? b : a)
  }

  /** Passes known tenants along the joins on tenant columns, which needs no query. */
  #propagate(): void {
    for (let hasChanged = true; hasChanged;) {
      hasChanged = false
      for (const column of this.#tenantColumns) {
        const [use, before] = [this.#uses[column.use], this.#valuesOf(column)]
        const tenants = this.#better(before, use && this.#tenantsBy(use.filter, use))
        this.#values.set(idOf(column), tenants)
        hasChanged ||= tenants !== before
      }
    }
  }

  /** The tenants to which a filter limits its use without a query. An OR needs a list for each branch, and an AND for any one. */
  #tenantsBy(filter: Filter, use: PlannedUse): Values {
    if ('parts' in filter) {
      const lists = filter.parts.map((part) => this.#tenantsBy(part, use))
      return filter.kind === 'or' ? unionOf(lists) : lists.reduce((a, b) => this.#better(a, b), undefined)
    }
    // `$1 is null` is false for every row if the parameter has a value, so that branch adds no tenant.
    if (filter.kind === 'null-parameter') return this.mayBeNull(filter.parameter) ? undefined : []
    const tenant = filter.column === use.tenant?.column ? use.tenant : undefined
    if (filter.kind === 'is') return tenant && filter.value === 'null' ? [GLOBAL_ROWS] : undefined
    const values = filter.kind === 'join' ? this.joinedBy(filter) : this.comparedIn(filter)
    // `ofColumn` and `ofValue` are calls of `upper` or `lower` on either side, with which the value is not the tenant itself.
    const isEquality = filter.kind === 'join' || (filter.operator === '=' && !filter.ofColumn && !filter.ofValue)
    // A condition on any column that has no possible value matches no row, and so no tenant.
    return values?.length === 0 || (tenant && isEquality) ? values : this.#tenantsOfKeys.get(filter)
  }

  /** Returns the probes that may narrow a use whose tenants are not known to be here, and that have not run yet. */
  #nextQueries(): Query[] {
    const wanted = new Map(this.#reached.map((column) => [idOf(column), column]))
    const queries: Query[] = []
    // `wanted` grows during the loop: a column's probe needs the values of the columns that its table is joined to.
    for (const target of wanted.values()) {
      const use = this.#uses[target.use]
      // No query can find the rows that the statement has yet to insert.
      if (use === undefined || use.isInserted) continue
      const { tenant, filter } = use
      const source = tenant && { use: target.use, column: tenant.column }
      const isLocal = this.#isLocal(target.use)
      // The use's tenants are known to be here, so only its other columns are worth a probe.
      if (isLocal && target.column === tenant?.column) continue
      for (const each of leavesOf(filter)) {
        if (each.kind !== 'join') continue
        // Content is read only in this database, and only for a probe that stays here too.
        const mayRead = each.isContent !== true || (this.#isLocal(each.source.use) && (isLocal || each.isKey === true))
        if (mayRead) wanted.set(idOf(each.source), each.source)
      }
      if (!isLocal && target.column === tenant?.column) queries.push(...this.#keyQueries(target, use))
      // A local probe of a tenant table is limited to the tenants that are known for its use.
      const ownTenants: Filter[] = tenant && source && isLocal ? [{ kind: 'join', ...tenant, source }] : []
      const condition = String(
        conditionOf({ kind: 'and', parts: [filter, ...ownTenants] }, use, isLocal ? this : this.#shareable),
      )
      // A condition of `true` narrows nothing.
      if (condition !== 'true') queries.push({ target, use, condition, isLocal })
    }
    return queries.filter((query) => !this.#asked.has(`${idOf(query.target)} ${sqlOf(query)}`))
  }

  /** Returns the local probes for the tenants of the rows that a use joins by a unique key. */
  #keyQueries(target: PlannedColumn, use: PlannedUse): Query[] {
    return leavesOf(use.filter).flatMap((each) => {
      const count = each.kind === 'join' && each.isKey === true ? this.#valuesOf(each.source)?.length : undefined
      const condition = count === undefined ? true : conditionOf(each, use, this)
      if (each.kind !== 'join' || count === undefined || typeof condition !== 'string') return []
      return { target, use, condition, isLocal: true, keys: { join: each, count } }
    })
  }

  /**
   * Whether a commit in this database can lead the statement to other owners by adding a value to a column. A new tenant in a
   * tenant column is owned here, so it can do that only through a join with another column, or by being the global rows.
   */
  #leadsFurther(target: PlannedColumn): boolean {
    const isFollowed = ({ tenant, filter }: PlannedUse): boolean =>
      tenant !== undefined &&
      leavesOf(filter).some(
        (each) =>
          each.kind === 'join' &&
          idOf(each.source) === idOf(target) &&
          (each.column !== tenant.column || each.needsTenants === true),
      )
    return target.column !== this.#uses[target.use]?.tenant?.column || this.#uses.some(isFollowed)
  }

  /** Runs probes here and, if `askOthers` is given, at each other owner for its own ranges. Records the union of the results. */
  async #run(queries: readonly Query[], askOthers: ProbedDatabases['askOthers']): Promise<void> {
    const remote = await askOthers?.((ranges) =>
      queries.map((query) => {
        const { type = 'text', column = '' } = query.use.tenant ?? {}
        return sqlOf({ ...query, condition: `${query.condition} and ${rangesCondition(type, column, ranges)}` })
      }),
    )
    // This database's copies of other tenants count too: the statement would see a row that its owner has deleted.
    const local = await this.#databases.askHere(queries.map(sqlOf))
    for (const [at, query] of queries.entries()) {
      const { target, keys } = query
      this.#asked.add(`${idOf(target)} ${sqlOf(query)}`)
      const values = valuesIn([local, ...(remote ?? [])].map((results) => results[at]))
      // A copy may be stale, so only rows that this database owns prove where the keys are.
      if (values === undefined || (keys !== undefined && !this.#databases.areHere(values))) continue
      if (keys === undefined) this.#values.set(idOf(target), values)
      else this.#tenantsOfKeys.set(keys.join, values)
      this.#localResults.set(sqlOf(query), values)
      this.hasFollowedJoins ||= this.#leadsFurther(target)
    }
  }
}

const unionOf = (lists: readonly Values[]): Values =>
  lists.every((list) => list !== undefined) ? [...new Set(lists.flat())] : undefined
