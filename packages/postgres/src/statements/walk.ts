import type {
  Alias,
  CopyStmt,
  DeleteStmt,
  ExecuteStmt,
  FuncCall,
  InsertStmt,
  JoinExpr,
  MergeStmt,
  Node,
  PrepareStmt,
  RangeVar,
  SelectStmt,
  UpdateStmt,
  WithClause,
} from 'libpg-query'
import { RUNS_QUERY, STATEMENT_PLACES, SYSTEM_COLUMNS, unlistedNodeIn } from './allow-list.ts'
import type { Access } from './catalog-sql.ts'
import { isBuiltIn, meanings } from './catalog.ts'
import type { Catalog, Table } from './catalog.ts'
import { Conditions } from './conditions.ts'
import type { Bindings } from './conditions.ts'
import type { Effects, HookWalker } from './effects.ts'
import type { Findings } from './findings.ts'
import { isNull, isStar, itemsOf, selectOf, targetsOf, withoutCasts } from './nodes.ts'
import { polledTableOf } from './queue.ts'
import { bodyOf, queryOf } from './routine-body.ts'
import type { Query } from './routine-body.ts'
import {
  columnOf,
  derivedItem,
  joinItem,
  mayConflictElsewhere,
  namesOf,
  NO_OUTPUTS,
  renamed,
  tableItem,
  UNCLEAR,
  unknownItem,
} from './scope.ts'
import type { Item, Scope, Use } from './scope.ts'
import { policyPin } from './setting-pins.ts'
import { filteredUses } from './subqueries.ts'
import { harmlessReferences } from './system-columns.ts'
import { bindArguments, bindTriggerRow } from './variables.ts'
import type { Value } from './variables.ts'
import { SMALL_STEP, spend } from './work-limit.ts'

// Walks a parse tree to find which tenants a statement can reach, so that the proxy can route it. A mistake would run
// it in a database that lacks some of its rows.
//
// Each mention of a table (a use) and each condition goes into `Findings`, which later derives the pins: the values that
// name the tenants. Writes, locks and calls go into `Effects`. Views, functions and triggers get a nested walk. The
// fence is the triggers that let a write commit only in the database that owns its tenant; code that such a write fires
// is `fenced`.

/** Further views, functions and triggers of one statement are analyzed only by their words. */
const INLINED_MAX = 200
/** The lock mode that every SELECT takes. */
const ACCESS_SHARE = 1
/** The bit of WITH HOLD in the options of DECLARE. */
const CURSOR_OPT_HOLD = 0x20
const TOP: Scope = { items: [], ctes: new Map(), outer: undefined }

/** Whether `FOR UPDATE` or the like takes the rows of an item with this name. */
type Locking = (alias: string | undefined) => boolean
const NO_LOCKS: Locking = () => false

const assigned = (list: readonly Node[] | undefined): string[] => targetsOf(list).flatMap(({ name }) => name ?? [])

/** Whether a statement that is not a data statement has no effect on its session after the end of the transaction. */
function endsWithTransaction(node: Node): boolean {
  if ('VariableSetStmt' in node)
    return node.VariableSetStmt.is_local === true || node.VariableSetStmt.name === 'TRANSACTION'
  return ['Transaction', 'VariableShow', 'ConstraintsSet', 'Fetch', 'ClosePortal', 'Notify'].some(
    (type) => `${type}Stmt` in node,
  )
}

const isTrue = (node: Node | undefined): boolean =>
  node !== undefined && 'A_Const' in node && node.A_Const.boolval?.boolval === true

/** Where the statements of a walk come from: from the client, or from a view, function or trigger. */
interface Source extends Bindings {
  /** What the client's statement does to run this code, as in `calls take_account()`. */
  readonly cause?: string
  /** The objects of the catalog whose code is being walked, for the detection of recursion. */
  readonly callers?: readonly object[]
  /** The statements belong to a function, trigger or policy, or to a view that one of those reads. */
  readonly isInRoutine?: boolean
  /** The row for which a trigger fires. */
  readonly row?: Use | undefined
  /** The statements run as the session's role, so its policies apply. */
  readonly hasPolicies: boolean
}

/** Finds the uses of tenant tables in statements and in the code that they run, and the conditions that confine them. */
export class Walk {
  readonly #catalog: Catalog
  readonly #effects: Effects
  readonly #found: Findings
  readonly #source: Source
  readonly #conditions: Conditions
  readonly #prepared: PrepareStmt[] = []
  /** References to system columns whose values do not depend on the database. */
  readonly #harmless = new Set<Node>()
  /** The scopes of RETURNING and ON CONFLICT that see only written rows, which the fence allows only at their owner. */
  readonly #writtenScopes = new Set<Scope>()

