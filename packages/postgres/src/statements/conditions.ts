// Reads from WHERE, ON and inserted values what each row of a table must meet to affect a statement. `pins.ts` derives
// the statement's tenants from that. Only certain conditions count: `where tenant_id = 1 and paid` confines a table to
// tenant 1, and `where tenant_id = 1 or paid` does not. A use is one mention of a table.
//
// A condition on the optional side of an outer join must also reject NULL. Where a database lacks a row, the join puts NULLs
// in its place, and these must not reach the answer.

import type { A_Expr, Node, SelectStmt, SubLink } from 'libpg-query'
import type { KeyType } from '../db/keys.ts'
import type { Catalog } from './catalog.ts'
import type { Constants } from './constants.ts'
import type { Findings } from './findings.ts'
import { isNull, isStar, itemsOf, selectOf } from './nodes.ts'
import { originOf, outputsOfFunction, outputsOfTargets, outputsOfUpdate, outputsOfValues } from './outputs.ts'
import { useOf } from './pins.ts'
import type { Condition, Equality } from './pins.ts'
import { acceptsNull, predicateOf } from './predicates.ts'
import type { Query } from './routine-body.ts'
import { mayConflictElsewhere, meaningOf, namesOf, NO_OUTPUTS } from './scope.ts'
import type { Column, Origin, Outputs, Scope, Use } from './scope.ts'
import { settingArgument, settingIn, settingOfCall } from './setting-pins.ts'
import { filteredUses, isEmptyWithoutMatch } from './subqueries.ts'
import type { Variables } from './variables.ts'
import { SMALL_STEP, spend } from './work-limit.ts'

/** Where the values in a parse tree come from. */
export interface Bindings {
  /** The literals and parameters of the client's text. */
  readonly constants?: Constants | undefined
  /** The query of a view, function or trigger. */
  readonly query?: Query
  readonly variables?: Variables
}

const isEquals = (operator: readonly Node[] | undefined): boolean =>
  ['=', 'pg_catalog.='].includes(namesOf(operator).join('.'))

/** The rows of an `(a, b) IN (...)` with more values are not told apart, so that they still fit into a probe plan. */
const KEY_VALUES_MAX = 400

/** Returns the branches of nested ORs, or else the condition itself. */
const branchesOf = (node: Node): Node[] =>
  'BoolExpr' in node && node.BoolExpr.boolop === 'OR_EXPR' ? (node.BoolExpr.args ?? []).flatMap(branchesOf) : [node]

/** Records the conditions of one parse tree in `Findings`. */
export class Conditions {
  /** The scope of each SELECT, UPDATE and DELETE that has been walked. */
  readonly scopes = new Map<object | undefined, Scope>()
  readonly #catalog: Catalog
  readonly #found: Findings
  readonly #bindings: Bindings
  /** Collects the conditions of the current branch of an OR, which do not hold by themselves. */
  #branch: Condition[] | undefined
  #isInOuterJoin = false

  constructor(catalog: Catalog, found: Findings, bindings: Bindings) {
    this.#catalog = catalog
    this.#found = found
    this.#bindings = bindings
  }

  /** Records a WHERE whose subqueries have been walked, and the ON of each outer join that it turns into an inner join. */
  where(node: Node | undefined, scope: Scope): void {
    const uses = scope.items.flatMap((item) => item.uses)
    this.#withOuterJoins(scope, () => this.require(node, scope, uses))
  }

  /** Records conditions on the rows of a scope, and then the ON of each outer join that they turn into an inner join. */
  #withOuterJoins(scope: Scope, record: () => void): void {
    const conditions = this.#branch ?? this.#found.conditions
    let seen = conditions.length
    record()
    // An ON may have an OR itself. Following its joins again would take exponential time.
    if (this.#isInOuterJoin) return
    this.#isInOuterJoin = true
    // Every row of the answer has a row of each of these uses, because their conditions reject NULL.
    const present = new Set<Use>()
    for (const join of scope.items.flatMap(({ outerJoins = [] }) => outerJoins)) {
      for (const condition of conditions.slice(seen)) present.add(useOf(condition))
      seen = conditions.length
      spend(join.optional.length * SMALL_STEP)
      if (join.optional.some((use) => present.has(use))) this.require(join.on, join.scope, join.kept)
    }
    this.#isInOuterJoin = false
  }

