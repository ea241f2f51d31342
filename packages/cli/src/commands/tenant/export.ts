import { readInstallation } from '@meridian/postgres'
import { awaitGlobalRows, exportTenant, findGlobalReferences } from '@meridian/postgres/tenant-data'
import { counted, sum } from '@meridian/topology'
import { confirm } from '../../input/confirm.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { typedAddress } from '../postgres/databases.ts'
import { openDatabases, residencyWarning, withTenant } from './tenant-databases.ts'
import type { TenantDataOptions } from './tenant-databases.ts'
import type { TenantPath } from './tenant-path.ts'

export interface ExportOptions extends TenantDataOptions {
  readonly from?: string
}

export function runExport(
  context: CommandContext,
  path: TenantPath,
  folder: string,
  options: ExportOptions,
): Promise<void> {
  const { terminal, signal } = context
  const { from, yes = false } = options
  return withTenant(context, path, options, async (located) => {
    const { name, tenant } = located
    const warning = residencyWarning(located, folder)
    if (warning !== '') await confirm(context, yes, warning, 'export')
    const live = from === undefined ? await openDatabases(context, located, options) : undefined
    const db = live?.owner ?? (await located.open(typedAddress(context, from ?? '')))
    // An export must also be possible while the home is down.
    const hasLatestDirectory =
      live === undefined ||
      (await readInstallation(db)).directory === undefined ||
      (await live
        .findHome()
        .then((home) => awaitGlobalRows(db, home, { waitMs: options.wait, signal }))
        .catch(() => false))
    const manifest = await exportTenant(db, tenant, folder, (text) => terminal.progress(text))
    const rows = sum(manifest.tables.map((table) => table.rows))
    // A database that was named with --from may be a backup of an earlier release, which does not list its foreign keys.
    const globalReferences = live === undefined ? null : await findGlobalReferences([db], db, tenant)
    terminal.show(
      () => ({ folder, rows, ...manifest, globalReferences }),
      () => [
        printable(
          `Exported ${counted(rows, 'row')} of ${name} from ${counted(manifest.tables.length, 'table')} to ${folder}.`,
        ),
        ...(globalReferences ?? []).map((each) =>
          printable(
            `Not exported: ${counted(each.rows, 'global row')} of ${each.table} with a foreign key to its rows.`,
          ),
        ),
      ],
    )
    if (rows === 0) terminal.note('warning: the tenant has no rows in this database. Check its spelling')
    if (!manifest.fromOwner)
      terminal.note("warning: this database did not own the tenant, so it may lack the owner's last writes")
    if (!hasLatestDirectory)
      terminal.note(
        "warning: the owner has not caught up with the home, so the export may lack the directory's last writes",
      )
    if (located.erased) terminal.note(`warning: ${name} was erased, so this export cannot be restored`)
  })
}
