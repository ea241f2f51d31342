import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { PRIVATE_FILE, readConfig, replaceFile } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import { readFileUpTo } from '@meridian/loop'
import { parseAddress, rows, withDatabase } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { readRoles } from '@meridian/postgres/adopt'
import { loginsIn } from '@meridian/postgres-proxy'
import { codeOf, isLoopback, MeridianError } from '@meridian/topology'
import type { PoolName, RegionId } from '@meridian/topology'
import { STATE } from '../../paths.ts'
import { foldersOf, storedTopology } from './folders.ts'
import { asStateOwner } from './this-machine.ts'

export const passwordFile = (pool: PoolName, topology = storedTopology()): string =>
  join(foldersOf(topology).secrets, pool, 'password')
export const usersFile = (pool: PoolName): string => join(foldersOf(storedTopology()).secrets, pool, 'users')

export const newPassword = (): string => `${randomBytes(24).toString('base64url')}\n`

/** The databases of a topology. */
export const databasesIn = ({ regions }: Topology): { region: RegionId; pool: PoolName; url: string }[] =>
  regions.flatMap(({ id, postgres = [] }) => postgres.map(({ pool, url }) => ({ region: id, pool, url })))

/** How an agent on this machine reaches a database of the topology. */
export function agentAddress(pool: PoolName, url: string, topology?: Topology): DatabaseAddress {
  const address = parseAddress(url)
  return { ...address, passwordFile: address.passwordFile ?? passwordFile(pool, topology) }
}

/**
 * Reads the URL of an administrator. The other regions and the processes of this machine will use its hosts and files.
 *
 * @param machine the address of this machine
 * @throws MeridianError INVALID_ARGUMENT if they could not
 */
export async function checkShareable(admin: DatabaseAddress, machine: string): Promise<void> {
  const local = admin.hosts.find(({ host }) => host.startsWith('/') || isLoopback(host))
  if (local !== undefined && !isLoopback(machine))
    refuse(`other regions cannot reach a database at ${local.host}. Write a name or address that they can reach`)
  for (const file of [admin.sslrootcert, admin.sslcert, admin.sslkey]) {
    if (file === undefined || file === 'system') continue
    if (!isAbsolute(file)) refuse(`write ${file} as an absolute path: the processes run in another folder`)
    await asStateOwner(() => readFileUpTo(file)).catch((error: unknown) =>
      refuse(`the user that owns ${STATE} runs the processes, and cannot read ${file}: ${String(codeOf(error))}`),
    )
  }
}

function refuse(message: string): never {
  throw new MeridianError('INVALID_ARGUMENT', message)
}

/** The logins of the proxies. */
export async function readLogins(pool: PoolName): Promise<Map<string, string>> {
  const file = usersFile(pool)
  return existsSync(file) ? loginsIn(await readConfig(file), file) : new Map()
}

/** The roles that can log in to use a database, other than superusers and agents. The secret is null if it is hidden. */
export function applicationRoles(
  admin: DatabaseAddress,
  agent: string,
): Promise<{ name: string; secret: string | null }[]> {
  return withDatabase(admin, async (db) => {
    const sql = `select rolname as name from pg_roles where rolsuper or rolreplication or rolname ~ '^meridian_'`
    const others = new Set([agent, ...(await rows<{ name: string }>(db, sql)).map(({ name }) => name)])
    return (await readRoles(db)).filter(({ name, canLogin }) => canLogin && !others.has(name))
  })
}

/** Writes the users file, unless it exists: a person may have added to it. Later changes at the home overrule its lines. */
export async function writeLogins(pool: PoolName, admin: DatabaseAddress, agent: string): Promise<void> {
  if (existsSync(usersFile(pool))) return
  const field = (text: string): string => `"${text.replaceAll('"', '""')}"`
  const lines = (await applicationRoles(admin, agent)).flatMap(({ name, secret }) =>
    secret?.startsWith('SCRAM-SHA-256$') === true && !/[\r\n]/.test(name) ? `${field(name)} ${field(secret)}\n` : [],
  )
  await asStateOwner(() => replaceFile(usersFile(pool), lines.join(''), PRIVATE_FILE))
}

/** For each application's role that cannot reach this database through a proxy, what to do. */
export async function loginWarnings(pool: PoolName, admin: DatabaseAddress, agent: string): Promise<string[]> {
  const logins = await readLogins(pool)
  const roles = await applicationRoles(admin, agent)
  const missing = roles.filter(({ name, secret }) => !logins.has(name) && secret?.startsWith('SCRAM-SHA-256$') !== true)
  if (missing.length > 0) {
    const command = `meridian postgres roles ${pool} --admin URL --password NAME --yes < FILE`
    return [
      `the proxies have no SCRAM secret of ${missing.map(({ name }) => name).join(', ')}. For each, run: ${command}`,
    ]
  }
  return roles.length === 0 && logins.size === 0
    ? ['the proxies let nobody in, not even superusers. Create a role with LOGIN and a password for the application']
    : []
}
