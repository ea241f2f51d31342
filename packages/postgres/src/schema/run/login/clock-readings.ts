import { value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { quoteName, quoteTable, quoteText } from '../../../db/quoting.ts'
import type { Written } from './written.ts'

// `meridian schema run` runs a migration in every region's database, so `now()` leaves another value in each. One database's
// rows may replace the others' only if that carries no restricted tenant's data away. This file has the SQL for a proof that
// does not depend on how the rows were computed: they are equal, except for timestamps that lie within the transaction. The
// other databases then learn nothing but such a time.

/** The start of a transaction and the present time, by one database's clock. */
export type Span = readonly [from: string, to: string]

const TIMESTAMP = /^timestamp(\(\d\))? with(out)? time zone$/

export const readSpan = (db: Database): Promise<Span | undefined> =>
  value<Span>(db, 'select array[now(), clock_timestamp()]::text[]')

/**
 * A query for the digest of the rows that meet `condition`, in which all timestamps within the spans count as one value.
 *
 * @param spans those of all databases, so that a timestamp that is equal in all counts alike in all
 * @param timeZone the tool's, in which a column without a time zone may have got the time. UTC counts too.
 */
export function timelessDigestSql(table: Written, condition: string, spans: readonly Span[], timeZone: string): string {
  const values = table.columns.map(({ name, type }) => {
    const column = quoteName(name)
    if (!TIMESTAMP.test(type)) return column
    const zones = type.includes('without') ? ['', `at time zone ${quoteText(timeZone)}`] : ['']
    // The cast rounds the bounds as the column rounds its values.
    const bounds = zones.flatMap((zone) =>
      spans.map((span) => span.map((time) => `(${quoteText(time)}::timestamptz ${zone})::${type}`).join(' and ')),
    )
    return `case when ${bounds.map((each) => `${column} between ${each}`).join(' or ')} then 'now' else ${column}::text end`
  })
  return `select concat(count(*), ' ', sum(hashtextextended(row(${values.join(', ')})::text collate "C", 0)))
    from ${quoteTable(table)} where ${condition}`
}
