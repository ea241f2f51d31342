import { firstOf, MeridianError } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import type { KeyType } from '../../db/keys.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import type { SkippedIndex } from '../../stored/claims/unique-index-sql.ts'
import { unclaimedRanges } from '../../stored/fence/fence.ts'
import { findInstallation } from '../../stored/installation.ts'
import { isSame, readRelations } from '../catalog.ts'
import type { ReplicatedTable, Relation, Sharded } from '../catalog.ts'
import { findTenantTables, withInstalledVia } from '../children/find-children.ts'
import { findDirectory } from '../children/find-directory.ts'
import { unlistedTables } from '../install/unlisted.ts'
import { childFindings } from './child-findings.ts'
import { eventTriggerFindings } from './event-trigger-findings.ts'
import { exposureFindings } from './exposure-findings.ts'
import { extensionFindings } from './extension-findings.ts'
import { refused, warning } from './finding.ts'
import type { Finding, OnProgress } from './finding.ts'
import { foreignKeyFindings } from './foreign-key-findings.ts'
import { ddlGuardFindings, installedFindings } from './installed-findings.ts'
import { addJoiningFindings } from './joining-findings.ts'
import { addLoginFindings } from './login-findings.ts'
import { mutableFindings } from './mutable-findings.ts'
import { addDefinitionFindings, objectFindings } from './object-findings.ts'
import { parentFindings } from './parent-findings.ts'
import { failsWithoutPath, pathFindings } from './path-findings.ts'
import { replicationFindings } from './replication-findings.ts'
import { dumpFindings, ownerFinding } from './role-findings.ts'
import { addSequenceFindings, SEQUENCE_STEP } from './sequence-findings.ts'
import type { WithTables } from './sequence-findings.ts'
import { serverFindings, unusableServer } from './server-findings.ts'
import { skippedRoleFindings } from './skipped-role-findings.ts'
import { leftoverSlotFindings } from './standby-findings.ts'
import { streamFindings } from './stream-findings.ts'
import type { StreamTrial } from './stream-findings.ts'
import { findReplicatedTable, findTable, tableFindings } from './table-findings.ts'
import { uncopiedFindings } from './uncopied-findings.ts'
import { checkUniqueIndexes } from './unique-findings.ts'
import type { ClaimPlan } from './unique-findings.ts'

// The entry point of `meridian postgres check`, which `install` and `adopt` also run first. It examines each region's
// database, and then compares them. The result is a list of findings: warnings, and refusals that block the installation,
// often with SQL fixes.
//
// The tables file gives each table a kind. Tenant ("sharded") tables and global tables are "copied", that is, replicated by
// logical replication ("streams"). The user fills shared tables alike in every region, and local tables have each region's
// own rows. A keyspace is the set of tenants that these databases serve, and a key is a value of the tenant column.

/** What `check` says of one database. */
export interface Checked {
  readonly installed: boolean
  /** Whether a tenant table or a global table has a row. */
  readonly hasRows: boolean
  /** The type of the tenant ids: bigint, uuid or text. Undefined if no table can be sharded. */
  readonly keyType: KeyType | undefined
  /** The findings, in the order in which their fixes must run. */
  readonly findings: readonly Finding[]
  /**
   * The unique indexes of tenant tables that get no claims, either by default or under any settings. A claim is a global row that
   * keeps a value unique across regions.
   */
  readonly skippedIndexes?: readonly SkippedIndex[]
  /** Which unique indexes will have claims once the tables file is installed, and which stay unprotected. */
  readonly claims?: ClaimPlan
}

interface Inspected extends WithTables, Omit<Checked, 'findings'> {
  /** A text that is equal for two connections to the same database. */
  readonly identity: string | undefined
  /** Whether a tenant table has a row. */
  readonly hasTenants?: boolean
  /** The database is the application's original one: it takes the writes of all tenants that have no assigned owner yet. */
  readonly isAdopted?: boolean
  /** No finding refuses the server, the role or an event trigger, so replication can be tried. */
  readonly mayStream?: boolean
  readonly encoding?: string | undefined
}

