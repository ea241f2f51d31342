import { rows, transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { PUBLISHES_WRONGLY } from '../stored/assumptions.ts'
import { ALL_ROWS } from '../stored/names.ts'
import type { Filter } from '../stored/state.ts'
import { lockPublications } from '../stored/table-locks.ts'
import { publish } from '../streams/steps/publications.ts'

/**
 * Finds the publications that differ from the fingerprint (`stamp`) recorded for them, or that publish wrongly. It
 * skips the temporary publications of initial copies, whose rows are compared anyway.
 */
const CHANGED = `select name, keys from meridian.stamp join pg_publication on pubname = name left join meridian.filter using (name)
  where (keys is not null or name = '${ALL_ROWS}') and (own <> meridian.stamp_of(name) or ${PUBLISHES_WRONGLY})`

/**
 * Restores the tables, row filters and options of Meridian's publications after a manual `ALTER PUBLICATION`, which
 * could silently keep rows from the other regions. The agent's `AssumptionWatch` calls this at each poll.
 *
 * @returns the names of the repaired publications
 */
export async function repairPublications(db: Database): Promise<string[]> {
  if ((await rows(db, CHANGED)).length === 0) return []
  const repair = async (): Promise<string[]> => {
    await lockPublications(db)
    const changed = await rows<{ name: string; keys: Filter['keys'] | null }>(db, CHANGED)
    for (const { name, keys } of changed) await publish(db, name, keys ?? undefined)
    return changed.map(({ name }) => name)
  }
  return transaction(db, repair, { lock_timeout: '3s' })
}
