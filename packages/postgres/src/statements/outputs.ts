// Traces the columns of a subquery, a VALUES list or `unnest` back to a table's column or to the client's values. In
// `insert into orders (tenant_id) select * from unnest($1::bigint[])`, this finds that `$1` has the tenants. A column
// that is traced has no other values than those of its origin, and NULL.

import type { Node, RangeFunction, UpdateStmt } from 'libpg-query'
import { SYSTEM_COLUMNS } from './allow-list.ts'
import type { Catalog } from './catalog.ts'
import { typeOfCast } from './constants.ts'
import type { Constants, Slot } from './constants.ts'
import { isConstant, isStar, itemsOf, targetsOf, withoutCasts } from './nodes.ts'
import { meaningOf, namesOf, NO_OUTPUTS, renamed, resolve, UNCLEAR } from './scope.ts'
import type { Origin, Outputs, Scope, ValueList } from './scope.ts'
import { SMALL_STEP, spend } from './work-limit.ts'

/** Matches the built-in types that are known not to be composite. */
const SCALAR_TYPE =
  /^(?:pg_catalog\.)?(?:int[248]|float[48]|numeric|bool|text|varchar|bpchar|uuid|bytea|jsonb?|date|time(?:stamp)?(?:tz)?|interval|inet|cidr)$/

/** Returns the origin of a column reference, which may have casts that change no value. */
export function originOf(node: Node | undefined, scope: Scope): Origin | undefined {
  if (node === undefined || !('TypeCast' in node)) {
    const meaning = meaningOf(node, scope)
    return meaning === UNCLEAR ? undefined : meaning
  }
  const [inner, cast] = [originOf(node.TypeCast.arg, scope), typeOfCast(node.TypeCast)]
  if (inner === undefined || cast === undefined || node.TypeCast.typeName?.arrayBounds) return undefined
  if ('slotsAs' in inner) return { slotsAs: (type) => (type === cast ? inner.slotsAs(type) : undefined) }
  const column = inner.use.table.columns.get(inner.name)
  return column?.type === cast && column.hasMixedEquality !== true ? inner : undefined
}

/** Returns the origin of a column whose values are these expressions, or the elements of these arrays. */
function valueList(nodes: readonly (Node | undefined)[], constants: Constants | undefined, isArray = false): ValueList {
  return {
    slotsAs(type) {
      const all: Slot[] = []
      for (const node of nodes) {
        const slots = constants?.slotsOf(node, type, isArray)
        spend((slots?.length ?? 1) * SMALL_STEP)
        if (node === undefined || slots === undefined) return undefined
        for (const slot of slots) {
          if ('literal' in slot || 'TypeCast' in node) all.push(slot)
          // No table column gives its type to this parameter. It gets that of another occurrence or row, or else `text`.
          else if (slot.isRepeated) return undefined
          else all.push({ ...slot, mayBeText: true })
        }
      }
      return all
    },
  }
}

/** Returns the columns of a VALUES list. */
export function outputsOfValues(lists: readonly Node[], constants: Constants | undefined): Outputs {
  spend(lists.length * SMALL_STEP)
  const rows = lists.map(itemsOf)
  if (rows.some((row) => row.some(isStar))) return NO_OUTPUTS
  const columns = (rows[0] ?? []).map((_, at): ValueList => ({
    slotsAs: (type) =>
      valueList(
        rows.map((row) => row[at]),
        constants,
      ).slotsAs(type),
  }))
  return renamed(
    { ...NO_OUTPUTS, at: (position) => columns[position] },
    columns.map((_, at) => `column${at + 1}`),
  )
}

function isScalarArray(node: Node): boolean {
  if ('A_ArrayExpr' in node) return node.A_ArrayExpr.elements?.every((each) => 'A_Const' in each) === true
  const type = 'TypeCast' in node ? node.TypeCast.typeName : undefined
  return type?.arrayBounds !== undefined && SCALAR_TYPE.test(namesOf(type.names).join('.'))
}

