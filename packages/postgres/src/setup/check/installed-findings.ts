import { shellWord } from '@meridian/topology'
import type { Database } from '../../db/connection.ts'
import type { KeyType } from '../../db/keys.ts'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { viaColumns } from '../../db/tables-file.ts'
import type { DirectoryTable, Tables } from '../../db/tables-file.ts'
import { ONLY_WITH_TENANT, ROW_TRIGGERS, TRUNCATE_TRIGGER } from '../../stored/fence/fence-sql.ts'
import { countStreams, OUTDATED } from '../../stored/installation.ts'
import type { Installation } from '../../stored/installation.ts'
import { CHILD_TRIGGERS } from '../../stored/sql/child-sql.ts'
import { GUARD_TRIGGERS } from '../../stored/sql/guard-sql.ts'
import { isSame } from '../catalog.ts'
import type { ReplicatedTable } from '../catalog.ts'
import { hasDdlGuard } from '../install/ddl-guard.ts'
import { refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'

// The part of `meridian postgres check` for a database in which Meridian is installed already. The tables file is the
// user's list of how each table is distributed. The fence is the set of triggers that refuse writes to tenants that the
// database does not own.

/** Reports where the tables file, or the triggers of the replicated (`copied`) tables, differ from what was installed. */
export function installedFindings(
  installation: Installation,
  file: Tables,
  copied: readonly ReplicatedTable[],
  keyType: KeyType = installation.keyType,
): Finding[] {
  const found: Finding[] = []
  const refuse = (subject: string, message: string, advice = 'To change that, uninstall first.'): void =>
    void found.push(refused('installed', subject, `${message} ${advice}`))
  /** Only a table that stays replicated can get another kind without an uninstall. */
  const adviceFor = (table: QualifiedName): string | undefined => {
    const lists: Record<string, readonly DirectoryTable[] | undefined> = {
      tenant: file.tables,
      directory: file.directory,
      global: file.global,
    }
    for (const [kind, list] of Object.entries(lists)) {
      const entry = list?.find((each) => isSame(each, table))
      if (entry === undefined) continue
      const options = [
        ...(entry.column ? [`--column ${shellWord(entry.column)}`] : []),
        ...viaColumns(entry).map((via) => `--via ${shellWord(via)}`),
      ]
      const command = [
        'meridian schema kind',
        file.keyspace,
        shellWord(formatTable(table)),
        '--to',
        kind,
        ...options,
      ].join(' ')
      return `Correct the file, or change the table: ${command}`
    }
    return undefined
  }
  if (installation.keyspace !== file.keyspace || installation.keyType !== keyType)
    refuse('database', `serves the keyspace ${installation.keyspace} with ${installation.keyType} keys.`)
  if (installation.isOutdated) found.push(warning('fence-outdated', 'database', `${OUTDATED}.`))
  for (const table of installation.tables) {
    // The triggers follow a column that is renamed.
    const isRenamed = copied.some((each) => isSame(each, table) && each.fencedBy === each.tenant?.name)
    if (!isRenamed && !file.tables.some((each) => isSame(each, table) && each.column === table.column))
      refuse(
        formatTable(table),
        `is sharded by ${table.column}, and the tables file does not say so.`,
        adviceFor(table),
      )
  }
  for (const table of installation.global ?? []) {
    if (!file.global?.some((each) => isSame(each, table)))
      refuse(formatTable(table), 'is global, and the tables file does not say so.', adviceFor(table))
  }
  for (const table of installation.directory ?? []) {
    if (!file.global?.some((each) => isSame(each, table)) || file.directory?.some((each) => isSame(each, table)))
      continue
    const message =
      'is a directory table, and the tables file lists it as global. After install, export, erase and residency reports ' +
      'leave its rows out. To keep it as it is, list it under "directory".'
    found.push(warning('directory', formatTable(table), message))
  }
  for (const table of copied) {
    const wanted = [...ROW_TRIGGERS, ...GUARD_TRIGGERS, TRUNCATE_TRIGGER, ...(table.via ? CHILD_TRIGGERS : [])].filter(
      (name) => table.tenant !== undefined || !ONLY_WITH_TENANT.some((each) => each === name),
    )
    for (const part of [table, ...table.partitions]) {
      if (!wanted.every((name) => part.triggers.some((trigger) => trigger.name === name)))
        found.push(warning('fence-missing', formatTable(part), 'lacks triggers of the fence. Run install.'))
    }
  }
  return found
}

/** Warns if the database replicates, but lacks the event triggers that refuse DDL in a single region. */
export async function ddlGuardFindings(db: Database): Promise<Finding[]> {
  if ((await countStreams(db)) === 0 || (await hasDdlGuard(db))) return []
  const message =
    'takes DDL by hand that stops its streams. To refuse that, run install once with the URL of a superuser.'
  return [warning('ddl-guard', 'database', message)]
}
