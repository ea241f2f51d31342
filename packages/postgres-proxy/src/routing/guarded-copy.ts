import { quoteName } from '@meridian/postgres'
import { asBytes, CLIENT, message } from '../wire/messages.ts'

/**
 * Returns a Query that runs a COPY FROM STDIN, and fails at the first row of a tenant that the database does not own. The
 * fence, which is an AFTER trigger, would refuse that row too. But by then the row would be in the table's file and in the
 * WAL, although its tenant may be restricted to another region.
 */
export function guardedCopy(sql: string, tenantColumn: string): Buffer {
  const tenant = asBytes(quoteName(tenantColumn))
  // `admit` raises the fence's own error. If the tenant has just arrived, it returns, and `refuse` asks for a retry.
  const refusal = `meridian.refuse('NOT_LEADER', meridian.admit(${tenant})::pg_catalog.text) is null`
  const guard = `where case when meridian.owns(${tenant}) then true else ${refusal} end`
  // The line break ends a comment.
  return message(CLIENT.query, `${sql.trimEnd().replace(/;$/, '')}\n${guard}`)
}