  /**
   * Records a condition whose subqueries have been walked.
   *
   * @param filtered the uses whose rows matter only if the condition is true
   */
  require(node: Node | undefined, scope: Scope, filtered: readonly Use[]): void {
    if (node === undefined) return
    spend(SMALL_STEP)
    if (this.#isNeverTrue(node, scope)) {
      spend(filtered.length * SMALL_STEP)
      for (const use of filtered) this.#add({ use, branches: [] })
    } else if ('BoolExpr' in node) {
      const { boolop, args = [] } = node.BoolExpr
      if (boolop === 'AND_EXPR') for (const each of args) this.require(each, scope, filtered)
      if (boolop === 'OR_EXPR') this.#or(args, scope, filtered)
    } else if ('SubLink' in node) this.#subquery(node.SubLink, scope, filtered)
    else if ('A_Expr' in node && isEquals(node.A_Expr.name)) this.#comparison(node.A_Expr, scope, filtered)
    this.#predicate(node, scope, filtered)
  }

  #or(args: readonly Node[], scope: Scope, filtered: readonly Use[]): void {
    const branches = this.#anyOf(args.flatMap(branchesOf), (each) =>
      this.#withOuterJoins(scope, () => this.require(each, scope, filtered)),
    )
    const isOfClient = this.#bindings.constants !== undefined && this.#bindings.variables === undefined
    if (isOfClient && this.#branch === undefined) this.#found.disjunctions.push({ uses: filtered, branches })
  }

  #predicate(node: Node, scope: Scope, filtered: readonly Use[]): void {
    const { constants, variables } = this.#bindings
    if (constants === undefined || variables !== undefined) return
    const { predicate, target } = predicateOf(node, scope, this.#catalog, constants) ?? {}
    if (predicate === undefined) return
    spend(filtered.length * SMALL_STEP)
    for (const use of filtered)
      if ((target?.use ?? use) === use && !(acceptsNull(predicate) && this.#found.optionalUses.has(use)))
        this.#add({ use, predicate })
  }

  /** Records that a column has the value of an expression, or of an element of a list or array. */
  equal(target: Column, source: Node | undefined, scope: Scope, isArray = false): void {
    const type = typeOf(target)
    if (!type || source === undefined) return
    const origin = isArray ? undefined : this.#originOf(source, scope)
    if (origin !== undefined) return this.equalOrigins(target, origin, [target.use])
    const value = this.valueOf(source, scope, type, isArray)
    if (value !== undefined) this.#addEquality(target, value)
    else if (!isArray && target.name === target.use.table.tenant && this.#branch === undefined)
      this.#equalSetting(target.use, source, type)
  }

  /** Records that `target` has a value of `source`, if it is a column of a filtered use. */
  equalOrigins(target: Origin | undefined, source: Origin | undefined, filtered: readonly Use[]): void {
    if (!isColumnOf(target, filtered) || source === undefined) return
    if ('use' in source) return this.#addEquality(target, source)
    const { table, insert, tenantSources } = target.use
    const { type, hasMixedEquality, notNull } = table.columns.get(target.name) ?? {}
    // The list may have the type `text`, and so be compared by an operator of the application.
    if (!type || (hasMixedEquality === true && insert === undefined)) return
    // `unnest` pads a short array with NULLs, and a row without this parent may still have a tenant.
    const isOnlySource = table.via.length === 1 && table.via[0] === target.name
    const mayBeNull =
      target.name === table.tenant ||
      isOnlySource ||
      (insert === 'plain' && tenantSources?.includes(target.name) === true)
    if (insert !== undefined && !notNull && !mayBeNull) return
    const slots = source.slotsAs(type)
    if (slots !== undefined) this.#addEquality(target, slots)
  }

  /** Returns the values of the client, or the column, from which an expression takes all its values. */
  valueOf(node: Node, scope: Scope, type: KeyType, isArray = false): Equality['source'] | undefined {
    spend(SMALL_STEP)
    const { constants, variables } = this.#bindings
    if (variables !== undefined && !isArray) {
      if ('ParamRef' in node) return variables.get(`$${node.ParamRef.number}`)?.(type)
      // A trigger for several events writes `coalesce(new.tenant_id, old.tenant_id)`.
      if ('CoalesceExpr' in node)
        return sameColumn((node.CoalesceExpr.args ?? []).map((arg) => this.valueOf(arg, scope, type)))
      // A column hides a variable of the same name.
      if ('ColumnRef' in node && meaningOf(node, scope) === undefined)
        return variables.get(namesOf(node.ColumnRef.fields).join('.'))?.(type)
    }
    const slots = constants?.slotsOf(node, type, isArray)
    // The parameters inside a PREPARE are not those of the client's Bind.
    if (slots !== undefined)
      return variables === undefined || slots.every((slot) => 'literal' in slot) ? slots : undefined
    const origin = isArray ? undefined : this.#originOf(node, scope)
    return origin !== undefined && 'use' in origin ? origin : undefined
  }

  /** Returns the columns of a query or function that has been walked. */
  outputsOf(node: Node | undefined): Outputs {
    if (node === undefined) return NO_OUTPUTS
    const constants = this.#bindings.variables === undefined ? this.#bindings.constants : undefined
    if ('RangeFunction' in node) return outputsOfFunction(node.RangeFunction, this.#catalog, constants)
    if ('UpdateStmt' in node) return outputsOfUpdate(node.UpdateStmt, this.scopes.get(node.UpdateStmt))
    const [select, removal] = [selectOf(node), 'DeleteStmt' in node ? node.DeleteStmt : undefined]
    if (select?.valuesLists) return outputsOfValues(select.valuesLists, constants)
    const scope = this.scopes.get(select ?? removal)
    return scope
      ? outputsOfTargets(select?.targetList ?? removal?.returningClause?.exprs, scope, constants)
      : NO_OUTPUTS
  }

  #originOf(node: Node, scope: Scope): Origin | undefined {
    if (!('SubLink' in node)) return originOf(node, scope)
    return node.SubLink.subLinkType === 'EXPR_SUBLINK' ? this.outputsOf(node.SubLink.subselect).at(0) : undefined
  }

  /** Recognizes what ORMs write for an empty list: `false`, `1=0` and `id IN (NULL)`. */
  #isNeverTrue(node: Node, scope: Scope): boolean {
    if ('A_Const' in node) return node.A_Const.boolval !== undefined && node.A_Const.boolval.boolval !== true
    if (!('A_Expr' in node) || !isEquals(node.A_Expr.name)) return false
    const { kind, lexpr, rexpr } = node.A_Expr
    if (kind === 'AEXPR_IN' && itemsOf(rexpr).every(isNull)) {
      const column = originOf(lexpr, scope)
      return column !== undefined && 'use' in column && Boolean(typeOf(column))
    }
    // A shape has the number 0 only where the text has `1=0` or `0=1`.
    const [left, right] = [integerOf(lexpr), integerOf(rexpr)]
    const isUnequal = (left === 1 && right === 0) || (left === 0 && right === 1)
    return kind === 'AEXPR_OP' && isUnequal && !this.#catalog.everywhere.some(({ mention }) => mention === '=')
  }

  #comparison({ kind, lexpr, rexpr }: A_Expr, scope: Scope, filtered: readonly Use[]): void {
    const confine = (target: Node | undefined, source: Node | undefined, isArray = false): void => {
      // `(t, id) IN ((1, 2), (1, 3))` confines each column by itself.
      for (const [at, field] of isArray ? [] : fieldsOf(target).entries()) confine(field, fieldAt(source, at))
      const column = originOf(target, scope)
      if (isColumnOf(column, filtered)) this.equal(column, source, scope, isArray)
    }
    if (kind === 'AEXPR_OP' || kind === 'AEXPR_IN') confine(lexpr, rexpr)
    if (kind === 'AEXPR_OP') confine(rexpr, lexpr)
    if (kind === 'AEXPR_OP_ANY') confine(lexpr, rexpr, true)
    // The look-up of a composite key needs to know which values belong together.
    const [rows, column] = [kind === 'AEXPR_IN' ? itemsOf(rexpr) : [], originOf(fieldsOf(lexpr)[0], scope)]
    const mayBeKey =
      isColumnOf(column, filtered) && column.use.table.compositeKeys.some((key) => key.includes(column.name))
    if (mayBeKey && rows.length > 1 && rows.length * fieldsOf(lexpr).length <= KEY_VALUES_MAX)
      this.#anyOf(rows, (row) => confine(lexpr, row))
  }

  /** Records an OR for each use of which all branches say something. Returns the conditions of each branch. */
  #anyOf<T>(nodes: readonly T[], record: (node: T) => void): Condition[][] {
    const all = nodes.map((node) => {
      const branch: Condition[] = []
      this.#within(branch, () => record(node))
      return branch
    })
    const byUse = all.map((branch) => Map.groupBy(branch, useOf))
    for (const use of byUse[0]?.keys() ?? []) {
      spend(byUse.length * SMALL_STEP)
      const branches = byUse.map((each) => each.get(use))
      if (branches.every((each) => each !== undefined)) this.#add({ use, branches })
    }
    return all
  }

  /** Records EXISTS or IN. Neither is negated, so it makes no difference whether it is false or NULL. */
  #subquery({ subLinkType, subselect, testexpr, operName }: SubLink, scope: Scope, filtered: readonly Use[]): void {
    const select = selectOf(subselect)
    const inner = this.scopes.get(select)
    if (!select || !inner || (subLinkType !== 'EXISTS_SUBLINK' && subLinkType !== 'ANY_SUBLINK')) return
    if (testexpr !== undefined && (operName === undefined || isEquals(operName))) {
      const [outputs, innerUses] = [this.outputsOf(subselect), filteredUses(select, inner, this.#catalog)]
      for (const [at, field] of ('RowExpr' in testexpr ? fieldsOf(testexpr) : [testexpr]).entries()) {
        const output = outputs.at(at)
        this.#inOutput(originOf(field, scope), select, at, filtered)
        // A row of the subquery matters only if it matches, whatever the other branches of an OR say.
        if (isColumnOf(output, innerUses))
          this.#within(undefined, () => this.#withOuterJoins(inner, () => this.equal(output, field, scope)))
      }
    }
    if (isEmptyWithoutMatch(select, inner)) this.require(select.whereClause, inner, filtered)
  }

  /** Records that a column has a value that a query returns at this position, or that one side of its UNION does. */
  #inOutput(target: Origin | undefined, select: SelectStmt, at: number, filtered: readonly Use[]): void {
    const { op, larg, rarg } = select
    spend(SMALL_STEP)
    if (op === 'SETOP_UNION' && larg && rarg)
      this.#anyOf([larg, rarg], (side) => this.#inOutput(target, side, at, filtered))
    else this.equalOrigins(target, this.outputsOf({ SelectStmt: select }).at(at), filtered)
  }

  #within(branch: Condition[] | undefined, record: () => void): void {
    const outer = this.#branch
    this.#branch = branch
    record()
    this.#branch = outer
  }

  #add(condition: Condition): void {
    const list = this.#branch ?? this.#found.conditions
    list.push(condition)
  }

  #addEquality(target: Column, value: Equality['source']): void {
    const { type, hasMixedEquality } = target.use.table.columns.get(target.name) ?? {}
    if (!type || ('use' in value && typeOf(value) !== type)) return
    const source = 'use' in value || !hasMixedEquality ? value : value.map((slot) => ({ ...slot, needsOwnType: true }))
    this.#add({ target, source, type })
  }

  /** Notes a condition such as `tenant_id = current_setting('app.tenant_id')::bigint`. */
  #equalSetting(use: Use, source: Node, type: KeyType): void {
    const { constants, query } = this.#bindings
    const name = (query && settingIn(query, source, type)) ?? settingOfCall(source, type, this.#catalog)
    const slots = name === undefined ? constants?.slotsOf(settingArgument(source, type), 'text') : []
    if (slots === undefined || mayConflictElsewhere(use)) return
    const setting = { ...(name !== undefined && { name }), condition: 'true' }
    this.#found.settingPins.set(use, { slots, type, isInserted: false, setting })
  }
}