/** Returns the columns of a function in FROM. Only those of the built-in `unnest` are known. */
export function outputsOfFunction(
  { functions = [], alias }: RangeFunction,
  catalog: Catalog,
  constants: Constants | undefined,
): Outputs {
  const [call] = itemsOf(functions[0])
  if (functions.length !== 1 || call === undefined || !('FuncCall' in call)) return NO_OUTPUTS
  const { funcname, args = [] } = call.FuncCall
  if (!/^(?:pg_catalog\.)?unnest$/.test(namesOf(funcname).join('.')) || catalog.routines.has('unnest'))
    return NO_OUTPUTS
  // An array of a composite type gives several columns, which shifts all later ones.
  const end = args.findIndex((each) => !isScalarArray(each))
  const columns = (end < 0 ? args : args.slice(0, end)).map((each) => valueList([each], constants, true))
  const names = args.length === 1 ? [alias?.aliasname ?? 'unnest'] : []
  return renamed({ ...NO_OUTPUTS, at: (position) => columns[position] }, names)
}

const pathOf = (node: Node | undefined): (string | undefined)[] =>
  node !== undefined && 'ColumnRef' in node ? namesOf(node.ColumnRef.fields) : []

/** Returns the columns of a select list or of RETURNING. */
export function outputsOfTargets(
  list: readonly Node[] | undefined,
  scope: Scope,
  constants: Constants | undefined,
): Outputs {
  const targets = targetsOf(list)
  const firstStar = targets.findIndex(({ val }) => isStar(val))
  const traced = (node: Node | undefined): Origin | undefined =>
    isConstant(node) ? valueList([node], constants) : originOf(node, scope)
  // If several columns have the name, any will do, because PostgreSQL refuses the reference.
  const search = (wanted: string): Origin | undefined => {
    spend(targets.length * SMALL_STEP)
    for (const { name, val } of targets) {
      if (!isStar(val)) {
        if ((name ?? pathOf(withoutCasts(val)).at(-1)) === wanted) return traced(val)
      } else if (pathOf(val).length > 0 && !SYSTEM_COLUMNS.has(wanted)) {
        const meaning = resolve([...pathOf(val).slice(0, -1), wanted], { ...scope, outer: undefined })
        if (typeof meaning === 'object') return meaning
      }
    }
    return undefined
  }
  // Without this cache, the work for nested stars would grow exponentially.
  const byName = new Map<string, Origin | undefined>()
  return {
    named(name) {
      if (!byName.has(name)) byName.set(name, search(name))
      return byName.get(name)
    },
    at(position) {
      spend(SMALL_STEP)
      if (firstStar < 0 || position < firstStar) return traced(targets[position]?.val)
      const [[only, other], path] = [scope.items, pathOf(targets[firstStar]?.val)]
      const isOfOnly = other === undefined && (path.length === 1 || (path.length === 2 && path[0] === only?.alias))
      return isOfOnly ? only?.outputs?.at(position - firstStar) : undefined
    },
  }
}

/** Returns the tenant column and the parents among the columns of RETURNING, if the UPDATE leaves them as WHERE saw them. */
export function outputsOfUpdate({ targetList, returningClause }: UpdateStmt, scope: Scope | undefined): Outputs {
  const use = scope?.items[0]?.uses[0]
  if (scope === undefined || use === undefined) return NO_OUTPUTS
  const { tenant, parents, via, hooks } = use.table
  const namesTenant = ({ name = '' }: { name?: string }): boolean =>
    name === tenant || parents.has(name) || via.includes(name)
  if (targetsOf(targetList).some(namesTenant) || hooks.some(({ on }) => on.includes('update'))) return NO_OUTPUTS
  const { named, at } = outputsOfTargets(returningClause?.exprs, scope, undefined)
  const kept = (origin: Origin | undefined): Origin | undefined =>
    origin !== undefined && 'use' in origin && origin.use === use && namesTenant(origin) ? origin : undefined
  return { named: (name) => kept(named(name)), at: (position) => kept(at(position)) }
}
