import { isLockTimeout } from '../connection.ts'
import type { Database } from '../connection.ts'
import { BUCKETS } from './table-rows.ts'
import type { Digest, RowValues, TableRows } from './table-rows.ts'

export interface DifferentRow {
  /** `missing` and `extra` are said of the standby. `unsettled`: a transaction kept the row locked, so it is not known. */
  readonly kind: 'changed' | 'missing' | 'extra' | 'unsettled'
  /** The text of a JSON object: the row's key, or in a table without a key the whole row. */
  readonly key: string
  /** Those that differ, in a changed row. */
  readonly columns: readonly string[]
}

export interface Compared {
  /** At the owner. */
  readonly rows: number
  readonly different: readonly DifferentRow[]
  /** It stopped at the limit. */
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
const ROUNDS = 3

/**
 * Compares a table while the owner takes writes. A row is equal if the standby has a state that the owner had. A row that
 * looks different is read again; at last it is locked at the owner until the standby has caught up, which decides it.
 */
export async function compare(table: TableRows, pair: Pair, differentMax: number): Promise<Compared> {
  const { count, buckets } = await unequalBuckets(table, pair)
  const different: DifferentRow[] = []
  for await (const row of differences(table, pair, buckets)) {
    if (different.length === differentMax) return { rows: count, different, hasMore: true }
    different.push(row)
  }
  return { rows: count, different, hasMore: false }
}

/** As {@link compare}, but it stops at the first row. */
export async function firstDifference(table: TableRows, pair: Pair): Promise<DifferentRow | undefined> {
  for await (const row of differences(table, pair, (await unequalBuckets(table, pair)).buckets)) return row
  return undefined
}

/** The rows of a database that stands still which the owner lacks, or has with other values. In batches. */
export async function* ownRows(table: TableRows, standby: Database, owner: Database): AsyncGenerator<RowValues[]> {
  const { buckets } = await unequalBuckets(table, { owner, standby, caughtUp: () => Promise.resolve() })
  if (buckets.length === 0) return
  for await (const keys of suspects(table.digests(owner, buckets), table.digests(standby, buckets))) {
    const found = await table.valuesOf(standby, keys)
    if (found.length > 0) yield found
  }
}

/** `count` is that of the owner's rows. */
async function unequalBuckets(table: TableRows, pair: Pair): Promise<{ count: number; buckets: number[] }> {
  const ours = await table.checksums(pair.owner)
  await pair.caughtUp()
  const theirs = await table.checksums(pair.standby)
  const buckets = Array.from({ length: BUCKETS }, (_, bucket) => bucket).filter(
    (bucket) => ours.buckets.get(bucket) !== theirs.buckets.get(bucket),
  )
  return { count: ours.count, buckets }
}

async function* differences(table: TableRows, pair: Pair, buckets: readonly number[]): AsyncGenerator<DifferentRow> {
  if (buckets.length === 0) return
  for await (let keys of suspects(table.digests(pair.owner, buckets), table.digests(pair.standby, buckets))) {
    for (let round = 0; round < ROUNDS && keys.length > 0; round++) keys = await stillDifferent(table, pair, keys)
    for (const key of keys) {
      const row = await decide(table, pair, key)
      if (row !== undefined) yield row
    }
  }
}

/** The keys whose digests differ in two sorted lists, in batches. */
async function* suspects(
  ours: AsyncGenerator<Digest, undefined>,
  theirs: AsyncGenerator<Digest, undefined>,
): AsyncGenerator<string[]> {
  try {
    let [a, b] = [(await ours.next()).value, (await theirs.next()).value]
    let batch: string[] = []
    while (a !== undefined || b !== undefined) {
      const order =
        a === undefined
          ? 1
          : b === undefined
            ? -1
            : a.key === b.key
              ? 0
              : Buffer.from(a.key).compare(Buffer.from(b.key))
      if (order !== 0 || a?.digest !== b?.digest) batch.push((order <= 0 ? a : b)?.key ?? '')
      if (order <= 0) a = (await ours.next()).value
      if (order >= 0) b = (await theirs.next()).value
      if (batch.length < BATCH_KEYS) continue
      yield batch
      batch = []
    }
    yield batch
  } finally {
    await ours.return(undefined)
    await theirs.return(undefined)
  }
}

async function stillDifferent(table: TableRows, pair: Pair, keys: string[]): Promise<string[]> {
  const { owner, standby, caughtUp, trustsUpdates = false } = pair
  const before = await table.digestsOf(owner, keys)
  await caughtUp()
  const theirs = await table.digestsOf(standby, keys)
  const after = await table.digestsOf(owner, keys)
  return keys.filter((key) => {
    const [first, held, last] = [before.get(key), theirs.get(key), after.get(key)]
    if (String(held) === String(first) || String(held) === String(last)) return false
    if (!trustsUpdates || !first || !held || !last) return true
    return held.some((digest, at) => digest !== first[at] && first[at] === last[at])
  })
}

async function decide(table: TableRows, pair: Pair, key: string): Promise<DifferentRow | undefined> {
  const described = async (): Promise<DifferentRow | undefined> => {
    if ((await stillDifferent(table, pair, [key])).length === 0) return undefined
    const [ours, theirs] = [await table.rowOf(pair.owner, key), await table.rowOf(pair.standby, key)]
    const shown = table.hasKey ? key : ((ours ?? theirs)?.text ?? key)
    if (ours === undefined || theirs === undefined) return { kind: ours ? 'missing' : 'extra', key: shown, columns: [] }
    const columns = Object.keys(ours.values).filter((name) => ours.values[name] !== theirs.values[name])
    return { kind: 'changed', key: shown, columns }
  }
  try {
    return await table.whileLocked(pair.owner, key, described)
  } catch (error) {
    if (isLockTimeout(error)) return { kind: 'unsettled', key, columns: [] }
    throw error
  }
}
