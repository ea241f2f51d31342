// `meridian postgres inspect` reads a database's catalog, and proposes its tables file: the YAML file that gives each table a
// kind. A table belongs to tenants, or is global (one region writes it for all), local (each region has its own) or shared (the
// user fills it alike everywhere). Uncertain guesses are marked REVIEW. The command also forecasts which of the database's
// statements would break behind Meridian.
import { writeFile } from 'node:fs/promises'
import { inspect, marksOf, proposeTenants, tablesFileText } from '@meridian/postgres/adopt'
import { formatTable } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { forecast } from '@meridian/postgres/forecast'
import { EXIT_CODES } from '@meridian/protocol'
import { codeOf, counted, MeridianError, shellWord } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { withDatabases } from './databases.ts'
import type { DatabaseOptions } from './databases.ts'
import { WIDTH_MAX } from './finding-lines.ts'
import { forecastLines } from './forecast-lines.ts'

export interface InspectOptions extends DatabaseOptions {
  readonly tenant?: string
  readonly keyspace?: string
  readonly out?: string
  readonly force?: boolean
  readonly all?: boolean
}

export async function runInspect(context: CommandContext, url: string, options: InspectOptions): Promise<void> {
  const { terminal } = context
  const { tenant, keyspace, out } = options
  // `takesDatabaseName` accepts a bare database name in place of a URL, as psql does.
  await withDatabases(context, [url], { ...options, takesDatabaseName: true }, async (databases) => {
    const [db] = databases.values()
    if (db === undefined) throw new Error('assertion: no database')
    if (tenant === undefined) return showCandidates(context, db, out)
    // `tenant` names the table of the tenants, or the tenant column. `keyspace` is the name that Meridian will use for this
    // database.
    const found = await inspect(db, tenant, keyspace)
    const text = tablesFileText(found)
    const ofKind = (wanted: string) => found.tables.filter(({ kind }) => kind === wanted)
    // The forecast reads pg_stat_statements. `found.column` is the tenant column of every table that names no other.
    const statements = await forecast(db, {
      tables: ofKind('tenant').map((table) => ({ ...table, column: table.column ?? found.column })),
      global: [...ofKind('global'), ...ofKind('directory')],
      shared: ofKind('shared'),
    })
    const report = forecastLines(
      statements,
      options.all === true ? undefined : Math.min(terminal.layout.width, WIDTH_MAX),
    )
    if (out !== undefined) await save(out, text, options.force === true)
    // A table with a `problem` cannot have its kind until its definition changes. A `doubt` only needs the user's review.
    const unfit = found.tables.filter(({ problem }) => problem !== undefined)
    terminal.show(
      () => ({ ok: unfit.length === 0, ...found, text, statements }),
      () => (out === undefined ? text.trimEnd().split('\n') : report),
    )
    // Without --out, standard output carries the tables file, so the forecast goes to standard error.
    if (out === undefined) for (const line of report) terminal.note(line)
    const kinds = [...Map.groupBy(found.tables, ({ kind }) => kind)].map(([kind, { length }]) => `${length} ${kind}`)
    const { count, dangerous } = marksOf(found)
    const marked = count === 0 ? '' : ` ${count} marked REVIEW.`
    terminal.note(`${counted(found.tables.length, 'table')}: ${kinds.join(', ')}.${marked}`)
    if (dangerous.length > 0)
      terminal.note(
        `Marked REVIEW FIRST, because rows of tenants may be lost or spread: ${dangerous.map(formatTable).join(', ')}`,
      )
    for (const table of unfit) terminal.note(`${formatTable(table)} cannot fit: ${table.problem}`)
    if (unfit.length > 0) context.exitWith(EXIT_CODES.findings)
    else if (out !== undefined)
      terminal.note(`Read ${out}. Next: meridian postgres adopt URL URL... --tables ${shellWord(out)}`)
  })
}

/** Without `--tenant`, lists the likely values for it. `isClear` means that the first is far likelier than the others. */
async function showCandidates(context: CommandContext, db: Database, out: string | undefined): Promise<void> {
  const { candidates, isClear } = await proposeTenants(db)
  const [first] = candidates
  context.terminal.show(
    () => ({ candidates, isClear }),
    () =>
      first === undefined
        ? ['Nothing looks like a tenant. Name the table of your tenants, or their column, with --tenant.']
        : [
            'Run it again with one of these, the likeliest first:',
            ...candidates.map(({ name, column, tables }) =>
              printable(`  --tenant ${shellWord(name)}   (${column} in ${counted(tables, 'table')})`),
            ),
          ],
  )
  if (out !== undefined) context.terminal.note(`${out} was not written`)
  if (first === undefined || out !== undefined) context.exitWith(EXIT_CODES.findings)
}

/** Overwrites a file only with --force, because the user may have corrected it by hand. */
async function save(file: string, text: string, replaces: boolean): Promise<void> {
  try {
    await writeFile(file, text, { flag: replaces ? 'w' : 'wx' })
  } catch (error) {
    const why = codeOf(error) === 'EEXIST' ? 'it exists. Replace it with --force' : String(codeOf(error))
    throw new MeridianError('INVALID_ARGUMENT', `cannot write ${file}: ${why}`, { cause: error })
  }
}