const typeOf = ({ use, name }: Column): KeyType | null | undefined => use.table.columns.get(name)?.type

const isColumnOf = (origin: Origin | undefined, uses: readonly Use[]): origin is Column =>
  origin !== undefined && 'use' in origin && uses.includes(origin.use)

const integerOf = (node: Node | undefined): number | undefined =>
  node !== undefined && 'A_Const' in node && node.A_Const.ival ? (node.A_Const.ival.ival ?? 0) : undefined

/** Returns the column from which all these values come, if there is one. */
function sameColumn([first, ...others]: readonly (Equality['source'] | undefined)[]): Column | undefined {
  if (first === undefined || !('use' in first)) return undefined
  return others.every((each) => each && 'use' in each && each.use === first.use && each.name === first.name)
    ? first
    : undefined
}

/** Returns the fields of a row constructor, or none if one of them is a `*`. */
function fieldsOf(node: Node | undefined): Node[] {
  const fields = node !== undefined && 'RowExpr' in node ? (node.RowExpr.args ?? []) : []
  return fields.some(isStar) ? [] : fields
}

/** Returns one field of a row constructor, or the list of that field from a list of rows. */
function fieldAt(node: Node | undefined, at: number): Node | undefined {
  if (node === undefined || !('List' in node)) return fieldsOf(node)[at]
  const items = (node.List.items ?? []).map((row) => fieldsOf(row)[at])
  return items.every((each) => each !== undefined) ? { List: { items } } : undefined
}
