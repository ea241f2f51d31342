import { counted } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { rangesCondition } from '../../db/keys.ts'
import { formatTable, quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { readRelations } from '../../setup/catalog.ts'
import type { ParentKey, Sharded } from '../../setup/catalog.ts'
import { keysTo, readParentKey } from '../../setup/children/parent-keys.ts'
import { ancestorsSql } from '../../setup/children/tenant-of.ts'
import { readInstallation } from '../../stored/installation.ts'
import { inAll } from '../run/login/databases.ts'
import type { Databases, Member } from '../run/login/databases.ts'
import { partsOf } from '../run/login/equalize.ts'
import { readInsert } from '../run/login/written.ts'
import { refusal } from './changes.ts'
import { lackedBy } from './plan.ts'
import type { KindPlan } from './plan.ts'

// Puts the rows where their new kind needs them, if some database lacks tenants. Example: only eu-west holds tenant 7. When
// `memberships` becomes a directory table, us-east must get that tenant's memberships. On the way back, it must delete them.
//
// All databases run the same text, and store it in their journals. So each statement names the databases in which it acts.

/** The journal of a transaction takes twice as much, which leaves room for quoting. */
const COPIED_MIB_MAX = 32

const isOneOf = (members: readonly Member[]): string =>
  `(select node from meridian.agent) in (${members.map(({ node }) => quoteText(node)).join(', ')})`

/** Reads the rows that some databases lack, and returns the statements that insert them there. Writes must be paused. */
export async function gatherSql(databases: Databases, { gathered, partial }: KindPlan): Promise<string[]> {
  const statements: string[] = []
  let bytesLeft = COPIED_MIB_MAX * 2 ** 20
  for (const table of gathered) {
    const columns = table.columns.filter(({ generated }) => generated === null)
    for (const { condition: where, holders } of partsOf(databases, table.tenant.name)) {
      const lacking = partial.filter((member) => !holders.includes(member))
      if (lacking.length === 0) continue
      // The commit compares the table in all databases, so a holder with wrong rows is noticed.
      const [sql] = await inAll(holders.slice(0, 1), ({ control }) =>
        control.use((db) => readInsert(db, { ...table, columns }, { where, guard: isOneOf(lacking) }, bytesLeft)),
      )
      if (sql === undefined)
        throw refusal(
          `more than ${COPIED_MIB_MAX} MiB of ${formatTable(table)} would be copied during the pause. ` +
            'Change fewer tables at once, or first give every database a copy of all tenants',
        )
      bytesLeft -= Buffer.byteLength(sql)
      statements.push(sql)
    }
  }
  return statements
}

/** A condition: the row `c` refers by this key to a row that the database lacks. */
const lacksParent = ({ key, joins }: ParentKey): string =>
  `(num_nulls(${key.columns.map((name) => `c.${quoteName(name)}`).join(', ')}) = 0
    and not exists (select from ${quoteTable(key.target)} p where ${joins('c', 'p')}))`

/**
 * The statements that delete the rows of tenants that a database does not hold. A child's tenant column is filled only later,
 * so a child counts as such a row if its parent is not there.
 */
export function divideSql({ keyType }: Databases, { divided, partial }: KindPlan): string[] {
  return divided.flatMap(({ tenant, via, ...table }) =>
    partial.map((member) => {
      const { parents = [], present } = via ?? { present: tenant }
      const isForeign = (orphaned: string): string =>
        present === undefined
          ? orphaned
          : `case when ${quoteName(tenant.name)} is null then ${orphaned} else ${rangesCondition(keyType, tenant.name, lackedBy(member))} end`
      const lacking = parents.map(lacksParent).join(' or ') || 'false'
      // A parent in the same table is deleted only by this very statement.
      const descends = parents.some(({ isOwn }) => isOwn)
        ? ` or exists (select from ${ancestorsSql(parents, 'c', 'c')} where ${isForeign(lacking)})`
        : ''
      return `delete from ${quoteTable(table)} c where ${isOneOf([member])} and (${isForeign(lacking + descends)})`
    }),
  )
}

/** Counts the rows of a table that this database owns, under the given tenant column. */
export async function countOwned(
  db: Database,
  { state }: Member,
  table: QualifiedName,
  column: string,
): Promise<number> {
  const owned = state.copies.filter((copy) => copy.state === 'leading')
  const sql = `select count(*) from ${quoteTable(table)} where ${rangesCondition(state.keyType, column, owned)}`
  return Number(await value(db, sql))
}

export function assertSameCount(table: Sharded, before: number, after: number): void {
  if (before === after) return
  throw refusal(
    `${formatTable(table)} has ${counted(before, 'row')}, and its owners would have ${after}. Correct or delete the rows whose ` +
      'tenant is negative, whose parent is missing, or whose parents have different tenants',
  )
}

/** Fails if a tenant's row refers to a row that this database has deleted, because that belongs to another tenant. */
export async function assertNoOrphans(db: Database, { node }: Member, divided: readonly Sharded[]): Promise<void> {
  const relations = await readRelations(db, (await readInstallation(db)).tables)
  for (const table of relations) {
    for (const { key, target } of keysTo(relations, table, divided)) {
      const condition = lacksParent(await readParentKey(db, table, '', key))
      if (await value(db, `select true from ${quoteTable(table)} c where ${condition} limit 1`))
        throw refusal(
          `in ${node}, a row of ${formatTable(table)} would refer by ${key.name} to another tenant's row in ${formatTable(target)}. Change such rows`,
        )
    }
  }
}
