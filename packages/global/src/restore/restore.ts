import type { HybridClock } from '@meridian/hlc'
import { StampedWriter, TXN_OPERATIONS_MAX, unchanged } from '@meridian/store'
import type { Guard, Operation, Store, StoreRecord, Txn } from '@meridian/store'
import {
  birthOf,
  allowedRegions,
  checkResidency,
  decodeIncarnation,
  decodeRange,
  decodeRegionStore,
  DELETED_PREFIX,
  encodeOpening,
  encodeRange,
  encodeRegionStore,
  EVACUATION_PREFIX,
  INCARNATION_KEY,
  JOB_INPUT_PREFIX,
  JOB_PREFIX,
  JOURNAL_PREFIX,
  MeridianError,
  NEXT_RANGE_ID_KEY,
  OPENING_PREFIX,
  openingKey,
  RANGE_PREFIX,
  rangeIsOpen,
  rangeKey,
  REGION_STORE_PREFIX,
  regionStoreKey,
  RESTORE_KEY,
  restoreFloor,
  STAMP_KEY,
  SUBJECT_PREFIX,
  UnreadableRecords,
} from '@meridian/topology'
import type { Incarnation, Key, RangeDescriptor } from '@meridian/topology'
import { BUDGET_HOLD_PREFIX } from '../region-lease/budget-hold.ts'

/** Everything that tells of ranges, and of operations on them. Tombstones go after the ranges that they hide. */
const MAP_PREFIXES = [
  RANGE_PREFIX,
  DELETED_PREFIX,
  JOB_PREFIX,
  JOB_INPUT_PREFIX,
  SUBJECT_PREFIX,
  OPENING_PREFIX,
  JOURNAL_PREFIX,
  EVACUATION_PREFIX,
  BUDGET_HOLD_PREFIX,
  '/op/',
]
/**
 * From the beginning of a restore to its end: the deleted ranges that had a residency rule, by their id. The command that repeats
 * an interrupted restore finds the rules only here.
 */
export const KEPT_RULE_PREFIX = '/kept-rule/'
const ATTEMPTS_MAX = 16

/** A range of a backup. */
export interface RestoredRange {
  readonly range: Omit<RangeDescriptor, 'stamp'>
  /** Of an open range: where its shards start, except the first. */
  readonly shardBounds: readonly Key[]
}

/**
 * Replaces the map of the world by an empty one. One transaction begins a new incarnation of G and of every regional store, and
 * ends the service: see `RESTORE_KEY`. After it, the old ranges are deleted. Repeat the call after any error.
 *
 * @param ranges number of ranges to come; new ranges get ids above theirs
 * @throws MeridianError GENERATION_MISMATCH if a tier has had this incarnation already
 */
export async function beginRestore(
  store: Store,
  hlc: HybridClock,
  next: Incarnation,
  ranges: number,
  wallMs: number,
  signal: AbortSignal,
): Promise<void> {
  const writer = new StampedWriter(store, hlc, 'global')
  let begun = await store.get(RESTORE_KEY, { signal })
  if (begun === undefined || decodeIncarnation(begun.value) !== next) {
    const held = await store.get(INCARNATION_KEY, { signal })
    const { records: stores } = await store.list(REGION_STORE_PREFIX, { signal })
    const known = stores.map(({ key, value }) => ({ key, record: decodeRegionStore(value) }))
    const last = [
      held === undefined ? 0n : decodeIncarnation(held.value),
      ...known.map(({ record }) => record.incarnation),
    ]
    if (last.some((each) => each >= next)) {
      throw new MeridianError(
        'GENERATION_MISMATCH',
        `This cluster has incarnation ${last.join(', ')}; ${next} is not above it.`,
      )
    }
    const read = [held, begun, ...stores].filter((record) => record !== undefined)
    const outcome = await writer.commit(
      {
        guards: read.map((record) => unchanged(record.key, record)),
        operations: [
          put(INCARNATION_KEY, String(next)),
          put(RESTORE_KEY, String(next)),
          put(NEXT_RANGE_ID_KEY, String(restoreFloor(next) + BigInt(ranges) + 1n)),
          ...known.map(({ key, record }) =>
            put(
              key,
              encodeRegionStore({
                ...record,
                incarnation: next,
                state: 'beginning',
                id: '',
                lost: new Map(),
                sinceWallMs: wallMs,
                replaces: true,
              }),
            ),
          ),
        ],
      },
      undefined,
      signal,
    )
    if (!outcome.committed)
      throw new MeridianError('RANGE_BUSY', 'A region changed its store at the same time; try again.')
    begun = await store.get(RESTORE_KEY, { signal })
  }
  const since = begun?.modRevision ?? 0n
  for (const prefix of MAP_PREFIXES) {
    const { records } = await store.list(prefix, { signal })
    const old = records.filter(({ modRevision }) => modRevision < since)
    const kept = prefix === RANGE_PREFIX ? old.flatMap(keptRule) : []
    await commitAll((txn) => writer.commit(txn, undefined, signal), next, [...kept, ...old.map(deleted)])
  }
}

