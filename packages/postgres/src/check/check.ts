import { MeridianError } from '@meridian/topology'
import { value } from '../connection.ts'
import type { Database } from '../connection.ts'
import { GUARD_TRIGGERS } from '../agent/sql/guard-sql.ts'
import { ROW_TRIGGERS, TRUNCATE_TRIGGER } from '../fence/fence-sql.ts'
import { unclaimedRanges } from '../fence/fence.ts'
import { findInstallation, OUTDATED } from '../install/installation.ts'
import type { Installation } from '../install/installation.ts'
import type { KeyType } from '../keys.ts'
import { formatTable, quoteTable } from '../quoting.ts'
import type { Tables } from '../tables-file.ts'
import { isSame, readRelations } from './catalog.ts'
import type { Relation } from './catalog.ts'
import { refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { foreignKeyFindings } from './foreign-key-findings.ts'
import { exposureFindings, ownerFinding } from './role-findings.ts'
import { addSequenceFindings, SEQUENCE_STEP } from './sequence-findings.ts'
import type { WithTables } from './sequence-findings.ts'
import { serverFindings, unusableServer } from './server-findings.ts'
import { streamFindings } from './stream-findings.ts'
import type { StreamTrial } from './stream-findings.ts'
import { findSharded, findTable, tableFindings } from './table-findings.ts'
import type { Sharded } from './table-findings.ts'
import { uncopiedFindings } from './uncopied-findings.ts'

/** What `check` says of one database. */
export interface Checked {
  readonly installed: boolean
  /** Whether a sharded table has a row. */
  readonly hasRows: boolean
  /** Undefined if no table can be sharded. */
  readonly keyType: KeyType | undefined
  /** Their fixes work in this order. */
  readonly findings: readonly Finding[]
}

interface Inspected extends WithTables, Omit<Checked, 'findings'> {
  /** The same for two connections to one database. */
  readonly identity: string | undefined
  /** It takes writes to keys that no range has claimed. */
  readonly isAdopted?: boolean
  /** Nothing about its server or role is refused. */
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
): Promise<{ tables: Tables; databases: Checked[]; streamsTried: boolean }> {
  if (databases.length > SEQUENCE_STEP)
    throw new MeridianError('INVALID_ARGUMENT', `a keyspace has at most ${SEQUENCE_STEP} databases`)
  let tables = file
  for (const db of databases) {
    if (tables !== undefined) break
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
  for (const db of databases) inspected.push(await inspect(db, tables))
  for (const [at, each] of inspected.entries()) each.findings.push(...differences(each, inspected, at))
  await addSequenceFindings(inspected, tables.shared)
  const streamsTried = trial !== undefined && inspected.length > 1 && inspected.every(({ mayStream }) => mayStream)
  if (streamsTried)
    for (const [at, found] of (await streamFindings(trial)).entries()) inspected[at]?.findings.push(...found)
  return {
    tables,
    streamsTried,
    databases: inspected.map(({ installed, hasRows, keyType, findings }) => ({
      installed,
      hasRows,
      keyType,
      findings,
    })),
  }
}

async function inspect(db: Database, file: Tables): Promise<Inspected> {
  const identity = await value<string>(
    db,
    'select concat(pg_postmaster_start_time(), inet_server_port(), current_database())',
  )
  const unusable = await unusableServer(db)
  if (unusable !== undefined)
    return { db, identity, installed: false, hasRows: false, keyType: undefined, sharded: [], findings: [unusable] }
  const findings = await serverFindings(db)
  const mayStream = findings.every(({ severity }) => severity !== 'refused')
  const [installation, relations] = [await findInstallation(db), await readRelations(db)]
  const role = (await value<string>(db, 'select current_user')) ?? ''
  const sharded: Sharded[] = []
  let hasRows = false
  for (const listed of file.tables) {
    const table = findSharded(relations, listed)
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
    findings.push(...(await tableFindings(db, table, role)))
    if (table.isReadable) hasRows ||= (await value(db, `select true from ${quoteTable(table)} limit 1`)) === true
  }
  const keyType = sharded[0]?.keyType
  const encoding = await value<string>(db, 'show server_encoding')
  if (keyType === 'text' && encoding !== 'UTF8')
    findings.push(refused('encoding', 'database', `has the encoding ${encoding}. Keys of text need UTF8.`))
  findings.push(
    ...(await foreignKeyFindings(db, relations, file, sharded)),
    ...(await exposureFindings(
      db,
      sharded.flatMap(({ owner, owned }) => (owned ? [owner] : [])),
    )),
    ...otherTables(relations, file),
    ...(installation === undefined
      ? []
      : [...installedFindings(installation, file, sharded), ...(await uncopiedFindings(db, sharded))]),
  )
  const isAdopted = installation !== undefined && (await unclaimedRanges(db)).length > 0
  return {
    db,
    identity,
    isAdopted,
    mayStream,
    encoding,
    installed: installation !== undefined,
    hasRows,
    keyType,
    sharded,
    findings,
  }
}

function otherTables(relations: readonly Relation[], { tables, shared }: Tables): Finding[] {
  const names = (list: Tables['shared']): string =>
    list.slice(0, NAMES_MAX).map(formatTable).join(', ') +
    (list.length > NAMES_MAX ? ` and ${list.length - NAMES_MAX} more` : '')
  const unlisted = relations.filter(
    (table) =>
      ['r', 'p'].includes(table.kind) &&
      table.root === null &&
      !table.ofExtension &&
      ![...tables, ...shared].some((each) => isSame(each, table)),
  )
  return [
    ...shared.map((table) => findTable(relations, table)).filter((each) => 'severity' in each),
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
            'not in the tables file. These rows stay where they are written when a tenant moves.',
          ),
        ]),
  ]
}

