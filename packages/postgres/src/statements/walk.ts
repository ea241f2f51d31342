import type {
  CommonTableExpr,
  CopyStmt,
  DeleteStmt,
  InsertStmt,
  JoinExpr,
  MergeStmt,
  Node,
  RangeVar,
  SelectStmt,
  SubLink,
  UpdateStmt,
  WithClause,
} from 'libpg-query'
import type { Access } from './catalog-sql.ts'
import type { Table } from './catalog.ts'
import type { Constants } from './constants.ts'
import type { Effects } from './effects.ts'
import type { Equality } from './pins.ts'
import { columnOf, cteItem, joinItem, namesOf, tableItem, UNCLEAR, unknownItem } from './scope.ts'
import type { Column, Item, Outputs, Scope, Use } from './scope.ts'

/** They read no rows. FETCH reads those of a cursor, which was judged when it was declared. */
const WITHOUT_ROWS = new Set(
  `TransactionStmt VariableSetStmt VariableShowStmt PrepareStmt DeallocateStmt DiscardStmt ConstraintsSetStmt FetchStmt
   ClosePortalStmt UnlistenStmt CheckPointStmt VacuumStmt`.split(/\s+/),
)
/** Their parts tell all. */
const WALKED = new Set(
  'SelectStmt InsertStmt UpdateStmt DeleteStmt MergeStmt CopyStmt DeclareCursorStmt ExplainStmt CreateTableAsStmt LockStmt ExecuteStmt TruncateStmt AlterTableStmt'.split(
    ' ',
  ),
)
const TOP: Scope = { items: [], ctes: new Map(), outer: undefined }

/** Whether `FOR UPDATE` or the like takes the rows of an item with this name. */
type Locking = (alias: string | undefined) => boolean
const NO_LOCKS: Locking = () => false

const targetsOf = (list: readonly Node[] = []): { name?: string; val?: Node; indirection?: Node[] }[] =>
  list.map((node) => ('ResTarget' in node ? node.ResTarget : {}))
const assigned = (list: readonly Node[] | undefined): string[] => targetsOf(list).flatMap(({ name }) => name ?? [])
const isEquals = (operator: readonly Node[] | undefined): boolean =>
  ['=', 'pg_catalog.='].includes(namesOf(operator).join('.'))
const selectOf = (node: Node | undefined): SelectStmt | undefined =>
  node !== undefined && 'SelectStmt' in node ? node.SelectStmt : undefined

/** Finds the uses of tenant tables in statements, and the equalities that confine them. */
export class Walk {
  readonly uses: Use[] = []
  readonly equalities: Equality[] = []
  setsTenant = false
  hasExpressions = false
  readonly #effects: Effects
  readonly #constants: Constants
  /** Of each SELECT, UPDATE and DELETE that has been walked. */
  readonly #scopes = new Map<object | undefined, Scope>()

  constructor(effects: Effects, constants: Constants) {
    this.#effects = effects
    this.#constants = constants
  }

  statement(node: Node): void {
    const [kind = ''] = Object.keys(node)
    this.hasExpressions ||= !WITHOUT_ROWS.has(kind)
    if (WALKED.has(kind)) this.#any(node, TOP)
    else if ('CallStmt' in node) this.#any({ FuncCall: node.CallStmt.funccall }, TOP)
    else if ('NotifyStmt' in node || 'ListenStmt' in node) {
      this.#effects.regional ??= 'NotifyStmt' in node ? 'uses NOTIFY' : 'uses LISTEN'
      this.#effects.perDatabase.add('notify')
    } else if ('DoStmt' in node || 'RefreshMatViewStmt' in node)
      this.#effects.doubt ??= 'runs code that may use any table'
    else if (!WITHOUT_ROWS.has(kind)) this.#effects.regional ??= 'changes the schema'
  }

