// Recognizes the simple conditions on one column that a probe can repeat, such as `upper(code) = upper($1)`. A probe is a query
// for the tenants that have matching rows (see `probe.ts`). It runs in other sessions and databases than its statement, so
// only conditions whose result depends on no setting and no code of the application are recognized.

import type { A_Expr, Node } from 'libpg-query'
import type { KeyType } from '../db/keys.ts'
import type { Catalog } from './catalog.ts'
import type { Constants, Slot } from './constants.ts'
import { originOf } from './outputs.ts'
import { namesOf } from './scope.ts'
import type { Column, Scope } from './scope.ts'

export type CaseFunction = 'upper' | 'lower'

/** `column operator value`, for any of the values in `slots`. Either side may be the argument of `upper` or `lower`. */
export interface Comparison {
  readonly kind: 'comparison'
  readonly column: string
  readonly operator: string
  readonly slots: readonly Slot[]
  readonly type: KeyType | 'timestamptz' | 'boolean'
  readonly ofColumn?: CaseFunction | undefined
  readonly ofValue?: CaseFunction | undefined
  /** The value is `now()`, plus or minus the interval in `slots`. The statement's own session must compute it. */
  readonly fromNow?: '+' | '-'
}

/** `column IS value` */
export interface ColumnTest {
  readonly kind: 'is'
  readonly column: string
  readonly value: 'null' | 'not null' | 'true' | 'false'
}

export type Predicate =
  | Comparison
  | ColumnTest
  /** `$1 IS NULL` */
  | { readonly kind: 'null-parameter'; readonly parameter: number }

const ORDERING: readonly string[] = ['=', '<>', '<', '<=', '>', '>=']
/** The operators of each type. `~~` is LIKE, and `~~*` is ILIKE. */
const OPERATORS: Record<Comparison['type'], readonly string[]> = {
  bigint: ORDERING,
  timestamptz: ORDERING,
  uuid: ['=', '<>'],
  boolean: ['=', '<>'],
  text: ['=', '<>', '~~', '~~*'],
}

/** A predicate, and the column that it tests, if any. */
interface Recognized {
  readonly predicate: Predicate
  readonly target?: Column
}

/** Whether a predicate can be true for the row of NULLs that an outer join adds. */
export const acceptsNull = (predicate: Predicate): boolean =>
  predicate.kind === 'null-parameter' || (predicate.kind === 'is' && predicate.value === 'null')

/** Returns the predicate that a condition is, if any. A plain equality of a key type is left to `Conditions`. */
export function predicateOf(node: Node, scope: Scope, catalog: Catalog, constants: Constants): Recognized | undefined {
  const is = (tested: Node | undefined, value: ColumnTest['value']): Recognized | undefined => {
    const target = declaredColumn(tested, scope)
    // A subquery can return NULL in place of a value that its table has.
    if (target === undefined || (value === 'null' && target.isDerived === true)) return undefined
    return { target, predicate: { kind: 'is', column: target.name, value } }
  }
  if ('A_Expr' in node) {
    const [tested, value] = booleanTestOf(node.A_Expr, scope, catalog) ?? []
    return tested ? is(tested, value ? 'true' : 'false') : comparisonOf(node.A_Expr, scope, catalog, constants)
  }
  if ('BooleanTest' in node) {
    const { arg, booltesttype: test } = node.BooleanTest
    return test === 'IS_TRUE' || test === 'IS_FALSE' ? is(arg, test === 'IS_TRUE' ? 'true' : 'false') : undefined
  }
  if ('BoolExpr' in node) return node.BoolExpr.boolop === 'NOT_EXPR' ? is(node.BoolExpr.args?.[0], 'false') : undefined
  if (!('NullTest' in node)) return is(node, 'true')
  const { arg, nulltesttype } = node.NullTest
  if (nulltesttype !== 'IS_NULL') return is(arg, 'not null')
  return arg !== undefined && 'ParamRef' in arg
    ? { predicate: { kind: 'null-parameter', parameter: arg.ParamRef.number ?? 0 } }
    : is(arg, 'null')
}

/** Recognizes `flag = TRUE`, `FALSE <> flag` and the like. Returns the column, and the value that it must have. */
function booleanTestOf(
  { kind, name, lexpr, rexpr }: A_Expr,
  scope: Scope,
  catalog: Catalog,
): [Node, boolean] | undefined {
  const operator = namesOf(name).join('.')
  if (kind !== 'AEXPR_OP' || !OPERATORS.boolean.includes(operator) || catalog.ownOperators.has(operator))
    return undefined
  const [tested, constant] = lexpr !== undefined && 'A_Const' in lexpr ? [rexpr, lexpr] : [lexpr, rexpr]
  const value = constant !== undefined && 'A_Const' in constant ? constant.A_Const.boolval : undefined
  const column = value && declaredColumn(tested, scope)
  if (!tested || column?.use.table.columns.get(column.name)?.isBoolean !== true) return undefined
  return [tested, (value?.boolval === true) === (operator === '=')]
}