const NAMES_MAX = 10

/**
 * Finds what stands in the way of sharding these databases, one for each region. It changes nothing, but may read whole tables.
 *
 * @param file default: the tables that are installed
 * @param trial also runs streams between the databases, unless a server or role is refused
 */
export async function check(
  databases: readonly Database[],
  file?: Tables,
  trial?: StreamTrial,
  onProgress: OnProgress = () => {},
): Promise<{ tables: Tables; databases: Checked[]; streamsTried: boolean }> {
  // To keep ids unique, each database generates every 16th (`SEQUENCE_STEP`) value of a sequence, from an offset of its own. So
  // there are offsets for only that many databases.
  if (databases.length > SEQUENCE_STEP)
    throw new MeridianError('INVALID_ARGUMENT', `a keyspace has at most ${SEQUENCE_STEP} databases`)
  let tables = file
  for (const db of databases) {
    if (tables !== undefined) break
    // Without a file, the list comes from the schema `meridian`, which may be unreadable if another role owns its objects.
    const foreign = await ownerFinding(db)
    if (foreign !== undefined)
      throw new MeridianError('FORBIDDEN', `the ${foreign.subject} ${foreign.message} With --tables, check prints it`)
    const installed = await findInstallation(db)
    // The tables are recorded in the last step of an installation.
    if (installed !== undefined && installed.tables.length > 0) tables = installed
  }
  if (tables === undefined)
    throw new MeridianError('INVALID_ARGUMENT', 'no tables are installed yet: name the tables file with --tables')
  const inspected: Inspected[] = []
  for (const db of databases) inspected.push(await inspect(db, tables, onProgress))
  for (const [at, each] of inspected.entries()) each.findings.push(...differences(each, inspected, at))
  // Compare the other definitions and settings with those of the first database. A database without a `keyType` has no usable
  // tenant table, and is refused already.
  if (inspected.every(({ keyType }) => keyType !== undefined))
    await addDefinitionFindings(inspected, tables, trial?.addresses)
  // Find rows that a database has but does not own, logins that could not follow a tenant to another database, logins whose
  // changes Meridian does not copy, and sequences that can generate the same value in two databases.
  await addJoiningFindings(inspected)
  await addLoginFindings(inspected.filter(({ keyType }) => keyType !== undefined))
  for (const { db, keyType, findings } of inspected)
    if (keyType !== undefined) findings.push(...(await skippedRoleFindings(db, inspected.length === 1)))
  await addSequenceFindings(inspected, tables, onProgress)
  // An address may name several servers. Former primaries among them may still have replication slots of Meridian.
  for (const [at, { db, findings }] of inspected.entries()) {
    const address = trial?.addresses[at]
    if (address !== undefined) findings.push(...(await leftoverSlotFindings(db, address)))
  }
  const streamsTried = trial !== undefined && inspected.length > 1 && inspected.every(({ mayStream }) => mayStream)
  if (streamsTried)
    for (const [at, found] of (await streamFindings(trial)).entries()) inspected[at]?.findings.push(...found)
  return {
    tables,
    streamsTried,
    databases: inspected.map(({ installed, hasRows, keyType, findings, skippedIndexes = [], claims }) => ({
      installed,
      hasRows,
      keyType,
      findings,
      skippedIndexes,
      ...(claims && { claims }),
    })),
  }
}

