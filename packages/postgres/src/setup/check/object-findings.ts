import type { DatabaseAddress } from '../../db/address.ts'
import { rows, value, withDatabase } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import { MATERIALIZED_VIEWS_SQL } from '../../stored/materialized-views.ts'
import { isLockFailure } from '../../stored/table-locks.ts'
import { differences, explainDifferences, readDefinitions } from '../objects/definitions.ts'
import type { Definitions, ListedTables } from '../objects/definitions.ts'
import { findRefusedObjects } from '../objects/refused-objects.ts'
import { needing, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'

// The part of `meridian postgres check` about what logical replication does not carry between the regions' databases: large
// objects, the rows of materialized views, and definitions such as functions, privileges and settings. The agent is the
// process that manages a database, and the home is the region that writes the rows that belong to no tenant.

const LOCK_TIMEOUT = '500ms'
const NAMED_MAX = 100

async function listedTables(db: Database, { tables, shared, global = [], local = [] }: Tables): Promise<ListedTables> {
  const oidsOf = async (list: readonly QualifiedName[]): Promise<number[]> =>
    (await value<number[]>(
      db,
      `select array_agg(c.oid) from pg_class c join pg_namespace n on n.oid = relnamespace
       where (nspname, relname) in (select * from unnest($1::name[], $2::name[]))`,
      [list.map(({ schema }) => schema), list.map(({ name }) => name)],
    )) ?? []
  return { common: await oidsOf([...tables, ...global, ...shared]), local: await oidsOf(local) }
}

/**
 * Reports the objects of one database that replication does not cover.
 *
 * @param isInstalled turns refusals into warnings, so that an upgrade or a change of the tables file stays possible
 */
export async function objectFindings(db: Database, file: Tables, isInstalled: boolean): Promise<Finding[]> {
  const objects = await findRefusedObjects(db, await listedTables(db, file))
  return [
    ...objects.map(({ subject, message, blocks }) =>
      (blocks && !isInstalled ? refused : warning)('unsupported-object', subject, `${message}.`),
    ),
    ...(await materializedViewFindings(db)),
  ]
}

async function materializedViewFindings(db: Database): Promise<Finding[]> {
  const views = await rows<QualifiedName & { grant: string | null }>(db, MATERIALIZED_VIEWS_SQL)
  const message =
    'is a materialized view, whose rows are not replicated. The agent refreshes it in each region, also when tenants arrive or leave, and when the home moves.'
  return views.map((view) =>
    view.grant === null
      ? warning('materialized-view', formatTable(view), message)
      : needing(
          warning(
            'materialized-view',
            formatTable(view),
            `${message} For that it needs the rights of the owner.`,
            view.grant,
          ),
          'superuser',
          'review',
        ),
  )
}

/**
 * Compares each database with the first one, and adds what differs to its findings.
 *
 * @param addresses in the order of the databases. Without them, most defaults of the servers' settings are not compared
 */
export async function addDefinitionFindings(
  databases: readonly { readonly db: Database; readonly findings: Finding[] }[],
  file: Tables,
  addresses: readonly DatabaseAddress[] = [],
): Promise<void> {
  if (databases.length < 2) return
  const read = async (db: Database): Promise<Definitions> =>
    readDefinitions(db, await listedTables(db, file), LOCK_TIMEOUT)
  let first: Definitions | undefined
  for (const [at, { db, findings }] of databases.entries()) {
    const report = (message: string): void => void findings.push(warning('definitions-differ', 'database', message))
    const address = addresses[at]
    try {
      const own = await (address === undefined ? read(db) : withDatabase(address, read, { showsDefaults: true }))
      first ??= own
      const names = differences(first, own)
      if (names.length > 0)
        report(`may answer differently from the first database, because of ${explainDifferences(names, NAMED_MAX)}.`)
    } catch (error) {
      if (!isLockFailure(error)) throw error
      report('was not compared with the others, because a transaction has locked a table or view. Run check again.')
      if (first === undefined) return
    }
  }
}
