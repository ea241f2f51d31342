// Plans how `meridian init` adopts a running database. Adoption creates a role for the agent (the process that manages the
// database), and installs the fence: triggers that refuse writes to tenants that the database does not own. The tables file
// says which tables belong to tenants, and is guessed unless `--tables` names one. The tenants form a keyspace, such as `shop`,
// and its databases in all regions form a node pool. A repeated `init` continues an interrupted adoption.
import { existsSync } from 'node:fs'
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseYaml, PRIVATE_FILE, readConfig, replaceFile } from '@meridian/deploy'
import { findInstallation, formatAddress, formatTable, tablesFile, value, withDatabase } from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import { inspect, planAdoption, proposeTenants, reviewsIn, tablesFileText } from '@meridian/postgres/adopt'
import type { Adoption } from '@meridian/postgres/adopt'
import { MeridianError, poolName, shellWord } from '@meridian/topology'
import type { KeyspaceName, PoolName } from '@meridian/topology'
import { STATE } from '../../paths.ts'
import type { CommandContext } from '../../program/program.ts'
import { fence } from '../postgres/adopt-steps.ts'
import type { Outcome } from '../postgres/adopt-steps.ts'
import { awaitsKeyspace } from '../postgres/open-keyspace.ts'
import type { Proposal } from '../postgres/plan-lines.ts'
import { storedTopology } from './folders.ts'
import { agentAddress, databasesIn, newPassword, passwordFile } from './pool.ts'
import { adoptionLimits, misused } from './setup.ts'
import type { SetupOptions } from './setup.ts'
import { checkStoredUrl, storedUrl, storedUrlNotes } from './stored-url.ts'
import { asStateOwner } from './this-machine.ts'

export interface FirstDatabaseOptions extends SetupOptions {
  readonly tenant?: string
  readonly tables?: string
  readonly role?: string
}

/** The database that `init` adopts. */
export interface FirstDatabase {
  readonly keyspace: KeyspaceName
  readonly pool: PoolName
  /** Its URL, with the agent's role, for the topology: the file that lists the cluster's regions, machines and databases. */
  readonly url: string
  /** How the agent logs in to it: that URL, with the file that has the role's password. */
  readonly agent: DatabaseAddress
  /**
   * The changes for the user to confirm. Undefined if an earlier run has finished the adoption, and has opened the keyspace,
   * which makes this region the owner of all tenants.
   */
  readonly plan: Proposal | undefined
  /** Carries the plan out. @returns why it has stopped, if it has */
  readonly adopt: () => Promise<Outcome | undefined>
}

/** The length limit of a default pool name. It becomes part of the names of processes, which have at most 32 characters. */
const POOL_CHARS = 8

