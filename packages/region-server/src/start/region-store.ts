import {
  bootstrapGlobal,
  decodeJournal,
  decodeRegionLease,
  lookAtLeases,
  NOTHING_WATCHED,
  TAKEOVER_TIMING,
  takeoverOperation,
  verdictOf,
  watchLeases,
} from '@meridian/global'
import type { Clock, Logger } from '@meridian/loop'
import { beginStore, emptyStore, findStore } from '@meridian/region'
import { StoreLostError, unchanged } from '@meridian/store'
import type { Store, StoreRecord } from '@meridian/store'
import {
  counted,
  decodeRegionStore,
  encodeRegionStore,
  encodeStoreIdentity,
  GlobalMap,
  INCARNATION_KEY,
  isMeridianError,
  journalKey,
  nextIncarnationRecord,
  nextStoreStep,
  RANGE_PREFIX,
  rangeIsOpen,
  regionLeaseKey,
  regionStoreKey,
  STAMP_KEY,
  STORE_IDENTITY_KEY,
  UnreadableRecords,
} from '@meridian/topology'
import type { Incarnation, RegionId, RegionStoreRecord, Revision, StoreIdentity, StoreStep } from '@meridian/topology'

const LOOK_EVERY_MS = 1000

export interface RegionStoreOptions {
  readonly region: RegionId
  readonly globalStore: Store
  readonly regionStore: Store
  readonly clock: Clock
  readonly wallMs: () => number
  readonly random: () => number
  readonly log: Logger
  /** Repeats the request until the store answers. */
  readonly answered: <T>(ask: () => Promise<T>) => Promise<T>
  /** Called with what the start waits for, in words. */
  readonly waitFor: (what: string) => void
}

/** Resolves when G is bootstrapped. A region that has a store waits for the global tier under which it was begun. */
export async function openGlobalTier(options: RegionStoreOptions, signal: AbortSignal): Promise<Incarnation> {
  const { globalStore, regionStore, clock, answered, waitFor } = options
  for (let told = ''; ;) {
    const found = await answered(() => findStore(regionStore, signal))
    const known = found.kind === 'named' ? found.identity.global : undefined
    try {
      return await answered(() => bootstrapGlobal(globalStore, signal, known))
    } catch (error) {
      if (!isMeridianError(error, 'CONFIG_INVALID')) throw error
      if (error.message !== told) waitFor(error.message)
      told = error.message
    }
    await clock.sleep(LOOK_EVERY_MS, signal)
  }
}

/**
 * Resolves once the region has a store that may be opened: its own, or a new one that G allows to begin. Meanwhile the
 * region renews no lease, so that standby regions take over its ranges: without its store it cannot order writes.
 */
export async function openRegionStore(
  options: RegionStoreOptions,
  globalIncarnation: Incarnation,
  signal: AbortSignal,
): Promise<StoreIdentity> {
  const { region, globalStore, regionStore, clock, wallMs, log, answered, waitFor } = options
  const key = regionStoreKey(region)
  /** Revision of the last write of the region lease. Set once that lease has surely run out. */
  let ended: Revision | undefined
  let told = ''
  for (;;) {
    // This order is needed: see `nextStoreStep`.
    const [stored, lease, held] = await Promise.all(
      [key, regionLeaseKey(region), INCARNATION_KEY].map((each) => answered(() => globalStore.get(each, { signal }))),
    )
    if (held === undefined || Buffer.from(held.value).toString() !== String(globalIncarnation))
      throw new StoreLostError('A backup is being restored: the global tier began anew while this server started.')
    const found = await answered(() => findStore(regionStore, signal))
    const unreadable = new UnreadableRecords()
    const known = unreadable.read(key, stored?.value, decodeRegionStore)
    const [why] = unreadable.reasons.values()
    // Only the version that wrote a record can judge it.
    const step: StoreStep =
      why === undefined
        ? nextStoreStep(region, known, found, globalIncarnation, wallMs(), lease !== undefined)
        : { kind: 'refuse', why: `${key} in the global tier: ${why}` }
    const write = async (next: RegionStoreRecord, stamp?: StoreRecord): Promise<void> => {
      const guards = [unchanged(key, stored), unchanged(INCARNATION_KEY, held)]
      if (stamp !== undefined) guards.push(unchanged(STAMP_KEY, stamp))
      const txn = { guards, operations: [{ kind: 'put', key, value: encodeRegionStore(next) } as const] }
      const { committed } = await answered(() => globalStore.txn(txn, signal))
      const { incarnation, state } = next
      if (committed) log[state === 'lost' ? 'error' : 'info']({ incarnation, state }, 'regional store')
    }
    let waitingFor: string
    switch (step.kind) {
      case 'open':
        if (found.kind !== 'named') throw new Error('assertion: a store without identity is open')
        return found.identity
      case 'record':
        await write(step.next)
        continue
      case 'empty':
        if (known !== undefined) await answered(() => emptyStore(regionStore, known.incarnation, signal))
        continue
      case 'begin': {
        const stamp = await answered(() => globalStore.get(STAMP_KEY, { signal }))
        if (stamp === undefined) throw new Error('the global tier has no stamp: it was not bootstrapped')
        const identity = { region, incarnation: step.incarnation, id: newId(options), global: globalIncarnation }
        await answered(() => beginStore(regionStore, identity, stamp.value, signal))
        continue
      }
      case 'refuse':
        waitingFor = step.why
        break
      case 'lost': {
        if (lease !== undefined && lease.modRevision !== ended) {
          told = `the last lease of ${region}, whose regional store lost its data, to run out`
          waitFor(told)
          ended = await leaseEnd(options, stored?.modRevision, signal)
          continue
        }
        // Every change of a range writes the stamp. So if the stamp is unchanged, this list of ranges is complete.
        const stamp = await answered(() => globalStore.get(STAMP_KEY, { signal }))
        const { records } = await answered(() => globalStore.list(RANGE_PREFIX, { signal }))
        const map = new GlobalMap()
        map.reset(records.map(({ key: place, value }) => [place, value]))
        const open = map.ranges.list().filter((range) => range.owner === region && rangeIsOpen(range))
        const followed = open.filter(({ failover, standbys }) => failover === 'auto' && standbys.length > 0).length
        const [unread] = map.unreadable.values()
        if (unread !== undefined) {
          waitingFor = `a version that can read all ranges: ${unread}`
          break
        }
        const copied = open.filter(({ standbys }) => standbys.length > 0).length
        // A range that waits for a person can also open again in the new store.
        if (followed === 0 || (await answered(() => awaitingPerson(options, lease, signal))) >= copied) {
          await write(nextIncarnationRecord(step.record, open, wallMs()), stamp)
          continue
        }
        waitingFor =
          `the other regions: the regional store of ${region} lost its data, and ${counted(followed, 'range')} of it ` +
          'go to standbys. What no standby can take: meridian replication set KEYSPACE/KEY --standbys none'
        break
      }
    }
    if (waitingFor !== told) waitFor(waitingFor)
    told = waitingFor
    await clock.sleep(LOOK_EVERY_MS, signal)
  }
}

