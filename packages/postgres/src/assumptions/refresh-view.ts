import { MeridianError } from '@meridian/topology'
import { transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteTable } from '../db/quoting.ts'
import { RESULT_SETTINGS_SQL, STORED_RESULT_SETTINGS_SQL } from '../db/result-settings.ts'
import type { MaterializedView } from '../stored/materialized-views.ts'
import { rebuildStatistics } from '../stored/statistics.ts'
import { LOCK_TIMEOUT } from '../stored/table-locks.ts'

// Replication does not carry materialized views, so each database's agent refreshes them itself, for example after a
// tenant has moved away and none of its data may remain. `MaterializedViewWatch` decides when; this file does it.

/** Gives the transaction the settings with which a session of the role `$1` begins. */
const USE_SETTINGS_OF_ROLE = `
select set_config(name, setting, true) from (
  select distinct on (name) name, setting from (
    select setrole, setdatabase, name, setting from ${STORED_RESULT_SETTINGS_SQL} stored where setrole in (0, $1)
    union all select null, null, lower(name), reset_val from pg_settings where lower(name) = any(${RESULT_SETTINGS_SQL})) settings
  where name <> 'role' and name not in (select lower(name) from pg_settings where context <> 'user')
  order by name, setrole desc nulls last, setdatabase desc) chosen`

/**
 * Refreshes a materialized view with the settings of its owner. With the agent's own settings, a view that groups by
 * day would get the days of UTC. The refresh is not concurrent, so readers wait for it instead of seeing the old rows.
 *
 * @param db a connection opened with `showsDefaults`, so that `reset_val` does not show the agent's own settings
 */
export async function refreshView(db: Database, view: MaterializedView): Promise<void> {
  const refresh = async (): Promise<void> => {
    await db.query(USE_SETTINGS_OF_ROLE, [view.owner])
    await db.query(`refresh materialized view ${quoteTable(view)}`)
  }
  await transaction(db, refresh, { lock_timeout: LOCK_TIMEOUT })
}

/**
 * Removes the values of a view's former rows from the planner's statistics.
 *
 * @throws MeridianError FORBIDDEN if the view is empty now, and only a superuser can remove them
 */
export async function removeOldStatistics(db: Database, view: MaterializedView): Promise<void> {
  if ((await rebuildStatistics(db, quoteTable(view))).length > 0)
    throw new MeridianError('FORBIDDEN', 'pg_stats keeps values of its former rows, which only a superuser can delete')
}
