import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { SKIPS_ORIGINS } from '../../stored/fence/origin-sql.ts'
import { findInstallation } from '../../stored/installation.ts'
import { STREAM_NAME_PATTERN } from '../../stored/names.ts'
import { COPY_ORIGIN_PREFIX, grantOriginsSql, MAY_USE_ORIGINS } from '../../stored/own-writes.ts'
import { asWarning, needing, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'

// Finds the user's logical replication where it conflicts with Meridian's own subscriptions ("streams"). From PostgreSQL 16
// on, these use `origin = none`, so rows that a user's subscription writes would reach no other region.
// `meridian postgres check` reports this, and so does the agent, the process that manages the database.

/** Reports the user's own logical replication into and out of the replicated tables. */
export async function replicationFindings(db: Database, tables: readonly QualifiedName[]): Promise<Finding[]> {
  const writers = await writerFindings(db, tables)
  // A finding must not stop an upgrade, because only the upgraded triggers of Meridian keep these writers from losing rows.
  const isInstalled = (await findInstallation(db)) !== undefined
  return [...(isInstalled ? writers.map(asWarning) : writers), ...(await captureFindings(db, tables))]
}

/** SQL: the relation is one of the tables that a query selects, or a partition of one. */
const isAmong = (relation: string, tables: string): string =>
  `coalesce(pg_partition_root(${relation}), ${relation}) in (${tables})`

const NAMED = `select c.oid from pg_class c join pg_namespace n on n.oid = relnamespace
  where array[nspname, relname]::text[] in (select parse_ident(unnest($1::text[])))`
const INSTALLED = 'select relation from meridian.listed_table where tenant_column is not null'

const writersSql = (tables: string): string => `
  select subname::text as name, min(srrelid::regclass::text) as table, ${SKIPS_ORIGINS} as "isSkipped"
  from pg_subscription s join pg_subscription_rel on srsubid = s.oid
  where subname !~ '${STREAM_NAME_PATTERN}' and ${isAmong('srrelid', tables)} group by 1
  union all select roname, null, true from pg_replication_origin
  where roname !~ '^(pg_|${COPY_ORIGIN_PREFIX}[0-9]+$)' and ${SKIPS_ORIGINS} order by 1`

interface Writer {
  readonly name: string
  /** One of the tables that a subscription writes. Null for a replication origin, which can write any table of the server. */
  readonly table: string | null
  /** Streams from this server skip the rows of this writer. */
  readonly isSkipped: boolean
}

/**
 * Reports the subscriptions that write to replicated tables, and the replication origins that may.
 *
 * @param tables default: the installed ones
 */
export async function writerFindings(db: Database, tables?: readonly QualifiedName[]): Promise<Finding[]> {
  const found = await db.query<Writer>(
    tables === undefined
      ? { name: 'meridian writers', text: writersSql(INSTALLED) }
      : { text: writersSql(NAMED), values: [tables.map(quoteTable)] },
  )
  return found.rows.map(({ name, table, isSkipped }) => {
    if (table === null) {
      const message =
        "is not Meridian's. Rows that are written under it reach no other region, so its sessions must not write to replicated tables. " +
        'If nothing uses it, drop it with pg_replication_origin_drop.'
      return warning('replication-origin', `replication origin ${name}`, message)
    }
    const effect = isSkipped
      ? 'Its rows would reach no other region, so it fails while another region replicates this database'
      : 'It fails at the first row of a tenant that this database does not own'
    const message = `writes to the replicated table ${table}. ${effect}. Subscribe a local table instead, and copy its rows through the proxy.`
    return (isSkipped ? refused : warning)('subscription', `subscription ${name}`, message)
  })
}

/** Reports a consumer of logical decoding that would get the agent's copying without a replication origin. */
async function captureFindings(db: Database, tables: readonly QualifiedName[]): Promise<Finding[]> {
  if (await value(db, `select ${MAY_USE_ORIGINS}`)) return []
  const consumers = await rows<{ subject: string; role: string }>(
    db,
    `select 'publication ' || pubname as subject, current_user as role from pg_publication, pg_get_publication_tables(pubname::text) published
     where pubname !~ '^meridian_([0-9a-f]{12}|all|marks)$' and ${isAmong('published.relid', NAMED)}
     union select 'slot ' || slot_name, current_user from pg_replication_slots where database = current_database() and plugin <> 'pgoutput'
     order by 1`,
    [tables.map(quoteTable)],
  )
  const message =
    'gets the deletes and inserts with which the agent replaces a copy, and the agent lacks the privileges to give them a replication origin. ' +
    'Run the fix, or let the consumer skip transactions that have the logical decoding message "copy" with the prefix "meridian".'
  return consumers.map(({ subject, role }) =>
    needing(warning('change-capture', subject, message, grantOriginsSql(role)), 'superuser'),
  )
}
