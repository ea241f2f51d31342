import { codeOf } from '@meridian/topology'
import { askPeer } from '../assumptions/ask-peer.ts'
import type { DatabaseAddress } from '../db/address.ts'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { GID_PREFIX } from '../stored/mixed/protocol.ts'
import { endPrepared, parseGid } from '../mixed/prepared.ts'
import type { Decision } from '../mixed/two-phase.ts'

const INTERNAL_ERROR = 'XX000'
const ANSWER_MS_MAX = 5_000
const READ_SEQUENCES = `select count(pg_sequence_last_value(seqrelid)) from pg_sequence join pg_class on oid = seqrelid
  where relnamespace = 'meridian'::regnamespace and relpersistence = 'u'`
const PREPARED = `select gid from pg_prepared_xacts where database = current_database() and starts_with(gid, '${GID_PREFIX}')`

/**
 * Ends the prepared halves of mixed transactions, if a promotion has left one of Meridian's sequences unreadable. The
 * agent must recreate that sequence before it can begin (`REPAIR_SEQUENCES`), but such a transaction has a lock on it, and
 * `Resolver` runs only after the agent has begun.
 *
 * @throws if the database of a transaction's tenant does not answer
 */
export async function unblockRepair(
  db: Database,
  peers: ReadonlyMap<string, DatabaseAddress>,
  signal: AbortSignal,
): Promise<void> {
  const prepared = await rows<{ gid: string }>(db, PREPARED)
  if (prepared.length === 0) return
  const failure = await db.query(READ_SEQUENCES).then(() => undefined, codeOf)
  if (failure !== INTERNAL_ERROR) return
  for (const { gid } of prepared) {
    const { origin, request } = parseGid(gid)
    const address = peers.get(origin)
    const ask = (other: Database): Promise<Decision | undefined> =>
      value<Decision>(other, 'select meridian.decision_for($1, $2)', [request, gid])
    const decision = address && (await askPeer(address, ask, ANSWER_MS_MAX, signal))
    if (decision) await endPrepared(db, gid, decision)
  }
}