/** Examines one database by itself: its server and role, each tenant table, each global table, and then all other objects. */
async function inspect(db: Database, file: Tables, onProgress: OnProgress): Promise<Inspected> {
  const identity = await value<string>(
    db,
    'select concat(pg_postmaster_start_time(), inet_server_port(), current_database())',
  )
  const unusable = await unusableServer(db)
  const withoutTables = { db, identity, installed: false, hasRows: false, keyType: undefined, copied: [] }
  if (unusable !== undefined) return { ...withoutTables, findings: [unusable] }
  const replicated = [...file.tables, ...(file.global ?? [])]
  // Event triggers also fire for the other fixes, so their own fixes come first.
  const findings = [...(await eventTriggerFindings(db, replicated)), ...(await serverFindings(db))]
  const mayStream = findings.every(({ severity }) => severity !== 'refused')
  const read = [...replicated, ...file.shared]
  // Meridian's sessions have only pg_catalog in their search path. If a function in an index or a partition key needs more,
  // even reading the table fails, so the check ends here.
  const ofPaths = await pathFindings(db, read)
  findings.push(...ofPaths)
  if (ofPaths.length > 0 && (await failsWithoutPath(db, read))) return { ...withoutTables, findings }
  const [installation, relations] = [await findInstallation(db), await readRelations(db)]
  const role = (await value<string>(db, 'select current_user')) ?? ''
  const sharded: Sharded[] = []
  // Each result is a usable table, or a finding (with a `severity`) that says why not. `withInstalledVia` adds what the
  // database has recorded of child tables, which take their tenant from a parent row.
  for (const table of await findTenantTables(db, relations, await withInstalledVia(db, file.tables))) {
    if ('severity' in table) {
      findings.push(table)
      continue
    }
    const [first = table] = sharded
    if (table.keyType !== first.keyType) {
      const message = `has a tenant of ${table.tenant.type}, and ${formatTable(first)} one of ${first.tenant.type}. Use one type.`
      findings.push(refused('tenant-column', formatTable(table), message))
    }
    sharded.push(table)
    onProgress(`checking table ${sharded.length} of ${file.tables.length}, ${formatTable(table)}`)
    const listed = file.tables.find((each) => isSame(each, table))
    findings.push(...(await childFindings(db, table, listed)), ...(await tableFindings(db, table, role)))
  }
  const copied: ReplicatedTable[] = [...sharded]
  for (const table of (file.global ?? []).map((listed) => findReplicatedTable(relations, listed))) {
    findings.push(...('severity' in table ? [table] : await tableFindings(db, table, role)))
    if (!('severity' in table)) copied.push(table)
  }
  const keyType = sharded[0]?.keyType
  // A directory table is a global table too, so the loop above has reported one that does not exist.
  for (const table of await findDirectory(db, relations, { ...file, keyType }))
    if ('severity' in table && table.code === 'directory') findings.push(table)
  const encoding = await value<string>(db, 'show server_encoding')
  if (keyType === 'text' && encoding !== 'UTF8')
    findings.push(refused('encoding', 'database', `has the encoding ${encoding}. Keys of text need UTF8.`))
  const unique = await checkUniqueIndexes(db, sharded, file, installation !== undefined)
  findings.push(
    ...unique.findings,
    // These find tables that an extension partitions by itself, the user's own logical replication, CHECK constraints that are
    // not immutable, and backup roles whose pg_dump would fail.
    ...(await extensionFindings(db, file.keyspace, copied)),
    ...(await replicationFindings(db, copied)),
    ...(await mutableFindings(db, copied)),
    ...(await dumpFindings(db, copied)),
    ...(await foreignKeyFindings(db, relations, file, sharded, onProgress)),
    ...(await parentFindings(db, relations, file.keyspace, sharded)),
    // These find logins that can reach the agent's privileges or tables, and objects that replication does not cover.
    ...(await exposureFindings(
      db,
      copied.flatMap(({ owner, owned }) => (owned ? [owner] : [])),
    )),
    ...(await objectFindings(db, file, installation !== undefined)),
    ...otherTables(relations, file, await unlistedTables(db, file)),
    ...(installation === undefined
      ? []
      : [
          // These find differences from what was installed, rows that DDL has brought in and that standbys therefore lack, and
          // a missing guard against DDL in a single region.
          ...installedFindings(installation, file, copied, keyType),
          ...(await uncopiedFindings(db, copied)),
          ...(await ddlGuardFindings(db)),
        ]),
  )
  // An unclaimed range is one of tenants that have not been assigned an owner yet.
  const isAdopted = installation !== undefined && (await unclaimedRanges(db)).length > 0
  return {
    db,
    identity,
    isAdopted,
    mayStream,
    encoding,
    installed: installation !== undefined,
    hasRows: await haveRows(db, copied),
    hasTenants: await haveRows(db, sharded),
    keyType,
    copied,
    skippedIndexes: unique.skipped,
    claims: unique.plan,
    findings,
  }
}

