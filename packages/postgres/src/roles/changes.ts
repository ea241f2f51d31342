import { MeridianError, messageOf } from '@meridian/topology'
import { transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { readPasswordLogs, seal, unsealed, withoutPasswordLogs } from '../db/password-logs.ts'
import { MEMBER_OF } from './catalog.ts'
import type { RoleDifference } from './differences.ts'
import { CHANGE_AS_ADMINISTRATOR, CHANGE_SETTING } from './functions.ts'
import type { RoleSecret } from './secrets.ts'

/** Runs statements that execute DDL with a secret. @throws MeridianError FORBIDDEN if the server would log it */
export async function secretly<T>(db: Database, work: () => Promise<T>): Promise<T> {
  const leak = (await readPasswordLogs(db)).find(({ isCertain, isSettable }) => isCertain && !isSettable)
  if (leak === undefined) return withoutPasswordLogs(db, work)
  const role = await value<string>(db, 'select quote_ident(session_user)')
  throw new MeridianError(
    'FORBIDDEN',
    `${leak.cause} would record a secret: first run ALTER ROLE ${role} SET ${leak.name} = ${leak.safe}`,
  )
}

type Change = readonly [role: string, property: string, value: string | null]

/** Each returns why the server has refused the change, if it has. */
const CHANGE_AS = {
  agent: async (db: Database, [role, property, wanted]: Change) =>
    value<string>(db, `select meridian.change_role($1, $2, ${unsealed('$3')})`, [
      role,
      property,
      wanted === null ? null : await seal(db, wanted),
    ]),
  administrator: (db: Database, change: Change) =>
    transaction(db, async () => {
      await db.query(`select from set_config('${CHANGE_SETTING}', ${unsealed('$1')}, true)`, [
        await seal(db, JSON.stringify(change)),
      ])
      await db.query(CHANGE_AS_ADMINISTRATOR)
      return value<string>(db, `select nullif(current_setting('${CHANGE_SETTING}'), '')`)
    }),
}

/**
 * Makes the changes, each in its own transaction, so that a refused one does not hold up a lock.
 *
 * @returns the differences that remain, with the server's reason in their text
 */
export async function changeRoles(
  db: Database,
  as: 'agent' | 'administrator',
  differences: readonly RoleDifference[],
): Promise<RoleDifference[]> {
  const remaining: RoleDifference[] = []
  /** Names that did not get to their role, and so may be those of other roles. */
  const misnamed = new Set<string | null>()
  /** Roles that stay locked, because they would log in with a former password or privilege. */
  const outdated = new Set<string>()
  const created = new Set<string>()
  for (const difference of differences) {
    const { role, text, change, isDeliberate } = difference
    const group = change?.property.startsWith(MEMBER_OF) ? change.property.slice(MEMBER_OF.length) : role
    const staysLocked =
      change?.property === 'login' && change.value !== null && outdated.has(role) && !created.has(role)
    if (!change || staysLocked || misnamed.has(role) || misnamed.has(group) || (isDeliberate && as === 'agent')) {
      remaining.push(difference)
      outdated.add(role)
      continue
    }
    const run = (): Promise<string | undefined> => CHANGE_AS[as](db, [role, change.property, change.value])
    const refusal = await (change.property === 'password' && change.value !== null
      ? secretly(db, run).catch(messageOf)
      : run())
    if (change.property === 'create') (refusal === undefined ? created : misnamed).add(role)
    if (refusal === undefined) continue
    remaining.push({ ...difference, text: `${text}, but ${refusal}` })
    outdated.add(role)
    if (change.property === 'name') misnamed.add(change.value)
  }
  return remaining
}

/** Stores secrets for the proxies. */
export async function storeSecrets(db: Database, secrets: readonly RoleSecret[]): Promise<void> {
  const sql = `insert into meridian.role_secret
    select * from json_to_recordset(${unsealed('$1')}::json) s (id text, secret text) on conflict do nothing`
  if (secrets.length > 0) await db.query(sql, [await seal(db, JSON.stringify(secrets))])
}
