import { counted } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { KeyType } from '../../db/keys.ts'
import { copiedTables, viaColumns } from '../../db/tables-file.ts'
import type { Tables } from '../../db/tables-file.ts'
import { readRelations } from '../catalog.ts'
import { check } from '../check/check.ts'
import type { Finding } from '../check/finding.ts'
import { physicalStandbys } from '../check/physical-standbys.ts'
import { serverFindings, unusableServer } from '../check/server-findings.ts'
import { standbyFindings } from '../check/standby-findings.ts'
import type { ClaimPlan } from '../check/unique-findings.ts'
import { needsRestart, sortFindings } from './fixes.ts'
import type { SortedFindings } from './fixes.ts'
import { Connections, findMembers } from './members.ts'
import type { Adoption, Member, Obstacle } from './members.ts'
import { membershipSql, tryMemberships } from './memberships.ts'
import { preparations } from './preparation.ts'

// The preview that `meridian postgres adopt` shows before it changes anything. The command prepares one database in each
// region (the members): it copies the schema, runs the SQL fixes for the findings of `check`, and installs the fence, the
// triggers that refuse writes to tenants that a database does not own. The agent is the process that will manage a
// database, under its own role.

export interface AdoptionPlan {
  /** The database whose schema and rows the others get. */
  readonly source: string
  readonly databases: readonly {
    readonly database: string
    /**
     * What `adopt` will do, in order. A step that may occur once for each table has a `code`: that of the finding that it
     * fixes, or `via` if it adds the tenant column to a child table, one that takes its tenant from a parent row.
     */
    readonly steps: readonly { readonly title: string; readonly sql: readonly string[]; readonly code?: string }[]
    /** Settings that will need a restart of its server. */
    readonly restart: readonly string[]
    /** The findings about further settings for that restart, which `adopt` cannot change. */
    readonly byHand?: readonly Finding[]
    /** Set if the server must restart, and shows physical standbys. */
    readonly standbys?: {
      readonly names: readonly string[]
      /** The statements that give a standby the new settings. */
      readonly sql: readonly string[]
      /** The settings that the primary gets only once the user has confirmed that its standbys have restarted with them. */
      readonly postponed: readonly string[]
    }
  }[]
  /** The findings that block the installation, and that `adopt` cannot fix. */
  readonly obstacles: readonly Obstacle[]
  readonly warnings: number
  /** The findings that `warnings` counts. They are about the source, and about the physical standbys of all servers. */
  readonly findings: readonly Finding[]
  /** What the application can no longer do after `adopt`, even while one database owns all tenants. */
  readonly limits: readonly string[]
  /** Which unique indexes get claims (global rows that keep a value unique across regions), and which do not. */
  readonly claims?: ClaimPlan | undefined
}

/**
 * Whether a finding depends on the role that has run the check. These are about missing privileges, row security, functions
 * that the role cannot call, and passwords in the server's log.
 */
const isOfRole = ({ code }: Finding): boolean =>
  ['rights', 'row-security', 'function', 'password-logged'].includes(code)

/**
 * Returns what {@link adoptDatabases} would do, and changes nothing. It checks the members that have tables (`filled`), and
 * chooses the source. For each member, it then sorts the findings into fixes, which become steps, and obstacles, which need a
 * person.
 */
