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
 * So a planned move must not go on before this. After a takeover, the list of lost transactions is not complete before this.
 *
 * @param signal ends the wait, so that a move which is called off does not keep its tenants frozen
 * @throws MeridianError RANGE_BUSY
 */
export async function awaitMixedCommits(db: Database, signal?: AbortSignal): Promise<void> {
  for (const endMs = performance.now() + WAIT_MS; ; await delay(POLL_EVERY_MS)) {
    const home = await value<string>(db, UNFINISHED)
    if (home === undefined) return
    signal?.throwIfAborted()
    if (performance.now() > endMs)
      throw new MeridianError(
        'RANGE_BUSY',
        `this database waits until ${home} has confirmed the global rows of a transaction`,
      )
  }
}
