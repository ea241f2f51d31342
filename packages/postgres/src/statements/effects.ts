import type { Node } from 'libpg-query'
import { classOfFunction, RUNS_QUERY, SYSTEM_COLUMNS } from './allow-list.ts'
import type { FunctionClass } from './allow-list.ts'
import type { Access, Hook } from './catalog-sql.ts'
import { isBuiltIn, meanings } from './catalog.ts'
import type { Catalog, Routine, Table, TableKind } from './catalog.ts'
import { executesRoleCommand } from './dynamic-sql.ts'
import { placeOf } from './place.ts'
import type { Placed } from './place.ts'
import { nameOf, parseQuery, TOKEN } from './routine-body.ts'
import { shapeOf } from './shape.ts'
import type { Shaped } from './shape.ts'
import { spend } from './work-limit.ts'

// Collects what a statement reads, writes and locks, so that the proxy does not run it in the wrong region. For
// example, `select f()` looks like a read that a replica (copy) could serve, but `f` may lock a row, which protects
// nothing there. `Walk` calls these methods as it visits the parse tree. Code that is not parsed is scanned for names
// instead.
//
// A tenant's rows are written only by their owner region, which triggers (the fence) enforce. Global tables are written
// in one region, the home, and local tables are not replicated. A hook is code that runs unnamed, such as a trigger or
// policy.

/**
 * What each database has for itself, and one PostgreSQL shares between all sessions: advisory locks, the locks of global rows,
 * LISTEN and NOTIFY, sequences, local tables, large objects, prepared transactions, the definitions and privileges of objects,
 * and what the agents do not copy of roles.
 */
export const PER_DATABASE_USES = [
  'locks',
  'row-locks',
  'notify',
  'ids',
  'tables',
  'large-objects',
  'two-phase',
  'schema',
  'roles',
] as const
export type PerDatabase = (typeof PER_DATABASE_USES)[number]

/** A use that does not count if the query `unless` gives a row in the statement's session. */
export interface PossibleUse {
  readonly use: PerDatabase
  readonly unless: string
}

/**
 * Why a piece of code runs.
 *
 * - `called`: the statement names it, or reads through it.
 * - `fenced`: a write of a tenant's row fires it. The fence lets that write commit only at the owner of the row.
 * - `fired`: any other write fires it.
 */
export type Origin = 'called' | 'fenced' | 'fired'

/** Analyzes a hook of a table more exactly than by its words. Returns false if it cannot. */
export type HookWalker = (hook: Hook, cause: string, table: Table) => boolean

/** Analyzes a routine that is called. */
type RoutineWalker = (routine: Routine, cause: string) => void

/** Stored code. PostgreSQL lets a function that is not volatile neither write nor lock. */
interface Code {
  readonly source: string | null
  readonly isVolatile?: boolean
}

const REGIONAL: Partial<Record<FunctionClass, string>> = {
  'advisory-lock': 'uses an advisory lock',
  'advisory-unlock': 'uses an advisory lock',
  notify: 'uses NOTIFY',
  'large-object': 'uses a large object',
}
/** Giving up a lock is harmless, and pools do it whenever they reset a session. */
const PER_DATABASE: Partial<Record<FunctionClass, PerDatabase>> = {
  'advisory-lock': 'locks',
  notify: 'notify',
  nextval: 'ids',
  'large-object': 'large-objects',
}

/** Matches one of these words as a command of a function or rule, and not as the name of a column. */
const command = (words: string): RegExp =>
  new RegExp(`(?:^| ;| begin| then| else| loop| (?:do|instead)(?: [(])?) (?:${words}) (?![:=])`)
const [NOTIFIES, LOCKS_TABLE, SETS] = [command('notify|listen'), command('lock|refresh'), command('set|reset')]
const [OPENS, FETCHES] = [command('open'), command('fetch|move')]
/** The commands, other than SET, by which stored code can leave something behind in its session. */
const DEFINES = command('create|alter|drop|prepare|deallocate|discard|listen|load|explain')
const CHANGES_OBJECT = command('create|alter|drop|grant|revoke|reassign|comment')
/** The classes of built-in functions that leave nothing behind in a session, except for `set_config`. */
const KEEP_SESSION: ReadonlySet<FunctionClass | undefined> = new Set([
  'anywhere',
  'server',
  'transaction',
  'notify',
  'nextval',
] as const)
/** The functions of pg_trgm and isn that change a setting. */
const EXTENSION_SETTERS = /^(?:set_limit|isn_weak)$/
const DECLARES = / cursor (?:with hold |without hold )?for /
/** Matches a custom setting, or one that changes the role. */
const NAMES_IDENTITY = /^(?:role|session_authorization)$|\./
const LOCKS_ROWS = / for (?:no key |key )?(?:update|share) /
/** Matches what follows a table's name in `orders%ROWTYPE` and `orders.id%TYPE`, which read no row. */
const COPIES_TYPE = /^(?:% rowtype(?: |$)|\. \S+ % type$)/
const WRITES = / (?:insert|delete|merge|truncate|copy|(?<! for | key )update) /

