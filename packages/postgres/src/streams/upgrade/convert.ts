import { aborted } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { isMeridianError, keyBytes, messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import type { Connections } from '../../db/connections.ts'
import { durably } from '../../stored/durably.ts'
import { signatureOf } from '../../stored/names.ts'
import { lockPublications } from '../../stored/table-locks.ts'
import { DROP_OLD, MIRROR_SQL } from '../../stored/upgrade/old-sql.ts'
import { readOldState } from '../../stored/upgrade/old-state.ts'
import type { Converted } from '../../stored/upgrade/old-state.ts'
import type { Facts } from '../plan/step.ts'
import { storeCopies } from '../steps/copies.ts'
import { storeStream } from '../steps/streams.ts'
import { synchronize } from '../steps/synchronize.ts'
import { isUpgrading } from './old-streams.ts'

// Upgrades a database's replication records from release 0.4.0, without copying rows again. That release had a stream
// (a subscription with its slot) and a series of marks (numbered heartbeat rows) for each ownership of a range. Now two
// databases share one stream in each direction. The agent calls `convert` when it connects, and runs `finishUpgrade` in
// the background.

const POLL_EVERY_MS = 1_000

/** Starts the database's single series of marks above the numbers of all old series. */
const CONTINUE_MARKS = `
update meridian.mark set (n, wall_ms, level, synchronous) = (
  select greatest(max(n), $1) + 1, coalesce(max(wall_ms), 0), coalesce(max(level), 0), max(synchronous) filter (where not ended)
  from meridian.mark where term in (select id from meridian.old_term)),
  (tables, columns) = (select tables, columns from meridian.mark
    where term = '' or term in (select id from meridian.old_term) order by wall_ms desc limit 1)
where term = ''`

/**
 * Converts the records of 0.4.0, if there are any, in one commit. The old streams go on as temporary ones, until their
 * source hands their ranges over to the shared stream. Agents of 0.4.0 can no longer read this database, and treat it
 * as unreachable.
 */
export async function convert(db: Database, self: NodeId): Promise<void> {
  const old = await readOldState(db)
  if (old === undefined) return
  await signSynchronousNames(db, self, old)
  await durably(db, async () => {
    await db.query(`${MIRROR_SQL} delete from meridian.copy`)
    await storeCopies(db, { version: 0 }, old.copies)
    for (const stream of old.streams) await storeStream(db, stream)
    for (const { id, start, end } of old.ownerships)
      await db.query('insert into meridian.old_term values ($1, $2, $3)', [id, keyBytes(start), keyBytes(end)])
    const counts = old.copies.map((copy) => (copy.state === 'void' ? 0 : copy.position.n))
    await db.query(CONTINUE_MARKS, [Math.max(0, ...counts)])
    await db.query('drop table meridian.term, meridian.publication')
  })
}

/**
 * Adds the name by which the agent recognizes `synchronous_standby_names` as its own. Release 0.4.0 recognized the
 * setting by the ownership ids in it. Commits wait for the same streams afterwards.
 */
async function signSynchronousNames(db: Database, self: NodeId, { ownerships }: Converted): Promise<void> {
  const names = (await value<string>(db, 'show synchronous_standby_names')) ?? ''
  if (names.includes(signatureOf(self)) || !ownerships.some(({ id }) => names.includes(id))) return
  try {
    await synchronize(db, names.replace(/\)$/, `, ${signatureOf(self)})`))
  } catch (error) {
    // The agent's health report shows that it may not change the setting.
    if (!isMeridianError(error, 'FORBIDDEN')) throw error
  }
}

interface FinishOptions {
  readonly connections: Connections
  readonly facts: () => Facts
  readonly clock: Clock
  readonly log: Logger
}

/** Waits until the last stream of 0.4.0 is gone, and drops the objects that supported them. Returns when the signal aborts. */
export async function finishUpgrade(options: FinishOptions, signal: AbortSignal): Promise<void> {
  const { connections, facts, clock, log } = options
  const drop = async (db: Database): Promise<void> => {
    await lockPublications(db)
    await db.query(DROP_OLD)
  }
  while (await connections.use((db) => value(db, `select to_regclass('meridian.old_term')`))) {
    do await clock.sleep(POLL_EVERY_MS, signal)
    while (isUpgrading(facts()))
    await connections
      .use((db) => transaction(db, () => drop(db), { lock_timeout: '100ms' }))
      .then(
        () => log.info({}, 'the streams of 0.4.0 are replaced'),
        (error: unknown) => log.warn({ reason: messageOf(error) }, 'what 0.4.0 has left is not removed yet'),
      )
  }
  await aborted(signal)
}
