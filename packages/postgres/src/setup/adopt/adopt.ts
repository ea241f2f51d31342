import { RESERVED_ROLE } from '../../db/connection-slots.ts'
import { value, withDatabase } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName } from '../../db/quoting.ts'
import { ROLE_FUNCTIONS_SQL } from '../../roles/functions.ts'
import { CLAIMS_ON, readClaimSettings } from '../../stored/claims/settings.ts'
import { recordOriginalState } from '../../stored/original-state.ts'
import { check } from '../check/check.ts'
import type { Checked } from '../check/check.ts'
import type { Finding } from '../check/finding.ts'
import { physicalStandbys, STATISTICS_ROLE } from '../check/physical-standbys.ts'
import { majorOf } from '../check/server-findings.ts'
import { streamFindings } from '../check/stream-findings.ts'
import { ddlGuardStep, hasDdlGuard } from '../install/ddl-guard.ts'
import { install } from '../install/install.ts'
import { runSteps } from '../install/steps.ts'
import { UPDATE_OF_STEP } from '../install/update-of.ts'
import { needsRestart, runFix, sortFindings } from './fixes.ts'
import { Connections, findMembers } from './members.ts'
import type { Adoption, Member, Obstacle } from './members.ts'
import { membershipSql, tryMemberships } from './memberships.ts'
import type { AdoptionPlan } from './plan.ts'
import { preparations } from './preparation.ts'

// Carries out `meridian postgres adopt`, which makes an application's existing database (the source) and one database in
// each further region ready for Meridian. These databases are the members. The command:
// 1. creates missing roles and databases, and copies the source's schema;
// 2. runs `check` and the SQL fixes of its findings, in rounds, until no new fix appears;
// 3. tries logical replication ("streams") between the members;
// 4. installs the fence: the triggers that refuse writes to tenants that a database does not own.
//
// A member's `db` is connected as the administrator. `own` uses the role of the agent, the process that will manage the database.

/** The result of `adopt`. If both lists are empty, all databases have the fence. */
export interface Adopted {
  readonly obstacles: readonly Obstacle[]
  /** The servers that must be restarted before `adopt` can continue. */
  readonly restarts: readonly { readonly database: string; readonly settings: readonly string[] }[]
}

type Report = (database: string, done: string) => void

/** Limits the rounds of checking and fixing. Several are needed, because a fix can reveal another finding. */
const ROUNDS_MAX = 8

/** Prepares, fixes and fences the databases. It may be killed at any time, and run again. It restarts no server. */
export async function adoptDatabases(
  adoption: Adoption,
  plan: Pick<AdoptionPlan, 'source'>,
  report: Report,
): Promise<Adopted> {
  await prepare(adoption, plan.source, report)
  const fixed = new Set<string>()
  for (let round = 1; ; round++) {
    // A session does not get all rights that are granted after its login.
    using connections = new Connections(adoption)
    const members: (Member & { own: Database })[] = []
    for (const member of await findMembers(adoption, connections)) {
      await letAgentIn(member)
      await grantIfAllowed(member, RESERVED_ROLE)
      if ((await physicalStandbys(member.db)).length > 0) await grantIfAllowed(member, STATISTICS_ROLE)
      members.push({ ...member, own: await connections.to(member.agent) })
    }
    const { addresses, signal, tables, lockTimeoutMs, onProgress } = adoption
    const dbs = members.map(({ own }) => own)
    const { databases: checked } = await check(dbs, tables, undefined, onProgress)
    const all = members.map((member, at) => ({
      member,
      ...sortFindings(checked[at]?.findings ?? [], member, adoption),
    }))
    const before = fixed.size
    // Sequences are interleaved: each database gets its own offset. The source comes first, so that the other databases can
    // continue right after its last value.
    const ofSource = all.find(({ member }) => member.name === plan.source)?.fixes ?? []
    const waitsForSource = (finding: Finding): boolean =>
      finding.code === 'sequence' &&
      !ofSource.includes(finding) &&
      ofSource.some(({ code, subject }) => code === finding.code && subject === finding.subject)
    for (const { member, fixes } of round < ROUNDS_MAX ? all : []) {
      for (const finding of fixes) {
        // `check` reports a changed setting until the restart, so each fix runs only once.
        const key = JSON.stringify([member.name, finding.fix])
        if (fixed.has(key) || waitsForSource(finding)) continue
        fixed.add(key)
        // In the first round, the agent may still lack the privileges of the tables' owner.
        const isForAdmin = member.isAdministered && (round === 1 || finding.fixNeeds.includes('superuser'))
        onProgress?.(`${member.name}: fixing ${finding.subject} [${finding.code}]`)
        await runFix(isForAdmin ? member.db : member.own, finding, lockTimeoutMs)
        report(member.name, `fix ${finding.subject} [${finding.code}]`)
      }
    }
    // Check again after any fix. Once a round has run none, each remaining finding is an obstacle or waits for a restart.
    if (fixed.size > before) continue
    const obstacles = all.flatMap(({ member, ...found }) =>
      [...found.obstacles, ...found.fixes.filter((each) => !needsRestart(each))].map((each) => ({
        database: member.name,
        ...each,
      })),
    )
    const restarts = all
      .map(({ member, fixes }) => ({
        database: member.name,
        settings: fixes.filter(needsRestart).map(({ subject }) => subject),
      }))
      .filter(({ settings }) => settings.length > 0)
    if (obstacles.length + restarts.length > 0) return { obstacles, restarts }
    const streams = adoption.triesStreams && members.length > 1 ? await streamFindings({ addresses, signal }) : []
    const streamObstacles = members.flatMap(({ name }, at) =>
      (streams[at] ?? []).filter(({ severity }) => severity === 'refused').map((each) => ({ database: name, ...each })),
    )
    if (streamObstacles.length === 0) await installAll(adoption, members, checked, report)
    return { obstacles: streamObstacles, restarts }
  }
}

