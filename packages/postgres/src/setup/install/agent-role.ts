import { RESERVED_ROLE } from '../../db/connection-slots.ts'
import type { Provider } from '../../db/providers.ts'
import { quoteName } from '../../db/quoting.ts'
import { grantOriginsSql } from '../../stored/own-writes.ts'
import { MAY_READ_ORIGIN, ORIGIN_PROGRESS } from '../../stored/sql/worker-restart-sql.ts'

// The privileges of the agent, the process that manages one database and its logical replication. `meridian postgres check`
// tests them and prints the missing grants. A provider is a managed service such as Amazon RDS.

export interface Right {
  /** An SQL expression that is true if the connected role has the privilege. */
  readonly held: string
  /** The statement that grants the privilege. A superuser runs it in the database. */
  readonly grant: string
  /** A statement that succeeds if a service gives the right in a way of its own. */
  readonly trial?: string
  /** Set if the administrator of a managed service cannot grant the privilege: what it allows, as a phrase after "may not". */
  readonly reserved?: string
}

/** What the agent's role needs besides the rights of the tables' owner. */
export function agentRights(major: number, role: string, database: string, provider?: Provider): Right[] {
  const name = quoteName(role)
  const isSuperuser = `current_setting('is_superuser')::boolean`
  if (major < 16) return [{ held: isSuperuser, grant: `alter role ${name} superuser` }]
  return [
    {
      // Amazon RDS gives this right as a role.
      held: `${isSuperuser} or exists (select from pg_roles where rolname = current_user and rolreplication
                                       or rolname = 'rds_replication' and pg_has_role(oid, 'member'))`,
      grant: provider?.replication ? `grant ${provider.replication} to ${name}` : `alter role ${name} replication`,
    },
    ...['pg_create_subscription', 'pg_signal_backend'].map((group) => ({
      held: `pg_has_role('${group}', 'usage')`,
      grant: `grant ${group} to ${name}`,
    })),
    {
      held: `has_database_privilege(current_database(), 'create')`,
      grant: `grant create on database ${quoteName(database)} to ${name}`,
    },
    {
      held: `has_parameter_privilege('session_replication_role', 'set')`,
      grant: `grant set on parameter session_replication_role to ${name}`,
      trial: 'set local session_replication_role = replica',
      reserved: 'set session_replication_role',
    },
    {
      held: Object.values(MAY_READ_ORIGIN).join(' or '),
      grant: `grant execute on function ${ORIGIN_PROGRESS} to ${name}`,
      reserved: 'call pg_replication_origin_progress or pg_show_replication_origin_status',
    },
  ]
}

/** The statements for all of {@link agentRights}, and for the optional use of reserved connections and replication origins. */
export const agentGrants = (major: number, role: string, database: string): string[] => [
  ...agentRights(major, role, database).map(({ grant }) => grant),
  ...(major < 16 ? [] : [`grant ${RESERVED_ROLE} to ${quoteName(role)}`]),
  grantOriginsSql(role),
]