export async function planAdoption(adoption: Adoption): Promise<AdoptionPlan> {
  using connections = new Connections(adoption)
  const members = await findMembers(adoption, connections)
  const filled = members.filter(({ state }) => state === 'filled')
  // The check runs as the administrator, who sees all rows even before the agent has its privileges.
  const { databases: checked } = await check(
    filled.map(({ db }) => db),
    adoption.tables,
    undefined,
    adoption.onProgress,
  )
  const { serving } = adoption
  // The source is the first database if some are in service already (`serving`), and otherwise the one with rows.
  const source = filled[serving === undefined ? checked.findIndex(({ hasRows }) => hasRows) : 0] ?? filled[0]
  if (source === undefined) throw new Error('assertion: no database has the tables')
  // These are the replicated tables. The agent's role needs the rights of their owners.
  const copied = copiedTables(adoption.tables)
  const owners = [...new Set((await readRelations(source.db, copied)).map(({ owner }) => owner))]
  const databases = []
  const obstacles: Obstacle[] = []
  for (const member of members) {
    // Undefined if the database has no tables yet. Then only its server's settings can be checked.
    const own = checked[filled.indexOf(member)]
    const rights = own && (await rightsOfAgent(adoption, member, own.findings, connections))
    // Find out, without changing anything, whether the administrator can make the agent a member of the roles that it needs.
    const { serviceRole, hasServiceRights, obstacles: ofMemberships } = await tryMemberships(adoption, member, source)
    // A managed service gives some rights only through its administrator role (`serviceRole`). The findings about them have no
    // SQL fix, and are dropped if membership in that role will provide the rights.
    const isSettled = ({ subject, fix }: Finding): boolean =>
      hasServiceRights === true && subject === `role ${member.agent.user}` && fix.length === 0
    // The findings about privileges come from the check as the agent, and all others from the check as the administrator.
    const findings = own
      ? [...(rights ?? []).filter((each) => !isSettled(each)), ...own.findings.filter((each) => !isOfRole(each))]
      : await settingsOf(member)
    const sorted = sortFindings(findings, member, adoption)
    // These steps are shown without SQL. `preparations` create the missing roles, database and schema. `rights` is undefined if
    // the agent's privileges could not be checked yet.
    const titles = [
      ...(await preparations(adoption, member, source)).map(({ title }) => title),
      ...(rights === undefined && member.admin.user !== member.agent.user
        ? [`give ${member.agent.user} the rights of an agent, and those of ${owners.join(', ')}`]
        : []),
    ]
    const steps = [
      ...titles.map((title) => ({ title, sql: [] })),
      ...(serviceRole === undefined
        ? []
        : [
            {
              title: `make ${member.agent.user} a member of ${serviceRole}`,
              sql: [membershipSql(serviceRole, member)],
            },
          ]),
      ...sorted.fixes.map(({ subject, code, fix }) => ({ title: `fix ${subject} [${code}]`, sql: fix, code })),
      ...(own === undefined ? [{ title: 'fix the copied tables and sequences likewise', sql: [] }] : []),
      ...adoption.tables.tables.flatMap(({ name, column, via }) =>
        via === undefined || own?.installed
          ? []
          : {
              title: `add ${column} to ${name}, and fill it through ${viaColumns({ via }).join(' or ')}`,
              sql: [],
              code: 'via',
            },
      ),
      ...(serving?.has(member.agent) === true
        ? []
        : [{ title: `install the fence on ${counted(copied.length, 'table')}`, sql: [] }]),
    ]
    databases.push({ database: member.name, steps, ...(await restartOf(member, sorted)) })
    obstacles.push(...[...ofMemberships, ...sorted.obstacles].map((each) => ({ database: member.name, ...each })))
  }
  // The warnings are those of the source, and those about the physical standbys of the other servers.
  const { findings: found = [], keyType, claims } = checked[filled.indexOf(source)] ?? {}
  const findings = found.filter(({ severity }) => severity === 'warning')
  for (const { db, name } of members.filter((each) => each !== source))
    findings.push(...(await standbyFindings(db)).map((each) => ({ ...each, subject: `${each.subject} of ${name}` })))
  const limits = limitsOf(adoption.tables, keyType)
  return { source: source.name, databases, obstacles, warnings: findings.length, findings, limits, claims }
}

/** Describes the restart that the fixes of one member need, and what its physical standbys must get first. */
async function restartOf(
  { db }: Member,
  { fixes, postponed, byHand }: SortedFindings,
): Promise<Pick<AdoptionPlan['databases'][number], 'restart' | 'byHand' | 'standbys'>> {
  const changed = fixes.filter(needsRestart)
  const names = changed.length === 0 ? [] : await physicalStandbys(db)
  const sql = [...changed, ...postponed].flatMap(({ fix }) => fix)
  return {
    restart: changed.map(({ subject }) => subject),
    ...(byHand.length > 0 && { byHand }),
    ...(names.length > 0 && { standbys: { names, sql, postponed: postponed.map(({ subject }) => subject) } }),
  }
}

function limitsOf({ keyspace, tables }: Tables, keyType: KeyType | undefined): string[] {
  const children = tables.filter(({ via }) => via !== undefined).length
  return [
    'TRUNCATE of a tenant or global table is refused. Use DELETE',
    `DDL by hand on them is refused once they replicate. Use meridian schema run ${keyspace}`,
    'DDL on a table after a write to it, in one transaction, needs SET CONSTRAINTS ALL IMMEDIATE',
    ...(keyType === 'bigint' ? ['a negative tenant is refused'] : []),
    ...(children === 0
      ? []
      : [
          `the rows of ${counted(children, 'child table')} keep the tenant of their parent, in a column that SELECT * and COPY include`,
        ]),
  ]
}

/**
 * The findings about the privileges of the agent's role, for which the check runs a second time as that role. Undefined while
 * that role is missing, or may not connect.
 */
async function rightsOfAgent(
  { tables, onProgress }: Adoption,
  { db, agent, admin }: Member,
  ofAdmin: readonly Finding[],
  connections: Connections,
): Promise<Finding[] | undefined> {
  if (agent.user === admin.user) return ofAdmin.filter(isOfRole)
  const mayConnect = `select has_database_privilege(oid, current_database(), 'connect') from pg_roles where rolname = $1`
  if ((await value(db, mayConnect, [agent.user])) !== true) return undefined
  return (await check([await connections.to(agent)], tables, undefined, onProgress)).databases[0]?.findings.filter(
    isOfRole,
  )
}

/** The findings about the settings of a server whose database has no tables yet. */
async function settingsOf({ db }: Member): Promise<Finding[]> {
  const unusable = await unusableServer(db)
  return unusable === undefined ? (await serverFindings(db)).filter(({ code }) => code === 'setting') : [unusable]
}