const keywordsOf = (tokens: readonly string[]): string =>
  ` ${tokens.map((token) => (token.startsWith('"') ? '"' : token)).join(' ')} `.toLowerCase()

/** What a statement does, with all that it sets off: views, functions, triggers, policies and cascades. */
export class Effects {
  readonly touches = new Set<TableKind>()
  readonly writes = new Set<TableKind>()
  readonly locks = new Set<TableKind>()
  /** Why a copy cannot answer for the tables of a kind, although they are only read. Each reason continues "This statement". */
  readonly ownerOnly = new Map<TableKind, string>()
  readonly perDatabase = new Set<PerDatabase>()
  readonly possibleUses: PossibleUse[] = []
  /** The kinds of tables in which the statement searches for rows to update or delete. */
  readonly searches = new Set<TableKind>()
  /** The names of the local tables that the statement uses, in lower case and without schema. */
  readonly localNames = new Set<string>()
  /** What ties the statement to the session's own database, such as `uses NOTIFY`. */
  regional: string | undefined
  /** Why the statement may reach tenant rows that its text does not show. */
  doubt: string | undefined
  /** What the statement does that is not known to behave on a copy as at the owner (see `allow-list.ts`). */
  unproven: string | undefined
  /** The statement's call of a function that identifies a transaction or snapshot, such as `txid_current()`. */
  transactionCall: string | undefined
  /** Code that was analyzed only by its words may need the owner of tenant rows. */
  hasHiddenTarget = false
  /** The number of commands that change what all databases have alike. */
  schemaChanges = 0
  /** A relation that such a command names without a schema, so that it may mean a temporary one. */
  shadowableName: string | undefined
  hasUnknownName = false
  callsOwns = false
  changesRoles = false
  commitsPrepared = false
  changesSettings = false
  /** The statement may leave a setting, a prepared statement, a temporary table or the like behind after its transaction. */
  changesSession = false
  /** The settings that have another value inside some function of the statement, because of its SET clause. */
  readonly overriddenSettings = new Set<string>()
  opensCursor: 'plain' | 'held' | undefined
  readsCursor = false
  #origin: Origin = 'called'
  readonly #catalog: Catalog
  readonly #visits = new Map<object, Set<string>>()

  /** The materialized views whose queries are being analyzed. A query may contain its view's name, as that of a column. */
  readonly #outerViews: readonly Table[]

  constructor(catalog: Catalog, outerViews: readonly Table[] = []) {
    this.#outerViews = outerViews
    this.#catalog = catalog
  }

  /** Why the code that is being analyzed runs. */
  get origin(): Origin {
    return this.#origin
  }

