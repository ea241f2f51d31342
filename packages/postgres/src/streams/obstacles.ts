import type { KeyRange } from '@meridian/topology'
import { overlapping, union } from '../db/key-sets.ts'
import { memo } from '../db/memo.ts'
import { markOf, subscriptionOf } from '../stored/state-queries.ts'
import type { DatabaseState } from '../stored/state.ts'
import { copiesOn } from './plan/copy-index.ts'

/** A stream that has brought nothing for so long is in trouble, ms. */
const STALLED_MS = 5_000

export interface Obstacle {
  /** Keys, or the name of a thing of the whole database. That of a stream stands for the keys of its copies. */
  readonly on: KeyRange | string
  readonly obstacle: string
}

/** Finds the first obstacle on some keys. Thousands of ranges mostly share a few. */
export const obstacleFinder = memo((obstacles: readonly Obstacle[], local: DatabaseState) => {
  const texts = [...Map.groupBy(obstacles, ({ obstacle }) => obstacle)].map(([text, alike]) => ({
    text,
    ranges: union(alike.flatMap(({ on }) => (typeof on === 'string' ? copiesOn(local, on) : [on]))),
  }))
  return (keys: KeyRange): string | undefined => texts.find(({ ranges }) => overlapping(ranges, keys).length > 0)?.text
})

/** What PostgreSQL itself shows of a stream that does not work. */
export function troubleOf(local: DatabaseState, stream: string): string | undefined {
  const [subscription, mark] = [subscriptionOf(local, stream), markOf(local, stream)]
  if (subscription?.enabled !== true) return undefined
  const { errors, running, unready, copying } = subscription
  const isStalled = mark !== undefined && local.nowMs - mark.wallMs > STALLED_MS
  if (unready === 0 && !isStalled) return undefined
  // The count of errors never falls.
  const works = running && (unready === 0 || copying !== null)
  if (errors > 0 && !works)
    return `the subscription ${stream} has failed ${errors} times, and all its tenants wait. The log of PostgreSQL says why`
  if (running || !isStalled) return undefined
  return `the subscription ${stream} has no worker: it cannot reach the owner, or no logical replication worker is free`
}
