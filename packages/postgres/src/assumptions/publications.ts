import { rows, transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { PUBLISHES_WRONGLY } from '../stored/assumptions.ts'
import { ALL_ROWS } from '../stored/names.ts'
import type { Filter } from '../stored/state.ts'
import { lockPublications } from '../stored/table-locks.ts'
import { publish } from '../streams/steps/publications.ts'

/** Others than these serve one first copy, which is compared anyway. */
const CHANGED = `select name, keys from meridian.stamp join pg_publication on pubname = name left join meridian.filter using (name)
  where (keys is not null or name = '${ALL_ROWS}') and (own <> meridian.stamp_of(name) or ${PUBLISHES_WRONGLY})`

/** Gives the publications that somebody else has changed their tables, filters and options back. @returns their names */
export async function mendPublications(db: Database): Promise<string[]> {
  if ((await rows(db, CHANGED)).length === 0) return []
  const mend = async (): Promise<string[]> => {
    await lockPublications(db)
    const changed = await rows<{ name: string; keys: Filter['keys'] | null }>(db, CHANGED)
    for (const { name, keys } of changed) await publish(db, name, keys ?? undefined)
    return changed.map(({ name }) => name)
  }
  return transaction(db, mend, { lock_timeout: '3s' })
}
