import { inParallel } from '@meridian/loop'
import type { FindCopiesResponse, Holding, KeySpan, UnaskedPlace } from '@meridian/protocol'
import { getOrInsert, keyBytes, messageOf } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'

/** Something of a region that stores data: a node or a backup place. */
export interface Holder {
  readonly name: string
  /** See `UnaskedPlace`. */
  readonly pool?: string
  /** @returns what it has; `name` tells its parts apart, or why a part has no keyspace @throws why it cannot tell */
  readonly ask: () => Promise<readonly (Holding & { readonly name?: string })[]>
}

export const spanOf = ({ keyspace, start, end }: Pick<RangeDescriptor, 'keyspace' | 'start' | 'end'>): KeySpan => ({
  keyspace,
  start: Buffer.from(keyBytes(start)),
  end: Buffer.from(keyBytes(end)),
})

/** Holders that are asked at once. */
const LANES = 64
const NAMES_MAX = 10

/** Asks all holders of a region which of these keys they have. @param spans in order, without overlaps */
export async function findCopies(
  region: RegionId,
  holders: readonly Holder[],
  spans: readonly KeySpan[],
): Promise<FindCopiesResponse> {
  const ofKeyspace = Map.groupBy(
    spans.map((span, at) => ({ ...span, at })),
    ({ keyspace }) => keyspace,
  )
  const found = spans.map(() => new Map<string, Set<string>>())
  const unasked: UnaskedPlace[] = []
  await inParallel(holders, { concurrentMax: LANES }, async ({ name, pool, ask }) => {
    try {
      const holdings = await ask()
      for (const holding of holdings) {
        for (const { at } of overlapping(ofKeyspace.get(holding.keyspace) ?? [], holding))
          getOrInsert(found[at] ?? new Map<string, Set<string>>(), holding.kind, () => new Set<string>()).add(
            holding.name ?? name,
          )
      }
      const unknown = holdings.find(({ keyspace }) => keyspace === '')
      if (unknown !== undefined)
        unasked.push({ region, name, pool, reason: unknown.name ?? 'it has data whose keys it does not know' })
    } catch (error) {
      unasked.push({ region, name, pool, reason: messageOf(error) })
    }
  })
  const copies = found.flatMap((kinds, span) =>
    [...kinds.keys()].toSorted().map((kind) => {
      const names = [...(kinds.get(kind) ?? [])].toSorted()
      return { span, kind, holders: names.slice(0, NAMES_MAX), holderCount: names.length }
    }),
  )
  return { copies, unasked: unasked.toSorted((a, b) => a.name.localeCompare(b.name)) }
}

const endsAbove = ({ end }: KeySpan, key: Buffer): boolean => end.length === 0 || Buffer.compare(end, key) > 0

function* overlapping<Span extends KeySpan>(spans: readonly Span[], held: KeySpan): Generator<Span> {
  let [low, high] = [0, spans.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (endsAbove(spans[middle] as Span, held.start)) high = middle
    else low = middle + 1
  }
  for (let span = spans[low]; span !== undefined && endsAbove(held, span.start); span = spans[++low]) yield span
}
