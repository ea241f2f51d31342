import { quoteName, quoteTable } from '../../db/quoting.ts'
import type { ParentKey, ReplicatedTable } from '../catalog.ts'

// Builds SQL for the tenant of a row. A child table gets its tenant column from a parent row, through a foreign key
// (`via`). While `install` has yet to fill that column (`isPending`), `check` must follow the foreign keys instead.

/** SQL for the tenant of the row with the alias `row`, or `null` for a table without tenants. */
export function tenantOf({ tenant, via }: ReplicatedTable, row: string): string {
  const own = tenant === undefined ? 'null' : `${row}.${quoteName(tenant.name)}`
  if (via?.isPending !== true) return own
  const inherited = ofParents(via.parents, row, ({ parent, isOwn }, alias) =>
    isOwn && via.present === undefined ? 'null' : tenantOf(parent, alias),
  )
  return via.present === undefined ? inherited : `coalesce(${own}, ${inherited})`
}

/**
 * SQL for a value of the first of a row's parents in which it is not NULL. `expression` gets the alias of the parent row. Parents in
 * the row's own table come last, and are followed up to any height.
 */
export function ofParents<T extends ParentKey>(
  parents: readonly T[],
  row: string,
  expression: (parent: T, alias: string) => string,
): string {
  const alias = `${row}_`
  const [own, others] = [parents.find(({ isOwn }) => isOwn), parents.filter(({ isOwn }) => !isOwn)]
  const lookups = others.map(
    (each) =>
      `(select ${expression(each, alias)} from ${quoteTable(each.key.target)} ${alias} where ${each.joins(row, alias)})`,
  )
  if (own !== undefined) {
    const found = `coalesce(${expression(own, alias)}, ${ofParents(others, alias, expression)})`
    lookups.push(`(select ${found} from ${ancestorsSql(parents, row, alias)} where ${found} is not null limit 1)`)
  }
  return lookups.length === 1 ? lookups.join() : `coalesce(${lookups.join(', ')})`
}

/** For `from`: as `alias`, each row of its own table from which `row` descends. Some key must refer to that table. */
export function ancestorsSql(parents: readonly ParentKey[], row: string, alias: string): string {
  const keys = parents.filter(({ isOwn }) => isOwn)
  const table = keys.map(({ key }) => quoteTable(key.target))[0]
  const above = (below: string): string =>
    `${table} above_ where ${keys.map(({ joins }) => `(${joins(below, 'above_')})`).join(' or ')}`
  const at = (each: string): string => `up_ join ${table} ${each} on ${each}.ctid = place_ and ${each}.tableoid = part_`
  return `(with recursive up_ (part_, place_) as (select above_.tableoid, above_.ctid from ${above(row)}
      union select above_.tableoid, above_.ctid from ${at('below_')}, ${above('below_')}) table up_) ${at(alias)}`
}

/** Whether the connected role can read all tables that {@link tenantOf} needs. */
export const hasReadableTenant = ({ isReadable, via }: ReplicatedTable): boolean =>
  isReadable && (via?.isPending !== true || via.parents.every(({ parent }) => hasReadableTenant(parent)))
