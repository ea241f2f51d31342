import { messageOf } from '@meridian/topology'
import type { MixedParts } from './coordinator.ts'
import { createSecret } from './requests.ts'

const REPLACE_EVERY_MS = 3_600_000
const RETRY_MS = 5_000

/**
 * Replaces the key that protects the requests of mixed transactions, at once and then every hour. So the key in a dump, or in a
 * clone of the database, soon opens no request of this database. A failure delays no commit, because the present key stays valid.
 */
export async function rotateKey(
  { session, clock, log }: Pick<MixedParts, 'session' | 'clock' | 'log'>,
  signal: AbortSignal,
): Promise<void> {
  for (let hasFailed = false; ; await clock.sleep(hasFailed ? RETRY_MS : REPLACE_EVERY_MS, signal)) {
    try {
      await session.connections.use(createSecret)
      hasFailed = false
    } catch (error) {
      signal.throwIfAborted()
      if (!hasFailed) log.warn({ reason: messageOf(error) }, 'cannot replace the key of commit requests yet')
      hasFailed = true
    }
  }
}