function keptRule({ key, value }: StoreRecord): Operation[] {
  const range = new UnreadableRecords().read(key, value, decodeRange)
  return range && allowedRegions(range) ? [put(KEPT_RULE_PREFIX + range.rangeId, value)] : []
}

/** In their order, in as many transactions as they need. */
async function commitAll(
  commit: (txn: Txn) => Promise<unknown>,
  of: Incarnation,
  operations: readonly Operation[],
): Promise<void> {
  // One place is for the stamp.
  for (let at = 0; at < operations.length; at += TXN_OPERATIONS_MAX - 1)
    await commit({ guards: [isRestoring(of)], operations: operations.slice(at, at + TXN_OPERATIONS_MAX - 1) })
}

/**
 * Adds ranges to the map of a restore. They are opened empty. May be repeated.
 *
 * @throws MeridianError UNAVAILABLE while an owner of the ranges still has its old store: its controller would open them there,
 *   and their pages would be deleted with the store
 */
export async function restoreRanges(
  store: Store,
  hlc: HybridClock,
  of: Incarnation,
  ranges: readonly RestoredRange[],
  signal: AbortSignal,
): Promise<void> {
  for (const { range } of ranges) checkResidency(range)
  for (const owner of new Set(ranges.map(({ range }) => range.owner))) {
    const known = await store.get(regionStoreKey(owner), { signal })
    if (known !== undefined && decodeRegionStore(known.value).state === 'beginning')
      throw new MeridianError('UNAVAILABLE', `${owner} has not begun its new store yet.`)
  }
  const writer = new StampedWriter(store, hlc, 'global')
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    await writer.ready(signal)
    const stamp = writer.stamp()
    const operations = ranges.flatMap(({ range, shardBounds }) => [
      put(
        rangeKey(range.keyspace, range.start),
        encodeRange({ ...range, births: [birthOf(range.rangeId, stamp)], stamp }),
      ),
      ...(rangeIsOpen({ ...range, stamp }) ? [put(openingKey(range.rangeId), encodeOpening(shardBounds))] : []),
    ])
    const txn = { guards: [isRestoring(of)], operations, onRefusalRead: [RESTORE_KEY] }
    const outcome = await store.txn(writer.stamped(txn, stamp), signal)
    writer.learn(outcome)
    if (outcome.committed) return
    const restoring = outcome.records.find(({ key }) => key === RESTORE_KEY)
    if (restoring === undefined || decodeIncarnation(restoring.value) !== of) throw ended(of)
  }
  throw new MeridianError('UNAVAILABLE', `Other writers committed a higher stamp first, ${ATTEMPTS_MAX} times.`)
}

/**
 * Lets regions confirm their ranges again. May be repeated.
 *
 * @throws MeridianError RANGE_BUSY if a range has got another owner or other bounds since it was restored: it may lack data
 */
export async function endRestore(store: Store, of: Incarnation, signal: AbortSignal): Promise<void> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    const restoring = await store.get(RESTORE_KEY, { signal })
    if (restoring === undefined) return
    if (decodeIncarnation(restoring.value) !== of) throw ended(of)
    // Every change of a range writes the stamp. So if the stamp is unchanged, all ranges are as they were read.
    const stamp = await store.get(STAMP_KEY, { signal })
    const { records } = await store.list(RANGE_PREFIX, { signal })
    for (const { key, value } of records) {
      const range = decodeRange(value)
      if (rangeIsOpen(range) && range.generation !== restoreFloor(of) + 1n)
        throw new MeridianError('RANGE_BUSY', `${key} has changed since it was restored. Restore the backup again.`)
    }
    // The restored ranges have the rules now.
    const { records: kept } = await store.list(KEPT_RULE_PREFIX, { signal })
    await commitAll((txn) => store.txn(txn, signal), of, kept.map(deleted))
    const guards = [restoring, ...(stamp === undefined ? [] : [stamp])].map((record) => unchanged(record.key, record))
    const txn = { guards, operations: [{ kind: 'delete', key: RESTORE_KEY } as const] }
    if ((await store.txn(txn, signal)).committed) return
  }
  throw new MeridianError('UNAVAILABLE', `The ranges changed ${ATTEMPTS_MAX} times in a row; try again.`)
}

const put = (key: string, value: Uint8Array | string): Operation => ({ kind: 'put', key, value: Buffer.from(value) })
const deleted = ({ key }: StoreRecord): Operation => ({ kind: 'delete', key })
const isRestoring = (of: Incarnation): Guard => ({
  kind: 'value-equals',
  key: RESTORE_KEY,
  value: Buffer.from(String(of)),
})

const ended = (of: Incarnation): MeridianError =>
  new MeridianError('RANGE_BUSY', `The restore of incarnation ${of} has ended, or another one has begun.`)
