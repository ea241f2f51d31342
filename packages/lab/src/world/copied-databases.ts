import { existsSync } from 'node:fs'
import { PRIVATE_FILE, replaceFile } from '@meridian/deploy'
import { findInstallation, install, quoteName, rows, value, withDatabase } from '@meridian/postgres'
import type { Database, DatabaseAddress, Tables } from '@meridian/postgres'
import {
  adoptDatabases,
  applyTraits,
  copyDatabase,
  createDatabase,
  planAdoption,
  readTraits,
} from '@meridian/postgres/adopt'
import type { Adoption, Obstacle } from '@meridian/postgres/adopt'
import { codeOf, MeridianError } from '@meridian/topology'
import type { copyFiles } from './database-plan.ts'

interface FillOptions {
  /** Undefined at a later start. */
  readonly source: DatabaseAddress | undefined
  readonly tables: Tables
  /** With the agent's role. The first gets the rows. */
  readonly addresses: readonly DatabaseAddress[]
  readonly bin: string
  readonly files: ReturnType<typeof copyFiles>
  readonly note: (text: string) => void
  readonly signal: AbortSignal
}

/** Copies the source into the first database, and adopts that. A start that did not get so far is repeated whole. */
export async function fillFromSource(options: FillOptions): Promise<void> {
  const { source, tables, addresses, files, note, signal } = options
  const [first] = addresses
  if (first === undefined) return
  if (existsSync(files.complete)) {
    for (const address of addresses) await withDatabase(address, upgrade)
    return
  }
  if (source === undefined)
    throw new MeridianError('CONFIG_INVALID', 'the first copy was not finished. Start with --from again')
  for (const address of addresses)
    await withDatabase(asSuperuser(address, 'postgres'), (db) =>
      db.query(`drop database if exists ${quoteName(address.database)} with (force)`),
    )
  note('copying the source')
  await copyRows(source, first, options)
  note('adopting the copy')
  const admin = { user: 'postgres', passwordFile: first.passwordFile }
  // The agents reach each other over the links, by other URLs.
  const adoption: Adoption = { tables, addresses, admin, isScratch: true, triesStreams: false, signal }
  const plan = await planAdoption(adoption)
  const { obstacles } = plan.obstacles.length > 0 ? plan : await adoptDatabases(adoption, plan, () => {})
  if (obstacles.length > 0) throw refusal(obstacles, files.tables)
  await replaceFile(files.complete, '', PRIVATE_FILE)
}

const asSuperuser = (address: DatabaseAddress, database = address.database): DatabaseAddress => ({
  ...address,
  user: 'postgres',
  database,
})

/** Migrations may have changed the tables since the first start. */
async function upgrade(db: Database): Promise<void> {
  const installed = await findInstallation(db)
  if (installed?.isOutdated === true) await install(db, installed, { keyType: installed.keyType })
}

/** `app` gets everything, so it can run the application and its migrations. */
async function copyRows(
  source: DatabaseAddress,
  target: DatabaseAddress,
  { bin, note, signal }: FillOptions,
): Promise<void> {
  const { traits, extensions, roles } = await withDatabase(source, async (db) => ({
    traits: await readTraits(db),
    extensions: await value<string[]>(db, 'select array_agg(extname::text) from pg_extension'),
    roles: await rows<{ name: string; isOurs: boolean }>(
      db,
      `select rolname as name, pg_has_role(oid, 'member') as "isOurs" from pg_roles
       where oid in (select unnest(polroles) from pg_policy) and rolname !~ '^(pg_|(app|meridian|postgres)$)'`,
    ),
  }))
  const settings = traits.settings
    .filter(({ role, name }) => (role === null || role === source.user) && !/read_only$|^role$|_libraries$/.test(name))
    .map((setting) => ({ ...setting, role: setting.role && 'app' }))
  const own = { ...traits, owner: 'app', grants: [], settings }
  await withDatabase(asSuperuser(target, 'postgres'), async (db) => {
    const sql = `select string_agg(name, ', ') from (select unnest($1::text[]) as name except select name from pg_available_extensions) lacking`
    const lacking = await value<string>(db, sql, [extensions])
    if (lacking !== undefined)
      throw new MeridianError(
        'TOOL_MISSING',
        `the source has extensions that the PostgreSQL in ${bin} lacks: ${lacking}. Install them, or set MERIDIAN_POSTGRES to one that has them`,
      )
    // Policies name these roles.
    for (const { name, isOurs } of roles) {
      if (!(await value(db, 'select true from pg_roles where rolname = $1', [name])))
        await db.query(`create role ${quoteName(name)}`)
      if (isOurs) await db.query(`grant ${quoteName(name)} to app`)
    }
    await createDatabase(db, target.database, own).catch((error: unknown) => {
      if (!['42809', '22023', '0A000', '42601'].includes(String(codeOf(error)))) throw error
      note(`this machine lacks the locale of the source, so text sorts by its bytes`)
      return createDatabase(db, target.database, { ...own, locale: '' })
    })
    // Only for the copy: most extensions need it.
    await db.query('alter role app superuser')
    try {
      await copyDatabase(source, asSuperuser(target), { bin, owner: 'app', signal })
    } finally {
      await db.query('alter role app nosuperuser')
    }
  })
  await withDatabase(asSuperuser(target), async (db) => {
    await applyTraits(db, own)
    // For what `schema apply` creates.
    for (const kind of ['tables', 'sequences'])
      await db.query(`alter default privileges for role meridian grant all on ${kind} to app`)
    await db.query('analyze')
  })
}

function refusal(obstacles: readonly Obstacle[], file: string): MeridianError {
  const reasons = new Set(obstacles.map(({ subject, message }) => `- ${subject}: ${message}`))
  const advice = `Fix these problems in the source, or in a copy of ${file} that you name with --tables. Then start again`
  return new MeridianError('CONFIG_INVALID', ['the copy cannot be adopted:', ...reasons, advice].join('\n'))
}
