import { formatTable, readInstallation } from '@meridian/postgres'
import type { Installation, QualifiedName } from '@meridian/postgres'
import {
  awaitGlobalRows,
  countDirectoryRows,
  eraseTenant,
  findGlobalReferences,
  findTraces,
} from '@meridian/postgres/tenant-data'
import { EXIT_CODES, TenantDataServiceDefinition } from '@meridian/protocol'
import type { RecordErasureResponse } from '@meridian/protocol'
import { counted, MeridianError, sum } from '@meridian/topology'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { persistently } from '../../change/following.ts'
import { callOptions } from '../../change/range-results.ts'
import { confirm } from '../../input/confirm.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { openDatabases, withTenant } from './tenant-databases.ts'
import type { PlanOptions } from './tenant-databases.ts'
import type { TenantPath } from './tenant-path.ts'

const CHECKED = ['tenant tables', 'quarantine', 'claims of unique values', 'materialized views', 'statistics']

export function runErase(context: CommandContext, path: TenantPath, options: PlanOptions): Promise<void> {
  const { terminal, signal } = context
  const { dryRun = false, yes = false } = options
  return withTenant(context, path, options, async (located) => {
    const { keyspace, tenant, name, calls } = located
    const record = (step: { validateOnly?: true; done?: true }): Promise<RecordErasureResponse> =>
      persistently(context, () =>
        calls
          .of(TenantDataServiceDefinition, callOptions(context))
          .recordErasure({ keyspace, tenant, validateOnly: false, done: false, ...step }),
      )
    await record({ validateOnly: true })
    const { databases, unreached, owner, findHome } = await openDatabases(context, located, options)
    const installation = await readInstallation(owner)
    const home = installation.directory === undefined ? undefined : await findHome()
    const waiting = { waitMs: options.wait, signal }
    if (home !== undefined && !(await awaitGlobalRows(owner, home, waiting)))
      throw new MeridianError(
        'UNAVAILABLE',
        `the owner of ${name} has not received the latest directory rows from the home. Nothing was changed. See: meridian replication list`,
      )
    const directory = [...(await countDirectoryRows(owner, tenant))].map(([table, rows]) => ({ table, rows }))
    const found = await Promise.all(
      [...databases].map(async ([database, db]) => ({ database, ...(await findTraces(db, tenant)) })),
    )
    const unchecked = [...unreached].map(([database, problem]) => ({ database, problem }))
    const remains = remainsOf(installation)
    const globalReferences = await findGlobalReferences(databases.values(), owner, tenant)
    const plan = { keyspace, tenant, dryRun, found, directory, globalReferences, remains }
    const lines = [
      `Erase ${name}:`,
      ...found.map(
        ({ database, rows, tables, claims, quarantineEntries }) =>
          `  ${database}: ${counted(rows, 'row')} in ${counted(tables, 'table')}, ${counted(claims, 'claim')}, ${quarantineEntries} in quarantine`,
      ),
      ...unchecked.map(({ database, problem }) => `  ${database}: unknown: ${problem}`),
      ...directory
        .filter(({ rows }) => rows > 0)
        .map(({ table, rows }) => `  every region: ${counted(rows, 'row')} of the directory table ${table}`),
      ...globalReferences.map(
        ({ table, rows }) =>
          `  every region: ${counted(rows, 'global row')} of ${table} with a foreign key to its rows`,
      ),
    ]
    if (!terminal.json) terminal.printAll(lines.map(printable))
    if (!located.erased && sum([...found, ...directory].map(({ rows }) => rows)) === 0)
      terminal.note('warning: the tenant has no rows. Check its spelling')
    // Without their parents, nothing would show any more that these rows belong to the tenant.
    if (globalReferences.length > 0) {
      context.exitWith(EXIT_CODES.findings)
      const verdict = `${name} ${dryRun ? 'would NOT be' : 'is NOT'} erased, because these global rows would remain in every region. Nothing was changed. Delete them, set their foreign keys to NULL, or give them their tenant with meridian schema kind. Then run the command again.`
      return terminal.show(
        () => ({ ...plan, complete: false, checked: [], clean: [], unfinished: unchecked }),
        () => [printable(verdict)],
      )
    }
    if (dryRun) {
      if (unchecked.length > 0) context.exitWith(EXIT_CODES.findings)
      return terminal.show(
        () => ({ ...plan, unfinished: unchecked }),
        () => [DRY_RUN_NOTE],
      )
    }
    await confirm(context, yes, `${name} will be deleted everywhere, and can never be restored.`, 'erase')

    // The record comes first, so that no restore can undo what an interrupted command has deleted.
    const erasure = { tenant, erasedMs: (await record({})).erasedMs }
    const onProgress = (text: string): void => terminal.progress(text)
    const problems = await eraseTenant({ databases, owner, home, erasure, ...waiting, onProgress }).catch(
      (error: unknown) => {
        terminal.note(`the erasure of ${name} is recorded, but not finished`)
        throw error
      },
    )
    const clean = [...problems].flatMap(([database, all]) => (all.length === 0 ? [database] : []))
    const unfinished = [
      ...unchecked,
      ...[...problems].flatMap(([database, all]) => all.map((problem) => ({ database, problem }))),
    ]
    const checked = home === undefined ? CHECKED : CHECKED.toSpliced(1, 0, 'directory tables')
    const complete = unfinished.length === 0
    if (complete) await record({ done: true })
    else context.exitWith(EXIT_CODES.findings)
    terminal.show(
      () => ({ ...plan, complete, checked, clean, unfinished }),
      () =>
        [
          ...clean.map((database) => `${database} is clean: ${checked.join(', ')}.`),
          ...unfinished.map(({ database, problem }) => `${database} is NOT finished: ${problem}`),
          'Data of the tenant may remain in:',
          ...remains.map((place) => `  ${place}`),
          complete
            ? `Erased ${name}.`
            : `The erasure of ${name} is NOT complete. Remove the cause, and run the command again.`,
        ].map(printable),
    )
  })
}

/** The places that an erasure does not search. */
function remainsOf({ global = [], directory = [], shared, local = [] }: Installation): string[] {
  const listed = (kind: string, tables: readonly QualifiedName[]): string[] =>
    tables.length === 0 ? [] : [`${kind} tables: ${tables.map(formatTable).join(', ')}`]
  return [
    ...listed(
      'global',
      global.filter((table) => !directory.some((each) => formatTable(each) === formatTable(table))),
    ),
    ...listed('shared', shared),
    ...listed('local', local),
    'rows without a tenant that have no foreign key to its rows, unlisted tables, and large objects',
    'free space in tables and indexes, until VACUUM FULL',
    'WAL, server logs, backups, clones, exports, and the databases of removed regions',
    "Meridian's records and audit log, which keep the tenant's id",
  ]
}