/** Examines the database, and changes nothing. @param typed the administrator's URL, as the user has typed it */
export async function planFirstDatabase(
  context: CommandContext,
  typed: string,
  admin: DatabaseAddress,
  options: FirstDatabaseOptions,
): Promise<FirstDatabase> {
  const limits = adoptionLimits(context, options)
  const asAdmin = <T>(work: (db: Database) => Promise<T>): Promise<T> => withDatabase(admin, work, limits.connecting)
  // `installed` is undefined unless the database has Meridian's schema, and `complete` once every table has its fence.
  const installed = await asAdmin(findInstallation)
  // Where `adopt` below stores the tables file. If an adopted database has none here, another machine has adopted it.
  const kept = (keyspace: string): string => join(STATE, 'tables', `${keyspace}.yaml`)
  if (installed !== undefined && !existsSync(kept(installed.keyspace))) {
    throw new MeridianError(
      'KEYSPACE_EXISTS',
      `${formatAddress(admin)} is behind Meridian already, and was adopted from another machine. ` +
        'If that machine is lost, run "meridian machine restore" with your copy of its certs folder. To add this machine to that cluster, use "meridian join"',
    )
  }
  // A partly installed fence changes what the catalog shows. So a repeated run uses the stored file, and does not guess again.
  const file = options.tables ?? (installed && kept(installed.keyspace))
  const text = file === undefined ? await asAdmin((db) => guessedTables(db, options.tenant)) : await readConfig(file)
  const tables = parseYaml(tablesFile, text, file ?? 'the tables')
  const { keyspace } = tables
  const pool = options.pool ?? poolName(keyspace.slice(0, POOL_CHARS).replace(/-+$/, ''))
  const role = options.role ?? `meridian_${pool.replaceAll('-', '_')}`
  const topology = storedTopology()
  const known = topology === undefined ? [] : databasesIn(topology).filter((each) => each.pool === pool)
  // If the topology has this database already, its URL is kept, and only the parameters can change.
  const stored = storedUrl(
    admin,
    role,
    known.map((each) => each.url),
  )
  await asAdmin((db) => checkStoredUrl(db, admin, stored))
  for (const line of storedUrlNotes(stored, typed, admin)) context.terminal.note(line)
  const { url } = stored
  const agent = agentAddress(pool, url)
  const hasPassword = existsSync(passwordFile(pool))
  // Another cluster may use the role, so its password is never replaced.
  if (!hasPassword && (await asAdmin((db) => value(db, 'select true from pg_roles where rolname = $1', [role]))))
    misused(`the role ${role} exists, and this machine does not have its password. Name a new role with --role`)
  // `awaitsKeyspace` is true from the installation of the fence until the keyspace is open.
  if (installed?.complete === true && !(await awaitsKeyspace(admin)))
    return { keyspace, pool, url, agent, plan: undefined, adopt: () => Promise.resolve(undefined) }

  const adoption: Adoption = {
    ...limits,
    tables,
    addresses: [agent],
    admin,
  }
  const found = hasPassword ? await planAdoption(adoption) : await planWithoutPassword(adoption, agent)
  // `reviews` are the guesses that the tables file marks with the comment REVIEW. The user must confirm them.
  const plan = { ...found, keyspace, file: options.tables ?? `the guess for ${keyspace}`, reviews: reviewsIn(text) }
  const adopt = async (): Promise<Outcome | undefined> => {
    await asStateOwner(async () => {
      await replaceFile(kept(keyspace), text)
      if (!existsSync(passwordFile(pool))) await replaceFile(passwordFile(pool), newPassword(), PRIVATE_FILE)
    })
    return fence(context, adoption, plan, options)
  }
  return { keyspace, pool, url, agent, plan, adopt }
}

/** Returns the text of a tables file, guessed from the catalog. @param tenant the table of the tenants, or the tenant column */
async function guessedTables(db: Database, tenant: string | undefined): Promise<string> {
  if (tenant === undefined) {
    const likely = (await proposeTenants(db)).candidates.map(({ name }) => `--tenant ${shellWord(name)}`)
    misused(
      `name the table of your tenants, or their column, with --tenant${likely.length > 0 ? `. Likely: ${likely.join(', or ')}` : ''}`,
    )
  }
  const found = await inspect(db, tenant)
  const unfit = found.tables.flatMap((table) =>
    table.problem === undefined ? [] : `${formatTable(table)} cannot fit: ${table.problem}`,
  )
  if (unfit.length === 0) return tablesFileText(found)
  const advice =
    'Change the tables, or write the file with "meridian postgres inspect --out FILE", correct it, and pass it with --tables'
  throw new MeridianError('CONFIG_INVALID', [...unfit, advice].join('\n'))
}

/** Planning needs a password file for the new role, so it gets a temporary one. The real one is made once the user has agreed. */
async function planWithoutPassword(adoption: Adoption, agent: DatabaseAddress): ReturnType<typeof planAdoption> {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'meridian-plan-'))
  const file = join(folder.path, 'password')
  await writeFile(file, newPassword())
  return await planAdoption({ ...adoption, addresses: [{ ...agent, passwordFile: file }] })
}
