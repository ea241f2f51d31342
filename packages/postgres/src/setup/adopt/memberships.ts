import pg from 'pg'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { providerOf } from '../../db/providers.ts'
import type { Provider } from '../../db/providers.ts'
import { quoteName, quoteTable } from '../../db/quoting.ts'
import { copiedTables } from '../../db/tables-file.ts'
import { readRelations } from '../catalog.ts'
import { lockoutBy } from '../check/external-login.ts'
import { needing, refused } from '../check/finding.ts'
import type { Finding } from '../check/finding.ts'
import { majorOf, unusableServer } from '../check/server-findings.ts'
import { agentRights } from '../install/agent-role.ts'
import type { Adoption, Member } from './members.ts'
import { newOwnerSql } from './new-owner.ts'

// Keeps an adoption from stopping halfway because the agent's role cannot get a membership. For example, an administrator who is no
// superuser becomes a member of each role that it creates. If it also owns the tables, the agent cannot become its member in turn.
// Managed services change these rules, so the grants are tried in a transaction that is rolled back.

export interface Memberships {
  readonly obstacles: readonly Finding[]
  /** The service's administrator role, if the agent needs it and can get it. */
  readonly serviceRole?: string
  /** The trial has shown that the finished role will have the rights that only the service gives. */
  readonly hasServiceRights?: boolean
}

/** Tries the memberships of the agent's role, which need not exist yet. It changes nothing. */
export async function tryMemberships(adoption: Adoption, member: Member, source: Member): Promise<Memberships> {
  const { db, agent, admin } = member
  if (agent.user === admin.user || adoption.serving?.has(agent) === true) return { obstacles: [] }
  const provider = await providerOf(db)
  const exists = await hasRole(db, agent.user)
  if (provider === undefined && !exists && (await value(db, 'show is_superuser')) === 'on') return { obstacles: [] }
  // On PostgreSQL 15, the agent is a superuser.
  if ((await majorOf(db)) < 16 || (await unusableServer(db)) !== undefined) return { obstacles: [] }
  await db.query(`begin; set local createrole_self_grant = 'set, inherit'`)
  try {
    if (!exists) await db.query(`create role ${quoteName(agent.user)}`)
    const ofOwners = await ownerObstacles(adoption, member, member.state === 'filled' ? db : source.db)
    const ofService = provider && (await tryServiceRole(member, provider))
    return { ...ofService, obstacles: [...ofOwners, ...(ofService?.obstacles ?? [])] }
  } finally {
    await db.query('rollback')
  }
}

export const membershipSql = (group: string, { agent }: Member): string =>
  `grant ${quoteName(group)} to ${quoteName(agent.user)} with inherit true`

/** @param model the database whose tables and owners the member has, or will get */
async function ownerObstacles({ tables }: Adoption, member: Member, model: Database): Promise<Finding[]> {
  const { db, agent } = member
  const owners = new Set((await readRelations(model, copiedTables(tables))).map(({ owner }) => owner))
  const found: Finding[] = []
  for (const owner of owners) found.push(...(await tryOwner(member, owner)))
  // Of a shared table, the agent needs the owner's role only if it cannot read it otherwise.
  for (const table of (await readRelations(db, tables.shared)).filter(({ isReadable }) => isReadable)) {
    if (owners.has(table.owner)) continue
    if (await value(db, `select has_table_privilege($1, $2, 'select')`, [agent.user, quoteTable(table)])) continue
    owners.add(table.owner)
    found.push(...(await tryOwner(member, table.owner)))
  }
  return found
}