  constructor(catalog: Catalog, effects: Effects, found: Findings, source: Source) {
    this.#catalog = catalog
    this.#effects = effects
    this.#found = found
    this.#source = source
    this.#conditions = new Conditions(catalog, found, source)
  }

  /** @param isLast no statement follows in the same text */
  statement(node: Node, isLast = true): void {
    const [effects, [type = '']] = [this.#effects, Object.keys(node)]
    const kind = STATEMENT_PLACES.get(type)
    this.#found.hasExpressions ||= kind !== 'session' && kind !== 'role'
    effects.changesSession ||= kind !== 'data' && !endsWithTransaction(node)
    effects.readsCursor ||= 'FetchStmt' in node
    if ('DeclareCursorStmt' in node && effects.opensCursor !== 'held')
      effects.opensCursor = ((node.DeclareCursorStmt.options ?? 0) & CURSOR_OPT_HOLD) === 0 ? 'plain' : 'held'
    if (effects.opensCursor === 'held') effects.regional ??= 'declares a cursor WITH HOLD'
    switch (kind) {
      case 'session': {
        if ('PrepareStmt' in node) this.#prepared.push(node.PrepareStmt)
        const control = 'TransactionStmt' in node ? node.TransactionStmt.kind : undefined
        if (control === 'TRANS_STMT_PREPARE') effects.perDatabase.add('two-phase')
        effects.commitsPrepared ||= control === 'TRANS_STMT_COMMIT_PREPARED'
        const undoes = /COMMIT|ROLLBACK|PREPARE/.test(control ?? '')
        effects.changesSettings ||= 'VariableSetStmt' in node || 'DiscardStmt' in node || (undoes && !isLast)
        return
      }
      case 'notification':
        effects.regional ??= 'NotifyStmt' in node ? 'uses NOTIFY' : 'uses LISTEN'
        return void effects.perDatabase.add('notify')
      case 'role':
      case 'server':
      case 'schema':
      case 'table':
      case 'relation':
      case 'index':
      case 'large-object':
      case 'object':
        // ALTER TABLE evaluates its expressions for each row.
        if ('AlterTableStmt' in node) this.#any(node, TOP)
        if (effects.changeObject(node) !== 'role') effects.regional ??= 'changes the schema'
        return
      case 'data':
      case undefined:
        this.#allow(node)
        return this.#any('CallStmt' in node ? { FuncCall: node.CallStmt.funccall } : node, TOP)
    }
  }

  /** Treats a tree as unknown code if it has syntax that is not on the allow-list. */
  #allow(tree: Node): void {
    const unlisted = unlistedNodeIn(tree)
    if (unlisted !== undefined) this.#effects.runsUnknownCode(`has syntax of the type ${unlisted}`)
  }