  #any(tree: unknown, scope: Scope): void {
    if (typeof tree !== 'object' || tree === null) return
    const node = tree as Node
    if ('SelectStmt' in node) return this.#select(node.SelectStmt, scope)
    if ('InsertStmt' in node) return this.#insert(node.InsertStmt, scope)
    if ('UpdateStmt' in node) return this.#change(node.UpdateStmt, 'update', scope)
    if ('DeleteStmt' in node) return this.#change(node.DeleteStmt, 'delete', scope)
    if ('MergeStmt' in node) return this.#merge(node.MergeStmt, scope)
    if ('CopyStmt' in node) return this.#copy(node.CopyStmt, scope)
    if ('RangeVar' in node) return void this.#from(node, scope, NO_LOCKS)
    if ('ExecuteStmt' in node) this.#effects.doubt ??= 'runs a statement that SQL has prepared'
    if ('CreateTableAsStmt' in node) this.#creates()
    if ('FuncCall' in node) {
      const [name = '', schema] = namesOf(node.FuncCall.funcname).toReversed()
      this.#effects.call(schema, name)
    }
    const fields =
      'A_Indirection' in node
        ? node.A_Indirection.indirection
        : 'ColumnRef' in node && columnOf(node, scope) === undefined
          ? node.ColumnRef.fields?.slice(1)
          : []
    for (const name of namesOf(fields)) if (name !== undefined) this.#effects.call(undefined, name, false)
    for (const child of Object.values(tree)) this.#any(child, scope)
  }

  #creates(): void {
    this.#effects.regional ??= 'creates a table'
    this.#effects.touches.add('local')
    this.#effects.writes.add('local')
  }

  /** The scope of a statement, before its FROM. */
  #with(clause: WithClause | undefined, outer: Scope): Scope {
    const ctes = new Map(outer.ctes)
    const scope = { items: [], ctes, outer }
    const all = (clause?.ctes ?? []).flatMap((node) => ('CommonTableExpr' in node ? [node.CommonTableExpr] : []))
    if (clause?.recursive === true) for (const { ctename = '' } of all) ctes.set(ctename, new Map())
    for (const cte of all) {
      this.#any(cte, scope)
      ctes.set(cte.ctename ?? '', this.#outputsOf(cte))
    }
    return scope
  }

  /** Only a DELETE returns rows as its WHERE saw them. */
  #outputsOf({ ctequery, aliascolnames }: CommonTableExpr): Outputs {
    const [select, removal] = [
      selectOf(ctequery),
      ctequery && 'DeleteStmt' in ctequery ? ctequery.DeleteStmt : undefined,
    ]
    const scope = this.#scopes.get(select ?? removal)
    const outputs = new Map<string, Column>()
    if (scope === undefined || aliascolnames !== undefined) return outputs
    for (const { name, val } of targetsOf(select?.targetList ?? removal?.returningClause?.exprs)) {
      const column = columnOf(val, scope)
      if (column !== undefined) outputs.set(name ?? column.name, column)
    }
    return outputs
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
    this.#scopes.set(select, scope)
    this.#filter(rest, scope)
  }

  #change(statement: UpdateStmt & DeleteStmt, access: Access, outer: Scope): void {
    const { withClause, relation, fromClause, usingClause, returningClause, ...rest } = statement
    const start = this.#with(withClause, outer)
    const table = this.#target(relation)
    if (table !== undefined) this.#write(table, access, assigned(rest.targetList))
    const items = [this.#item(table && { table }, relation)]
    const scope = this.#fromAll(fromClause ?? usingClause, { ...start, items }, NO_LOCKS)
    this.#scopes.set(statement, scope)
    this.#filter(rest, scope)
    // It sees the new values, of which WHERE says nothing.
    this.#any(returningClause, { ...start, items: [unknownItem(undefined)] })
  }

  /** Nothing confines its target. */
  #merge({ withClause, relation, sourceRelation, ...rest }: MergeStmt, outer: Scope): void {
    const start = this.#with(withClause, outer)
    const table = this.#target(relation)
    if (table !== undefined)
      for (const access of ['insert', 'update', 'delete'] as const) this.#effects.access(table, access)
    this.#item(table && { table }, relation)
    if (sourceRelation !== undefined) this.#from(sourceRelation, start, NO_LOCKS)
    this.#any(rest, { ...start, items: [unknownItem(undefined)] })
  }

  #copy({ relation, is_from: isIn, ...rest }: CopyStmt, scope: Scope): void {
    const table = isIn === true ? this.#target(relation) : undefined
    if (table !== undefined) {
      this.#effects.access(table, 'insert')
      this.#item({ table, insert: 'plain' }, relation)
    } else if (relation !== undefined) this.#from({ RangeVar: relation }, scope, NO_LOCKS)
    this.#any(rest, scope)
  }

  #insert(statement: InsertStmt, outer: Scope): void {
    const { withClause, relation, selectStmt, ...rest } = statement
    const start = this.#with(withClause, outer)
    const table = this.#target(relation)
    this.#any(selectStmt, start)
    if (table === undefined) return this.#any(rest, { ...start, items: [unknownItem(undefined)] })
    const names = rest.cols
      ? targetsOf(rest.cols).map(({ name, indirection }) => (indirection ? undefined : name))
      : [...table.columns.keys()]
    const select = selectOf(selectStmt)
    const rows = select?.valuesLists?.map((row) => ('List' in row ? (row.List.items ?? []) : [])) ?? [
      targetsOf(select?.targetList).map(({ val }) => val),
    ]
    // `t.*` stands for any number of values.
    const isAligned = rest.override !== 'OVERRIDING_USER_VALUE' && !rows.some((row) => row.some(isStar))
    const valuesOf = (name: string): (Node | undefined)[] =>
      rows.map((row) => (isAligned ? row[names.indexOf(name)] : undefined))
    const isLeftOut = (name: string): boolean =>
      select === undefined || !names.includes(name) || valuesOf(name).every((each) => each && 'SetToDefault' in each)
    const insert = conflictsOf(statement, table, isLeftOut)
    const tenant = table.stored.followsParent ? undefined : table.columns.get(table.tenant ?? '')
    const isSignUp = tenant !== undefined && (tenant.isDrawn || !tenant.notNull) && isLeftOut(tenant.name)
    const use: Use = { table, insert, isSignUp: isSignUp && insert === 'plain' }
    this.#effects.access(table, 'insert')
    if (rest.onConflictClause?.targetList) this.#write(table, 'update', assigned(rest.onConflictClause.targetList))
    this.#item(use, relation)
    // After ON CONFLICT DO UPDATE, RETURNING shows other values than those that were given.
    this.#any(rest, { ...start, items: [unknownItem(undefined)] })
    // The first that names a tenant counts, and NULL names none.
    for (const { name } of table.stored.columns.toSorted((a, b) => Number(b.notNull) - Number(a.notNull))) {
      const items = valuesOf(name)
      if (!items.every((each) => each !== undefined)) continue
      this.#equal({ use, name }, items.length === 1 ? items[0] : { List: { items } }, this.#scopes.get(select) ?? start)
    }
  }

  #target(range: RangeVar | undefined): Table | undefined {
    return this.#effects.table(range?.schemaname, range?.relname ?? '', true, false)
  }

  #write(table: Table, access: Access, columns: readonly string[]): void {
    this.#effects.access(table, access, columns)
    this.setsTenant ||= columns.includes(table.tenant ?? '')
  }

  #item(use: Use | undefined, range: RangeVar | undefined): Item {
    const alias = range?.alias?.aliasname
    if (use !== undefined) this.#effects.access(use.table, 'read')
    if (use?.table.kind === 'tenant') this.uses.push(use)
    // With `AS t (a, b)`, the names mean other columns.
    return use === undefined || range?.alias?.colnames ? unknownItem(alias ?? range?.relname) : tableItem(use, alias)
  }

  #fromAll(nodes: readonly Node[] = [], start: Scope, locking: Locking): Scope {
    let scope = start
    for (const node of nodes) scope = { ...scope, items: [...scope.items, this.#from(node, scope, locking)] }
    return scope
  }

  /** @param scope has the items to its left */
  #from(node: Node, scope: Scope, locking: Locking): Item {
    if ('JoinExpr' in node) return this.#join(node.JoinExpr, scope, locking)
    if ('RangeVar' in node) {
      const { schemaname, relname = '', alias } = node.RangeVar
      const name = alias?.aliasname ?? relname
      const outputs = schemaname === undefined ? scope.ctes.get(relname) : undefined
      if (outputs !== undefined) return alias?.colnames ? unknownItem(name) : cteItem(outputs, name)
      const table = this.#effects.table(schemaname, relname, false, locking(name))
      return this.#item(table && { table }, node.RangeVar)
    }
    if ('RangeTableSample' in node) {
      const { relation, ...rest } = node.RangeTableSample
      if (relation !== undefined) this.#from(relation, scope, locking)
      this.#any(rest, { ...scope, items: [unknownItem(undefined)] })
      return unknownItem(undefined)
    }
    const select = 'RangeSubselect' in node ? selectOf(node.RangeSubselect.subquery) : undefined
    const { alias, lateral } = Object.values(node)[0] as { alias?: { aliasname?: string }; lateral?: boolean }
    if (select === undefined) this.#any(node, scope)
    else this.#select(select, lateral === true ? scope : { ...scope, items: [] }, locking(alias?.aliasname))
    return unknownItem(alias?.aliasname)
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
    this.#condition(quals, own, uses)
    const using = namesOf(join.usingClause).filter((name) => name !== undefined)
    for (const name of using) {
      const [a, b] = [left.column(name), right.column(name)]
      if (a === undefined || b === undefined || a === UNCLEAR || b === UNCLEAR) continue
      if (uses.includes(a.use)) this.#equalColumns(a, b)
      if (uses.includes(b.use)) this.#equalColumns(b, a)
    }
    if (alias !== undefined) return unknownItem(alias.aliasname)
    const joined = joinItem(left, right, jointype, join.isNatural === true ? undefined : using)
    return usingAlias ? { ...joined, qualified: (...path) => joined.qualified(...path) ?? UNCLEAR } : joined
  }

  #filter(clauses: { readonly whereClause?: Node }, scope: Scope): void {
    this.#any(clauses, scope)
    this.#condition(
      clauses.whereClause,
      scope,
      scope.items.flatMap(({ uses }) => uses),
    )
  }

  /** Only what is joined by AND counts. @param filtered the uses whose rows matter only if the condition holds */
  #condition(node: Node | undefined, scope: Scope, filtered: readonly Use[]): void {
    if (node === undefined) return
    const confine = (target: Node | undefined, source: Node | undefined, isArray = false): void => {
      // `(t, id) IN ((1, 2), (1, 3))` confines each column by itself.
      for (const [at, field] of isArray ? [] : fieldsOf(target).entries()) confine(field, fieldAt(source, at))
      const column = columnOf(target, scope)
      if (column !== undefined && filtered.includes(column.use)) this.#equal(column, source, scope, isArray)
    }
    if ('BoolExpr' in node && node.BoolExpr.boolop === 'AND_EXPR')
      for (const each of node.BoolExpr.args ?? []) this.#condition(each, scope, filtered)
    if ('SubLink' in node && node.SubLink.subLinkType === 'ANY_SUBLINK') {
      const { testexpr, operName } = node.SubLink
      if (operName === undefined || isEquals(operName)) confine(testexpr, node)
    }
    if ('A_Expr' in node && isEquals(node.A_Expr.name)) {
      const { kind, lexpr, rexpr } = node.A_Expr
      if (kind === 'AEXPR_OP' || kind === 'AEXPR_IN') confine(lexpr, rexpr)
      if (kind === 'AEXPR_OP') confine(rexpr, lexpr)
      if (kind === 'AEXPR_OP_ANY') confine(lexpr, rexpr, true)
    }
  }

  #equal(target: Column, source: Node | undefined, scope: Scope, isArray = false): void {
    const type = target.use.table.columns.get(target.name)?.type
    if (!type || source === undefined) return
    const slots = this.#constants.slotsOf(source, type, isArray)
    if (slots !== undefined) return void this.equalities.push({ target, source: slots, type })
    const column = 'SubLink' in source ? this.#outputOf(source.SubLink) : columnOf(source, scope)
    if (column !== undefined) this.#equalColumns(target, column)
  }

  #equalColumns(target: Column, source: Column): void {
    const [type, other] = [target, source].map(({ use, name }) => use.table.columns.get(name)?.type)
    if (type && type === other) this.equalities.push({ target, source, type })
  }

  /** The column from which a subquery takes all its values. */
  #outputOf({ subLinkType, subselect }: SubLink): Column | undefined {
    const select = selectOf(subselect)
    const [scope, [only, more]] = [this.#scopes.get(select), targetsOf(select?.targetList)]
    const isPlain = subLinkType === 'ANY_SUBLINK' || subLinkType === 'EXPR_SUBLINK'
    return isPlain && scope !== undefined && more === undefined ? columnOf(only?.val, scope) : undefined
  }
}

