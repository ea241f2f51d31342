import { spanOfTenant } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { minus, union, within } from '../../db/key-sets.ts'
import { formatTable } from '../../db/quoting.ts'
import { observe } from '../../stored/observe.ts'
import type { DatabaseState, Stream, StreamCopy } from '../../stored/state.ts'
import { copiesOn, refusedCopies } from '../plan/copy-index.ts'
import { detach, detached } from '../steps/detach.ts'
import { findBadRows } from './diagnose.ts'
import { explain, placeOf, refusalOf } from './remedy.ts'
import { ASIDE_MAX } from './trial.ts'
import type { BadRow, Sides } from './trial.ts'

// Prevents one bad row from stopping the replication of all tenants. A stream, the subscription to another region's
// database, retries a failing transaction for ever. If a row of tenant 42 violates a unique index only at this standby,
// the agent sets 42 aside: it detaches the record of its rows (the copy) from the stream. A replica trigger then skips
// that tenant's changes.
//
// A `steady` stream is permanent. A `temporary` one makes a standby's initial copy, and a `fetch` one that of a new
// owner.

/** Why a stream stays stalled for all its tenants, as a message for the operator. */
export interface Stop {
  readonly reason: string
  readonly remedy?: string
}

/** The class of SQLSTATE for a column or a right that is missing. */
export const OF_THE_TABLE = /^42/

/**
 * Whether a schema version is being rolled out, but is not active yet. It can still be rolled back. The stream then
 * goes on, and nothing has to be copied again.
 */
async function isSchemaPending(db: Database): Promise<boolean> {
  const sql =
    'select exists (select from meridian.schema, meridian.schema_version where version > greatest(active, completed))'
  return (await value(db, sql)) === true
}

/** The copies to detach from a stream, with the rows and the state that led to this decision. */
interface Aside {
  readonly badRows: readonly BadRow[]
  readonly seen: DatabaseState
  readonly copies: readonly StreamCopy[]
}

export const setAside = (db: Database, { seen, copies }: Aside): Promise<void> =>
  detach(db, seen, copies, (copy, at) => ({ ...detached(copy, at), refusal: copy.refusal }))

/** Finds the tenants at whose rows a stream fails, and decides whether it can go on without them. Undefined if no row fails. */
export async function judgeStream(
  sides: Sides,
  stream: Stream,
  subscription: number,
): Promise<Aside | Stop | undefined> {
  const { db } = sides
  const [local, wasSchemaPending] = [await observe(db), await isSchemaPending(db)]
  const found = await findBadRows(sides, subscription)
  if (typeof found === 'string') return { reason: found }
  if (found[0] === undefined) return undefined
  const stop = async (bad: BadRow, more = ''): Promise<Stop> => {
    const { cause, remedy } = await explain(sides, local, bad)
    const what = stream.kind === 'steady' ? 'stream' : 'first copy'
    return {
      reason: `all tenants from ${stream.source} wait: the ${what} stands still at ${placeOf(bad)}: ${cause}${more}`,
      remedy,
    }
  }
  if (wasSchemaPending || (await isSchemaPending(db)))
    return {
      ...(await stop(found[0])),
      remedy: 'Take the new version of the schema back: see `meridian schema status`',
    }
  const blocking = found.find((bad) => !canLeaveOut(stream, bad))
  if (blocking !== undefined) return stop(blocking)
  const surplus = beyondLimit(local, found)
  if (surplus !== undefined)
    return stop(surplus, `. This table refuses rows of more than ${ASIDE_MAX} tenants, so no more are set aside`)

  const copies = copiesOn(local, stream.name)
  const refused: StreamCopy[] = []
  for (const bad of found) {
    const refusal = refusalOf(bad, await explain(sides, local, bad))
    refused.push(...within(copies, spanOfTenant(local.keyType, bad.tenant)).map((copy) => ({ ...copy, refusal })))
  }
  // If the trigger cannot skip a bad row, the other tenants restart their copy on a stream that does not send it.
  const others = found.every(({ isSkippable }) => isSkippable) ? [] : minus(copies, union(refused))
  return { badRows: found, seen: local, copies: [...refused, ...others] }
}

function canLeaveOut({ kind }: Stream, { isSkippable, error }: BadRow): boolean {
  // A new owner needs all its rows.
  if (kind === 'fetch') return false
  // An initial copy can also start over without the tenant, unless the error would hit every row of the table.
  return isSkippable || (kind === 'temporary' && !OF_THE_TABLE.test(error.code ?? ''))
}

/** Returns a row of a table that refuses rows of more tenants than can be set aside. */
export function beyondLimit({ copies }: DatabaseState, found: readonly BadRow[]): BadRow | undefined {
  const tableOf = ({ change }: BadRow): string => formatTable(change.table)
  const tables = [...refusedCopies(copies).map(({ refusal }) => refusal.table), ...found.map(tableOf)]
  return found.find((bad) => tables.filter((each) => each === tableOf(bad)).length > ASIDE_MAX)
}