  /** Walks any node: by its own method if it has one, and otherwise through its children. */
  #any(tree: unknown, scope: Scope): void {
    if (typeof tree !== 'object' || tree === null) return
    spend(1)
    const node = tree as Node
    if ('SelectStmt' in node) return this.#select(node.SelectStmt, scope)
    if ('InsertStmt' in node) return this.#insert(node.InsertStmt, scope)
    if ('UpdateStmt' in node) return this.#change(node.UpdateStmt, 'update', scope)
    if ('DeleteStmt' in node) return this.#change(node.DeleteStmt, 'delete', scope)
    if ('MergeStmt' in node) return this.#merge(node.MergeStmt, scope)
    if ('CopyStmt' in node) return this.#copy(node.CopyStmt, scope)
    if ('RangeVar' in node) return void this.#from(node, scope, NO_LOCKS)
    if ('LockStmt' in node)
      return this.#wholeTables(node.LockStmt.relations, false, node.LockStmt.mode !== ACCESS_SHARE)
    if ('TruncateStmt' in node) return this.#wholeTables(node.TruncateStmt.relations, true, false)
    if ('RefreshMatViewStmt' in node)
      return this.#wholeTables([{ RangeVar: node.RefreshMatViewStmt.relation ?? {} }], false, true)
    if ('DoStmt' in node) return this.#do(node.DoStmt.args)
    if ('ExecuteStmt' in node) this.#execute(node.ExecuteStmt)
    if ('CreateTableAsStmt' in node) {
      this.#creates()
      this.#effects.changeObject(node)
    }
    if ('FuncCall' in node) this.#call(node.FuncCall, scope)
    for (const reference of harmlessReferences(node)) this.#harmless.add(reference)
    this.#reference(node, scope)
    for (const child of Object.values(tree)) this.#any(child, scope)
  }

  /** Notes the system columns and the functions that `name`, `row.name` or `(row).name` may mean. */
  #reference(node: Node, scope: Scope): void {
    const path =
      'A_Indirection' in node ? node.A_Indirection.indirection : 'ColumnRef' in node ? node.ColumnRef.fields : undefined
    if (path === undefined) return
    const column = columnOf(node, scope)
    const isHarmless =
      (column !== undefined && this.#harmless.has(node)) ||
      this.#writtenScopes.has(scope) ||
      this.#effects.origin !== 'called'
    for (const [at, name = ''] of namesOf(path).entries()) {
      if (column === undefined && (at > 0 || 'A_Indirection' in node)) this.#effects.call(undefined, name, false)
      if (!SYSTEM_COLUMNS.has(name) || isHarmless) continue
      if (column === undefined) this.#found.strayColumns.add(name)
      else if (SYSTEM_COLUMNS.has(column.name)) {
        this.#effects.systemColumn(column.use.table.kind, name)
        if (column.use.table.kind === 'tenant') this.#found.targets.add(column.use)
      }
    }
  }

  /** Notes LOCK, TRUNCATE or REFRESH, which no condition or policy confines. */
  #wholeTables(relations: readonly Node[] = [], isWritten: boolean, isLocked: boolean): void {
    for (const node of relations) {
      const table = 'RangeVar' in node ? this.#table(node.RangeVar, isWritten, isLocked) : undefined
      if (table !== undefined && isWritten) this.#effects.access(table, 'delete')
      if (table?.kind !== 'tenant') continue
      const use = { table }
      this.#found.uses.set(use, this.#source.cause)
      this.#found.targets.add(use)
    }
  }

  /** The code of DO is a literal, which `withCode` analyzes for each run. */
  #do(options: readonly Node[] = []): void {
    const effects = this.#effects
    effects.doubt ??= 'runs code that may use any table'
    effects.hasHiddenTarget = effects.changesSettings = effects.changesSession = true
    const language = options.flatMap((node) =>
      'DefElem' in node && node.DefElem.defname === 'language' ? (node.DefElem.arg ?? []) : [],
    )
    if (namesOf(language).some((name) => name !== 'plpgsql')) effects.runsUnknownCode('runs code in another language')
  }

  /** Walks what an EXECUTE runs. A second PREPARE of the same name may have failed, so each one counts. */
  #execute({ name, params = [] }: ExecuteStmt): void {
    const candidates = this.#prepared.filter((each) => each.name === name)
    if (candidates.length === 0) this.#effects.runsUnknownCode('executes a prepared statement')
    for (const { query, argtypes = [] } of candidates) {
      const variables = new Map<string, Value>()
      for (const [at, arg] of params.entries()) {
        const declared = argtypes[at]
        const cast = declared && 'TypeName' in declared ? { TypeCast: { arg, typeName: declared.TypeName } } : arg
        variables.set(`$${at + 1}`, (type) => this.#conditions.valueOf(cast, TOP, type))
      }
      if (query === undefined) continue
      if (++this.#found.inlined > INLINED_MAX) return this.#effects.runsUnknownCode('executes many prepared statements')
      new Walk(this.#catalog, this.#effects, this.#found, { ...this.#source, variables }).statement(query)
    }
  }

  #mayInline(code: object): boolean {
    return this.#source.callers?.includes(code) !== true && ++this.#found.inlined <= INLINED_MAX
  }

  /** Returns a walk for one query of a view, function or trigger. */
  #enter(code: object, query: Query, cause: string, source: Source): Walk {
    const { callers = [], cause: outerCause = cause, isInRoutine = false } = this.#source
    this.#effects.operators(query.shaped.shape)
    const inner = { isInRoutine, ...source, query, cause: outerCause, callers: [...callers, code] }
    return new Walk(this.#catalog, this.#effects, this.#found, inner)
  }

  #call({ funcname, args = [] }: FuncCall, scope: Scope): void {
    const [name = '', schema] = namesOf(funcname).toReversed()
    const { row, query: outer, cause: outerCause } = this.#source
    // `xmin(orders)` is another way to write `orders.xmin`.
    if (SYSTEM_COLUMNS.has(name) && !this.#catalog.routines.has(name)) this.#found.strayColumns.add(name)
    if (outer !== undefined && RUNS_QUERY.test(name))
      this.#effects.followStrings(outer.shaped, outerCause ?? `calls ${name}()`)
    // The client's own `set_config(..., true)` is a SET LOCAL.
    const isSetConfig =
      name === 'set_config' && (schema ?? 'pg_catalog') === 'pg_catalog' && !this.#catalog.routines.has(name)
    if (isSetConfig && outer === undefined && isTrue(args[2])) {
      this.#effects.changesSettings = true
      return
    }
    // The third argument reports a function that the catalog lacks, but only in the client's own text, not in stored code.
    this.#effects.call(schema, name, outer === undefined, (routine, cause) => {
      const body = bodyOf(routine)
      if (body !== undefined && body.queries.length > 0 && this.#mayInline(routine)) {
        const variables =
          routine.isTrigger && row !== undefined
            ? bindTriggerRow(row, body.assigned)
            : bindArguments(routine, args, body.assigned, (arg) => (type) => this.#conditions.valueOf(arg, scope, type))
        const hasPolicies = this.#source.hasPolicies && !routine.isSecurityDefiner
        for (const query of body.queries)
          this.#enter(routine, query, cause, { variables, hasPolicies, isInRoutine: true }).statement(query.tree)
        this.#effects.follow(body.rest, outerCause ?? cause)
      } else this.#effects.follow(routine, outerCause ?? cause)
    })
  }

  /** Walks the expressions of a trigger, policy, default or constraint. */
  readonly #hook: HookWalker = (hook, cause, table) => {
    const query = hook.source === null ? undefined : queryOf(hook, `select ${hook.source}`)
    if (query === undefined || !this.#mayInline(hook)) return false
    const row = table.kind === 'tenant' && this.#effects.origin === 'fenced' ? { table, isTriggerRow: true } : undefined
    if (row !== undefined) this.#found.triggerRows.push(row)
    // The triggers of a cascade may run as the owner of their table.
    this.#enter(hook, query, cause, { row, hasPolicies: false, isInRoutine: true }).statement(query.tree)
    return true
  }

  #access(table: Table, access: Access, columns?: readonly string[]): void {
    this.#effects.access(table, access, columns, this.#source.cause, this.#hook)
  }

  /** Walks the query of a view that is read. Returns undefined for any other relation, and for a view that cannot be parsed. */
  #view({ schemaname, relname = '', alias }: RangeVar, isLocked: boolean): Item | undefined {
    const [view, other] = meanings(this.#catalog.tables.get(relname), schemaname, ({ stored }) => stored)
    const query = view?.stored.view && other === undefined ? queryOf(view, view.stored.view) : undefined
    const select = selectOf(query?.tree)
    if (!view || !query || !select || !this.#mayInline(view)) return undefined
    const hasPolicies = this.#source.hasPolicies && view.stored.isSecurityInvoker === true
    const walk = this.#enter(view, query, `uses the view ${view.label}`, { hasPolicies })
    walk.#allow(query.tree)
    walk.#select(select, TOP, isLocked)
    const name = alias?.aliasname ?? relname
    if (alias?.colnames) return unknownItem(name)
    // With these clauses, a row that the outer condition rejects can still change the other rows of the view.
    const mixesRows = /\b(?:limit|offset|fetch|over|distinct on|rollup|cube|grouping)\b/i.test(query.shaped.shape)
    const uses = mixesRows ? [] : (walk.#conditions.scopes.get(select)?.items.flatMap((item) => item.uses) ?? [])
    return derivedItem(walk.#conditions.outputsOf(query.tree), { aliasname: name }, uses)
  }

  /** Returns the scope of RETURNING or ON CONFLICT. They see the new values, of which WHERE says nothing. */
  #afterWrite(start: Scope, hasOtherTables: boolean): Scope {
    const scope = { ...start, items: [unknownItem(undefined)] }
    if (!hasOtherTables) this.#writtenScopes.add(scope)
    return scope
  }

  #creates(): void {
    this.#effects.changesSession = true
    this.#effects.regional ??= 'creates a table'
    this.#effects.touches.add('local')
    this.#effects.writes.add('local')
  }

  /** The scope of a statement, before its FROM. */
  #with(clause: WithClause | undefined, outer: Scope): Scope {
    spend(outer.ctes.size * SMALL_STEP)
    const ctes = new Map(outer.ctes)
    const scope = { items: [], ctes, outer }
    const all = (clause?.ctes ?? []).flatMap((node) => ('CommonTableExpr' in node ? [node.CommonTableExpr] : []))
    if (clause?.recursive === true) for (const { ctename = '' } of all) ctes.set(ctename, NO_OUTPUTS)
    for (const cte of all) {
      this.#any(cte, scope)
      const outputs = this.#conditions.outputsOf(cte.ctequery)
      ctes.set(cte.ctename ?? '', cte.aliascolnames ? renamed(outputs, namesOf(cte.aliascolnames)) : outputs)
    }
    return scope
  }

  #select(select: SelectStmt, outer: Scope, isLocked = false): void {
    const { withClause, fromClause, larg, rarg, lockingClause = [], intoClause, ...rest } = select
    const start = this.#with(withClause, outer)
    if (intoClause !== undefined) this.#creates()
    for (const side of [larg, rarg]) if (side !== undefined) this.#select(side, start, isLocked)
    const locking: Locking = (alias) =>
      isLocked ||
      lockingClause.some((node) => {
        const named = 'LockingClause' in node ? node.LockingClause.lockedRels : undefined
        return named?.some((each) => 'RangeVar' in each && each.RangeVar.relname === alias) ?? true
      })
    // ORDER BY and LIMIT of a UNION or of VALUES see its columns.
    const hasOwnColumns = larg !== undefined || rest.valuesLists !== undefined
    const scope = this.#fromAll(fromClause, { ...start, items: hasOwnColumns ? [unknownItem(undefined)] : [] }, locking)
    this.#conditions.scopes.set(select, scope)
    // A view has the uses of its own query, which come with a cause.
    if (polledTableOf(select) !== undefined && this.#source.cause === undefined)
      for (const use of scope.items.flatMap(({ uses }) => uses))
        if (this.#found.targets.has(use) && this.#found.uses.get(use) === undefined) this.#found.polledUses.push(use)
    this.#filter(rest, scope)
  }

  #change(statement: UpdateStmt & DeleteStmt, access: Access, outer: Scope): void {
    const { withClause, relation, fromClause, usingClause, returningClause, ...rest } = statement
    const start = this.#with(withClause, outer)
    const table = this.#target(relation)
    if (table !== undefined) this.#write(table, access, assigned(rest.targetList))
    const items = [this.#item(table && { table }, relation, 'written')]
    const scope = this.#fromAll(fromClause ?? usingClause, { ...start, items }, NO_LOCKS)
    this.#conditions.scopes.set(statement, scope)
    this.#filter(rest, scope)
    this.#any(returningClause, this.#afterWrite(start, scope.items.length > 1))
  }

  #merge({ withClause, relation, sourceRelation, joinCondition, ...rest }: MergeStmt, outer: Scope): void {
    const start = this.#with(withClause, outer)
    const table = this.#target(relation)
    if (table !== undefined) for (const access of ['insert', 'update', 'delete'] as const) this.#access(table, access)
    const target = this.#item(table && { table }, relation, 'written')
    const source = sourceRelation ? this.#from(sourceRelation, start, NO_LOCKS) : unknownItem(undefined)
    const joined = { ...start, items: [target, source] }
    this.#any(joinCondition, joined)
    this.#any(rest, { ...start, items: [unknownItem(undefined)] })
    const actions = (rest.mergeWhenClauses ?? []).map((node) => ('MergeWhenClause' in node ? node.MergeWhenClause : {}))
    // WHEN NOT MATCHED makes an outer join, which keeps the rows of one side whatever ON says.
    const kinds = new Set(actions.map(({ matchKind }) => matchKind))
    this.#conditions.require(joinCondition, joined, [
      ...(kinds.has('MERGE_WHEN_NOT_MATCHED_BY_SOURCE') ? [] : target.uses),
      ...(kinds.has('MERGE_WHEN_NOT_MATCHED_BY_TARGET') ? [] : source.uses),
    ])
    if (table === undefined) return
    for (const { commandType, targetList, values = [], override } of actions) {
      if (commandType === 'CMD_UPDATE') this.#found.setsTenant ||= assigned(targetList).includes(table.tenant ?? '')
      if (commandType !== 'CMD_INSERT') continue
      const use: Use = { table, insert: 'plain' }
      this.#item(use, relation, 'written')
      if (override === 'OVERRIDING_USER_VALUE' || values.some(isStar)) continue
      const names = insertedColumns(targetList, table)
      for (const name of notNullFirst(table))
        this.#conditions.equal({ use, name }, values[names.indexOf(name)], { ...start, items: [source] })
    }
  }

  #copy({ relation, is_from: isIn, ...rest }: CopyStmt, scope: Scope): void {
    if (rest.filename !== undefined) this.#effects.regional ??= 'uses a file or program of the server'
    const table = isIn === true ? this.#target(relation) : undefined
    if (table !== undefined) {
      this.#access(table, 'insert')
      this.#item({ table, insert: 'plain' }, relation, 'written')
    } else if (relation !== undefined) this.#from({ RangeVar: relation }, scope, NO_LOCKS)
    this.#any(rest, scope)
  }

  #insert(statement: InsertStmt, outer: Scope): void {
    const { withClause, relation, selectStmt, ...rest } = statement
    const start = this.#with(withClause, outer)
    const table = this.#target(relation)
    this.#any(selectStmt, start)
    if (table === undefined) return this.#any(rest, { ...start, items: [unknownItem(undefined)] })
    const names = insertedColumns(rest.cols, table)
    const select = selectOf(selectStmt)
    const rows = select?.valuesLists?.map(itemsOf) ?? [targetsOf(select?.targetList).map(({ val }) => val)]
    // `t.*` stands for any number of values.
    const isAligned = rest.override !== 'OVERRIDING_USER_VALUE' && !rows.some((row) => row.some(isStar))
    const valuesOf = (name: string): (Node | undefined)[] =>
      rows.map((row) => (isAligned ? row[names.indexOf(name)] : undefined))
    const isLeftOut = (name: string): boolean =>
      select === undefined || !names.includes(name) || valuesOf(name).every((each) => each && 'SetToDefault' in each)
    const { insert, arbiters, tenantSources: ofConflicts } = conflictsOf(statement, table, isLeftOut)
    const tenant =
      table.stored.followsParent || table.via.length > 0 ? undefined : table.columns.get(table.tenant ?? '')
    // A sign-up leaves the tenant column to its default, which is a new id or NULL. A row with NULL is a global row.
    const isDefault = tenant !== undefined && (tenant.hasGeneratedId || !tenant.notNull) && isLeftOut(tenant.name)
    const isEmpty = (value: Node | undefined): boolean =>
      isNull(withoutCasts(value)) || (value !== undefined && 'SetToDefault' in value)
    const isGiven = (name: string): boolean => !isLeftOut(name) && !valuesOf(name).every(isEmpty)
    const tenantSources = insert === 'plain' ? givenParents(table, isGiven) : ofConflicts
    const isSignUp =
      isDefault || (tenant?.notNull === false && valuesOf(tenant.name).every(isNull)) || tenantSources?.length === 0
    const isOneRow = select?.valuesLists?.length === 1 && this.#source.query === undefined
    const use: Use = { table, insert, arbiters, isSignUp: isSignUp && insert === 'plain', tenantSources, isOneRow }
    this.#access(table, 'insert')
    if (rest.onConflictClause?.targetList) this.#write(table, 'update', assigned(rest.onConflictClause.targetList))
    // DO NOTHING skips a row that the copy still has, although its owner may have deleted it.
    if (insert !== 'plain' && this.#effects.origin !== 'fenced') this.#effects.searches.add(table.kind)
    this.#item(use, relation, 'written')
    this.#any(rest, this.#afterWrite(start, false))
    const scope = (select?.valuesLists ? undefined : this.#conditions.scopes.get(select)) ?? start
    const outputs =
      isAligned || rest.override === 'OVERRIDING_USER_VALUE' ? NO_OUTPUTS : this.#conditions.outputsOf(selectStmt)
    for (const name of notNullFirst(table)) {
      spend(rows.length * SMALL_STEP)
      const items = valuesOf(name).filter(
        (each) => !(insert === 'plain' && tenantSources?.includes(name) === true && isEmpty(each)),
      )
      if (items.every((each) => each !== undefined))
        this.#conditions.equal({ use, name }, items.length === 1 ? items[0] : { List: { items } }, scope)
      else if (names.includes(name))
        this.#conditions.equalOrigins({ use, name }, outputs.at(names.indexOf(name)), [use])
    }
  }

  #target(range: RangeVar | undefined): Table | undefined {
    return this.#table(range ?? {}, true, false)
  }

  #table({ schemaname, relname = '' }: RangeVar, isWritten: boolean, isLocked: boolean): Table | undefined {
    // Stored code is no newer than the catalog, so a name that the catalog lacks is a temporary or transition table.
    if (this.#source.query !== undefined && !this.#catalog.tables.has(relname) && relname !== 'pg_settings')
      return undefined
    const isKnown = this.#catalog.tables.has(relname) || isBuiltIn(this.#catalog, undefined, relname)
    if (!isKnown && (schemaname ?? 'pg_temp') === 'pg_temp') {
      this.#effects.hasUnknownName = true
      this.#found.writesUnknownTable ||= isWritten
      return void this.#found.unknownTables.add(relname)
    }
    return this.#effects.table(schemaname, relname, isWritten, isLocked)
  }

  #write(table: Table, access: Access, columns: readonly string[]): void {
    this.#access(table, access, columns)
    this.#found.setsTenant ||= columns.includes(table.tenant ?? '')
  }

  /** Records a use of a table, and returns its entry for resolving column names. */
  #item(use: Use | undefined, range: RangeVar | undefined, how: 'read' | 'locked' | 'written'): Item {
    const [alias, found] = [range?.alias?.aliasname, this.#found]
    if (use !== undefined) this.#access(use.table, 'read')
    if (use?.table.kind === 'tenant') {
      found.uses.set(use, this.#source.cause)
      if (this.#source.isInRoutine === true) found.usesInRoutines.add(use)
      const pin =
        this.#source.hasPolicies && !mayConflictElsewhere(use) ? policyPin(use.table, this.#catalog) : undefined
      if (pin !== undefined) found.settingPins.set(use, pin)
      if (how !== 'read' && this.#effects.origin !== 'fenced') found.targets.add(use)
      else if (how !== 'read') (how === 'locked' ? found.lockedByTriggers : found.writtenByTriggers).push(use)
    }
    // With `AS t (a, b)`, the names mean other columns.
    return use === undefined || range?.alias?.colnames ? unknownItem(alias ?? range?.relname) : tableItem(use, alias)
  }

  #fromAll(nodes: readonly Node[] = [], start: Scope, locking: Locking): Scope {
    let scope = start
    for (const node of nodes) scope = { ...scope, items: [...scope.items, this.#from(node, scope, locking)] }
    return scope
  }

  /** Walks one entry of FROM. @param scope has the entries to its left */
  #from(node: Node, scope: Scope, locking: Locking): Item {
    spend(1 + scope.items.length * SMALL_STEP)
    if ('JoinExpr' in node) return this.#join(node.JoinExpr, scope, locking)
    if ('RangeVar' in node) {
      const { schemaname, relname = '', alias } = node.RangeVar
      const name = alias?.aliasname ?? relname
      const outputs = schemaname === undefined ? scope.ctes.get(relname) : undefined
      // A CTE may have other readers, so a condition on this reference filters none of its tables.
      if (outputs !== undefined) return derivedItem(outputs, alias ?? { aliasname: name })
      const view = this.#view(node.RangeVar, locking(name))
      if (view !== undefined) return view
      const table = this.#table(node.RangeVar, false, locking(name))
      if (locking(name) && this.#found.unknownTables.has(relname)) this.#found.lockedUnknownTable ??= relname
      return this.#item(table && { table }, node.RangeVar, locking(name) ? 'locked' : 'read')
    }
    if ('RangeTableSample' in node) {
      const { relation, ...rest } = node.RangeTableSample
      if (relation !== undefined) this.#from(relation, scope, locking)
      this.#any(rest, { ...scope, items: [unknownItem(undefined)] })
      return unknownItem(undefined)
    }
    const select = 'RangeSubselect' in node ? selectOf(node.RangeSubselect.subquery) : undefined
    const { alias, lateral } = Object.values(node)[0] as { alias?: Alias; lateral?: boolean }
    if (select === undefined) this.#any(node, scope)
    else this.#select(select, lateral === true ? scope : { ...scope, items: [] }, locking(alias?.aliasname))
    const outputs = this.#conditions.outputsOf(select ? { SelectStmt: select } : node)
    return derivedItem(
      outputs,
      alias,
      select && filteredUses(select, this.#conditions.scopes.get(select), this.#catalog),
    )
  }

  #join(join: JoinExpr, scope: Scope, locking: Locking): Item {
    const { larg, rarg, jointype = '', quals, alias, join_using_alias: usingAlias } = join
    if (larg === undefined || rarg === undefined) return unknownItem(undefined)
    const left = this.#from(larg, scope, locking)
    const right = this.#from(rarg, { ...scope, items: [...scope.items, left] }, locking)
    // An outer join keeps the rows of its other side, whatever ON says.
    const filtered: Record<string, Item[]> = { JOIN_INNER: [left, right], JOIN_LEFT: [right], JOIN_RIGHT: [left] }
    const uses = (filtered[jointype] ?? []).flatMap((side) => side.uses)
    const own = { ...scope, items: [left, right] }
    this.#any(quals, own)
    this.#conditions.require(quals, own, uses)
    const using = namesOf(join.usingClause).filter((name) => name !== undefined)
    for (const name of using) {
      const [a, b] = [left.column(name), right.column(name)]
      if (a === UNCLEAR || b === UNCLEAR) continue
      this.#conditions.equalOrigins(a, b, uses)
      this.#conditions.equalOrigins(b, a, uses)
    }
    if (jointype !== 'JOIN_INNER')
      for (const use of jointype === 'JOIN_FULL' ? [...left.uses, ...right.uses] : uses)
        this.#found.optionalUses.add(use)
    if (alias !== undefined) return unknownItem(alias.aliasname)
    const kept = jointype === 'JOIN_LEFT' ? left : jointype === 'JOIN_RIGHT' ? right : undefined
    const outerJoins = [left, right].flatMap((side) => side.outerJoins ?? [])
    if (kept !== undefined) outerJoins.unshift({ on: quals, scope: own, kept: kept.uses, optional: uses })
    const joined = { ...joinItem(left, right, jointype, join.isNatural === true ? undefined : using), outerJoins }
    return usingAlias ? { ...joined, qualified: (...path) => joined.qualified(...path) ?? UNCLEAR } : joined
  }

  #filter(clauses: { readonly whereClause?: Node }, scope: Scope): void {
    this.#any(clauses, scope)
    this.#conditions.where(clauses.whereClause, scope)
  }
}

/** Returns the column that each value of an INSERT goes to, or undefined where it fills only a part of one. */
const insertedColumns = (list: readonly Node[] | undefined, table: Table): (string | undefined)[] =>
  list ? targetsOf(list).map(({ name, indirection }) => (indirection ? undefined : name)) : [...table.columns.keys()]

/**
 * Returns the `via` columns to which an INSERT into a child table gives values. Returns undefined if a single column decides the
 * tenant of its rows, or a parent cannot be looked up.
 */
function givenParents(table: Table, isGiven: (column: string) => boolean): string[] | undefined {
  const { via, tenant = '', columns, parents, optionalParents } = table
  const isRequired = (name: string): boolean => columns.get(name)?.notNull === true
  if (via.length === 0 || isRequired(tenant) || (columns.has(tenant) && isGiven(tenant))) return undefined
  return via.every((name) => (parents.has(name) ? !isRequired(name) : optionalParents.has(name)))
    ? via.filter(isGiven)
    : undefined
}

/** Orders the columns for an INSERT. The first one that names a tenant counts, and NULL names none. */
const notNullFirst = ({ stored }: Table): string[] =>
  stored.columns.toSorted((a, b) => Number(b.notNull) - Number(a.notNull)).map(({ name }) => name)

/**
 * Classifies an INSERT: `plain` has no ON CONFLICT, an `upsert` conflicts only within its tenant, and `blind` with any.
 */
function conflictsOf(
  { onConflictClause }: InsertStmt,
  table: Table,
  isLeftOut: (column: string) => boolean,
): Pick<Use, 'arbiters' | 'tenantSources'> & { insert: NonNullable<Use['insert']> } {
  if (onConflictClause === undefined) return { insert: 'plain' }
  const { conname, indexElems } = onConflictClause.infer ?? {}
  const inferred = indexElems?.map((node) => ('IndexElem' in node ? (node.IndexElem.name ?? '') : ''))
  const named = table.stored.uniques.filter(({ name }) => conname === undefined || name === conname)
  const arbiters = inferred ? [inferred] : named.map(({ columns }) => columns)
  const separates = (name: string): boolean =>
    name === table.tenant ||
    table.parents.has(name) ||
    (table.columns.get(name)?.hasGeneratedId === true && isLeftOut(name))
  if (conname !== undefined && named.length === 0) return { insert: 'blind' }
  // A parent that may be global separates the tenants only if the statement turns out to name one that is not.
  const isOptionalVia = (name: string): boolean => table.via.includes(name) && table.optionalParents.has(name)
  const parents = arbiters.filter((columns) => !columns.some(separates)).map((columns) => columns.find(isOptionalVia))
  if (!parents.every((name) => name !== undefined)) return { insert: 'blind', arbiters }
  return { insert: 'upsert', arbiters, tenantSources: parents.length > 0 ? [...new Set(parents)] : undefined }
}
