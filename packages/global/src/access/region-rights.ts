import type { KeySpan, StoreRecord, UserRights } from '@meridian/store'
import {
  AUDIT_KEY,
  decodeRange,
  EVENTS_PREFIX,
  memberKey,
  NEXT_RANGE_ID_KEY,
  OPENING_PREFIX,
  regionalLogName,
  regionLeaseKey,
  regionStoreKey,
  serversUser,
  STAMP_KEY,
  TRACE_KEY,
  UnreadableRecords,
} from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { ENDLESS_PREFIX } from '../endless/endless-record.ts'
import { READERS_PREFIX } from '../readers/reader-record.ts'
import { SYNCHRONOUS_PREFIX } from '../synchronous/synchronous-record.ts'

type Stored = Pick<StoreRecord, 'key' | 'value'>

const only = (key: string): KeySpan => ({ start: key, end: `${key}\0` })
/** @param prefix ends with a slash; `0` is the next character */
const below = (prefix: string): KeySpan => ({ start: prefix, end: `${prefix.slice(0, -1)}0` })

/** What each change of a range writes besides the range. */
const SHARED = [
  ...[STAMP_KEY, AUDIT_KEY, TRACE_KEY, NEXT_RANGE_ID_KEY].map(only),
  ...['/op/', OPENING_PREFIX].map(below),
]

/** What the servers of each region may do at the etcd of G, by the name of their user. @param ranges the records of all ranges */
export function regionRights(
  regions: readonly RegionId[],
  confined: readonly string[],
  ranges: readonly Stored[],
): ReadonlyMap<string, UserRights> {
  const runs = ownerRuns(ranges)
  const ownSpans = (region: RegionId): readonly KeySpan[] => [
    ...SHARED,
    ...[memberKey, regionLeaseKey, regionStoreKey].map((keyOf) => only(keyOf(region))),
    below(`${EVENTS_PREFIX}${regionalLogName(region)}/`),
    below(`${ENDLESS_PREFIX}${region}/`),
    below(`${SYNCHRONOUS_PREFIX}${region}/`),
    ...runs
      .filter(({ owner }) => owner === region)
      .flatMap(({ start, end }) => {
        // The owner of a keyspace's first range lists the readers of its global rows.
        const [, home] = /^\/range\/([^/]+)\/$/.exec(start) ?? []
        return [{ start, end }, ...(home === undefined ? [] : [only(READERS_PREFIX + home)])]
      }),
  ]
  return new Map(
    regions.map((region) => [serversUser(region), confined.includes(region) ? ownSpans(region) : 'everything']),
  )
}

/**
 * Neighbours with the same owner as one span, so that a split or merge changes no rights. Only the keys of the records give the
 * bounds: a confined region can write any bounds into its own records.
 */
function ownerRuns(ranges: readonly Stored[]) {
  const unreadable = new UnreadableRecords()
  const runs: { readonly owner: RegionId | undefined; readonly start: string; end: string }[] = []
  for (const { key, value } of ranges.toSorted((a, b) => (a.key < b.key ? -1 : 1))) {
    const [, keyspace] = /^(\/range\/[^/]+\/)[0-9a-f]*$/.exec(key) ?? []
    if (keyspace === undefined) continue
    const owner = unreadable.read(key, value, decodeRange)?.owner
    const last = runs.at(-1)
    if (last !== undefined && key < last.end) {
      if (last.owner === owner) continue
      last.end = key
    }
    runs.push({ owner, start: key, end: below(keyspace).end })
  }
  return runs
}
