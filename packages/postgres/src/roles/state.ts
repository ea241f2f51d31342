import type { DatabaseAddress } from '../db/address.ts'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { mayLogIn, readServerRoles } from './catalog.ts'
import type { ServerRole } from './catalog.ts'
import { HAS_ROLE_FUNCTIONS, SECRETS_SQL } from './functions.ts'
import { nextRecord } from './record.ts'
import type { Look, RoleRecord, WantedRoles } from './record.ts'
import { askSalt } from './salt.ts'
import { fingerprintOf, saltFingerprint } from './secrets.ts'
import type { RoleSecret } from './secrets.ts'

/** All that one database knows of roles. It has secrets, so it must not be logged. */
export interface RoleState extends Look {
  /** Whether the database has the tables of this release, and the connected role may read them. */
  readonly isInstalled: boolean
  /** Whether the agent can read secrets and change roles. */
  readonly hasFunctions: boolean
  /** Whether the proxies can read the rules of pg_hba.conf. */
  readonly hasAddressRules: boolean
  /** The secrets of the catalog, by OID. Empty if they are hidden. */
  readonly visible: ReadonlyMap<string, string | null>
  /** The rows of `meridian.role_secret`. */
  readonly stored: readonly RoleSecret[]
}

const HAS_TABLES = `coalesce(has_table_privilege(to_regclass('meridian.role_secret'), 'select'), false)`
const HEAD = `select ${HAS_TABLES} as "isInstalled", ${HAS_ROLE_FUNCTIONS} as "hasFunctions",
  to_regproc('meridian.address_rules') is not null as "hasAddressRules",
  (select system_identifier::text from pg_control_system()) as system, floor(extract(epoch from now()) * 1000)::float8 as "nowMs"`
const NO_RECORD: RoleRecord = { system: '', isHome: false, wanted: {}, seen: {} }

const withPassword = (role: ServerRole, password: string | null): ServerRole => ({
  ...role,
  properties: { ...role.properties, password },
})

/** @param superuser a connection to the same server, which reads the secrets if the agent cannot yet */
export async function readRoleState(db: Database, superuser?: Database): Promise<RoleState> {
  const [head] = await rows<Pick<RoleState, 'isInstalled' | 'hasFunctions' | 'hasAddressRules' | 'system' | 'nowMs'>>(
    db,
    HEAD,
  )
  if (head === undefined) throw new Error('assertion: a query without a table has no row')
  // The record comes first. A catalog that is older than the record would look like a change back.
  const record = head.isInstalled ? await value<RoleRecord>(db, 'select document from meridian.role_record') : undefined
  const stored = head.isInstalled ? await rows<RoleSecret>(db, 'select id, secret from meridian.role_secret') : []
  const catalog = await readServerRoles(db)
  const sql = `select oid::text, secret from ${superuser ? `(${SECRETS_SQL})` : 'meridian.role_secrets()'} s (oid, secret)`
  const secrets =
    superuser || head.hasFunctions ? await rows<{ oid: string; secret: string | null }>(superuser ?? db, sql) : []
  const visible = new Map(secrets.map(({ oid, secret }) => [oid, secret]))
  const roles = catalog.map((role) => {
    const secret = visible.get(role.oid)
    return secret === undefined ? role : withPassword(role, secret && fingerprintOf(secret))
  })
  return { ...head, record: record ?? NO_RECORD, roles, visible, stored }
}

/** Where a server hides its secrets, asks it for the salts of the logins whose password Meridian has been told. */
export async function withSalts(
  state: RoleState,
  address: DatabaseAddress,
  others: readonly WantedRoles[],
): Promise<RoleState> {
  if (state.visible.size > 0) return state
  const { seen, wanted } = nextRecord(state, others)
  const roles: ServerRole[] = []
  for (const role of state.roles) {
    const id = seen[role.oid]?.id ?? ''
    const isKnown = Boolean(wanted[id]?.['password']?.[0]) || state.stored.some((each) => each.id === id)
    // For an expired password, the server makes up a salt. The margin covers the time that these logins take.
    const salt =
      isKnown && mayLogIn(role.properties, state.nowMs + 60_000) ? await askSalt(address, role.name) : undefined
    roles.push(salt === undefined ? role : withPassword(role, saltFingerprint(salt)))
  }
  return { ...state, roles }
}

/** The secrets that a database has of the roles in a record. Those of its catalog come first. */
export const secretsOf = ({ visible, stored }: RoleState, { seen }: RoleRecord): RoleSecret[] => [
  ...Object.entries(seen).flatMap(([oid, { id }]) => {
    const secret = visible.get(oid)
    return id && secret ? [{ id, secret }] : []
  }),
  ...stored,
]

/**
 * Reads a digest that changes with a role, or with Meridian's record of it, in one cheap statement. It does not notice a
 * privilege on an object, nor a hidden password.
 *
 * @param last says which objects exist. The statement fails if one has been dropped since
 */
export async function readRoleDigest(db: Database, last: RoleState | undefined): Promise<string> {
  const sum = (row: string, from: string): string => `(select sum(hashtextextended(${row}::text, 0)) from ${from} t)`
  const tables = [
    'pg_auth_members',
    'pg_db_role_setting',
    'pg_shdescription',
    ...(last?.isInstalled ? ['meridian.role_record', 'meridian.role_secret'] : []),
  ]
  const parts = [
    HAS_TABLES,
    `to_regproc('meridian.change_role')::oid`,
    sum('t', 'pg_roles'),
    ...tables.map((table) => sum('xmin', table)),
    ...(last?.hasFunctions ? [sum('t', 'meridian.role_secrets()')] : []),
  ]
  const query = { name: `meridian roles ${parts.length}`, text: `select row(${parts.join(', ')})::text as digest` }
  return (await db.query<{ digest: string }>(query)).rows[0]?.digest ?? ''
}