async function haveRows(db: Database, tables: readonly Relation[]): Promise<boolean> {
  for (const table of tables.filter(({ isReadable }) => isReadable))
    if (await value(db, `select true from ${quoteTable(table)} limit 1`)) return true
  return false
}

/** Findings about the tables that are not replicated: shared, local and unlisted ones. */
function otherTables(
  relations: readonly Relation[],
  { shared, local = [] }: Tables,
  unlisted: Tables['shared'],
): Finding[] {
  const names = (list: Tables['shared']): string => firstOf(list.map(formatTable), NAMES_MAX)
  return [
    ...[...shared, ...local].map((table) => findTable(relations, table)).filter((each) => 'severity' in each),
    ...(shared.length === 0
      ? []
      : [
          warning(
            'shared',
            names(shared),
            'Meridian does not copy shared tables. Make each change in every region; verify compares them.',
          ),
        ]),
    ...(unlisted.length === 0
      ? []
      : [
          warning(
            'unlisted',
            names(unlisted),
            'not in the tables file. These rows stay where they are written when a tenant moves. If that is right, list them under "local".',
          ),
        ]),
  ]
}

/**
 * Compares the database `own`, which has the index `at` in `all`, with the other databases. It must be a database of its own,
 * with the encoding and the columns of the first. Only one database may bring existing tenants, and so be "adopted".
 */
function differences(own: Inspected, all: readonly Inspected[], at: number): Finding[] {
  const same = all.findIndex(({ identity }) => identity === own.identity)
  if (same < at)
    return [
      refused('same-database', 'database', `is also number ${same + 1} of the command. Each region needs its own.`),
    ]
  const found: Finding[] = []
  const { encoding = own.encoding } = all[0] ?? own
  if (own.encoding !== undefined && own.encoding !== encoding)
    found.push(
      warning(
        'encoding',
        'database',
        `has the encoding ${own.encoding}, and the first one ${encoding}. A character that one of them lacks stops its stream.`,
      ),
    )
  // Before its installation, a database may have tenants' rows only if no installed or earlier database has any.
  const other = all.findIndex((each, index) => each.hasTenants && (each.installed || index < at))
  if (own.hasTenants && !own.installed && other >= 0) {
    const message = `has rows, and so has database ${other + 1}. Only one can be adopted: empty the sharded tables of the others.`
    found.push(refused('rows-twice', 'database', message))
  }
  const adopted = all.findIndex(({ isAdopted }) => isAdopted)
  if (own.isAdopted === true && adopted < at) {
    const message = `is adopted, and so is database ${adopted + 1}. If it is a copy, uninstall it and empty its sharded tables.`
    found.push(refused('rows-twice', 'database', message))
  }
  const columnsOf = ({ columns }: ReplicatedTable): string[] =>
    columns.map(({ name, type, generated, labels }) =>
      [
        name,
        type,
        generated === null ? [] : `generated as ${generated}`,
        labels.length === 0 ? [] : `(${labels.join(' ')})`,
      ]
        .flat()
        .join(' '),
    )
  for (const table of own.copied) {
    const first = all[0]?.copied.find((each) => isSame(each, table)) ?? table
    const differingColumns = [...new Set(columnsOf(table)).symmetricDifference(new Set(columnsOf(first)))]
    if (differingColumns.length > 0)
      found.push(
        refused(
          'columns-differ',
          formatTable(table),
          `differs from the first database in: ${differingColumns.join(', ')}.`,
        ),
      )
  }
  return found
}
