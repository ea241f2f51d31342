import { isKept } from '../../src/agent/state.ts'
import type { DatabaseState } from '../../src/agent/state.ts'
import type { Entry, Row } from './database.ts'
import type { Event } from './events.ts'

/** Short traces for `us`, which owns everything at first, and its standby `eu`. They also run on real PostgreSQL. */
export const STORIES: Readonly<Record<string, readonly Event[]>> = {
  'a transfer and a split': ['write us a', 'transfer eu', 'write eu c', 'split eu b', 'transfer us c', 'write us c'],
  'a takeover': ['write us a', 'stop eu', 'write us b', 'stop us', 'start eu', 'takeover eu', 'write eu c', 'start us'],
  'a takeover without slots': [
    'stop eu',
    'write us b',
    'stop us',
    'lose-slots us',
    'start eu',
    'takeover eu',
    'start us',
    'drop us 1.0',
  ],
  'a second reader': ['stop eu', 'write us a', 'clone eu', 'write us b', 'start eu'],
  'a takeover after a second reader': [
    'stop eu',
    'write us a',
    'clone eu',
    'write us b',
    'stop us',
    'start eu',
    'takeover eu',
    'start us',
  ],
  'a former owner that is no standby': [
    'stop eu',
    'write us a',
    'stop us',
    'start eu',
    'takeover eu',
    'standby us',
    'start us',
  ],
  'a restored owner that hands over': [
    'write us a',
    'back-up us',
    'write us b',
    'restore us',
    'start us',
    'transfer eu',
  ],
  'a restored owner that goes on': [
    'back-up us',
    'write us b',
    'restore us',
    'start us',
    'accept-loss us',
    'write us c',
    'drop eu 1.0',
  ],
}

/** The agents come to rest after each event. */
export const REST: Event = 'wait us 40'

/** What the model and PostgreSQL must agree on for a database. */
export const outcomeOf = (
  state: DatabaseState,
  rows: Iterable<Row>,
  lost: readonly Pick<Entry, 'kind' | 'rows'>[],
) => ({
  standing: state.standing,
  open: Object.keys(state.open ?? {}).toSorted(),
  copies: state.copies.map((copy) => `${copy.shard} ${isKept(copy) ? 'kept' : copy.state}`),
  rows: [...rows].toSorted(),
  quarantine: lost.flatMap(({ kind, rows: own }) => (kind === 'unlisted' ? kind : own.map((row) => `${kind} ${row}`))),
})