async function prepare(adoption: Adoption, sourceName: string, report: Report): Promise<void> {
  using connections = new Connections(adoption)
  const members = await findMembers(adoption, connections)
  const source = members.find(({ name }) => name === sourceName)
  if (source === undefined) throw new Error('assertion: the plan is of other databases')
  // The source comes first, because the preparations of the other members change its functions.
  for (const member of new Set([source, ...members])) {
    const isRoleNew = !(await value(member.db, 'select true from pg_roles where rolname = $1', [member.agent.user]))
    for (const { title, run } of await preparations(adoption, member, source)) {
      await run()
      report(member.name, title)
    }
    const record = (db: Database): Promise<void> =>
      recordOriginalState(db, member.agent.user, isRoleNew, member.state === 'filled' ? undefined : source.db)
    await withDatabase(member.admin, record, adoption.connecting)
    // The member has the state that the plan has seen, so this role is granted only if the plan has named it.
    const { serviceRole } = await tryMemberships(adoption, member, source)
    if (serviceRole === undefined) continue
    await member.db.query(membershipSql(serviceRole, member))
    report(member.name, `make ${member.agent.user} a member of ${serviceRole}`)
  }
}

/** Grants CONNECT to the agent's role, which `check` needs in order to log in as that role. */
async function letAgentIn({ db, agent }: Member): Promise<void> {
  if (await value(db, `select has_database_privilege($1, current_database(), 'connect')`, [agent.user])) return
  await db.query(`grant connect on database ${quoteName(agent.database)} to ${quoteName(agent.user)}`)
}

/** Grants a predefined role that the agent can do without. Some managed services forbid that, and `check` then keeps its warning. */
async function grantIfAllowed({ db, agent }: Member, role: string): Promise<void> {
  const isDue = `select pg_has_role(oid, 'usage with admin option') and not pg_has_role($1, oid, 'usage') from pg_roles where rolname = $2`
  // PostgreSQL 15 lacks the option INHERIT. There, the agent is a superuser.
  if ((await value(db, isDue, [agent.user, role])) === true && (await majorOf(db)) >= 16)
    await db.query(`grant ${role} to ${quoteName(agent.user)} with inherit true`)
}

/** Installs the fence. The database that has the rows, or the first if all are empty, goes on taking all writes (`adopt`). */
async function installAll(
  { tables, lockTimeoutMs, serving }: Adoption,
  members: readonly (Member & { own: Database })[],
  checked: readonly Checked[],
  report: Report,
): Promise<void> {
  const isEmpty = checked.every(({ hasRows, installed }) => !hasRows && !installed)
  const model = members.find((_, at) => checked[at]?.installed)
  const claims = model === undefined ? CLAIMS_ON : await readClaimSettings(model.own)
  for (const [at, { name, agent, own, db }] of members.entries()) {
    if (serving?.has(agent) === true) continue
    const { keyType, hasRows } = checked[at] ?? {}
    if (keyType === undefined) throw new Error(`assertion: ${name} passed without a key type`)
    await install(own, tables, {
      keyType,
      claims,
      adopt: hasRows === true || (isEmpty && at === 0),
      ...(lockTimeoutMs !== undefined && { timeoutMs: lockTimeoutMs }),
      onStep: ({ title }) => report(name, title),
    })
    // Only a superuser can create the event triggers that refuse unsafe DDL, so the administrator tries it.
    if (!(await hasDdlGuard(db))) await runSteps(db, [ddlGuardStep(tables.keyspace)])
    await runSteps(db, [UPDATE_OF_STEP], lockTimeoutMs === undefined ? {} : { timeoutMs: lockTimeoutMs })
    await db.query(ROLE_FUNCTIONS_SQL)
  }
}
