import type { Desired } from '@meridian/deploy/desired'
import { asIntegerKey, firstOf, formatPlace } from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor } from '@meridian/topology'

const NAMED_MAX = 3

export interface Unlisted {
  readonly keyspaces: KeyspaceName[]
  /** For people: a line for each keyspace that has more ranges than entries. Splits by load make them, so nothing merges them. */
  readonly bounds: string[]
}

/** What the cluster has and the file does not name. A file without `keyspaces` says nothing of them. */
export function unlistedIn({ keyspaces }: Desired, ranges: readonly RangeDescriptor[]): Unlisted {
  const unlisted: Unlisted = { keyspaces: [], bounds: [] }
  if (keyspaces === undefined) return unlisted
  for (const [keyspace, own] of Map.groupBy(ranges, (range) => range.keyspace)) {
    const entries = keyspaces.find(({ name }) => name === keyspace)?.ranges
    if (entries === undefined) {
      unlisted.keyspaces.push(keyspace)
      continue
    }
    const starts = new Set(entries.map(({ start }) => (own[0]?.integerKeys ? asIntegerKey(start) : start)))
    const others = own.filter(({ start, cutFor }) => !starts.has(start) && cutFor === undefined)
    if (others.length === 0) continue
    unlisted.bounds.push(
      `the split at ${firstOf(others.map(formatPlace), NAMED_MAX)}; meridian range merge undoes a split`,
    )
  }
  return unlisted
}
