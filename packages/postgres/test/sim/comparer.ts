import { isSound } from '../../src/stored/state-queries.ts'
import type { StreamCopy } from '../../src/stored/state.ts'
import { copiesOn } from '../../src/streams/plan/copy-index.ts'
import type { Database } from './database.ts'
import { replicate } from './replication.ts'
import type { World } from './world.ts'

// Simulates the agent's `Comparer`, which checks that a standby's rows of a key range (a copy) equal the owner's. A
// copy is `unproven` until a comparison has found no difference. A stream is a subscription, and a mark is a heartbeat
// row in it.

/**
 * Lets a subscription catch up, compares its copies with the owner's rows, and stores the results.
 *
 * @returns false if no comparison was possible
 */
export function compare(world: World, db: Database, stream: string, copies: readonly StreamCopy[]): boolean {
  const [subscription, before] = [db.disk.subscriptions.get(stream), db.copies]
  if (subscription === undefined || world.lags(db, subscription.stream.source)) return false
  replicate(world, db, subscription, Infinity)
  const owner = world.database(subscription.stream.source)
  if (!db.workers.has(stream) || subscription.mark?.n !== owner.disk.mark.n) return false
  if (db.copies !== before || !isSound(db.observe(), stream)) return false
  for (const copy of copies) {
    const isEqual = world.ledger.compared(db, owner, copy)
    const unproven = isEqual ? undefined : { difference: 'run `meridian postgres recopy`' }
    if (JSON.stringify(unproven) !== JSON.stringify(copy.unproven)) db.put([{ ...copy, unproven }])
  }
  return true
}

/**
 * Runs the comparisons that the agent starts by itself: of unproven copies, and of all copies after a subscription has
 * reconnected.
 */
export function compareInBackground(world: World, db: Database): void {
  for (const [name, { pid }] of db.workers) {
    const subscription = db.disk.subscriptions.get(name)
    if (subscription?.stream.kind !== 'steady' || subscription.mark === undefined) continue
    const hasReconnected = subscription.mark.compared !== String(pid)
    const due = copiesOn(db.observe(), name).filter(({ unproven }) => hasReconnected || unproven)
    if ((hasReconnected || due.length > 0) && compare(world, db, name, due))
      subscription.mark = { ...subscription.mark, compared: String(pid) }
  }
}
