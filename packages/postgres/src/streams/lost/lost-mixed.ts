import { MeridianError } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import { GID_PREFIX } from '../../stored/mixed/protocol.ts'
import type { StepContext } from '../steps/context.ts'

// A promotion at the home can lose the commit of a mixed transaction's global rows, and keep their prepared transaction.
// The home's agent then asks the tenant's database for the decision, and commits again. So a standby that has received
// the first commit asks the home before it lists these rows as lost.

/** The home usually ends a prepared transaction within this time. After it, the operator is told of the wait. */
const PREPARED_MS_MAX = 5_000
const POLL_MS = 100

const IS_PREPARED = `select true from pg_prepared_xacts
  where database = current_database() and starts_with(gid, '${GID_PREFIX}') and split_part(gid, '/', 3) = any($1) limit 1`
const RECEIPTS = 'select array(select id::text from meridian.mixed_receipt where id = any($1::uuid[]))'

/**
 * Those of these requests whose global rows the promoted home has committed.
 *
 * @throws MeridianError RANGE_BUSY while one is still prepared there, as when its tenant's database is down
 */
export async function committedAgain(
  { connectTo, clock, signal }: StepContext,
  home: NodeId,
  requests: readonly string[],
): Promise<Set<string>> {
  if (requests.length === 0) return new Set()
  const db = await connectTo(home)
  const endMs = clock.nowMs() + PREPARED_MS_MAX
  while (await value(db, IS_PREPARED, [requests])) {
    if (clock.nowMs() >= endMs)
      throw new MeridianError(
        'RANGE_BUSY',
        `what the promotion has lost is not known until ${home} has ended a prepared transaction. See: meridian status`,
      )
    await clock.sleep(POLL_MS, signal)
  }
  return new Set(await value<string[]>(db, RECEIPTS, [requests]))
}
