// Keeps COPY FROM from storing rows in a region that must not have them, by adding a WHERE clause. `admit.ts` has the result sent
// in place of the client's Query. "Copy" here is the SQL command, not a replica. The fence is the trigger in each database that
// refuses writes to tenants that the database does not own.

import { quoteName } from '@meridian/postgres'
import { asBytes, CLIENT, message } from '../wire/messages.ts'

/**
 * Returns a Query that runs a COPY FROM STDIN, and fails at the first row of a tenant that the database does not own. The
 * fence, which is an AFTER trigger, would refuse that row too. But by then the row would be in the table's file and in the
 * WAL, although its tenant may be restricted to another region.
 */
export function guardedCopy(sql: string, tenantColumn: string): Buffer {
  const tenant = asBytes(quoteName(tenantColumn))
  // For a foreign tenant, the SQL function `meridian.admit` raises the fence's own error. If the tenant has just moved here, it
  // returns instead, and `meridian.refuse` raises an error that asks the client to retry. `is null` only makes the call a boolean
  // expression.
  const refusal = `meridian.refuse('NOT_LEADER', meridian.admit(${tenant})::pg_catalog.text) is null`
  const guard = `where case when meridian.owns(${tenant}) then true else ${refusal} end`
  // The line break ends a `--` comment with which the client's text may end.
  return message(CLIENT.query, `${sql.trimEnd().replace(/;$/, '')}\n${guard}`)
}
