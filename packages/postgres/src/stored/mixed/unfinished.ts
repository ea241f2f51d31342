import { setTimeout as delay } from 'node:timers/promises'
import { MeridianError } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { HOME_NODE } from './protocol.ts'

const WAIT_MS = 5_000
const POLL_EVERY_MS = 10

/** Finds a transaction of a frozen tenant that has committed here, but perhaps not at the present home. */
const UNFINISHED = `select home from meridian.mixed_decision join meridian.mixed_request using (id)
  where outcome is null and home = coalesce(${HOME_NODE}, case when not meridian.owns(null) then home end)
    and tenant is not null and meridian.open_token(tenant) is null limit 1`

/**
 * Waits until the home has committed the global rows of the frozen tenants' mixed transactions (see `protocol.ts`). A home
 * that finds a tenant at another owner, and cannot reach this database, concludes that there was a takeover, and rolls back.
 * So a planned move must not go on before this.
 *
 * @throws MeridianError RANGE_BUSY
 */
export async function awaitMixedCommits(db: Database): Promise<void> {
  for (const endMs = performance.now() + WAIT_MS; ; await delay(POLL_EVERY_MS)) {
    const home = await value<string>(db, UNFINISHED)
    if (home === undefined) return
    if (performance.now() > endMs)
      throw new MeridianError(
        'RANGE_BUSY',
        `the freeze waits until ${home} has committed the global rows of a transaction`,
      )
  }
}
