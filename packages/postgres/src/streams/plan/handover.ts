import type { NodeId } from '@meridian/topology'
import { common } from '../../db/key-sets.ts'
import { temporaryPublication } from '../../stored/names.ts'
import {
  filterFor,
  filterOf,
  hasOwnFilter,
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

/** The steady stream waits for the temporary one at the mark, so that must not be further behind it, ms. */
const BEHIND_MS_MAX = 1_000

/** The owner ends each first copy that is complete. One mark stops the temporary stream, and lets the steady one go on. */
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

function isReady(facts: Facts, theirs: DatabaseState, stream: Stream): boolean {
  const [{ local, self }, { name }] = [facts, stream]
  const steady = steadyFrom(theirs, self)?.name ?? ''
  const [ahead, behind] = [markOf(theirs, steady), markOf(theirs, name)]
  if (ahead === undefined || behind === undefined || ahead.wallMs - behind.wallMs > BEHIND_MS_MAX) return false
  const isUnderWay = ahead.n < (ownMark(local)?.handover?.n ?? 0)
  return !isUnderWay && [steady, name].every((each) => isSound(theirs, each) && subscriptionOf(theirs, each)?.enabled)
}

/** The ownerships that have lasted through the whole copy, as far as both streams send them. */
function partsOf(local: DatabaseState, reader: NodeId, theirs: DatabaseState, stream: Stream): Ownership[] {
  const { name } = stream
  const keys = hasOwnFilter(stream) ? filterOf(local, temporaryPublication(name))?.keys : copiesOn(theirs, name)
  const sent = common(keys ?? [], filterFor(local, reader)?.settled ?? [])
  return common(copiesOn(theirs, name), sent).flatMap((copy) =>
    ledIn(local, copy).filter(({ position }) => position.term === copy.position.term),
  )
}
