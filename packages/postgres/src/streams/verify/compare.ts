import { isLockTimeout } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { differingBuckets } from '../row-buckets.ts'
import type { Checksums, Digest, RowValues, TableRows } from './table-rows.ts'

// Finds the rows of a table that differ between the owner, which writes them, and a standby, which replicates them,
// without mistaking replication lag for a difference. Both `meridian postgres verify` and the standby's agent use it.
//
// The search narrows in stages: checksums of hash buckets, digests of the rows in unequal buckets, repeated reads of
// the suspects, and finally a read under a row lock. A part is a group of rows that the caller wants a result for, such
// as a shard.

export interface DifferentRow {
  /** `missing` and `extra` are said of the standby. `unsettled`: a transaction kept the row locked, so it is not known. */
  readonly kind: 'changed' | 'missing' | 'extra' | 'unsettled'
  /** The text of a JSON object: the row's key, or in a table without a key the whole row. */
  readonly key: string
  /** The columns that differ, if the row is `changed`. */
  readonly columns: readonly string[]
}

export interface Compared {
  /** The number of rows at the owner. */
  readonly rows: number
  readonly different: readonly DifferentRow[]
  /** The search stopped at the limit for the table, and more rows seem to differ. */
  readonly hasMore: boolean
}

export interface Pair {
  readonly owner: Database
  readonly standby: Database
  /** Resolves when the standby has all that the owner has committed before the call. */
  readonly caughtUp: () => Promise<void>
  /** A value that the owner changes meanwhile counts as equal, because the stream brings it. So no busy row is locked. */
  readonly trustsUpdates?: boolean
}

const BATCH_KEYS = 1_000
/** How many suspect rows are gathered at once, so that those of many parts can be checked together. */
const GATHERED_KEYS = 100_000
const ROUNDS = 3
/** With fewer rows than this, reading a table twice is faster than comparing it row by row with a distant database. */
const SMALL_ROWS = 10_000

/**
 * Compares a table while the owner takes writes. A row is equal if the standby has a state that the owner had. A row that
 * looks different is read again; at last it is locked at the owner until the standby has caught up, which decides it.
 *
 * @returns what it has found in a part of the table
 */
export async function compare(table: TableRows, pair: Pair, differentMax: number): Promise<(part: number) => Compared> {
  const { atOwner, atStandby, buckets } = await unequalBuckets(table, pair)
  const found: [number, DifferentRow][] = []
  /** The part of the first row beyond the limit. */
  let beyond: number | undefined
  for await (const each of differences(table, pair, buckets)) {
    if (found.length === differentMax) {
      beyond = each[0]
      break
    }
    found.push(each)
  }
  const byPart = Map.groupBy(found, ([part]) => part)
  return (part) => ({
    rows: atOwner.parts.get(part)?.count ?? 0,
    different: byPart.get(part)?.map(([, row]) => row) ?? [],
    hasMore:
      beyond !== undefined &&
      (part === beyond || atOwner.parts.get(part)?.digest !== atStandby.parts.get(part)?.digest),
  })
}

/** As {@link compare}, but it finds one row of each part that differs. The parts share their waits for the standby. */
export async function differingParts(
  table: TableRows,
  pair: Pair,
  partsMax: number,
): Promise<Map<number, DifferentRow['kind']>> {
  const found = new Map<number, DifferentRow['kind']>()
  const isUndecided = ({ part }: Digest): boolean => !found.has(part)
  const { buckets } = await unequalBuckets(table, pair)
  for await (const gathered of suspects(table, pair, buckets, partsMax > 1 ? GATHERED_KEYS : BATCH_KEYS)) {
    for (
      let waiting = interleaved(gathered).filter(isUndecided);
      waiting.length > 0;
      waiting = waiting.filter(isUndecided)
    ) {
      let left = await persistentSuspects(table, pair, waiting.splice(0, BATCH_KEYS))
      while (left.length > 0) {
        // One confirmed row decides its part, so lock only one row of each part at a time.
        const oneEach = new Set(new Map(left.map((row) => [row.part, row])).values())
        for (const [{ part }, kind] of await decideAll(table, pair, [...oneEach])) found.set(part, kind)
        left = left.filter((row) => isUndecided(row) && !oneEach.has(row))
      }
    }
    if (found.size >= partsMax) break
  }
  return found
}

/** Interleaves rows: the first of each part, then the second of each, and so on. */
const interleaved = (all: readonly Digest[]): Digest[] =>
  [...Map.groupBy(all, ({ part }) => part).values()]
    .flatMap((some) => [...some.entries()])
    .toSorted(([a], [b]) => a - b)
    .map(([, row]) => row)

const keysOf = (all: readonly Digest[]): string[] => all.map(({ key }) => key)

/**
 * Yields batches of the standby's rows that the owner lacks, or has with other values. The standby's rows must not be
 * changing.
 */
export async function* ownRows(table: TableRows, standby: Database, owner: Database): AsyncGenerator<RowValues[]> {
  const pair = { owner, standby, caughtUp: () => Promise.resolve() }
  for await (const batch of suspects(table, pair, (await unequalBuckets(table, pair)).buckets)) {
    const found = await table.valuesOf(standby, keysOf(batch))
    if (found.length > 0) yield found
  }
}

