import type { Database } from '../../db/connection.ts'
import { readServerRoles } from '../../roles/catalog.ts'
import { warning } from './finding.ts'
import type { Finding } from './finding.ts'

const MISSING = 'can log in to another of these databases, and is missing here. See `meridian postgres roles`.'
const WITHOUT_PASSWORD =
  'was copied without a password. If it needs one, use the option --password of `meridian postgres roles`.'
/** Each user that the console of Cloud SQL creates is an administrator, so this is the usual case there. */
const ADMINISTRATOR =
  'was copied without a password, and is an administrator in one of these databases, so Meridian does not set its password. ' +
  "If the application logs in with it, set the password here yourself, and write it into the proxy's users file. " +
  'This warning stays, because the server hides passwords. Better: give the application a role without CREATEROLE.'

/** Warns of each login that can use one of the databases, and could not follow a tenant to another. */
export async function addLoginFindings(databases: readonly { db: Database; findings: Finding[] }[]): Promise<void> {
  if (databases.length < 2) return
  const servers = []
  for (const { db, findings } of databases) servers.push({ findings, roles: await readServerRoles(db) })
  const all = servers.flatMap(({ roles }) => roles)
  const logins = all.filter(({ use, properties }) => ['here', 'everywhere'].includes(use) && properties['login'])
  for (const { findings, roles } of servers) {
    for (const [name, same] of Map.groupBy(logins, (role) => role.name)) {
      const role = roles.find((each) => each.name === name)
      const warn = (message: string): void => void findings.push(warning('login', `role ${name}`, message))
      if (role === undefined && same.some(({ isAdministrator }) => !isAdministrator)) warn(MISSING)
      if (role?.lacksPassword !== true) continue
      warn(all.some((each) => each.name === name && each.isAdministrator) ? ADMINISTRATOR : WITHOUT_PASSWORD)
    }
  }
}
