import { existsSync } from 'node:fs'
import { shellWord } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { explained } from '@meridian/cli/postgres'
import { parseYaml, PRIVATE_FILE, readConfig, replaceFile } from '@meridian/deploy'
import { readFileUpTo } from '@meridian/loop'
import { findPostgres, formatAddress, tablesFile, withDatabase } from '@meridian/postgres'
import type { Database, DatabaseAddress, PostgresPrograms } from '@meridian/postgres'
import { inspect, majorOf, proposeTenants, resolveAddress, tablesFileText } from '@meridian/postgres/adopt'
import { MeridianError } from '@meridian/topology'
import { fillFromSource } from '../world/copied-databases.ts'
import { copyFiles, secretFiles } from '../world/database-plan.ts'
import type { CopiedPostgres } from '../world/database-plan.ts'

export interface OwnOptions {
  readonly from?: string
  readonly tenant?: string
  readonly tables?: string
  readonly fresh?: boolean
}

/** The databases of `up --from`, or of a folder that began so. Undefined for the sample. The source is only read. */
export async function ownDatabase(
  { from, tenant, tables: file, fresh = false }: OwnOptions,
  dataDir: string,
  context: CommandContext,
): Promise<CopiedPostgres | undefined> {
  const files = copyFiles(dataDir)
  const source = from === undefined ? undefined : resolveAddress(from, (line) => context.terminal.note(line))
  const isKept = !fresh && existsSync(files.source)
  if (source === undefined && !isKept) return undefined
  const holds = isKept ? String(await readFileUpTo(files.source)) : 'the sample shop'
  if (source !== undefined && !fresh && holds !== formatAddress(source) && existsSync(secretFiles(dataDir).password))
    throw new MeridianError(
      'CONFIG_INVALID',
      `${dataDir} has ${isKept ? 'a copy of ' : ''}${holds}; use --fresh to delete it, or another folder`,
    )
  const { text, programs } =
    source === undefined || (isKept && existsSync(files.complete))
      ? { text: await readConfig(files.tables), programs: findPostgres()[0] }
      : await withDatabase(source, async (db) => ({
          text: file === undefined ? await inspected(db, tenant, context) : await readConfig(file),
          programs: programsFor(await majorOf(db)),
        })).catch(throwExplained)
  const tables = parseYaml(tablesFile, text, file ?? files.tables)
  if (source !== undefined && isKept && existsSync(files.complete))
    context.terminal.note(`${dataDir} keeps its copy and its tables file. For new ones, use --fresh`)
  return {
    programs,
    tables,
    // The first copy of each table takes about twenty round trips, and real schemas have many tables.
    settings: { max_sync_workers_per_subscription: '6' },
    async begin() {
      await replaceFile(files.tables, text, PRIVATE_FILE)
      if (source !== undefined) await replaceFile(files.source, formatAddress(source), PRIVATE_FILE)
    },
    fill: (addresses: readonly DatabaseAddress[], { bin }, note) =>
      fillFromSource({ source, tables, addresses, bin, files, note, signal: context.signal }).catch(throwExplained),
  }
}

function throwExplained(error: unknown): never {
  throw explained(error)
}

/** The text of a tables file. */
async function inspected(db: Database, named: string | undefined, { terminal }: CommandContext): Promise<string> {
  const { candidates, isClear } = named === undefined ? await proposeTenants(db) : { candidates: [], isClear: false }
  const tenant = named ?? (isClear ? candidates[0]?.name : undefined)
  if (tenant === undefined) {
    const choices = candidates.map(({ name }) => `--tenant ${shellWord(name)}`).join(', ')
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `name the table of your tenants, or their column: ${choices || '--tenant NAME'}`,
    )
  }
  const found = await inspect(db, tenant)
  const unfit = found.tables.flatMap(({ name, problem }) => (problem === undefined ? [] : `- ${name}: ${problem}`))
  if (unfit.length > 0) throw new MeridianError('CONFIG_INVALID', ['these tables cannot fit:', ...unfit].join('\n'))
  if (named === undefined) terminal.note(`the tenants are ${tenant}; --tenant chooses others`)
  return tablesFileText(found)
}

/** The source's own version behaves most alike, and is the likeliest to have its extensions. */
function programsFor(major: number): PostgresPrograms {
  const programs = findPostgres().findLast((each) => each.major >= major)
  if (programs !== undefined) return programs
  throw new MeridianError(
    'TOOL_MISSING',
    `the source is PostgreSQL ${major}, and this machine has only older ones. Install it, or set MERIDIAN_POSTGRES to the folder of its initdb`,
  )
}
