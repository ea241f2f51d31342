import { counted, MeridianError } from '@meridian/topology'
import { isSame, readRelations } from '../check/catalog.ts'
import { majorOf } from '../check/server-findings.ts'
import { passwordOf, transaction, value, withDatabase } from '../connection.ts'
import { applyTraits, createDatabase, readTraits } from './database.ts'
import { copyDatabase, dumpFolder } from './dump.ts'
import type { Adoption, Member } from './members.ts'
import { createRolesSql, missingRoles, readRoles, scramSecret } from './roles.ts'
import type { Role } from './roles.ts'

/** Something that a database needs before it can be checked. */
export interface Preparation {
  readonly title: string
  readonly run: () => Promise<void>
}

/** Roles, the database and its schema, as far as they are missing. Each is made whole or not at all. */
export async function preparations(adoption: Adoption, member: Member, source: Member): Promise<Preparation[]> {
  const { db, admin, state } = member
  const steps = await rolePreparations(member, source)
  if (state === 'filled') return steps
  const traits = await readTraits(source.db)
  if (state === 'missing')
    steps.push({
      title: `create the database ${admin.database}`,
      run: () => createDatabase(db, admin.database, traits),
    })
  const { shared } = adoption.tables
  const empty = (await readRelations(source.db)).filter(
    (table) =>
      'rp'.includes(table.kind) && !table.ofExtension && !shared.some((each) => isSame(each, table.root ?? table)),
  )
  const bin = dumpFolder(await majorOf(source.db))
  const rows = shared.length === 0 ? '' : `, and the rows of ${counted(shared.length, 'shared table')},`
  steps.push({
    title: `copy the schema${rows} from ${source.name}`,
    async run() {
      await withDatabase(admin, (target) => applyTraits(target, traits), adoption.connecting)
      await copyDatabase(source.admin, admin, { bin, empty, signal: adoption.signal })
    },
  })
  return steps
}

async function rolePreparations({ db, agent, state, name }: Member, source: Member): Promise<Preparation[]> {
  const copied = state === 'filled' ? [] : await readRoles(source.db)
  const password = await passwordOf(agent)
  const own: Role = {
    name: agent.user,
    attributes: 'login',
    canLogin: true,
    secret: password === undefined ? null : scramSecret(password),
    memberOf: [],
  }
  const roles = await missingRoles(db, [own, ...copied.filter((role) => role.name !== own.name)])
  if (roles.length === 0) return []
  if (roles.includes(own) && own.secret === null)
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `the new role of ${name} needs a password. Name a file with ?password_file=`,
    )
  const names = roles.map((role) =>
    role.canLogin && role.secret === null ? `${role.name} (without a password)` : role.name,
  )
  const run = (): Promise<void> =>
    transaction(db, async () => {
      // From 16 on, an administrator who is no superuser needs this to give objects to the new roles.
      if (
        await value(
          db,
          `select not rolsuper and current_setting('createrole_self_grant', true) is not null from pg_roles where rolname = current_user`,
        )
      )
        await db.query(`set local createrole_self_grant = 'set, inherit'`)
      await db.query(createRolesSql(roles))
    })
  return [{ title: `create the role${roles.length === 1 ? '' : 's'} ${names.join(', ')}`, run }]
}
