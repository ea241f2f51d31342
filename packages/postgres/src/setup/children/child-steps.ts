import { MeridianError } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import { announceWriteSql } from '../../stored/own-writes.ts'
import { viaOf } from '../../db/tables-file.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { compileChildSql, hasCopySql } from '../../stored/sql/child-compile-sql.ts'
import { CHILD_TRIGGERS, childTriggerSql, HAS_TENANT, OUR_COLUMN } from '../../stored/sql/child-sql.ts'
import { readRelations } from '../catalog.ts'
import type { Relation, Sharded, Via } from '../catalog.ts'
import { identityFindings } from '../check/identity-findings.ts'
import { readPublications } from '../check/publications.ts'
import type { Step } from '../install/steps.ts'
import { findTenantTables, parentNames, withInstalledVia } from './find-children.ts'
import { ofParents } from './tenant-of.ts'

// Plans how `install` and schema changes give a child table its tenant column while the application runs. A child, such as
// `order_items`, belongs to a tenant only through a foreign key (`via`) to its parent, but a publication's row filter needs
// the tenant in the row itself. One large UPDATE would block writers. So the steps add the column with triggers that
// maintain it, fill it in batches, make it NOT NULL, and put it into the replica identity.

/** The number of pages that one transaction fills: 256 kB. Writers of these rows wait for that transaction. */
const BATCH_PAGES = 32

/** The steps that a child table needs before it gets the fence: the triggers that refuse writes in the wrong region. */
export interface ChildPlan {
  readonly table: ShardedTable
  readonly steps: readonly Step[]
  /** Whether the tenant column allows NULL after the steps. */
  readonly isNullable: boolean
}

/**
 * Plans the steps of each child table, with parents first. Steps that are done are left out.
 *
 * @throws MeridianError CONFIG_INVALID if `check` would refuse a table
 */
export async function childPlans(db: Database, listed: readonly ShardedTable[]): Promise<ChildPlan[]> {
  const tables = await withInstalledVia(db, listed)
  if (tables.every(({ via }) => via === undefined)) return []
  const plans: ChildPlan[] = []
  for (const table of await findTenantTables(db, await readRelations(db, tables), tables)) {
    if ('severity' in table) throw new MeridianError('CONFIG_INVALID', `${table.subject} ${table.message}`)
    const { schema, name, tenant, via } = table
    if (via === undefined) continue
    const hasOwnFunction = await value<boolean>(db, `select ${hasCopySql('$1::regclass')}`, [quoteTable(table)])
    const steps = [linkStep(table, via, hasOwnFunction === true)]
    if (via.isPending) {
      const leaves = [table, ...table.partitions].filter(({ kind }) => kind === 'r')
      if (via.present?.notNull !== true)
        steps.push(...leaves.map((leaf) => fillStep(table, via, leaf)), ...(tenant.notNull ? notNullSteps(table) : []))
      steps.push(...(await identitySteps(db, table)))
    }
    const columns = via.parents.map(({ column }) => column)
    plans.push({ table: { schema, name, column: tenant.name, ...viaOf(columns) }, steps, isNullable: !tenant.notNull })
  }
  return plans
}

/**
 * Adds the column and its triggers in one transaction, so every row that is written afterwards has a tenant.
 *
 * @param hasOwnFunction whether the table already has its own compiled copy of the trigger function
 */
