import { createHash } from 'node:crypto'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { Column, ReplicatedTable, Relation, UniqueIndex } from '../catalog.ts'
import { refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import type { Publication } from './publications.ts'

// Checks the replica identity of a replicated table, and writes the SQL that corrects it. `check`, `install`, schema
// changes and the agent (the process that manages a database) all use it.
//
// Meridian's publications filter rows by the tenant column, and PostgreSQL refuses updates and deletes if a filter's column
// is not in the replica identity. So a table with `PRIMARY KEY (id)` needs a unique index on `(tenant_id, id)` as its
// identity, or REPLICA IDENTITY FULL. A standby here is a logical subscriber in another region.

/** Types without a usable equality operator. An apply worker cannot find a row by their values. */
const WITHOUT_EQUALITY = /^_?(json|xml|point|line|lseg|box|path|polygon|circle)$/
/** The most bytes of a table's name that go into the name of its new index. */
const STEM_BYTES_MAX = 40

/**
 * Reports a replica identity that lacks the tenant column, or that a subscriber cannot use well. A global table has no
 * tenant column, so any identity will do. An index with a nullable column cannot be the identity.
 *
 * @param publications the application's own publications of the table
 * @param isFixable false if the fix would fail because of another problem of the table, for which no fix is printed
 */
export async function identityFindings(
  db: Database,
  table: ReplicatedTable,
  publications: readonly Publication[],
  isFixable: boolean,
): Promise<Finding[]> {
  const { tenant, partitions, indexes } = table
  const subject = formatTable(table)
  const lacking = [table, ...partitions].filter((part) => !part.fullIdentity && !hasTenant(table, identityOf(part)))
  // `key` is the index on which the fix bases the identity. Undefined means REPLICA IDENTITY FULL.
  const best = table.kind === 'p' || tenant?.notNull === false ? undefined : keyOf(table, publications.length > 0)
  const key = best && publications.length === 0 && isBetterFull(table, best) ? undefined : best
  const isFull =
    (key === undefined && lacking.length > 0) || [table, ...partitions].some(({ fullIdentity }) => fullIdentity)
  const identity = lacking.length > 0 ? key : identityOf(table)
  const generated = table.columns.find(
    (column) => column.generated !== null && (isFull || identity?.columns.includes(column.name)),
  )
  const addKey = `a primary key of ${tenant ? `${tenant.name} and ` : ''}plain columns, and use REPLICA IDENTITY DEFAULT.`
  if (generated !== undefined) {
    const message = `the generated column ${generated.name} would be in its replica identity, so updates and deletes would fail.`
    const other = tenant?.notNull === false ? ` If ${tenant.name} must stay nullable, list the table as global.` : ''
    return [refused('replica-identity', subject, `${message} Add ${addKey}${other}`)]
  }
  const found: Finding[] = []
  if (lacking.length > 0) {
    const message = tenant
      ? `${tenant.name} is not in its replica identity. With a standby, updates and deletes would fail for all tenants.`
      : 'has no replica identity. With a standby, updates and deletes would fail.'
    const wanted = key && withTenant(table, key)
    // With REPLICA IDENTITY FULL, PostgreSQL takes no column list at all.
    const blockingPublication = publications.find(
      ({ columns }) => columns !== null && !wanted?.every((name) => columns.includes(name)),
    )
    if (blockingPublication !== undefined) {
      const change =
        wanted === undefined ? 'Remove its column list' : `Let its column list include ${wanted.join(', ')}`
      const advice = `They would also fail after the fix, because of the publication ${blockingPublication.name}. ${change}, once its readers take these columns. Then check again.`
      found.push(refused('replica-identity', subject, `${message} ${advice}`))
    } else if (isFixable) {
      const fix = key
        ? await indexFix(db, table, key)
        : lacking.map((part) => `alter table ${quoteTable(part)} replica identity full`)
      found.push(refused('replica-identity', subject, message, ...fix))
    } else
      found.push(
        refused('replica-identity', subject, `${message} Correct the table's other problems, and check again.`),
      )
  }
  const hasTenantKey = indexes.some((index) => index.primary && index.usable && hasTenant(table, index))
  if (table.kind === 'p' && !hasTenantKey) {
    const message =
      'a new partition does not inherit the replica identity. Its updates and deletes fail for about a second, until the agent has set it. ' +
      `To avoid that, set it in the transaction that creates the partition. Or give the table ${addKey}`
    found.push(warning('new-partitions', subject, message))
  }
  // The fix takes the present identity away.
  const keepsIdentity = !lacking.includes(table)
  if (isFull && !indexes.some((index) => (index.identity && keepsIdentity) || (index.primary && index.usable))) {
    const incomparable = table.columns.find(({ base }) => WITHOUT_EQUALITY.test(base ?? ''))
    found.push(
      incomparable === undefined
        ? warning('no-key', subject, 'has no primary key. A standby reads the whole table for each update or delete.')
        : refused(
            'no-key',
            subject,
            `has no primary key, and a standby cannot compare ${incomparable.name} (${incomparable.type}). Add one that is not deferrable.`,
          ),
    )
  }
  return found
}

const identityOf = ({ indexes }: Relation): UniqueIndex | undefined => indexes.find(({ identity }) => identity)

const hasTenant = ({ tenant }: ReplicatedTable, index: UniqueIndex | undefined): boolean =>
  index !== undefined && (tenant === undefined || index.columns.includes(tenant.name))

const withTenant = ({ tenant }: ReplicatedTable, { columns }: UniqueIndex): string[] => [
  ...new Set([...(tenant ? [tenant.name] : []), ...columns]),
]

/**
 * Chooses the index whose columns, with the tenant column, make the best replica identity. If the application publishes the
 * table, the present identity's columns must stay, because its subscribers and row filters need them.
 */
function keyOf(table: ReplicatedTable, isPublished: boolean): UniqueIndex | undefined {
  const { tenant } = table
  const requiredColumns = (isPublished ? identityOf(table)?.columns : undefined) ?? []
  const unfit = table.columns.filter((column) => column !== tenant && (!column.notNull || column.generated !== null))
  const keys = table.indexes.filter(
    ({ usable, columns }) =>
      usable &&
      !unfit.some(({ name }) => columns.includes(name)) &&
      requiredColumns.every((name) => columns.includes(name)),
  )
  return keys.find((key) => tenant && hasTenant(table, key)) ?? keys.find(({ primary }) => primary) ?? keys[0]
}

/**
 * Whether REPLICA IDENTITY FULL is better than a new index. A second unique index would make `INSERT ... ON CONFLICT (key)`
 * fail with 23505 when two sessions insert one key at once. Applications do that with natural keys, and hardly with
 * generated ids. With `FULL`, a standby still uses the primary key.
 */
function isBetterFull(table: ReplicatedTable, key: UniqueIndex): boolean {
  if (!key.primary || hasTenant(table, key) || table.columns.some(({ generated }) => generated !== null)) return false
  const isId = ({ name, sequence, base }: Column): boolean =>
    sequence !== null || (key.columns.length === 1 && (name === 'id' || base === 'uuid'))
  return !table.columns.some((column) => key.columns.includes(column.name) && isId(column))
}

async function indexFix(db: Database, table: ReplicatedTable, key: UniqueIndex): Promise<string[]> {
  const use = (index: string): string =>
    `alter table ${quoteTable(table)} replica identity using index ${quoteName(index)}`
  if (hasTenant(table, key)) return [use(key.name)]
  const columns = withTenant(table, key).map(quoteName).join(', ')
  for (let n = 0; ; n++) {
    const index = { schema: table.schema, name: `${stemOf(table.name)}_tenant_identity${n || ''}` }
    const [taken] = await rows<{ isLeftOver: boolean }>(
      db,
      `select exists (select from pg_index where indexrelid = c.oid and not indisvalid) as "isLeftOver"
       from pg_class c join pg_namespace n on n.oid = relnamespace where nspname = $1 and relname = $2`,
      [index.schema, index.name],
    )
    if (taken?.isLeftOver === false) continue
    return [
      // A build that was interrupted, as by lock_timeout, leaves an invalid index.
      ...(taken ? [`drop index concurrently ${quoteTable(index)}`] : []),
      `create unique index concurrently ${quoteName(index.name)} on ${quoteTable(table)} (${columns})`,
      use(index.name),
    ]
  }
}

/** Shortens a table's name for use in an index name. A hash distinguishes long names that begin alike. */
function stemOf(name: string): string {
  if (Buffer.byteLength(name) <= STEM_BYTES_MAX) return name
  const digest = `_${createHash('sha256').update(name).digest('hex').slice(0, 7)}`
  return (
    Buffer.from(name)
      .toString('utf8', 0, STEM_BYTES_MAX - digest.length)
      .replaceAll('\uFFFD', '') + digest
  )
}