/** Of a row constructor. None if one of them stands for several. */
function fieldsOf(node: Node | undefined): Node[] {
  const fields = node !== undefined && 'RowExpr' in node ? (node.RowExpr.args ?? []) : []
  return fields.some(isStar) ? [] : fields
}

/** Of a row, or of each in a list of rows. */
function fieldAt(node: Node | undefined, at: number): Node | undefined {
  if (node === undefined || !('List' in node)) return fieldsOf(node)[at]
  const items = (node.List.items ?? []).map((row) => fieldsOf(row)[at])
  return items.every((each) => each !== undefined) ? { List: { items } } : undefined
}

function isStar(node: Node | undefined): boolean {
  if (node === undefined) return false
  const path =
    'ColumnRef' in node ? node.ColumnRef.fields : 'A_Indirection' in node ? node.A_Indirection.indirection : []
  return path?.some((each) => 'A_Star' in each) === true
}

function conflictsOf(
  { onConflictClause }: InsertStmt,
  table: Table,
  isLeftOut: (column: string) => boolean,
): NonNullable<Use['insert']> {
  if (onConflictClause === undefined) return 'plain'
  const { conname, indexElems } = onConflictClause.infer ?? {}
  const inferred = indexElems?.map((node) => ('IndexElem' in node ? (node.IndexElem.name ?? '') : ''))
  const named = table.stored.uniques.filter(({ name }) => conname === undefined || name === conname)
  const arbiters = inferred ? [inferred] : named.map(({ columns }) => columns)
  const separates = (name: string): boolean =>
    name === table.tenant || table.parents.has(name) || (table.columns.get(name)?.isDrawn === true && isLeftOut(name))
  const isKnown = conname === undefined || named.length > 0
  return isKnown && arbiters.every((columns) => columns.some(separates)) ? 'upsert' : 'blind'
}
