import { createHash } from 'node:crypto'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { Column, Copied, Relation, UniqueIndex } from '../catalog.ts'
import { refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import type { Publication } from './publications.ts'

/** A standby cannot look for a row by a value of these types. */
const WITHOUT_EQUALITY = /^_?(json|xml|point|line|lseg|box|path|polygon|circle)$/
/** So much of a table's name fits into that of its index. */
const STEM_BYTES_MAX = 40

/**
 * Without the tenant in the replica identity, a row filter makes every update of the table fail. A global table needs
 * any identity. No index with a nullable column can be one.
 *
 * @param isFixable false while the table has a fault that no printed fix removes, and that this one's would meet
 */
export async function identityFindings(
  db: Database,
  table: Copied,
  publications: readonly Publication[],
  isFixable: boolean,
): Promise<Finding[]> {
  const { tenant, partitions, indexes } = table
  const subject = formatTable(table)
  const lacking = [table, ...partitions].filter((part) => !part.fullIdentity && !hasTenant(table, identityOf(part)))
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
    const narrow = publications.find(
      ({ columns }) => columns !== null && !wanted?.every((name) => columns.includes(name)),
    )
    if (narrow !== undefined) {
      const change =
        wanted === undefined ? 'Remove its column list' : `Let its column list include ${wanted.join(', ')}`
      const advice = `They would also fail after the fix, because of the publication ${narrow.name}. ${change}, once its readers take these columns. Then check again.`
      found.push(refused('replica-identity', subject, `${message} ${advice}`))
    } else if (isFixable) {
      const fix = key
        ? await indexFix(db, table, key)
        : lacking.map((part) => `alter table ${quoteTable(part)} replica identity full`)
      found.push(refused('replica-identity', subject, message, ...fix))
    } else
      found.push(refused('replica-identity', subject, `${message} Mend the table's other faults, and check again.`))
  }
  const hasTenantKey = indexes.some((index) => index.primary && index.usable && hasTenant(table, index))
  if (table.kind === 'p' && !hasTenantKey) {
    const message =
      'a new partition does not inherit the replica identity. Its updates and deletes fail for about a second, until the agent has set it. ' +
      `To avoid that, set it in the transaction that creates the partition. Or give the table ${addKey}`
    found.push(warning('new-partitions', subject, message))
  }
  // The fix takes the present identity away.
  const keeps = !lacking.includes(table)
  if (isFull && !indexes.some((index) => (index.identity && keeps) || (index.primary && index.usable))) {
    const odd = table.columns.find(({ base }) => WITHOUT_EQUALITY.test(base ?? ''))
    found.push(
      odd === undefined
        ? warning('no-key', subject, 'has no primary key. A standby reads the whole table for each update or delete.')
        : refused(
            'no-key',
            subject,
            `has no primary key, and a standby cannot compare ${odd.name} (${odd.type}). Add one that is not deferrable.`,
          ),
    )
  }
  return found
}

const identityOf = ({ indexes }: Relation): UniqueIndex | undefined => indexes.find(({ identity }) => identity)

const hasTenant = ({ tenant }: Copied, index: UniqueIndex | undefined): boolean =>
  index !== undefined && (tenant === undefined || index.columns.includes(tenant.name))

const withTenant = ({ tenant }: Copied, { columns }: UniqueIndex): string[] => [
  ...new Set([...(tenant ? [tenant.name] : []), ...columns]),
]

/** The index whose columns, with the tenant, make the best identity. Readers and row filters of a publication need the present ones. */
function keyOf(table: Copied, isPublished: boolean): UniqueIndex | undefined {
  const { tenant } = table
  const kept = (isPublished ? identityOf(table)?.columns : undefined) ?? []
  const unfit = table.columns.filter((column) => column !== tenant && (!column.notNull || column.generated !== null))
  const keys = table.indexes.filter(
    ({ usable, columns }) =>
      usable && !unfit.some(({ name }) => columns.includes(name)) && kept.every((name) => columns.includes(name)),
  )
  return keys.find((key) => tenant && hasTenant(table, key)) ?? keys.find(({ primary }) => primary) ?? keys[0]
}

/**
 * A second unique index would make `INSERT ... ON CONFLICT (key)` fail with 23505 when two sessions insert one key at once.
 * Applications do that with natural keys, and hardly with generated ids. With `FULL`, a standby still uses the primary key.
 */
function isBetterFull(table: Copied, key: UniqueIndex): boolean {
  if (!key.primary || hasTenant(table, key) || table.columns.some(({ generated }) => generated !== null)) return false
  const isId = ({ name, sequence, base }: Column): boolean =>
    sequence !== null || (key.columns.length === 1 && (name === 'id' || base === 'uuid'))
  return !table.columns.some((column) => key.columns.includes(column.name) && isId(column))
}

async function indexFix(db: Database, table: Copied, key: UniqueIndex): Promise<string[]> {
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

/** Long names may begin alike. */
function stemOf(name: string): string {
  if (Buffer.byteLength(name) <= STEM_BYTES_MAX) return name
  const digest = `_${createHash('sha256').update(name).digest('hex').slice(0, 7)}`
  return (
    Buffer.from(name)
      .toString('utf8', 0, STEM_BYTES_MAX - digest.length)
      .replaceAll('\uFFFD', '') + digest
  )
}
