import type { NodeId } from '@meridian/topology'
import { common } from '../../db/key-sets.ts'
import { temporaryPublication } from '../../stored/names.ts'
import {
  filterFor,
  filterOf,
  isSound,
  ledIn,
  markOf,
  ownMark,
  steadyFrom,
  subscriptionOf,
} from '../../stored/state-queries.ts'
import type { DatabaseState, Stream, Ownership } from '../../stored/state.ts'
import { copiesOn } from './copy-index.ts'
import type { Facts, Planned } from './step.ts'

// Moves a standby's key ranges from the subscription that made their initial copy (a temporary stream) to its permanent
// subscription (the steady stream). The two read the same WAL at different speeds, so a switch at an arbitrary moment
// would skip transactions or apply them twice.
//
// Example: the temporary stream is at LSN 500, and the steady one at 520. The owner commits one mark, a numbered
// heartbeat row that both receive, at 530. The temporary stream applies the range up to that mark and stops. The steady
// stream waits for that, and applies the range from the mark on.

/**
 * How far the temporary stream may lag behind the steady one when a handover begins, in ms. The steady stream waits for
 * it at the mark, which delays all other ranges.
 */
const BEHIND_MS_MAX = 1_000

/** Plans, at the owner, a handover for each standby's initial copy that is complete and has caught up. */
export function planHandovers(facts: Facts): Planned[] {
  if (facts.local.standing !== 'resumed') return []
  return [...facts.peers].flatMap(([reader, theirs]) => {
    if (typeof theirs !== 'object') return []
    const streams = theirs.streams.filter(({ kind, source }) => kind === 'temporary' && source === facts.self)
    return streams.map((stream): Planned => {
      const parts = isReady(facts, theirs, stream) ? partsOf(facts.local, reader, theirs, stream) : []
      return parts.length === 0
        ? { kind: 'wait', on: stream.name }
        : { kind: 'hand-over-keys', on: 'handover', stream: stream.name, parts }
    })
  })
}

/**
 * Whether both subscriptions of a standby are enabled, have skipped nothing and are close to each other, and the
 * previous handover mark has arrived.
 *
 * @param theirs the state of the standby's database
 */
function isReady(facts: Facts, theirs: DatabaseState, stream: Stream): boolean {
  const [{ local, self }, { name }] = [facts, stream]
  const steady = steadyFrom(theirs, self)?.name ?? ''
  const [ahead, behind] = [markOf(theirs, steady), markOf(theirs, name)]
  if (ahead === undefined || behind === undefined || ahead.wallMs - behind.wallMs > BEHIND_MS_MAX) return false
  const isUnderWay = ahead.n < (ownMark(local)?.handover?.n ?? 0)
  return !isUnderWay && [steady, name].every((each) => isSound(theirs, each) && subscriptionOf(theirs, each)?.enabled)
}

/**
 * The ranges that can be handed over: this database has owned them throughout the initial copy, and the publications of
 * both streams send them.
 */
function partsOf(local: DatabaseState, reader: NodeId, theirs: DatabaseState, stream: Stream): Ownership[] {
  const { name } = stream
  const keys = filterOf(local, temporaryPublication(name))?.keys
  const sent = common(keys ?? [], filterFor(local, reader)?.settled ?? [])
  return common(copiesOn(theirs, name), sent).flatMap((copy) =>
    ledIn(local, copy).filter(({ position }) => position.term === copy.position.term),
  )
}
