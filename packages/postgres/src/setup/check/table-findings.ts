import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import type { KeyType } from '../../db/keys.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { WITHHOLD_TRIGGER } from '../../stored/fence/withhold-sql.ts'
import { GUARD_TRIGGERS } from '../../stored/sql/guard-sql.ts'
import { isSame, readRelations, WITH_PARTITIONS } from '../catalog.ts'
import type { ReplicatedTable, Relation, Sharded } from '../catalog.ts'
import { rowFindings } from './constraint-findings.ts'
import { lockoutBy } from './external-login.ts'
import { inGeneral, needing, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { identityFindings } from './identity-findings.ts'
import { indexFindings } from './index-findings.ts'
import { publicationFindings, readPublications } from './publications.ts'
import { schemaUsageFindings } from './schema-usage-findings.ts'

// Decides whether one table can be replicated ("copied") and sharded by its tenant column. `meridian postgres check` and
// schema changes call it for the tables in the user's tables file. A finding is a refusal or a warning, often with an SQL
// fix.
//
// The agent is the process that manages the database. The fence is the set of triggers that refuse writes to tenants that
// the database does not own, and the guard triggers skip replicated rows from a wrong source. Global rows have no tenant:
// every region has them, and only one region, the home, writes them.

const KEY_TYPES = new Map<string | null, KeyType>([
  ['int2', 'bigint'],
  ['int4', 'bigint'],
  ['int8', 'bigint'],
  ['uuid', 'uuid'],
  ['text', 'text'],
  ['varchar', 'text'],
])

/** The table of that name, or why there is none. */
export function findTable(relations: readonly Relation[], table: QualifiedName): Relation | Finding {
  const subject = formatTable(table)
  const found = relations.find((each) => isSame(each, table))
  if (found === undefined) {
    const alike = relations.find(
      ({ name }) => name.toLowerCase() === table.name.replaceAll('"', '').trim().toLowerCase(),
    )
    return refused('no-table', subject, `does not exist.${alike ? ` There is ${formatTable(alike)}.` : ''}`)
  }
  if (found.root !== null) return refused('kind', subject, `is a partition. List ${formatTable(found.root)} instead.`)
  if (found.kind !== 'r' && found.kind !== 'p')
    return refused('kind', subject, 'is a view or a foreign table. List tables only.')
  return found
}

/** The table with its partitions, or why it cannot be copied. */
export function findReplicatedTable(relations: readonly Relation[], table: QualifiedName): ReplicatedTable | Finding {
  const found = findTable(relations, table)
  if ('severity' in found) return found
  if (found.inherits)
    return refused('kind', formatTable(table), 'uses INHERITS, which is not supported. Use declarative partitioning.')
  return { ...found, partitions: relations.filter(({ root }) => root !== null && isSame(root, found)) }
}

/** The table with its tenant column, or why it cannot be sharded. */
export function findSharded(relations: readonly Relation[], table: ShardedTable): Sharded | Finding {
  const found = findReplicatedTable(relations, table)
  if ('severity' in found) return found
  const refuse = (code: string, message: string): Finding => refused(code, formatTable(table), message)
  const tenant = found.columns.find(({ name }) => name === table.column)
  if (tenant === undefined)
    return refuse(
      'tenant-column',
      `has no column ${table.column}. Name another with "column", name the foreign key to its parent with "via", or list the table as global.`,
    )
  const keyType = KEY_TYPES.get(tenant.builtIn)
  if (tenant.isInexact)
    return refuse(
      'tenant-column',
      `${tenant.name} has a nondeterministic collation, and keys are compared by their bytes. Use another.`,
    )
  if (keyType === undefined || tenant.generated !== null) {
    const what = tenant.generated === null ? `has the type ${tenant.type}` : 'is generated'
    return refuse(
      'tenant-column',
      `${tenant.name} ${what}. Use a plain column of bigint, integer, smallint, uuid, text or varchar.`,
    )
  }
  return { ...found, tenant, keyType }
}

/** Runs all checks of one replicated table and its partitions. `role` is the connected role, which the agent will use. */
export async function tableFindings(db: Database, table: ReplicatedTable, role: string): Promise<Finding[]> {
  const parts = [table, ...table.partitions]
  const found: Finding[] = []
  for (const part of parts) found.push(...(await partFindings(db, part, role)))
  if (table.tenant !== undefined) found.push(...parts.flatMap(lateTriggerFindings))
  const schemaFindings = await schemaUsageFindings(db, table, role)
  found.push(...schemaFindings)
  const hasNoForeignPartition = parts.every(({ kind }) => kind !== 'f')
  const isReadable = hasNoForeignPartition && table.isReadable
  const isPending = table.via?.isPending === true
  const publications = await readPublications(db, table)
  const ofIdentity = await identityFindings(db, table, publications, hasNoForeignPartition)
  const getsIndex = ofIdentity.some(({ fix }) => fix.some((sql) => sql.startsWith('create unique index')))
  return [
    ...found,
    ...nullableFindings(table),
    ...(isReadable && !isPending ? await negativeFindings(db, table) : []),
    // If `install` has yet to fill the tenant column from a parent table, it runs these fixes itself afterwards.
    ...ofIdentity.filter(({ fix }) => !isPending || fix.length === 0),
    ...(isReadable && !getsIndex ? await indexFindings(db, table) : []),
    ...publicationFindings(table, publications),
    ...(hasNoForeignPartition && schemaFindings.length === 0 && parts.every((part) => part.isReadable)
      ? await rowFindings(db, table)
      : []),
    ...table.columns
      .filter(({ builtIn, type }) => builtIn === 'oid' || /(^|\.)lo$/.test(type))
      .map(({ name }) => {
        const risk = 'may refer to large objects. They are not copied.'
        return inGeneral(warning('large-object', formatTable(table), `${name} ${risk}`), `a column ${risk}`, name)
      }),
  ]
}

/** PostgreSQL fires triggers in the order of their names' bytes. */
const lateTriggerFindings = (part: Relation): Finding[] =>
  part.triggers
    .filter(({ name, isBeforeInsert }) => isBeforeInsert && name > WITHHOLD_TRIGGER)
    .map(({ name }) =>
      warning(
        'late-trigger',
        formatTable(part),
        `the trigger ${name} fires after ${WITHHOLD_TRIGGER}. If it sets the tenant, a refused row reaches the files and the log of a forbidden region. Give it a name that sorts earlier.`,
      ),
    )

async function partFindings(db: Database, part: Relation, role: string): Promise<Finding[]> {
  const [subject, alter] = [formatTable(part), `alter table ${quoteTable(part)}`]
  const found: Finding[] = []
  if (part.kind === 'f') found.push(refused('kind', subject, 'is a foreign partition, which is not supported.'))
  found.push(...(await accessFindings(db, part, role)))
  // A partitioned table has no rows of its own, and SET LOGGED does not change it.
  if (part.unlogged && part.kind === 'r') found.push(await unloggedFinding(db, part))
  for (const { name, enabled, isOurs } of part.triggers) {
    const fix = (verb: string): string => `${alter} ${verb} trigger ${quoteName(name)}`
    // The expected `tgenabled` of Meridian's triggers: R (replica) for the guard, and O (ordinary) for the others.
    const wanted = isOurs ? (GUARD_TRIGGERS.some((each) => each === name) ? 'R' : 'O') : undefined
    if (enabled === wanted) continue
    if (wanted !== undefined)
      found.push(
        refused(
          'fence-changed',
          subject,
          `the trigger ${name} of the fence was changed.`,
          fix(wanted === 'R' ? 'enable replica' : 'enable'),
        ),
      )
    else if (enabled === 'A' || enabled === 'R') {
      const risk = 'runs for copied rows, so regions may differ.'
      // A trigger that fired only for replicated rows must not begin to fire for the application.
      const verb = enabled === 'A' ? 'enable' : 'disable'
      const finding = warning('replica-trigger', subject, `the trigger ${name} ${risk}`, fix(verb))
      found.push(needing(inGeneral(finding, `a trigger ${risk}`, name), 'review'))
    }
  }
  return found
}

/** Reports what keeps the agent's role from the rows of a table. */
export async function accessFindings(db: Database, table: Relation, role: string): Promise<Finding[]> {
  const [subject, agent] = [formatTable(table), quoteName(role)]
  const found: Finding[] = []
  if (!table.owned) {
    const inherits = await value(db, 'select rolinherit from pg_roles where rolname = current_user')
    const isCircular = await value(
      db,
      `select not rolsuper and pg_has_role(oid, current_user, 'member') from pg_roles where rolname = $1`,
      [table.owner],
    )
    const option =
      Number(await value(db, 'show server_version_num')) >= 160_000 && inherits === false ? ' with inherit true' : ''
    const message = `belongs to ${table.owner}, and the agent needs the rights of the owner.`
    const obstacle = isCircular === true ? `${table.owner} is a member of ${role}` : await lockoutBy(db, table.owner)
    const advice =
      'Give the table to a role without a login: "meridian postgres adopt --admin ROLE --dry-run" prints how.'
    found.push(
      obstacle !== undefined
        ? refused('rights', subject, `${message} It cannot get them: ${obstacle}. ${advice}`)
        : refused('rights', subject, message, `grant ${quoteName(table.owner)} to ${agent}${option}`),
    )
  }
  if (table.forcesPolicies) {
    // NO FORCE would show all rows to an application that connects as the owner.
    const message = `forces row-level security on ${role}, which must see all rows. Run the fix as a superuser, and let no application use that role.`
    found.push(refused('row-security', subject, message, `alter role ${agent} bypassrls`))
  } else if (table.owned && !table.isReadable) {
    const grants = [`usage on schema ${quoteName(table.schema)}`, `select on ${quoteTable(table)}`]
    found.push(
      refused('rights', subject, `cannot be read by ${role}.`, ...grants.map((each) => `grant ${each} to ${agent}`)),
    )
  }
  if (!table.owned && (await value(db, `select has_schema_privilege($1, 'usage')`, [table.schema])) !== true) {
    const grant = `grant usage on schema ${quoteName(table.schema)} to ${agent}`
    found.push(refused('rights', subject, `is in a schema that ${role} may not use.`, grant))
  }
  return found.map((each) => needing(each, 'superuser'))
}

async function unloggedFinding(db: Database, table: Relation): Promise<Finding> {
  const refuse = (advice: string, ...fix: string[]): Finding =>
    needing(
      refused('unlogged', formatTable(table), `is unlogged, so its rows cannot be copied.${advice}`, ...fix),
      'review',
    )
  const order = loggingOrder(table.foreignKeys.length === 0 ? [] : await readRelations(db), table)
  if (order === undefined)
    return refuse(' Foreign keys between unlogged tables form a cycle: drop one, and check again.')
  // SET LOGGED builds each index again, also one whose build has failed.
  const sql = `select indexrelid::regclass::text from pg_index where not indisvalid and indrelid in ${WITH_PARTITIONS}`
  for (const { schema, name } of order) {
    const invalid = await value<string>(db, sql, [schema, name])
    if (invalid !== undefined) return refuse(` Drop the invalid index ${invalid}, and check again.`)
  }
  return refuse('', ...new Set(order.map((each) => `alter table ${quoteTable(each)} set logged`)))
}

/**
 * The order in which to run SET LOGGED: referenced tables first, because a logged table may refer only to logged ones.
 * Undefined if the foreign keys form a cycle.
 */
function loggingOrder(
  relations: readonly Relation[],
  table: Relation,
  path: readonly Relation[] = [],
): Relation[] | undefined {
  if (path.some((each) => isSame(each, table))) return undefined
  const before = relations
    .filter(
      (each) => each.unlogged && !isSame(each, table) && table.foreignKeys.some(({ target }) => isSame(each, target)),
    )
    .map((each) => loggingOrder(relations, each, [...path, table]))
  return before.every((each) => each !== undefined) ? [...before.flat(), table] : undefined
}

function nullableFindings(table: ReplicatedTable): Finding[] {
  const { tenant } = table
  if (tenant === undefined || tenant.notNull) return []
  const key = [table, ...table.partitions]
    .flatMap(({ foreignKeys }) => foreignKeys)
    .find(({ nulled }) => nulled.includes(tenant.name))
  const message =
    `${tenant.name} may be NULL. Such rows are global: every region has them, and only the home writes them. ` +
    'A row can gain or lose its tenant only while the home owns that tenant. If that must work everywhere, list the table as global.'
  const found = (more: string): Finding => warning('tenant-nullable', formatTable(table), message + more)
  if (key === undefined) return [found('')]
  const action = 'sets it to NULL, so the fence refuses that action away from the home.'
  return [inGeneral(found(` ${key.name} ${action}`), `${message} A foreign key ${action}`, key.name)]
}

async function negativeFindings(db: Database, table: ReplicatedTable): Promise<Finding[]> {
  if (table.tenant === undefined || KEY_TYPES.get(table.tenant.builtIn) !== 'bigint') return []
  const column = quoteName(table.tenant.name)
  const negative = await value<string>(db, `select min(${column})::text from ${quoteTable(table)} where ${column} < 0`)
  if (negative === undefined) return []
  return [
    refused(
      'tenant-negative',
      formatTable(table),
      `has the tenant ${negative}. Keys begin at 0: give it another number.`,
    ),
  ]
}