async function tryOwner(member: Member, owner: string): Promise<Finding[]> {
  const { db, agent } = member
  // The administrator will create a missing owner, and may then grant it.
  if (!(await hasRole(db, owner))) return []
  if (await value(db, `select pg_has_role($1, $2, 'usage')`, [agent.user, owner])) return []
  let why = await lockoutBy(db, owner)
  if (why === undefined) {
    const failure = await attempt(db, membershipSql(owner, member))
    if (failure === undefined) return []
    if (!(await isInAgent(member, owner))) return [ungrantable(member, owner, 'owns tables', failure)]
    why = `memberships cannot form a circle, and ${owner} is a member of ${agent.user}, or becomes one by creating it`
  }
  if (member.state !== 'filled') {
    const advice = 'In the source, give the tables to a role without a login.'
    return [
      refused(
        'rights',
        `role ${owner}`,
        `would own the copied tables, and the agent cannot become its member: ${why}. ${advice}`,
      ),
    ]
  }
  const message =
    `owns tables, and the agent cannot become its member: ${why}. ` +
    `The fix gives its objects to a new role, of which it becomes a member. Run it as ${member.admin.user}. It locks each table briefly.`
  return [needing(refused('rights', `role ${owner}`, message, ...(await newOwnerSql(db, owner))), 'review')]
}

async function tryServiceRole(member: Member, provider: Provider): Promise<Memberships> {
  const { db, agent } = member
  const { administrator, name } = provider
  // A service may tie a right to another one. Cloud SQL is reported to let roles with REPLICATION set session_replication_role.
  for (const { grant, reserved } of agentRights(await majorOf(db), agent.user, agent.database, provider))
    if (reserved === undefined) await attempt(db, grant)
  const lacking = await lackingRights(member)
  if (lacking === undefined) return { obstacles: [] }
  if (lacking.length === 0) return { obstacles: [], hasServiceRights: true }
  const failure = await attempt(member.db, membershipSql(administrator, member))
  if (failure !== undefined && !(await isInAgent(member, administrator)))
    return { obstacles: [ungrantable(member, administrator, `is needed to ${lacking.join(' and ')}`, failure)] }
  const left = (await lackingRights(member)) ?? []
  if (left.length === 0) return { obstacles: [], serviceRole: administrator, hasServiceRights: true }
  const message = `may not ${left.join(' or ')}, and cannot get that from ${administrator}. Ask ${name} for this right.`
  return { obstacles: [refused('rights', `role ${member.agent.user}`, message)] }
}

/**
 * What the agent's role may not do, and only the service can allow. Undefined if the administrator may not become that role, in
 * which case `check` tells.
 */
async function lackingRights({ db, agent, state }: Member): Promise<string[] | undefined> {
  if ((await attempt(db, `set local role ${quoteName(agent.user)}`)) !== undefined) return undefined
  const lacking: string[] = []
  for (const { held, trial, reserved } of agentRights(await majorOf(db), agent.user, agent.database)) {
    // A privilege on a function is granted in each database, so it is unknown until the database exists.
    if (reserved === undefined || (state === 'missing' && trial === undefined)) continue
    if ((await value(db, `select ${held}`)) === true) continue
    if (trial === undefined || (await attempt(db, trial)) !== undefined) lacking.push(reserved)
  }
  await db.query('set local role none')
  return lacking
}

/** Whether a role is a member of the agent's role, so that nobody can make the agent its member. */
async function isInAgent({ db, agent }: Member, role: string): Promise<boolean> {
  const sql = `select not rolsuper and pg_has_role(oid, $2::name, 'member') from pg_roles where rolname = $1`
  return (await value(db, sql, [role, agent.user])) === true
}

const hasRole = async (db: Database, role: string): Promise<boolean> =>
  (await value(db, 'select true from pg_roles where rolname = $1', [role])) === true

function ungrantable({ admin }: Member, role: string, why: string, failure: Error): Finding {
  const message = `${why}, and ${admin.user} cannot grant it to the agent: ${failure.message}. Run the fix as a role that may grant it.`
  const fix = `grant ${quoteName(role)} to ${quoteName(admin.user)} with admin option`
  return needing(refused('rights', `role ${role}`, message, fix), 'review')
}

/** Runs a statement, and returns the server's error without aborting the transaction. */
async function attempt(db: Database, sql: string): Promise<pg.DatabaseError | undefined> {
  try {
    await db.query(`savepoint attempt; ${sql}`)
    return undefined
  } catch (error) {
    if (!(error instanceof pg.DatabaseError)) throw error
    await db.query('rollback to attempt')
    return error
  }
}
