import {
  advanceSequences,
  countDirectoryRows,
  countRows,
  readErasures,
  readExport,
  restoreTenant,
  stageExport,
} from '@meridian/postgres/tenant-data'
import { EXIT_CODES, TenantDataServiceDefinition } from '@meridian/protocol'
import { counted, formatTenant, MeridianError, messageOf } from '@meridian/topology'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { persistently } from '../../change/following.ts'
import { callOptions } from '../../change/range-results.ts'
import { confirm } from '../../input/confirm.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { openDatabases, residencyWarning, withTenant } from './tenant-databases.ts'
import type { PlanOptions } from './tenant-databases.ts'
import type { TenantPath } from './tenant-path.ts'

export interface RestoreOptions extends PlanOptions {
  readonly saveTo?: string
}

export function runRestore(
  context: CommandContext,
  path: TenantPath,
  folder: string,
  options: RestoreOptions,
): Promise<void> {
  const { terminal, signal } = context
  const { saveTo, dryRun = false, yes = false } = options
  const onProgress = (text: string): void => terminal.progress(text)
  return withTenant(context, path, options, async (located) => {
    const { keyspace, tenant, name, calls } = located
    const { databases, unreached, owner, findHome } = await openDatabases(context, located, options)
    const manifest = await readExport(folder, onProgress)
    const { checksum, exportedAt } = manifest
    if (manifest.keyspace !== keyspace || manifest.tenant !== tenant)
      throw new MeridianError(
        'INVALID_ARGUMENT',
        `${folder} is an export of ${manifest.keyspace}/${formatTenant(manifest.tenant)}, not of ${name}`,
      )
    const record = (step: { validateOnly?: true; done?: true }): Promise<unknown> =>
      persistently(context, () =>
        calls
          .of(TenantDataServiceDefinition, callOptions(context))
          .recordTenantRestore({ keyspace, tenant, checksum, validateOnly: false, done: false, ...step }),
      )
    await record({ validateOnly: true })
    // A control plane that was rebuilt from an older backup lacks the erasure.
    for (const db of databases.values())
      if ((await readErasures(db)).some((erasure) => erasure.tenant === tenant))
        throw new MeridianError('INVALID_ARGUMENT', `${name} was erased, so it cannot be restored`)
    await stageExport(owner, folder, manifest, onProgress)

    const directory = await countDirectoryRows(owner, tenant)
    // The export is from before these tables became directory tables.
    const leftAsIs = [...directory.keys()].filter((table) => !manifest.tables.some((each) => each.name === table))
    const home = directory.size > leftAsIs.length ? await findHome() : undefined
    const counts = new Map([...(await countRows(owner, tenant)), ...directory])
    const tables = manifest.tables.map((table) => ({
      table: table.name,
      before: counts.get(table.name) ?? 0,
      after: table.rows,
    }))
    const plan = {
      keyspace,
      tenant,
      owner: located.owner,
      exportedAt,
      dryRun,
      tables,
      leftAsIs,
      unreached: [...unreached.keys()],
    }
    const lines = [
      `Restore ${name} in ${located.owner} from the export of ${exportedAt}:`,
      ...tables
        .filter(({ before, after }) => before + after > 0)
        .map(({ table, before, after }) => `  ${table}: ${before} -> ${counted(after, 'row')}`),
      ...leftAsIs.map((table) => `  ${table}: left as it is, because the export lacks this directory table`),
    ]
    if (!terminal.json) terminal.printAll(lines.map(printable))
    for (const [database, why] of unreached)
      terminal.note(
        `warning: the sequences of ${database} are not checked, and if it owns tenants, the restore cannot check unique values: ${why}`,
      )
    if (dryRun)
      return terminal.show(
        () => plan,
        () => [DRY_RUN_NOTE],
      )
    const fate =
      saveTo === undefined
        ? 'lost, unless you add --save-to.'
        : `saved in ${saveTo}. ${residencyWarning(located, saveTo)}`
    await confirm(context, yes, `The present rows of ${name} will be replaced, and ${fate}`.trim(), 'restore')

    await record({})
    for (const db of databases.values()) await advanceSequences(db, manifest)
    const reached = new Map([...databases].filter(([, db]) => db !== owner))
    const others = { reached, unreached, isRestricted: located.residency.length > 0 }
    const changes = await restoreTenant(owner, manifest, {
      saveTo,
      others,
      home,
      waitMs: options.wait,
      signal,
      onProgress,
    })
    terminal.show(
      () => ({ ...plan, ...changes }),
      () => [
        `Restored ${name}: ${counted(changes.inserted, 'row')} inserted, ${changes.updated} updated, ${changes.deleted} deleted.`,
      ],
    )
    await record({ done: true }).catch((error: unknown) => {
      terminal.note(`warning: the audit log has only the beginning of this restore: ${messageOf(error)}`)
      context.exitWith(EXIT_CODES.findings)
    })
  })
}