function installedFindings(installation: Installation, file: Tables, sharded: readonly Sharded[]): Finding[] {
  const found: Finding[] = []
  const refuse = (subject: string, message: string): void =>
    void found.push(
      refused('installed', subject, `${message} Only tables can be added; for anything else, uninstall first.`),
    )
  const [{ keyType } = installation] = sharded
  if (installation.keyspace !== file.keyspace || installation.keyType !== keyType)
    refuse('database', `serves the keyspace ${installation.keyspace} with ${installation.keyType} keys.`)
  if (installation.isOutdated) found.push(warning('fence-outdated', 'database', `${OUTDATED}.`))
  for (const table of installation.tables) {
    // The triggers follow a column that is renamed.
    const isRenamed = sharded.some((each) => isSame(each, table) && each.fencedBy === each.tenant.name)
    if (!isRenamed && !file.tables.some((each) => isSame(each, table) && each.column === table.column))
      refuse(formatTable(table), `is sharded by ${table.column}, and the tables file does not say so.`)
  }
  for (const part of sharded.flatMap((table) => [table, ...table.partitions])) {
    if (
      ![...ROW_TRIGGERS, ...GUARD_TRIGGERS, TRUNCATE_TRIGGER].every((name) =>
        part.triggers.some((trigger) => trigger.name === name),
      )
    )
      found.push(warning('fence-missing', formatTable(part), 'lacks triggers of the fence. Run install.'))
  }
  return found
}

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
  const other = all.findIndex((each, index) => each.hasRows && (each.installed || index < at))
  if (own.hasRows && !own.installed && other >= 0) {
    const message = `has rows, and so has database ${other + 1}. Only one can be adopted: empty the sharded tables of the others.`
    found.push(refused('rows-twice', 'database', message))
  }
  const adopted = all.findIndex(({ isAdopted }) => isAdopted)
  if (own.isAdopted === true && adopted < at) {
    const message = `is adopted, and so is database ${adopted + 1}. If it is a copy, uninstall it and empty its sharded tables.`
    found.push(refused('rows-twice', 'database', message))
  }
  const columnsOf = ({ columns }: Sharded): string[] =>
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
  for (const table of own.sharded) {
    const first = all[0]?.sharded.find((each) => isSame(each, table)) ?? table
    const odd = [...new Set(columnsOf(table)).symmetricDifference(new Set(columnsOf(first)))]
    if (odd.length > 0)
      found.push(
        refused('columns-differ', formatTable(table), `differs from the first database in: ${odd.join(', ')}.`),
      )
  }
  return found
}