function linkStep(table: Sharded, via: Via, hasOwnFunction: boolean): Step {
  const [name, { tenant }] = [quoteTable(table), table]
  const changes = [
    ...(via.present === undefined
      ? [
          `alter table ${name} add ${quoteName(tenant.name)} ${tenant.type}`,
          `comment on column ${name}.${quoteName(tenant.name)} is ${quoteText(OUR_COLUMN)}`,
        ]
      : []),
    ...CHILD_TRIGGERS.filter((wanted) => !table.triggers.some((each) => each.name === wanted)).map(
      (missing) => childTriggerSql(table)[missing],
    ),
  ]
  const records = via.parents.map(
    ({ column, key, parent }, at) => `insert into meridian.child_table
  select attrelid, t.attname, t.attnum, v.attname, v.attnum, ${quoteText(quoteTable(parent))}, ${quoteText(parent.tenant.name)},
    ${key.columns.length > 1}, ${at + 1}
  from pg_attribute t join pg_attribute v using (attrelid)
  where attrelid = ${quoteText(name)}::regclass and t.attname = ${quoteText(tenant.name)} and v.attname = ${quoteText(column)};`,
  )
  // Proxies read the parents again when the table's row of `meridian.listed_table` has a new version.
  const record = `update meridian.listed_table set relation = relation where relation = ${quoteText(name)}::regclass;
delete from meridian.child_table where relation = ${quoteText(name)}::regclass;
${records.join('\n')}
${compileChildSql(table)};`
  return {
    title: `give ${formatTable(table)} the tenant of ${parentNames(via)}`,
    sql: [...changes, record].join(';\n'),
    ...((changes.length > 0 || !hasOwnFunction) && { locks: name }),
  }
}

/**
 * Fills the tenant column of existing rows by ranges of `ctid`, which needs no index. With
 * `session_replication_role = replica`, the application's ordinary triggers do not fire.
 */
function fillStep({ tenant }: Sharded, via: Via, leaf: Relation): Step {
  const [name, column] = [quoteTable(leaf), quoteName(tenant.name)]
  const inherited = ofParents(via.parents, 'c', ({ parent }, alias) => `${alias}.${quoteName(parent.tenant.name)}`)
  const title = `fill ${formatTable(leaf)}.${tenant.name}`
  const update = `set local session_replication_role = replica; set local meridian.ddl = on;
${announceWriteSql('migration')};
update ${name} c set ${column} = ${inherited}
  where c.${column} is null and ${inherited} is not null`
  return {
    title,
    sql: `-- In transactions of ${BATCH_PAGES} pages.\n${update};`,
    async *parts(db) {
      // A rewrite, as by VACUUM FULL, moves rows to pages that are done. So the pass is repeated if the filenode has changed.
      for (let filledFilenode = 0; ;) {
        const [{ file, pages } = { file: filledFilenode, pages: 0 }] = await rows<{ file: number; pages: number }>(
          db,
          `select pg_relation_filenode($1) as file, (pg_relation_size($1) / current_setting('block_size')::int)::float8 as pages`,
          [name],
        )
        if (file === filledFilenode) return
        for (let page = 0; page < pages; page += BATCH_PAGES) {
          const end = Math.min(page + BATCH_PAGES, pages)
          yield {
            title: `${title}: ${Math.floor((100 * end) / pages)} %`,
            sql: `${update} and c.ctid >= '(${page},0)' and c.ctid < '(${end},0)'`,
          }
        }
        filledFilenode = file
      }
    },
  }
}

/** Makes the tenant column NOT NULL. A validated CHECK constraint spares SET NOT NULL its scan, and validating blocks no writes. */
function notNullSteps(table: Sharded): Step[] {
  const [locks, column] = [quoteTable(table), quoteName(table.tenant.name)]
  const [alter, subject] = [`alter table ${locks}`, `${formatTable(table)}.${table.tenant.name}`]
  return [
    {
      title: `require ${subject} of new rows`,
      sql: `${alter} drop constraint if exists ${HAS_TENANT}, add constraint ${HAS_TENANT} check (${column} is not null) not valid;`,
      locks,
    },
    { title: `validate ${subject}`, sql: `${alter} validate constraint ${HAS_TENANT};`, locks },
    {
      title: `make ${subject} NOT NULL`,
      sql: `${alter} alter ${column} set not null;\n${alter} drop constraint ${HAS_TENANT};`,
      locks,
    },
  ]
}

async function identitySteps(db: Database, table: Sharded): Promise<Step[]> {
  const findings = await identityFindings(db, table, await readPublications(db, table), true)
  return findings
    .flatMap(({ fix }) => fix)
    .map((line) => {
      const isConcurrent = !line.startsWith('alter table')
      const title = `${isConcurrent ? 'build' : 'set'} the replica identity of ${formatTable(table)}`
      return { title, sql: `${line};`, locks: quoteTable(table), isConcurrent }
    })
}
