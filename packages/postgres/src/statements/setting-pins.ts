// With row-level security, `select * from orders` names no tenant, although a policy such as `tenant_id =
// current_setting('app.tenant_id')::bigint` confines it to one. This file recognizes such conditions, so that the proxy
// can route the statement to that tenant's region. The result is a pin: a description of where to find the tenant.
// Trusting the policy would be wrong for a role that bypasses it, so the pin has SQL by which the proxy checks the
// session.

import type { Node } from 'libpg-query'
import type { KeyType } from '../db/keys.ts'
import { quoteTable, quoteText } from '../db/quoting.ts'
import type { StoredPolicy } from './catalog-sql.ts'
import { meanings } from './catalog.ts'
import type { Catalog, Table } from './catalog.ts'
import { Constants } from './constants.ts'
import type { Pin } from './pins.ts'
import { queryOf } from './routine-body.ts'
import type { Query } from './routine-body.ts'
import { namesOf } from './scope.ts'
import { spend } from './work-limit.ts'

const CASTS: Readonly<Record<KeyType, RegExp>> = {
  bigint: /^(?:pg_catalog\.)?(?:text|varchar|int[248])$/,
  uuid: /^(?:pg_catalog\.)?(?:text|varchar|uuid)$/,
  text: /^(?:pg_catalog\.)?(?:text|varchar)$/,
}
/** Matches the body of a function that only returns one expression. */
const ONE_EXPRESSION = /^[\s;]*(?:begin\s+(?:atomic\s+)?)?(?:select|return)\b([^;]*)(?:;\s*end)?[\s;]*$/i

/** Returns the expression of a SELECT that has one column and no FROM. */
function onlyExpression(node: Node | undefined): Node | undefined {
  const select = node !== undefined && 'SelectStmt' in node ? node.SelectStmt : undefined
  const [only, more] = select?.targetList ?? []
  return only && 'ResTarget' in only && !more && !select?.fromClause ? only.ResTarget.val : undefined
}

/** Removes the casts, NULLIF and scalar subqueries that leave a tenant of this type unchanged, or make it NULL. */
export function unwrapped(node: Node | undefined, type: KeyType): Node | undefined {
  if (node === undefined) return undefined
  if ('TypeCast' in node) {
    const { arg, typeName: { names, typmods, arrayBounds } = {} } = node.TypeCast
    return !typmods && !arrayBounds && CASTS[type].test(namesOf(names).join('.')) ? unwrapped(arg, type) : node
  }
  if ('A_Expr' in node && node.A_Expr.kind === 'AEXPR_NULLIF') return unwrapped(node.A_Expr.lexpr, type)
  if ('SubLink' in node && node.SubLink.subLinkType === 'EXPR_SUBLINK')
    return unwrapped(onlyExpression(node.SubLink.subselect), type)
  return node
}

/** Returns the first argument of `current_setting()`, if the expression has the value of that call. */
export function settingArgument(expression: Node | undefined, type: KeyType): Node | undefined {
  const node = unwrapped(expression, type)
  if (node === undefined || !('FuncCall' in node)) return undefined
  const isSetting = /^(?:pg_catalog\.)?current_setting$/.test(namesOf(node.FuncCall.funcname).join('.'))
  return isSetting ? node.FuncCall.args?.[0] : undefined
}

/** Returns the name of the setting whose value an expression of stored code has. */
export function settingIn({ shaped, tree }: Query, expression: Node | undefined, type: KeyType): string | undefined {
  const argument = settingArgument(expression, type)
  const [slot] = (argument && new Constants(shaped, tree).slotsOf(argument, 'text')) ?? []
  return slot !== undefined && 'literal' in slot ? shaped.literals[slot.literal] : undefined
}

/** Returns the name of the setting that a call such as `current_tenant()` returns. */
export function settingOfCall(expression: Node | undefined, type: KeyType, catalog: Catalog): string | undefined {
  const node = unwrapped(expression, type)
  if (node === undefined || !('FuncCall' in node) || node.FuncCall.args !== undefined) return undefined
  const [name = '', schema] = namesOf(node.FuncCall.funcname).toReversed()
  const [routine, other] = meanings(catalog.routines.get(name), schema, (each) => each)
  if (routine === undefined || other !== undefined) return undefined
  const body = ONE_EXPRESSION.exec(routine.source ?? '')?.[1]
  const query = body === undefined ? undefined : queryOf(routine, `select ${body}`)
  const setting = query && settingIn(query, onlyExpression(query.tree), type)
  return routine.ownSettings?.includes(setting?.toLowerCase() ?? '') === true ? undefined : setting
}

/** Returns the name of the setting that a policy requires the tenant column to equal. */
function settingOfPolicy(policy: StoredPolicy, tenant: string, type: KeyType, catalog: Catalog): string | undefined {
  const query = queryOf(policy, `select ${policy.condition}`)
  const search = (node: Node | undefined): string | undefined => {
    if (node === undefined || query === undefined) return undefined
    if ('BoolExpr' in node && node.BoolExpr.boolop === 'AND_EXPR') return node.BoolExpr.args?.map(search).find(Boolean)
    if (!('A_Expr' in node) || node.A_Expr.kind !== 'AEXPR_OP' || namesOf(node.A_Expr.name).join() !== '=')
      return undefined
    const sides = [node.A_Expr.lexpr, node.A_Expr.rexpr].map((side) => unwrapped(side, type))
    const at = sides.findIndex(
      (side) => side && 'ColumnRef' in side && namesOf(side.ColumnRef.fields).join() === tenant,
    )
    return at < 0 ? undefined : (settingIn(query, sides[1 - at], type) ?? settingOfCall(sides[1 - at], type, catalog))
  }
  return search(onlyExpression(query?.tree))
}

/** Returns the pin that the policies of a tenant table give to each use of it, in a session to which they apply. */
export function policyPin({ stored, tenant = '', columns }: Table, catalog: Catalog): Pin | undefined {
  const { policies = [] } = stored
  const type = columns.get(tenant)?.type
  if (!type) return undefined
  spend(policies.length)
  const settings = policies.map((policy) => settingOfPolicy(policy, tenant, type, catalog))
  const name = settings.find(Boolean)
  if (name === undefined) return undefined
  const table = `${quoteText(quoteTable(stored))}::pg_catalog.regclass`
  const confining = policies.filter((_, at) => settings[at] === name).map((policy) => quoteText(policy.name))
  const confines = `polname in (${confining.join(', ')})`
  // One restrictive policy confines the table by itself. Permissive policies are joined by OR, so all of them have to.
  const condition = `pg_catalog.row_security_active(${table}) and (
    select pg_catalog.bool_or(${confines} and not polpermissive and polcmd = '*') or pg_catalog.bool_and(${confines} or not polpermissive)
    from pg_catalog.pg_policy where polrelid = ${table} and polqual is not null and exists (
      select from pg_catalog.unnest(polroles) id where case when id = 0 then true else pg_catalog.pg_has_role(id, 'usage') end))`
  return { slots: [], type, isInserted: false, setting: { name, condition } }
}
