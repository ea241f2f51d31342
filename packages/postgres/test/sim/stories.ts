import { readFileSync } from 'node:fs'
import { nodeId } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { isKept } from '../../src/stored/state-queries.ts'
import type { DatabaseState } from '../../src/stored/state.ts'
import type { Entry, Row } from './database.ts'
import type { Event } from './events.ts'
import type { Trace } from './traces.ts'

// The fixed scenarios (stories) of the agents' simulation. An event has a kind, a region (`us`, `eu` or `ap`), and an
// optional argument, usually a tenant that stands for its key range. `events.ts` defines the kinds.

const [EU, AP] = [nodeId('eu'), nodeId('ap')]

/** Short traces for `us`, which owns everything at first, and its standby `eu`. They also run on real PostgreSQL. */
export const STORIES: Readonly<Record<string, readonly Event[]>> = {
  'a transfer and a split': ['write us a', 'transfer eu', 'write eu c', 'split eu b', 'transfer us c', 'write us c'],
  'a move there and back, and a merge': [
    'split us b',
    'freeze eu c',
    'abort eu c',
    'write us c',
    'transfer eu c',
    'write eu c',
    'transfer us c',
    'merge us c',
    'write us a',
  ],
  'a standby that leaves a part and comes back': [
    'split us b',
    'write us c',
    'standby eu c',
    'write us c',
    'write us a',
    'standby eu c',
    'write us c',
  ],
  'a takeover of a part': [
    'split us b',
    'stop eu',
    'write us a',
    'write us c',
    'stop us',
    'start eu',
    'takeover eu c',
    'start us',
    'write us a',
  ],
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

/** A wait that is long enough for the agents to finish their steps. */
export const REST: Event = 'wait us 60'

/** Stories about global rows. `us` writes them, `eu` owns the tenants from `b` on, and `ap` has nothing yet. */
const HOME_STORIES: readonly (readonly Event[])[] = [
  ['standby ap a', 'standby ap b', REST, 'transfer ap b', 'wait us 1', 'lag ap a'],
  ['standby ap b', REST, 'takeover ap b'],
  ['standby eu a'],
  ['lose-slots us'],
]

/** The first move from `us` to `ap` on a busy machine, with the version of PostgreSQL. */
const BUSY_STORIES: readonly (readonly [number, ...Event[]])[] = [
  [15, 'slow-step ap await-old-transactions', 'transfer ap'],
  [17, 'slow-step us create-stream', 'transfer ap', 'wait us 16', 'blind ap'],
]

/** Stories in which `eu` must copy again, while an open transaction at `us` blocks the creation of slots. */
const FORGOTTEN_STORIES: readonly (readonly Event[])[] = [
  ['lose-slots us', REST, 'takeover eu', 'wait us 30', 'serves eu'],
  ['recopy eu 1.0', REST, 'seize eu', 'wait us 30', 'serves eu'],
]

/** Stories in which `us` loses commits in a promotion. Its standbys list them, and follow again without an operator. */
const PROMOTION_STORIES: readonly (readonly Event[])[] = [
  ['promote-behind us', 'start us', REST, 'lists eu', 'lists ap'],
  // The retention slots of the standbys must wait for as long as the promotion takes.
  ['promote-behind us', REST, REST, 'start us', REST, 'lists eu', 'lists ap'],
  // A promoted standby goes on with its stream, and copies nothing again.
  ['keeps eu', 'promote-behind eu', 'start eu'],
  // The promoted server restarts before the standbys have noticed the promotion.
  ['kill eu', 'promote-behind us', 'start us', 'wait us 4', 'stop us', 'start us', REST, 'serves us'],
  // A standby that is promoted too has no slot, so it saves its rows.
  ['promote-behind us', 'promote eu', 'start us', 'start eu', REST, 'lists ap'],
  // The former owner of a takeover has no slot either.
  ['takeover eu', 'promote us', 'start us'],
]

/** Stories in which `us` starts again, with its standbys. It opens only with a proof, a standby's answer, or a person's consent. */
const START_STORIES: readonly (readonly [readonly NodeId[], ...Event[]])[] = [
  [[EU], 'stop eu', 'restart us', REST, 'serves us'],
  [[EU], 'stop eu', 'stop us', 'start us', REST, 'stays-closed us', 'start eu', REST, 'serves us'],
  [[EU, AP], 'stop eu', 'stop us', 'start us', REST, 'serves us'],
  [[], 'stop eu', 'stop us', 'start us', REST, 'serves us'],
  // A clean restart does not settle the doubt about the start before it.
  [[EU], 'back-up us', REST, 'stop eu', 'restore-disk us', 'start us', REST, 'restart us', REST, 'stays-closed us'],
  [[], 'back-up us', REST, 'restore-watched us', 'start us', REST, 'stays-closed us'],
  // Only the marks in the stream of a range that has moved away show the loss.
  [[], 'split us b', 'transfer eu b', REST, 'back-up us', REST, 'restore us', 'start us', REST, 'stays-closed us a'],
]

/** Stories of synchronous replication. Each runs with and without strict mode. */
const SYNCHRONOUS_STORIES: readonly (readonly Event[])[] = [
  // The standby dies, then the owner, and the stale standby comes back first.
  [REST, 'stop eu', REST, 'stop us', 'start eu', REST],
  // The standby is still recorded as in step by a request that was slow.
  [REST, 'stop eu', REST, 'start eu', 'delay us', REST, 'stop eu', REST],
  [REST, 'lose-slots us', REST, REST],
  // The new owner's standby is in step, and missed the last writes of the old one.
  [REST, REST, 'sever eu', REST, 'takeover ap', REST, REST],
  // The agent is killed at each tick while it stops waiting for the standby, and again while it resumes waiting.
  ...Array.from({ length: 8 }, (_, ticks): Event[] => [
    REST,
    'stop eu',
    `wait us ${12 + ticks}`,
    'kill us',
    'start us',
    REST,
    'start eu',
    `wait us ${2 + 2 * ticks}`,
    'kill us',
    'start us',
    REST,
  ]),
]

/** Stories about write leases. `us` begins without a standby, so its lease has no end. */
const LEASE_STORIES: readonly (readonly Event[])[] = [
  ['kill us', REST, 'serves us', 'cut us', 'start us', 'cut us', REST, 'serves us'],
  ['kill us', 'standby eu', REST, 'takeover eu', REST],
  ['standby eu', REST, 'kill us', 'takeover eu', REST],
  // The standby is removed, and is back before it has given up its rows.
  ['standby eu', REST, 'kill eu', 'standby eu', REST, 'kill us', 'standby eu', 'start eu', 'takeover eu', REST],
  // The owner's agent ends right after it has heard that the standby is back.
  ['standby eu', REST, 'standby eu', 'wait us 4', 'deaf us', 'standby eu', 'wait us 1', 'kill us', 'takeover eu', REST],
  ['standby eu', REST, 'leave us', 'wait us 16', 'serves us', 'takeover eu', REST],
  ['standby eu', REST, 'leave us', 'start us', 'deaf us', 'wait us 1', 'takeover eu', REST],
]

/** A former standby gets its copy back from a backup, and is made a standby while the owner's agent is away. */
export const RESTORED_STANDBY: readonly Trace[] = (['restore eu', 'restore-disk eu'] as const).map((restore) => ({
  seed: 0,
  majors: [17, 17],
  events: [
    REST,
    'back-up eu',
    'standby eu',
    REST,
    'kill us',
    'cut us',
    restore,
    'standby eu',
    'start eu',
    REST,
    'takeover eu',
    REST,
    'serves us',
  ],
}))

export const STORY_TRACES: readonly Trace[] = [
  ...Object.values(STORIES).map((events) => ({
    seed: 0,
    majors: [17, 17],
    events: events.flatMap((event) => [REST, event]),
  })),
  { seed: 0, majors: [17, 17, 17], events: [REST, REST, 'calm us', 'outrun eu'] },
  { seed: 0, majors: [17, 17], events: ['restore-copying eu'] },
  ...BUSY_STORIES.map(([major, ...events]): Trace => ({
    seed: 0,
    majors: [major, major, major],
    standbys: [nodeId('eu')],
    events: [REST, 'keeps us', ...events, REST, REST, 'serves ap'],
  })),
  ...FORGOTTEN_STORIES.map((events): Trace => ({
    seed: 0,
    majors: [17, 17],
    events: [REST, 'forget-commit us', ...events],
  })),
  ...HOME_STORIES.map((events): Trace => ({
    seed: 0,
    majors: [17, 17, 17],
    standbys: [nodeId('eu')],
    hasGlobalRows: true,
    events: [REST, 'split us b', REST, 'transfer eu b', REST, ...events, REST],
  })),
  ...[0, 1, 2].map((seed): Trace => ({
    seed,
    majors: [17, 17],
    isSynchronous: true,
    events: [REST, 'freeze eu', 'lag eu', 'abort eu', 'wait us 6', 'kill us', 'seize eu', REST],
  })),
  // On PostgreSQL 15, an owner gets more keys while a long transaction runs. The last transfer compares the rows.
  ...[10, 11, 12, 13].map((seed): Trace => ({
    seed,
    majors: [15, 15, 15],
    events: [
      REST,
      'split us b',
      'transfer ap c',
      `wait us ${40 + seed}`,
      'seize ap a',
      'wait us 8',
      'start us',
      REST,
      'transfer us a',
      REST,
    ],
  })),
  ...PROMOTION_STORIES.map((events): Trace => ({
    seed: 0,
    majors: [17, 17, 17],
    hasGlobalRows: true,
    isUnattended: true,
    events: [REST, ...events],
  })),
  ...LEASE_STORIES.map((events): Trace => ({ seed: 0, majors: [17, 17], standbys: [], events: [REST, ...events] })),
  ...START_STORIES.map(([standbys, ...events]): Trace => ({
    seed: 0,
    majors: [17, 17, 17],
    standbys,
    events: [REST, ...events],
  })),
  ...RESTORED_STANDBY,
  ...SYNCHRONOUS_STORIES.flatMap((events) =>
    [false, true].map((isStrict): Trace => ({ seed: 0, majors: [17, 17, 17], isSynchronous: true, isStrict, events })),
  ),
]

/** What the model and PostgreSQL must agree on for a database. */
export const outcomeOf = (
  state: DatabaseState,
  rows: Iterable<Row>,
  lost: readonly Pick<Entry, 'kind' | 'rows'>[],
) => ({
  standing: state.standing,
  open: Object.keys(state.open).toSorted(),
  copies: state.copies.map((copy) => `${copy.shard} ${isKept(copy) ? 'kept' : copy.state}`),
  rows: [...rows].toSorted(),
  quarantine: lost.flatMap(({ kind, rows: own }) => (kind === 'unlisted' ? kind : own.map((row) => `${kind} ${row}`))),
})

/** Traces that once broke a rule. They are stored whole, because a seed loses its meaning when the generator changes. */
export const PAST_FAILURES: readonly Trace[] = JSON.parse(
  readFileSync(new URL('past-failures.json', import.meta.url), 'utf8'),
)

/** For each mutant, by its name, the story in which it breaks its rule. */
export const MUTANT_STORIES: Readonly<Partial<Record<string, Trace>>> = JSON.parse(
  readFileSync(new URL('mutant-stories.json', import.meta.url), 'utf8'),
)
