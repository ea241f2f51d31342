import { counted, shellWord } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import { viaColumns } from '../../db/tables-file.ts'
import { isSame } from '../catalog.ts'
import type { ParentKey, Relation, Sharded, Via } from '../catalog.ts'
import { parentNames, withInstalledVia } from '../children/find-children.ts'
import { keysTo, readParentKey } from '../children/parent-keys.ts'
import { hasReadableTenant, ofParents, tenantOf } from '../children/tenant-of.ts'
import { refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'

// Finds the rows that are global although they belong to a tenant, for `meridian postgres check`. Example: an address belongs
// to a cart or to a bill, and the tables file names only the cart as its parent (`via`). The address of a bill then has no
// tenant. Every region stores it, also one that is forbidden for the bill's tenant.

type Parents = Via['parents']

const STORED_EVERYWHERE = 'Every region stores such rows, also where their tenant is not allowed.'

/** Reports the parents that `via` lacks, and the rows of installed children whose tenant is not that of their parents. */
export async function parentFindings(
  db: Database,
  relations: readonly Relation[],
  keyspace: string,
  sharded: readonly Sharded[],
): Promise<Finding[]> {
  const found: Finding[] = []
  for (const table of sharded.filter((each) => !each.tenant.notNull && hasReadableTenant(each))) {
    found.push(...(await furtherParentFindings(db, relations, keyspace, sharded, table)))
    if (table.via?.isPending === false && table.via.parents.every(({ parent }) => hasReadableTenant(parent)))
      found.push(...(await strayFindings(db, keyspace, table, table.via)))
  }
  return found
}

async function furtherParentFindings(
  db: Database,
  relations: readonly Relation[],
  keyspace: string,
  sharded: readonly Sharded[],
  table: Sharded,
): Promise<Finding[]> {
  const listed = table.via?.parents ?? []
  const further: Parents[number][] = []
  for (const { key, target } of keysTo(relations, table, sharded)) {
    const taken = [...listed, ...further]
    const column = key.columns.find((name) => !taken.some((each) => each.column === name))
    // A key that includes the tenant column refers to nothing while that is NULL.
    if (column === undefined || key.columns.includes(table.tenant.name) || taken.some((each) => each.key === key))
      continue
    const mayLead = isSame(target, table) ? listed.length > 0 : !descendsFrom(target, table)
    if (mayLead && hasReadableTenant(target))
      further.push({ ...(await readParentKey(db, table, column, key)), parent: target })
  }
  if (further.length === 0) return []
  const count = await countRows(db, table, `${tenantOf(table, 'c')} is null and ${tenantBy(further)} is not null`)
  // The application of a child whose own parents are all optional can write such rows at any time.
  if (count === 0 && (listed.length === 0 || listed.some((parent) => isRequired(table, parent)))) return []
  const [columns, all] = [further.map(({ column }) => column).join(' or '), [...listed, ...further]]
  const what =
    count === 0
      ? `a row that refers to a tenant only by ${columns} gets no tenant.`
      : `has ${counted(count, 'global row')} that ${count === 1 ? 'refers' : 'refer'} to a tenant by ${columns}.`
  const entry = `via: [${all.map(({ column }) => column).join(', ')}]`
  const command = table.fencedBy === null ? '' : `, and run \`${changeCommand(keyspace, table, all)}\``
  const advice = `If they belong to that tenant, write "${entry}" in the tables file${command}.`
  return [warning('further-parent', formatTable(table), `${what} ${STORED_EVERYWHERE} ${advice}`)]
}

/**
 * `install` changes no rows of an installed table, because other regions have copies of them. So it refuses a new `via` by which
 * global rows would belong to tenants.
 */
async function strayFindings(db: Database, keyspace: string, table: Sharded, via: Via): Promise<Finding[]> {
  const [{ schema, name, tenant }, subject, found] = [table, formatTable(table), new Array<Finding>()]
  const [own, inherited] = [tenantOf(table, 'c'), tenantBy(via.parents)]
  const global = await countRows(db, table, `${own} is null and ${inherited} is not null`)
  if (global > 0) {
    const [installed = {}] = await withInstalledVia(db, [{ schema, name, column: tenant.name }])
    const isNew = via.parents.some(({ column }) => !viaColumns(installed).includes(column))
    const message =
      `has ${counted(global, 'global row')} whose parent in ${parentNames(via)} has a tenant. ${STORED_EVERYWHERE} ` +
      `To give them that tenant in all regions, run \`${changeCommand(keyspace, table, via.parents)}\`.`
    found.push((isNew ? refused : warning)('further-parent', subject, message))
  }
  // Up to release 0.7.0, a row kept its tenant when it came to refer to a global parent.
  if (via.isAdded && via.parents.length === 1 && via.parents.some(({ parent }) => !parent.tenant.notNull)) {
    const isGlobal = ofParents(via.parents, 'c', ({ parent }, alias) => `${tenantOf(parent, alias)} is null`)
    const count = await countRows(db, table, `${own} is not null and ${isGlobal}`)
    const message =
      `has ${counted(count, 'row')} with a tenant, whose parent in ${parentNames(via)} is global. A search by that parent can miss such rows. ` +
      `Give them a parent of their tenant, or delete them and insert them again without ${tenant.name}.`
    if (count > 0) found.push(warning('child', subject, message))
  }
  return found
}

/** SQL for the tenant that the row `c` would get from these parents. */
const tenantBy = (parents: Parents): string => ofParents(parents, 'c', ({ parent }, alias) => tenantOf(parent, alias))

const countRows = async (db: Database, table: Sharded, condition: string): Promise<number> =>
  Number(await value(db, `select count(*) from ${quoteTable(table)} c where ${condition}`))

const isRequired = ({ columns }: Sharded, { key }: ParentKey): boolean =>
  columns.every(({ name, notNull }) => notNull || !key.columns.includes(name))

const descendsFrom = (table: Sharded, ancestor: Sharded): boolean =>
  isSame(table, ancestor) || (table.via?.parents ?? []).some(({ parent }) => descendsFrom(parent, ancestor))

const changeCommand = (keyspace: string, table: Sharded, parents: Parents): string =>
  ['meridian schema kind', keyspace, shellWord(formatTable(table)), '--to tenant']
    .concat(parents.map(({ column }) => `--via ${shellWord(column)}`))
    .join(' ')