/** Compares the checksums of both databases, read concurrently. If any differ, it also waits for the standby to catch up. */
async function unequalBuckets(
  table: TableRows,
  { owner, standby, caughtUp }: Pair,
): Promise<{ atOwner: Checksums; atStandby: Checksums; buckets: number[] }> {
  const [atOwner, early] = await Promise.all([table.checksums(owner), table.checksums(standby)])
  const unequal = ({ buckets }: Checksums): number[] =>
    differingBuckets(atOwner.buckets, buckets).toSorted((a, b) => a - b)
  if (unequal(early).length === 0) return { atOwner, atStandby: early, buckets: [] }
  await caughtUp()
  const isSmall = atOwner.parts.values().reduce((sum, { count }) => sum + count, 0) < SMALL_ROWS
  const atStandby = isSmall ? await table.checksums(standby) : early
  return { atOwner, atStandby, buckets: unequal(atStandby) }
}

/** Yields each row that is confirmed to differ, with its part. */
async function* differences(
  table: TableRows,
  pair: Pair,
  buckets: readonly number[],
): AsyncGenerator<[number, DifferentRow]> {
  for await (const batch of suspects(table, pair, buckets)) {
    for (const suspect of await persistentSuspects(table, pair, batch)) {
      const row = await decide(table, pair, suspect)
      if (row !== undefined) yield [suspect.part, row]
    }
  }
}

/** The rows of these buckets whose digests differ, in batches. */
async function* suspects(
  table: TableRows,
  { owner, standby }: Pair,
  buckets: readonly number[],
  size = BATCH_KEYS,
): AsyncGenerator<Digest[]> {
  if (buckets.length === 0) return
  const [atOwner, atStandby] = [table.digests(owner, buckets), table.digests(standby, buckets)]
  try {
    // A merge join of two cursors that are sorted by the bytes of their keys.
    let [a, b] = [(await atOwner.next()).value, (await atStandby.next()).value]
    let batch: Digest[] = []
    while (a !== undefined || b !== undefined) {
      const order =
        a === undefined
          ? 1
          : b === undefined
            ? -1
            : a.key === b.key
              ? a.part - b.part
              : Buffer.from(a.key).compare(Buffer.from(b.key))
      const first = order <= 0 ? a : b
      if (first !== undefined && (order !== 0 || a?.digest !== b?.digest)) batch.push(first)
      if (order <= 0) a = (await atOwner.next()).value
      if (order >= 0) b = (await atStandby.next()).value
      if (batch.length < size) continue
      yield batch
      batch = []
    }
    yield batch
  } finally {
    await atOwner.return(undefined)
    await atStandby.return(undefined)
  }
}

/** The rows that still differ in each of `ROUNDS` further reads. */
async function persistentSuspects(table: TableRows, pair: Pair, all: readonly Digest[]): Promise<readonly Digest[]> {
  let left = all
  for (let round = 0; round < ROUNDS && left.length > 0; round++)
    left = (await stillDifferent(table, pair, left)).map(([row]) => row)
  return left
}

type RowDifference = readonly [Digest, DifferentRow['kind']]

/**
 * Reads the rows at the owner, at the standby once it has caught up, and at the owner again. Returns those that match
 * neither.
 */
async function stillDifferent(table: TableRows, pair: Pair, all: readonly Digest[]): Promise<RowDifference[]> {
  const { owner, standby, caughtUp, trustsUpdates = false } = pair
  const keys = keysOf(all)
  const before = await table.digestsOf(owner, keys)
  await caughtUp()
  const atStandby = await table.digestsOf(standby, keys)
  const after = await table.digestsOf(owner, keys)
  return all.flatMap((row): RowDifference[] => {
    const [first, replicated, last] = [before, atStandby, after].map((digests) => digests.get(row.key))
    if (String(replicated) === String(first) || String(replicated) === String(last)) return []
    if (!replicated || !last) return [[row, replicated ? 'extra' : 'missing']]
    // There is a digest for each column. Each must be equal, or have changed at the owner between the two reads.
    const isTrusted =
      trustsUpdates && first && replicated.every((digest, at) => digest === first[at] || first[at] !== last[at])
    return isTrusted ? [] : [[row, 'changed']]
  })
}

/** Compares rows while they are locked at the owner. After a lock timeout, it bisects them to isolate the busy row. */
async function decideAll(table: TableRows, pair: Pair, all: readonly Digest[]): Promise<RowDifference[]> {
  try {
    return await table.whileLocked(pair.owner, keysOf(all), () => stillDifferent(table, pair, all))
  } catch (error) {
    if (!isLockTimeout(error)) throw error
    if (all.length === 1) return all.map((row) => [row, 'unsettled'])
    const half = Math.ceil(all.length / 2)
    return [...(await decideAll(table, pair, all.slice(0, half))), ...(await decideAll(table, pair, all.slice(half)))]
  }
}

/** Compares one row while it is locked at the owner, and describes the difference. Undefined if there is none. */
async function decide(table: TableRows, pair: Pair, suspect: Digest): Promise<DifferentRow | undefined> {
  const { key } = suspect
  const described = async (): Promise<DifferentRow | undefined> => {
    if ((await stillDifferent(table, pair, [suspect])).length === 0) return undefined
    const [atOwner, atStandby] = [await table.rowOf(pair.owner, key), await table.rowOf(pair.standby, key)]
    const shown = table.hasKey ? key : ((atOwner ?? atStandby)?.text ?? key)
    if (atOwner === undefined || atStandby === undefined)
      return { kind: atOwner ? 'missing' : 'extra', key: shown, columns: [] }
    const columns = Object.keys(atOwner.values).filter((name) => atOwner.values[name] !== atStandby.values[name])
    return { kind: 'changed', key: shown, columns }
  }
  try {
    return await table.whileLocked(pair.owner, [key], described)
  } catch (error) {
    if (isLockTimeout(error)) return { kind: 'unsettled', key, columns: [] }
    throw error
  }
}
