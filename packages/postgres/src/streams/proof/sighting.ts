import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { ownMark } from '../../stored/state-queries.ts'
import type { DatabaseState, Standing } from '../../stored/state.ts'

// Tells a plain restart from a step back in time, without asking another region. A database cannot tell that by itself: a
// snapshot of its disk starts exactly as it does after a crash. But an agent that has kept running remembers how far it had come.
//
// A boot is one run of the server, and a mark is a numbered heartbeat row. The node epoch numbers the agent's registrations with
// its region. Each boot needs a new one before its ranges open, and the region refuses a database that lacks the latest.

/** The last state of a database that an agent has seen, in its previous session. */
export interface Sighting {
  readonly state: DatabaseState
  readonly nodeEpoch: bigint
}

const COMPARE = `select node_epoch > $1 as "isOutdated",
    node_epoch = $1 and n >= $2 and exists (select from meridian.boot where id = $3) as "hasAll"
  from meridian.agent, meridian.mark where shard = '' and term = '' and exists (select from meridian.boot where id <> '')`

const presentBoot = ({ boots }: DatabaseState): string | undefined => boots.find(({ endedMs }) => endedMs === null)?.id

/**
 * Whether the database lacks something that the agent has seen in it. Null if the agent cannot tell, because it has just started,
 * or another agent has served the database since.
 */
export async function lacksSighted(db: Database, sighting: Sighting | undefined): Promise<boolean | null> {
  if (sighting === undefined) return null
  const { state, nodeEpoch } = sighting
  const seen = [nodeEpoch, ownMark(state)?.n ?? 0, presentBoot(state)]
  const [found] = await rows<{ isOutdated: boolean; hasAll: boolean }>(db, COMPARE, seen)
  return found === undefined || found.isOutdated ? null : !found.hasAll
}

/**
 * Whether writes are lost since the database last took any, from what is known about its latest start. Null means unknown. A
 * start that has lost nothing does not settle the doubt about the start before it.
 */
export function lostWritesSince(
  previous: { readonly standing: Standing; readonly lostWrites: boolean | null },
  atThisStart: boolean | null,
): boolean | null {
  const both = [previous.standing === 'resumed' ? false : previous.lostWrites, atThisStart]
  if (both.includes(true)) return true
  return both.includes(null) ? null : false
}
