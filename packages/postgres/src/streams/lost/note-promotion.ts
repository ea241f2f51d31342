import { LinkedAbort } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import { byStart, union } from '../../db/key-sets.ts'
import { durably } from '../../stored/durably.ts'
import type { Assignment } from '../plan/step.ts'
import type { Session } from '../session.ts'
import { endsWithShutdown } from './clean-shutdown.ts'
import { UNLISTED, unlistedDocument, unlistedText } from './list-lost.ts'

// Keeps an empty quarantine from meaning "nothing was lost" after the promotion of a physical standby.
//
// Example: the primary of us-east acknowledges a write and dies, before its physical standby or any other region has received
// it. No database that is left knows of that write. So the promoted server says in its own quarantine that the list is
// incomplete, unless its WAL proves a switchover.

/** Writes wait for the proof. Without it, the promotion counts as one that may have lost commits. */
const PROOF_MS_MAX = 3_000

const UNJUDGED = `select id, ended_ms::float8 as "endedMs", ended_lsn::float8 as "endedLsn" from meridian.boot
  where ended_by_promotion and ended_cleanly is null`

/** A run of the server that a promotion has ended. */
interface EndedBoot {
  readonly id: string
  readonly endedMs: number
  readonly endedLsn: number | null
}

/**
 * Decides once for each promotion of this database whether it may have lost writes. Call it before a range opens.
 *
 * @param assignments they show an ownership even if its record is among the lost commits
 */
export async function notePromotions(
  session: Session,
  assignments: readonly Assignment[],
  log: Logger,
  signal: AbortSignal,
): Promise<void> {
  const { node, boots, copies } = session.state
  if (!boots.some(({ endedByPromotion }) => endedByPromotion)) return
  const owned = [
    ...assignments.filter(({ role }) => role !== 'standby'),
    ...copies.filter(({ state }) => state === 'leading'),
  ].toSorted(byStart)
  const [first, last] = [owned[0], union(owned).at(-1)]
  const why =
    `${node} was promoted without proof of a clean shutdown of the former primary. Unless it was a synchronous standby, ` +
    'it may lack the last commits, and those that had reached no other region cannot be listed'
  for (const boot of await session.connections.use((db) => rows<EndedBoot>(db, UNJUDGED))) {
    const isClean = await isSwitchover(session, boot, log, signal)
    await session.connections.use((db) =>
      durably(db, async () => {
        await db.query('update meridian.boot set ended_cleanly = $2 where id = $1', [boot.id, isClean])
        if (isClean || first === undefined || last === undefined) return
        // The entry has the generation 0, because it belongs to no takeover.
        await db.query(
          `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements)
           values ($1, 0, 0, $2, $3, $4, '')`,
          [first.shard, UNLISTED, boot.endedMs, unlistedDocument(unlistedText(why), { ...first, end: last.end })],
        )
      }),
    )
  }
}

async function isSwitchover(
  session: Session,
  { endedLsn }: EndedBoot,
  log: Logger,
  ended: AbortSignal,
): Promise<boolean> {
  if (endedLsn === null) return false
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
