import type { KeyRange } from '@meridian/topology'
import { overlapping, union } from '../db/key-sets.ts'
import { memo } from '../db/memo.ts'
import { markOf, subscriptionOf } from '../stored/state-queries.ts'
import type { DatabaseState } from '../stored/state.ts'
import { copiesOn } from './plan/copy-index.ts'
import { THE_SEQUENCES } from './plan/restored.ts'

// An obstacle is a message for the operator that says why the replication of some tenants makes no progress. The agent
// attaches one to the status of each affected shard. A stream is a subscription of this database with its slot at the
// source.

/** A stream whose last mark (heartbeat row) is older than this counts as stalled. */
const STALLED_MS = 5_000

export interface Obstacle {
  /** The affected keys, or the name of a database-wide object. A stream's name stands for all keys that it replicates. */
  readonly on: KeyRange | string
  readonly obstacle: string
}

/** Builds a function that finds the first obstacle on some keys. It groups by text, as thousands of ranges share a few. */
export const obstacleFinder = memo((obstacles: readonly Obstacle[], local: DatabaseState) => {
  const keysOf = (on: Obstacle['on']): readonly KeyRange[] => {
    if (typeof on !== 'string') return [on]
    return on === THE_SEQUENCES ? local.copies : copiesOn(local, on)
  }
  const texts = [...Map.groupBy(obstacles, ({ obstacle }) => obstacle)].map(([text, alike]) => ({
    text,
    ranges: union(alike.flatMap(({ on }) => keysOf(on))),
  }))
  return (keys: KeyRange): string | undefined => texts.find(({ ranges }) => overlapping(ranges, keys).length > 0)?.text
})

/** Explains a failing stream from the statistics of its subscription. Undefined if they show no problem. */
export function troubleOf(local: DatabaseState, stream: string): string | undefined {
  const [subscription, mark] = [subscriptionOf(local, stream), markOf(local, stream)]
  if (subscription?.enabled !== true) return undefined
  const { errors, running, unready, copying } = subscription
  const isStalled = mark !== undefined && local.nowMs - mark.wallMs > STALLED_MS
  // `unready` counts the tables whose initial copy has not finished. `copying` is null unless one is being copied now.
  if (unready === 0 && !isStalled) return undefined
  // The error count is cumulative, so it does not show by itself that the subscription fails now.
  const works = running && (unready === 0 || copying !== null)
  if (errors > 0 && !works)
    return `the subscription ${stream} has failed ${errors} times, and all its tenants wait. The log of PostgreSQL says why`
  if (running || !isStalled) return undefined
  return `the subscription ${stream} has no worker: it cannot reach the owner, or no logical replication worker is free`
}
