import { readInstallation, value } from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import { scramSecret } from '@meridian/postgres/adopt'
import {
  changeRoles,
  livingRoles,
  nextRecord,
  readRoleState,
  ROLE_FUNCTIONS_SQL,
  roleDifferences,
  secretsOf,
  storeSecrets,
  withSalts,
} from '@meridian/postgres/roles'
import type { RoleDifference, RoleState, WantedRoles } from '@meridian/postgres/roles'
import { EXIT_CODES } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import { confirm } from '../../input/confirm.ts'
import { readLine } from '../../input/stdin-value.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { withDatabases } from './databases.ts'
import type { DatabaseOptions } from './databases.ts'
import { DRY_RUN } from './setup.ts'

// `meridian postgres roles` compares the roles of all databases with the home's, and lets administrators make the changes
// that the agents may not. Only the agent's role reads the schema `meridian`, so an administrator runs none of its code.

export interface RolesOptions extends DatabaseOptions {
  readonly admin?: readonly string[]
  /** The role whose new password is on stdin. */
  readonly password?: string
  readonly yes?: boolean
  readonly dryRun?: boolean
}

interface Member {
  readonly database: string
  readonly address: DatabaseAddress
  readonly db: Database
  admin?: Database
  isSuperuser?: boolean
}

interface Compared extends Member {
  readonly state: RoleState
  readonly wanted: WantedRoles
  readonly differences: readonly RoleDifference[]
}

export function runRoles(context: CommandContext, named: readonly string[], options: RolesOptions): Promise<void> {
  const { admin = [], password: role, dryRun = false, yes = false } = options
  return withDatabases(context, named, options, (databases, addresses) =>
    withDatabases(context, admin, options, async (admins) => {
      const members = await membersOf(databases, addresses, admins)
      const before = await compare(members)
      const id = role === undefined ? undefined : idOf(before, role)
      const plan = before.flatMap((member) => stepsOf(member, role))
      if (dryRun || plan.length === 0) return show(context, before, plan, dryRun)
      if (!yes) for (const line of plan) context.terminal.note(printable(line))
      await confirm(context, yes, 'The administrators will make these changes.', 'roles')
      const secret = role === undefined ? undefined : await readSecret(context)
      const refusals: string[] = []
      const change = async (
        { database, admin: db }: Member,
        differences: readonly RoleDifference[],
      ): Promise<boolean> => {
        const left = db === undefined ? [] : await changeRoles(db, 'administrator', differences)
        refusals.push(...left.filter((each) => each.change).map((each) => lineOf(database, each)))
        return left.length === 0
      }
      for (const member of before) await change(member, member.differences)
      if (role !== undefined && id !== undefined && secret !== undefined) {
        const setting = { role, text: 'should get the new password', change: { property: 'password', value: secret } }
        // The home comes first, or its agent would have the others take the old password back.
        for (const member of (await compare(members)).toSorted(
          (a, b) => Number(b.state.record.isHome) - Number(a.state.record.isHome),
        )) {
          const { state, wanted, db, database } = member
          const { seen } = nextRecord(state, [wanted])
          if (!state.roles.some(({ oid, name }) => name === role && seen[oid]?.id === id)) continue
          if (!(await change(member, [setting]))) throw new MeridianError('FORBIDDEN', refusals.at(-1) ?? database)
          if (state.visible.size === 0) await storeSecrets(db, [{ id, secret }])
        }
      }
      // This also replaces the functions of an earlier release, which may have refused these changes.
      for (const member of before) await member.admin?.query(ROLE_FUNCTIONS_SQL)
      for (const line of refusals) context.terminal.note(printable(line))
      show(context, await compare(members), plan, false)
    }),
  )
}

function misused(message: string): never {
  throw new MeridianError('INVALID_ARGUMENT', message)
}

/** Finds the database of each administrator by asking the servers, because one server can have many addresses. */
async function membersOf(
  databases: ReadonlyMap<string, Database>,
  addresses: readonly DatabaseAddress[],
  admins: ReadonlyMap<string, Database>,
): Promise<Member[]> {
  const identity = (db: Database) => value<string>(db, 'select concat(pg_postmaster_start_time(), current_database())')
  const members = new Map<string | undefined, Member>()
  for (const [at, [database, db]] of [...databases].entries()) {
    await readInstallation(db)
    const address = addresses[at]
    if (address !== undefined) members.set(await identity(db), { database, db, address })
  }
  for (const [name, db] of admins) {
    const member =
      members.get(await identity(db)) ?? misused(`--admin ${name} is none of ${[...databases.keys()].join(', ')}`)
    member.admin = db
    member.isSuperuser = (await value(db, `select current_setting('is_superuser')::boolean`)) === true
  }
  return [...members.values()]
}

