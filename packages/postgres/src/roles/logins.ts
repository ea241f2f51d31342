import type { Database } from '../db/connection.ts'
import { nextRecord, valuesOf } from './record.ts'
import type { WantedRoles } from './record.ts'
import { findSecret } from './secrets.ts'
import type { RoleSecret } from './secrets.ts'
import { readRoleState, secretsOf } from './state.ts'

/**
 * A proxy admits a client by what the home has said at most this long ago, ms. The proxy that passes on a change of a role
 * acknowledges it only after this time, so no proxy that reaches the home goes by the old password afterwards.
 */
export const LOGINS_AGE_MS = 2000

/** What the home says about the logins of one role. */
export interface HomeLogin {
  /** The role has NOLOGIN, or was dropped. */
  readonly isLocked: boolean
  readonly validUntilMs: number
  /** The SCRAM secret. Null if the role has no password, and undefined if the secret is unknown. */
  readonly secret: string | null | undefined
  /** The home has got a password whose secret is unknown, so any secret from earlier is outdated. */
  readonly hasUnknownPassword: boolean
}

/** The logins by name. A role that exists takes the place of a dropped one with the same name. */
export function loginsOf(wanted: WantedRoles, secrets: readonly RoleSecret[]): Map<string, HomeLogin> {
  const logins = new Map<string, HomeLogin>()
  const dropped = { isLocked: true, validUntilMs: 0, secret: null, hasUnknownPassword: false }
  // An id has the first name of its role, which must not stay valid after a rename.
  for (const [id, role] of Object.entries(wanted))
    logins.set(id.replace(/#\d+$/, ''), dropped).set(role['name']?.[0] ?? '', dropped)
  for (const [id, role] of Object.entries(wanted)) {
    const { name, kind, login, password, 'valid until': until } = valuesOf(role)
    if (!kind || !name) continue
    const secret = password && findSecret(secrets, id, password)
    const hasUnknownPassword = password !== undefined && secret === undefined
    logins.set(name, {
      isLocked: login !== 'true',
      validUntilMs: Number(until ?? Infinity) * 1000,
      secret,
      hasUnknownPassword,
    })
  }
  return logins
}

/** Reads the logins as one database knows them. */
export async function readHomeLogins(db: Database): Promise<Map<string, HomeLogin>> {
  const state = await readRoleState(db)
  const record = nextRecord(state, [])
  return loginsOf(record.wanted, secretsOf(state, record))
}