function declaredColumn(node: Node | undefined, scope: Scope): Column | undefined {
  const origin = originOf(node, scope)
  return origin !== undefined && 'use' in origin && origin.use.table.columns.has(origin.name) ? origin : undefined
}

function comparisonOf(
  { kind, name, lexpr, rexpr }: A_Expr,
  scope: Scope,
  catalog: Catalog,
  constants: Constants,
): Recognized | undefined {
  if (kind !== 'AEXPR_OP' && kind !== 'AEXPR_LIKE' && kind !== 'AEXPR_ILIKE') return undefined
  const operator = namesOf(name).join('.')
  const [[left, ofColumn], [right, ofValue]] = [withoutCase(lexpr, catalog), withoutCase(rexpr, catalog)]
  const target = declaredColumn(left, scope)
  const stored = target?.use.table.columns.get(target.name)
  const type = stored?.isTimestamptz === true ? 'timestamptz' : stored?.isBoolean === true ? 'boolean' : stored?.type
  if (!target || !type || !OPERATORS[type].includes(operator) || catalog.ownOperators.has(operator)) return undefined
  const changesCase = (ofColumn ?? ofValue) !== undefined
  const isKeyType = type !== 'timestamptz' && type !== 'boolean'
  if (changesCase ? type !== 'text' : operator === '=' && isKeyType) return undefined
  const relative = type === 'timestamptz' && /^[<>]=?$/.test(operator) && relativeTime(right, catalog, constants)
  if (relative) return { target, predicate: { kind: 'comparison', column: target.name, operator, type, ...relative } }
  const slots = isKeyType
    ? constants.slotsOf(right, type)
    : slotsAs(right, type === 'boolean' ? 'bool' : type, constants)
  return (
    slots && {
      target,
      predicate: { kind: 'comparison', column: target.name, operator, slots, type, ofColumn, ofValue },
    }
  )
}

/** Separates a call of the built-in `upper` or `lower` from its argument. */
function withoutCase(node: Node | undefined, catalog: Catalog): [Node | undefined, CaseFunction?] {
  if (node === undefined || !('FuncCall' in node) || node.FuncCall.args?.length !== 1) return [node]
  const name = namesOf(node.FuncCall.funcname).join('.')
  return (name === 'upper' || name === 'lower') && !catalog.routines.has(name) ? [node.FuncCall.args[0], name] : [node]
}

/** Returns the slot of a literal or parameter, which may be cast to this type. */
function slotsAs(
  node: Node | undefined,
  type: 'timestamptz' | 'interval' | 'bool',
  constants: Constants,
): Slot[] | undefined {
  const cast = node !== undefined && 'TypeCast' in node ? node.TypeCast : undefined
  const name = namesOf(cast?.typeName?.names).join('.')
  const value = [type, `pg_catalog.${type}`].includes(name) && !cast?.typeName?.typmods ? cast?.arg : node
  return value === undefined || 'TypeCast' in value ? undefined : constants.slotsOf(value, 'text')
}

function isNow(node: Node | undefined, catalog: Catalog): boolean {
  if (node !== undefined && 'SQLValueFunction' in node) return node.SQLValueFunction.op === 'SVFOP_CURRENT_TIMESTAMP'
  return (
    node !== undefined &&
    'FuncCall' in node &&
    namesOf(node.FuncCall.funcname).join() === 'now' &&
    !catalog.routines.has('now')
  )
}

/** Recognizes `now()`, and `now()` plus or minus an interval. */
function relativeTime(
  node: Node | undefined,
  catalog: Catalog,
  constants: Constants,
): Pick<Comparison, 'slots' | 'fromNow'> | undefined {
  if (isNow(node, catalog)) return { slots: [], fromNow: '+' }
  if (node === undefined || !('A_Expr' in node) || !isNow(node.A_Expr.lexpr, catalog)) return undefined
  const [fromNow, slots] = [namesOf(node.A_Expr.name).join(), slotsAs(node.A_Expr.rexpr, 'interval', constants)]
  return slots && (fromNow === '+' || fromNow === '-') && !catalog.ownOperators.has(fromNow)
    ? { slots, fromNow }
    : undefined
}
