import { codeOf, MeridianError } from '@meridian/topology'
import { askPeer } from '../assumptions/ask-peer.ts'
import type { DatabaseAddress } from '../db/address.ts'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { presentStanding, unrecordedRestore } from '../streams/proof/boots.ts'

// Keeps an agent from changing its database while all databases of the keyspace are being restored. Otherwise it would
// repeat the migration that the restore was to undo, and open ranges of which another backup has newer rows.

const PEER_ANSWER_MS_MAX = 3_000
const HAS_ROWS = `select exists (select from meridian.copy where document ->> 'state' <> 'void')`

async function conditionOf(db: Database): Promise<'empty' | 'restored' | 'running'> {
  if ((await unrecordedRestore(db)) || (await presentStanding(db)) === 'restored') return 'restored'
  return (await value<boolean>(db, HAS_ROWS)) ? 'running' : 'empty'
}

/** Undefined if the schema `meridian` is missing or outdated, which the session reports with its remedy. */
export const unlessUninstalled = <T>(query: Promise<T>): Promise<T | undefined> =>
  query.catch((error: unknown) => {
    if (/^(42|3F)/.test(String(codeOf(error)))) return undefined
    throw error
  })

/**
 * Refuses a restored database until the operator has run `postgres rejoin`, or another database is seen that was not restored.
 *
 * @throws MeridianError UNAVAILABLE
 */
export async function assertNotAwaitingRejoin(
  db: Database,
  peers: Iterable<DatabaseAddress>,
  signal: AbortSignal,
): Promise<void> {
  const sign = await unlessUninstalled(unrecordedRestore(db))
  if (sign === undefined) return
  const others = await Promise.all(
    [...peers].map((peer) => askPeer(peer, conditionOf, PEER_ANSWER_MS_MAX, signal).catch(() => 'silent')),
  )
  if (others.includes('running')) return
  // A provider's failover can lose the slots too, and that must not stop the only database of a keyspace.
  if (sign === 'lost slots' && others.every((each) => each === 'empty')) return
  const keyspace = await value<string>(db, 'select keyspace from meridian.installation')
  throw new MeridianError(
    'UNAVAILABLE',
    `it was restored, and waits for \`meridian postgres rejoin ${keyspace} --all\`. ` +
      'If no other database was restored, run `meridian postgres rejoin URL` instead',
  )
}
