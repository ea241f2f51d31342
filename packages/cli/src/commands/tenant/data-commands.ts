import type { Command } from 'commander'
import { EXIT_CODES } from '@meridian/protocol'
import { repeated } from '../../input/repeated.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'
import { duration, statementTimeout } from '../postgres/duration-options.ts'
import type { ExportOptions } from './export.ts'
import type { RestoreOptions } from './restore.ts'
import type { PlanOptions } from './tenant-databases.ts'
import { parseTenantPath } from './tenant-path.ts'
import type { TenantPath } from './tenant-path.ts'

/** A command that connects to the databases of a tenant's keyspace. */
function onTenant(group: Command, name: string, summary: string, description: string): Command {
  return group
    .command(name)
    .summary(summary)
    .description(description)
    .argument('<tenant>', 'KEYSPACE/TENANT', parseTenantPath)
    .option('--config <file>', 'the meridian.yaml of an agent of the keyspace; default: one on this machine')
    .option(
      '--database <url>',
      "in place of --config: a database, with the agent's role; repeat it for each region",
      repeated,
    )
    .addOption(duration('--wait <duration>', 'how long to wait for a move, a lock or a standby', '60s'))
    .option('--yes', 'do not ask')
}

const DRY_RUN = ['--dry-run', 'only check, and show the plan'] as const

export function addTenantDataCommands(group: Command): void {
  const exporting = onTenant(
    group,
    'export',
    "Write a tenant's rows into a folder.",
    'Writes a CSV file for each tenant table and directory table, from one snapshot, while the tenant writes. Other global rows are left out. It asks if the tenant has a residency rule.',
  )
    .argument('<folder>', 'a new or empty folder')
    .option('--from <url>', "read this database, such as the clone of a backup; default: the owner's")
    .action(async (path: TenantPath, folder: string, options: ExportOptions, self: Command) =>
      (await import('./export.ts')).runExport(contextOf(self), path, folder, options),
    )
  withExamples(exporting, 'meridian tenant export shop/42 tenant-42 --from postgres://agent@clone/shop')

  const restore = onTenant(
    group,
    'restore',
    "Replace a tenant's rows by those of an export.",
    "Checks the export, shows its plan, and asks. It then replaces the rows in one transaction, during which the tenant's writers get SQLSTATE 40001.",
  )
  restore
    .option(...DRY_RUN)
    .argument('<folder>', 'a folder that tenant export has written')
    .option('--save-to <folder>', 'first export the rows that are replaced into this new folder')
    .action(async (path: TenantPath, folder: string, options: RestoreOptions, self: Command) =>
      (await import('./restore.ts')).runRestore(contextOf(self), path, folder, options),
    )
  withExamples(restore, 'meridian tenant restore shop/42 tenant-42 --save-to tenant-42-before')

  const erase = onTenant(
    group,
    'erase',
    'Delete a tenant from all databases, for good.',
    'Shows its plan, and asks. It then deletes the rows from the tables, quarantine, materialized views and statistics of every database, and reports what remains. ' +
      `The tenant can never be restored. Exits with ${EXIT_CODES.findings} if a database is not proven clean: then run it again.`,
  )
  erase
    .option(...DRY_RUN)
    .addOption(statementTimeout())
    .action(async (path: TenantPath, options: PlanOptions, self: Command) =>
      (await import('./erase.ts')).runErase(contextOf(self), path, options),
    )
  withExamples(erase, 'meridian tenant erase shop/42 --reason "contract ended"')
}