  /** Notes a use of a relation. Returns undefined for a view, a catalog, and a name without one meaning. */
  table(schema: string | undefined, name: string, isWritten: boolean, isLocked: boolean): Table | undefined {
    const tables = meanings(this.#catalog.tables.get(name), schema, ({ stored }) => stored)
    const [table, other] = tables
    this.changesSettings ||= isWritten && name === 'pg_settings'
    this.changesSession ||= isWritten && name === 'pg_settings'
    if (table === undefined) this.#expectBuiltIn(schema, name)
    else if (other !== undefined) {
      // The session's search path decides, so the statement has the effects of each replicated table of this name.
      this.doubt ??= `names ${name}, which several schemas have`
      for (const each of tables)
        if (each.kind !== 'local' || each.stored.view !== null) this.#mayUse(each, isWritten, isLocked, this.doubt)
        else this.localNames.add(name.toLowerCase())
    } else {
      this.#touch(table, isWritten, isLocked, `uses the view ${table.label}`)
      if (table.stored.view === null) return table
    }
    return undefined
  }

  /** @param isSure false for `row.name`, which is a call only if there is no such column */
  call(schema: string | undefined, name: string, isSure = true, walk?: RoutineWalker): void {
    if (isSure && meanings(this.#catalog.routines.get(name), schema, (each) => each).length === 0)
      this.#expectBuiltIn(schema, name)
    if (schema?.startsWith('pg_temp') === true) this.runsUnknownCode(`calls the temporary function ${name}()`)
    this.callsOwns ||=
      isSure &&
      name === 'owns' &&
      this.#origin === 'called' &&
      (schema ?? 'meridian') === 'meridian' &&
      (schema !== undefined || !this.#catalog.routines.has(name))
    this.#call(schema, name, `calls ${name}()`, walk)
  }

  /** @param columns those that an update sets, if they are known */
  access(table: Table, access: Access, columns?: readonly string[], cause?: string, walk?: HookWalker): void {
    if (!this.#isFirstVisit(table, access, columns)) return
    const origin = this.#origin
    if ((access === 'update' || access === 'delete') && origin !== 'fenced') this.searches.add(table.kind)
    for (const hook of table.hooks) {
      if (!hook.on.includes(access)) continue
      const why = cause ?? `runs ${hook.name} of ${table.label}`
      // A rule may replace the write, so that no row reaches the fence.
      if (access !== 'read' && hook.isRule !== true)
        this.#origin = table.kind === 'tenant' || origin === 'fenced' ? 'fenced' : 'fired'
      if (hook.isRule === true || walk?.(hook, why, table) !== true) this.follow(hook, why)
      this.#origin = origin
    }
    for (const { table: child, key } of table.cascades) {
      const changesKey = access === 'update' && (columns?.some((name) => key.targetColumns.includes(name)) ?? true)
      const action = access === 'delete' ? key.onDelete : changesKey ? key.onUpdate : null
      if (action === null) continue
      // Each owner repeats the cascade of a global row for its own tenants, so it needs no analysis. But the home runs its
      // part, with any triggers, in the client's session.
      if (table.kind === 'global' && child.kind === 'tenant') this.changesSession = true
      else this.access(child, action, key.columns, cause, walk)
    }
  }

  /**
   * Analyzes code by its words, so one rule serves SQL and PL/pgSQL: a word that could name a table or a function does.
   *
   * @param cause what the statement does to run it
   */
  follow(code: Code, cause: string, isWritten = false, isLocked = false): void {
    if (code.source === '' || !this.#isFirstVisit(code, isWritten, isLocked)) return
    const shaped = code.source === null ? undefined : shapeOf(code.source)
    const tokens: string[] = shaped?.shape.match(TOKEN) ?? []
    spend(tokens.length)
    const isDynamic = shaped === undefined || / (?:execute|do '|do language) /.test(keywordsOf(tokens))
    this.changesSession ||= isDynamic
    if (isDynamic && code.isVolatile !== false) this.runsUnknownCode(cause)
    else if (isDynamic) this.doubt ??= `${cause}, which may use any table`
    if (isDynamic && code.isVolatile !== false && executesRoleCommand(code.source ?? '')) this.changeRole()
    this.operators(tokens.join(''))
    for (let start = 0, end = 0; start < tokens.length; start = end) {
      end = tokens.indexOf(';', start) + 1 || tokens.length
      this.#followStatement(tokens.slice(start, end), cause, isWritten, isLocked)
    }
    // The strings of dynamic SQL show most of its locks and notifications.
    const hasSqlInStrings = isDynamic || RUNS_QUERY.test(shaped.shape)
    for (const literal of hasSqlInStrings ? (shaped?.literals ?? []) : []) {
      const words: string[] = literal?.match(TOKEN) ?? []
      const text = keywordsOf(words)
      this.changesSettings ||= SETS.test(text) || text.includes(' set_config ')
      for (const name of words.map(nameOf))
        if (this.#catalog.tables.get(name)?.some(({ kind }) => kind === 'local'))
          this.localNames.add(name.toLowerCase())
      if (/^ (?:notify|listen|lock table|refresh) | pg_\w+ \(/.test(text) || LOCKS_ROWS.test(text))
        this.#followStatement(words, cause, false, false)
    }
  }

  /** Analyzes each string of a query as SQL, which a function such as `query_to_xml` may run. */
  followStrings(shaped: Shaped, cause: string): void {
    if (!this.#isFirstVisit(shaped)) return
    for (const source of shaped.literals) this.follow({ source: source ?? null, isVolatile: false }, cause)
  }

  /** Follows the application's operators, casts and domains whose names are in a text without literals. */
  operators(text: string): void {
    for (const hook of this.#catalog.everywhere) {
      const isNamed = hook.mention && text.toLowerCase().includes(hook.mention)
      if (isNamed) this.follow(hook, `may run ${hook.name}`)
    }
  }

  /** Notes code that cannot be analyzed, such as dynamic SQL. */
  runsUnknownCode(cause: string): void {
    this.doubt ??= `${cause}, which may use any table`
    this.changesSession = true
    if (this.#origin !== 'called') return
    this.unproven ??= `${cause}, which may write or lock any table`
    this.changesSettings = this.readsCursor = true
    this.searches.add('tenant')
  }

  /** Notes a statement if it defines, alters or drops an object, and returns the place of that. */
  changeObject(node: Node): Placed['place'] | undefined {
    const { place, isUncopied, unless, shadowableNames } = placeOf(node, this.#catalog) ?? {}
    if (place === 'role') this.changeRole()
    if (place === 'large-object') this.perDatabase.add('large-objects')
    if (place === 'schema') this.schemaChanges++
    this.shadowableName ??= shadowableNames?.[0]
    if (place !== 'schema' && isUncopied !== true) return place
    const use = place === 'schema' ? 'schema' : 'roles'
    if (unless === undefined) this.perDatabase.add(use)
    else this.possibleUses.push({ use, unless })
    return place
  }

  /** Notes a change of a role. The agents would undo it in any other database than the home. */
  changeRole(): void {
    // A new membership can change which policies apply to the session.
    this.changesRoles = this.changesSettings = true
    this.ownerOnly.set('global', 'changes a role')
  }

  /** Notes a reference to a system column of a table of this kind. */
  systemColumn(kind: TableKind, name: string): void {
    if (this.#origin === 'called' && (kind === 'tenant' || kind === 'global'))
      this.ownerOnly.set(kind, `reads the system column ${name}`)
  }

  #followStatement(tokens: readonly string[], cause: string, isWritten: boolean, isLocked: boolean): void {
    const [text, names] = [keywordsOf(tokens), tokens.map(nameOf)]
    if (NOTIFIES.test(text)) {
      this.perDatabase.add('notify')
      this.regional ??= 'uses NOTIFY'
    }
    this.changesSettings ||= SETS.test(text) || (WRITES.test(text) && names.includes('pg_settings'))
    this.changesSession ||= SETS.test(text) || DEFINES.test(text) || names.includes('pg_settings')
    this.readsCursor ||= FETCHES.test(text)
    this.#followDefinition(tokens, text)
    if (text.includes(' cursor with hold ')) this.opensCursor = 'held'
    else if (OPENS.test(text) || DECLARES.test(text)) this.opensCursor ??= 'plain'
    const locks = isLocked || LOCKS_ROWS.test(text) || LOCKS_TABLE.test(text)
    const writes = isWritten || WRITES.test(text)
    const systemColumn = names.find((name) => SYSTEM_COLUMNS.has(name))
    for (const [at, name] of names.entries()) {
      if (COPIES_TYPE.test(names.slice(at + 1, at + 5).join(' '))) continue
      const schema = tokens[at - 1] === '.' ? names[at - 2] : undefined
      this.#call(undefined, name, cause)
      this.callsOwns ||= schema === 'meridian' && name === 'owns' && this.#origin === 'called'
      for (const table of meanings(this.#catalog.tables.get(name), schema, ({ stored }) => stored)) {
        this.#mayUse(table, writes, locks, cause)
        if (systemColumn === undefined) continue
        this.systemColumn(table.kind, systemColumn)
        this.hasHiddenTarget ||= this.ownerOnly.has('tenant')
      }
    }
  }

  /** Parses the command among these tokens that changes an object, if there is one. @param text the result of `keywordsOf` */
  #followDefinition(tokens: readonly string[], text: string): void {
    const found = CHANGES_OBJECT.exec(text)
    if (found === null) return
    const start =
      text
        .slice(0, found.index + found[0].length)
        .trim()
        .split(' ').length - 1
    // A token is a single character unless it is a word, so those of an operator or a string have to be joined again.
    const sql = tokens.slice(start).reduce((all, token) => all + (/^\W$/.test(token) ? token : ` ${token} `), '')
    spend(2 * tokens.length)
    const query = parseQuery(shapeOf(sql))
    if (query !== undefined) this.changeObject(query.tree)
  }

  /** Notes a use of a table of which no condition is known. */
  #mayUse(table: Table, isWritten: boolean, isLocked: boolean, cause: string): void {
    if (table.kind === 'tenant') {
      this.doubt ??= `${cause}, which may use ${table.label}`
      this.hasHiddenTarget ||= (isWritten || isLocked) && this.#origin !== 'fenced'
    }
    this.#touch(table, isWritten, isLocked, cause)
    for (const access of isWritten ? (['read', 'insert', 'update', 'delete'] as const) : (['read'] as const))
      this.access(table, access, undefined, cause)
  }

  #touch(table: Table, isWritten: boolean, isLocked: boolean, cause: string): void {
    const { view, materialized, inheritors = [] } = table.stored
    if (!this.#isFirstVisit(table, isWritten, isLocked)) return
    if (view !== null) {
      this.follow({ source: view }, cause, isWritten, isLocked)
      for (const hook of isWritten ? table.hooks : []) this.follow(hook, cause)
      return
    }
    if (materialized && this.#isKeptAtHome(table, materialized, isLocked)) return
    for (const { schema, name } of inheritors) {
      this.doubt ??= `uses ${table.label}, from which other tables inherit`
      for (const inheritor of meanings(this.#catalog.tables.get(name), schema, ({ stored }) => stored))
        this.#mayUse(inheritor, isWritten, isLocked, cause)
    }
    this.touches.add(table.kind)
    if (isWritten) this.writes.add(table.kind)
    if (isLocked && !(table.kind === 'tenant' && this.#origin === 'fenced')) this.locks.add(table.kind)
    if (table.kind !== 'local') return
    this.localNames.add(table.stored.name.toLowerCase())
    this.regional ??= `uses the local table ${table.label}`
  }

  /** Notes a use of a materialized view, whose current rows only the home has. Returns false for a view of local tables. */
  #isKeptAtHome(view: Table, source: string, isRefreshed: boolean): boolean {
    const cause = `uses the materialized view ${view.label}`
    if (this.#outerViews.includes(view)) return true
    const query = new Effects(this.#catalog, [...this.#outerViews, view])
    query.follow({ source }, cause)
    this.doubt ??= query.doubt
    if (query.touches.has('local')) return false
    this.ownerOnly.set('global', cause)
    if (isRefreshed) this.writes.add('global')
    return true
  }

  #call(schema: string | undefined, name: string, cause: string, walk?: RoutineWalker): void {
    if ((schema ?? 'pg_catalog') === 'pg_catalog' && this.#catalog.mutableFunctions.has(name))
      this.#callBuiltIn(name, cause)
    for (const routine of meanings(this.#catalog.routines.get(name), schema, (each) => each)) {
      this.changesSession ||= EXTENSION_SETTERS.test(name)
      for (const setting of routine.ownSettings ?? []) {
        this.overriddenSettings.add(setting)
        this.changesSettings ||= NAMES_IDENTITY.test(setting)
      }
      if (walk === undefined) this.follow(routine, cause)
      else walk(routine, cause)
    }
  }

  #callBuiltIn(name: string, cause: string): void {
    const kind = classOfFunction(name)
    this.changesSession ||= name === 'set_config' || !KEEP_SESSION.has(kind)
    if (this.#origin === 'called') {
      if (kind === undefined) this.unproven ??= `calls ${name}(), which concerns only the database that runs it`
      if (kind === 'transaction') this.transactionCall ??= `calls ${name}()`
    }
    if (kind === undefined) return
    if (kind === 'reads-tables') this.doubt ??= `${cause}, which may use any table`
    this.changesSettings ||= name === 'set_config'
    this.readsCursor ||= name === 'cursor_to_xml'
    this.regional ??= REGIONAL[kind]
    const use = PER_DATABASE[kind]
    if (use !== undefined) this.perDatabase.add(use)
  }

  /** Whether an object is analyzed for the first time in this way. That ends the recursion of code that calls itself. */
  #isFirstVisit(object: object, ...how: unknown[]): boolean {
    spend(1)
    const [visit, visits] = [JSON.stringify([this.#origin, how]), this.#visits.get(object) ?? new Set<string>()]
    if (visits.has(visit)) return false
    this.#visits.set(object, visits.add(visit))
    return true
  }

  #expectBuiltIn(schema: string | undefined, name: string): void {
    if (isBuiltIn(this.#catalog, schema, name)) return
    this.hasUnknownName = true
    this.doubt ??= `names ${name}, which is temporary, new or missing`
  }
}
