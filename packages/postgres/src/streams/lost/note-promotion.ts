import { LinkedAbort } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import { byStart, union } from '../../db/key-sets.ts'
import { durably } from '../../stored/durably.ts'
import { IS_UNJUDGED } from '../../stored/sql/proof-sql.ts'
import type { Assignment } from '../plan/step.ts'
import type { Session } from '../session.ts'
import { endsWithShutdown } from './clean-shutdown.ts'
import { UNLISTED, unlistedDocument, unlistedText } from './list-lost.ts'

// Keeps an empty quarantine from meaning "nothing was lost" after the promotion of a physical standby.
//
// Example: the primary of us-east acknowledges a write and dies, before its physical standby or any other region has received
// it. No database that is left knows of that write. So the promoted server says in its own quarantine that the list is
// incomplete, unless it was a switchover. So does a database that may have been promoted or restored unnoticed: one that has a
// new timeline, or has lost its slots.
//
// A switchover is proven by two facts. The WAL ends with a shutdown checkpoint, and the former primary has opened no range after
// that shutdown. For that it would have needed a new registration with the region, which the promoted server would lack. The agent
// or the operator's `rejoin` must then have helped this server to register, and both make the doubt `final` (`proof/boots.ts`).
// So does a restart that the agent has seen or may have missed, because that run may have taken writes.

/** Writes wait for the proof. Without it, the promotion counts as one that may have lost commits. */
const PROOF_MS_MAX = 3_000

const UNJUDGED = `select id, ended_ms::float8 as "endedMs", ended_lsn::float8 as "endedLsn", doubt,
  ended_by_promotion is true as "isPromotion" from meridian.boot where ${IS_UNJUDGED} order by ended_ms`

/** Withdraws what the doubt about the boot `$1` has asked for, unless another start has asked for it too. */
const CLEAR = `with only_doubt as (
    select ended_ms from meridian.boot where id = $1 and standing = 'resumed' and ended_ms = (select max(ended_ms) from meridian.boot)
      and (select lost_writes is null from meridian.boot where ended_ms is null)
  ), present as (update meridian.boot set lost_writes = false from only_doubt where boot.ended_ms is null)
  update meridian.restore set ids_checked = null, ids_unseen_ms = null from only_doubt where ids_unseen_ms = only_doubt.ended_ms`

/** A run of the server that may have been cut short. */
interface EndedBoot {
  readonly id: string
  readonly endedMs: number
  readonly endedLsn: number | null
  readonly doubt: 'open' | 'final' | null
  readonly isPromotion: boolean
}

/**
 * Decides once for each promotion of this database whether it may have lost writes. Call it after the region has accepted the
 * registration, and before a range opens.
 *
 * @param assignments they show an ownership even if its record is among the lost commits
 */
export async function notePromotions(
  session: Session,
  assignments: readonly Assignment[],
  log: Logger,
  signal: AbortSignal,
): Promise<void> {
  const { node, boots, copies, standing, lostWrites } = session.state
  if (!boots.some(({ isUnjudged }) => isUnjudged)) return
  const owned = [
    ...assignments.filter(({ role }) => role !== 'standby'),
    ...copies.filter(({ state }) => state === 'leading'),
  ].toSorted(byStart)
  const [first, last] = [owned[0], union(owned).at(-1)]
  // After a known restore, the operator accepts the loss, or a transfer reports it.
  const isKnownRestore = standing === 'resumed' || lostWrites === true
  for (const boot of await session.connections.use((db) => rows<EndedBoot>(db, UNJUDGED))) {
    const isClean = await isSwitchover(session, boot, log, signal)
    const why =
      `${node} was ${boot.isPromotion ? 'promoted' : 'promoted or restored'} without proof of a clean shutdown of the former ` +
      'primary. Unless it was a synchronous standby, it may lack the last commits, and those that had reached no other region ' +
      'cannot be listed'
    await session.connections.use((db) =>
      durably(db, async () => {
        await db.query('update meridian.boot set ended_cleanly = $2 where id = $1', [boot.id, isClean])
        if (isClean) return void (await db.query(CLEAR, [boot.id]))
        if (first === undefined || last === undefined || (isKnownRestore && !boot.isPromotion)) return
        // The entry has the generation 0, because it belongs to no takeover.
        await db.query(
          `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements)
           values ($1, 0, 0, $2, $3, $4, '')`,
          [first.shard, UNLISTED, boot.endedMs, unlistedDocument(unlistedText(why), { ...first, end: last.end })],
        )
      }),
    )
  }
  await session.observe()
}

async function isSwitchover(
  session: Session,
  { endedLsn, doubt }: EndedBoot,
  log: Logger,
  ended: AbortSignal,
): Promise<boolean> {
  if (endedLsn === null || doubt !== 'open') return false
  using done = new LinkedAbort(ended, AbortSignal.timeout(PROOF_MS_MAX))
  try {
    return await endsWithShutdown(await session.connectForReplication(done.signal), endedLsn)
  } catch (error) {
    ended.throwIfAborted()
    log.info({ reason: messageOf(error) }, 'cannot read whether the former primary was shut down cleanly')
    return false
  } finally {
    done.abort(new Error('the WAL has been read'))
  }
}