/** How many ranges the takeover of this region has left to a person. */
async function awaitingPerson(
  { region, globalStore }: RegionStoreOptions,
  lease: StoreRecord | undefined,
  signal: AbortSignal,
): Promise<number> {
  if (lease === undefined) return 0
  const stored = await globalStore.get(journalKey(takeoverOperation(region, decodeRegionLease(lease.value).term)), {
    signal,
  })
  const entry = stored && new UnreadableRecords().read(stored.key, stored.value, decodeJournal)
  return (entry?.kind === 'takeover' && entry.forPerson) || 0
}

/**
 * @param records of E, as a linearizable read of its identity returned them
 * @param known what G says about the region's store
 * @throws StoreLostError
 */
export function checkSameStore(
  identity: StoreIdentity,
  records: readonly StoreRecord[],
  known: RegionStoreRecord | undefined,
): void {
  if (known !== undefined && known.incarnation > identity.incarnation) {
    throw new StoreLostError('A backup is being restored: the regional store begins anew.')
  }
  const now = records.find(({ key }) => key === STORE_IDENTITY_KEY)
  if (now !== undefined && Buffer.compare(now.value, encodeStoreIdentity(identity)) === 0) return
  throw new StoreLostError(
    `The regional store ${now === undefined ? 'is empty' : 'is another one'} since this server started.`,
  )
}

/**
 * Resolves when nobody in the region can still act by its lease. It waits as the failover controller does (SPEC G3 of
 * `global`): time in which G does not answer does not count.
 *
 * @param known revision of the record of the region's store in G. Another server may wait for less time and begin a new store.
 * Then it renews the lease, which would never run out
 * @returns the revision of the lease's last write; undefined if the record has changed
 */
async function leaseEnd(
  { region, globalStore, clock, log }: RegionStoreOptions,
  known: Revision | undefined,
  signal: AbortSignal,
): Promise<Revision | undefined> {
  const { lookEveryMs, provenGapMsMax } = TAKEOVER_TIMING
  for (let seen = NOTHING_WATCHED; ;) {
    try {
      const stored = await globalStore.get(regionStoreKey(region), { signal })
      if (stored?.modRevision !== known) return undefined
      const look = await lookAtLeases(globalStore, signal)
      seen = watchLeases(seen, look, clock.nowMs(), provenGapMsMax)
      const lease = seen.watches.get(region)
      if (lease === undefined) throw new Error(`The lease of ${region} is gone, or this version cannot read it.`)
      if (['overdue', 'silent', 'gone'].includes(verdictOf(lease, clock.nowMs()))) return lease.modRevision
    } catch (error) {
      if (signal.aborted || !isMeridianError(error)) throw error
      log.debug({ err: error }, 'the region leases could not be read')
      seen = { ...seen, provenMs: undefined }
    }
    await clock.sleep(lookEveryMs, signal)
  }
}

function newId({ random }: RegionStoreOptions): string {
  return Array.from({ length: 4 }, () =>
    Math.floor(random() * 2 ** 32)
      .toString(16)
      .padStart(8, '0'),
  ).join('')
}