async function compare(members: readonly Member[]): Promise<Compared[]> {
  const read = await Promise.all(
    members.map(async (each) => ({
      ...each,
      state: await readRoleState(each.db, each.isSuperuser ? each.admin : undefined),
    })),
  )
  if (!read.some(({ state }) => state.record.isHome))
    throw new MeridianError(
      'UNAVAILABLE',
      'none of these databases is known as the home. Name all databases, and start their agents',
    )
  const stored = read.map(({ state }) => state.record.wanted)
  for (const each of read) each.state = await withSalts(each.state, each.address, stored)
  const latest = read.map(({ state }) => nextRecord(state, stored).wanted)
  const all = read.map((each) => ({ ...each, record: nextRecord(each.state, latest) }))
  const secrets = all
    .toSorted((a, b) => Number(b.record.isHome) - Number(a.record.isHome))
    .flatMap(({ state, record }) => secretsOf(state, record))
  return all.map(({ record, ...each }) => ({
    ...each,
    wanted: record.wanted,
    differences: roleDifferences(each.state, record, secrets),
  }))
}

function idOf(members: readonly Compared[], role: string): string {
  const lacking = members.filter(({ admin }) => admin === undefined).map(({ database }) => database)
  if (lacking.length > 0) misused(`--password changes all databases. Add --admin URL for ${lacking.join(', ')}`)
  const [id] = [...livingRoles(members[0]?.wanted ?? {})].find(([, { name }]) => name === role) ?? []
  return id ?? misused(`the home has no role ${role} that uses this database. Create it there, or grant it a privilege`)
}

async function readSecret({ stdin, signal }: CommandContext): Promise<string> {
  const password = stdin.isTTY === true ? '' : (await readLine(stdin, signal)).replace(/\r$/, '')
  return password === ''
    ? misused('--password reads the password from a pipe or a file: add --yes < FILE')
    : scramSecret(password)
}

const lineOf = (database: string, { role, text }: RoleDifference): string => `${database}: the role ${role} ${text}`

function stepsOf({ database, admin, isSuperuser, state, differences }: Compared, role: string | undefined): string[] {
  if (admin === undefined) return []
  return [
    ...differences.filter(({ change }) => change).map((each) => lineOf(database, each)),
    ...(role === undefined ? [] : [`${database}: the role ${role} should get the new password`]),
    ...(isSuperuser && !state.hasFunctions ? [`${database}: the agent should keep the roles equal from now on`] : []),
    ...(isSuperuser && !state.hasAddressRules
      ? [`${database}: the proxies should apply pg_hba.conf to their clients`]
      : []),
  ]
}

function show(context: CommandContext, members: readonly Compared[], plan: readonly string[], dryRun: boolean): void {
  const databases = members.map(({ database, state, differences }) => ({
    database,
    isHome: state.record.isHome,
    follows: state.hasFunctions,
    differences: differences.map(({ role, text }) => ({ role, text })),
    uncomparedPasswords: state.roles
      .filter(
        ({ use, isAdministrator, properties }) =>
          ['here', 'everywhere'].includes(use) &&
          !isAdministrator &&
          properties['login'] &&
          properties['password'] === undefined,
      )
      .map(({ name }) => name),
  }))
  const left = databases.flatMap(({ database, differences }) => differences.map((each) => lineOf(database, each)))
  const needsAdmin = members.some(({ admin, differences }) => !admin && differences.some(({ change }) => change))
  const lines = [
    ...new Set([...(dryRun ? plan : []), ...left]),
    ...databases.flatMap(({ database, follows, uncomparedPasswords: hidden }) => [
      ...(follows ? [] : [`${database}: the agent changes no roles, until --admin names a superuser`]),
      ...(hidden.length === 0
        ? []
        : [`${database}: the passwords of ${hidden.join(', ')} are hidden, and were not compared`]),
    ]),
    ...(left.length === 0 ? ['No role was found to differ from the home.'] : []),
    ...(needsAdmin
      ? ['If the agents have not made these changes in a few seconds, add --admin URL for each database.']
      : []),
    ...(dryRun ? [DRY_RUN] : []),
  ]
  context.terminal.show(
    () => ({ ok: left.length === 0, dryRun, plan, databases }),
    () => lines.map((line) => printable(line)),
  )
  if (left.length > 0 && !dryRun) context.exitWith(EXIT_CODES.findings)
}
