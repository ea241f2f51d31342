import {
  beginRestore,
  decodeAccess,
  endRestore,
  ERASED_PREFIX,
  ERASURE_SECRET_KEY,
  isPayloadRecord,
  restoreAccess,
  restoreRanges,
} from '@meridian/global'
import type { GlobalView } from '@meridian/global'
import { formatTimestamp, parseTimestamp } from '@meridian/hlc'
import type { HybridClock } from '@meridian/hlc'
import { toWireRecord } from '@meridian/protocol'
import type { BackupServiceDefinition, WireRecord } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { cutStore } from '@meridian/store'
import type { Store, StoreRecord } from '@meridian/store'
import {
  decodeIncarnation,
  decodeRange,
  EVENT_PREFIXES,
  incarnation,
  INCARNATION_KEY,
  keyOfBytes,
  MeridianError,
  messageOf,
  PAYLOAD_PREFIX,
  RELEASE,
  revision,
} from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { GlobalStore } from '../payloads/global-store.ts'
import { restoreSchema } from '../rollouts/restore-schema.ts'
import { restoreSubjects } from '../rollouts/restore-subjects.ts'
import type { Rollouts } from '../rollouts/rollouts.ts'
import { openedErasures } from '../tenants/erasure-list.ts'

/** What a caller sent, read. @throws MeridianError INVALID_ARGUMENT */
function given<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw new MeridianError('INVALID_ARGUMENT', messageOf(error), { cause: error })
  }
}

/** Bytes of records in one message. */
const CHUNK_BYTES = 512 * 1024

export interface BackupParts {
  readonly globalStore: GlobalStore
  readonly globalView: Pick<GlobalView, 'regions' | 'mirror'>
  readonly region: RegionId
  readonly rollouts: Pick<Rollouts, 'texts'>
  readonly regionStore: Store
  readonly hlc: HybridClock
  readonly wallMs: () => number
}

/** What no backup has as it is stored. */
const LEFT_OUT = [...EVENT_PREFIXES, PAYLOAD_PREFIX, ERASURE_SECRET_KEY, ERASED_PREFIX]

/** A backup must be whole without the cluster, so it has values in place of digests, and erasures that need no secret. */
async function forBackup(
  store: GlobalStore,
  stored: readonly StoreRecord[],
  signal: AbortSignal,
): Promise<readonly Pick<StoreRecord, 'key' | 'value'>[]> {
  const records: StoreRecord[] = []
  for (const record of stored.filter(({ key }) => !LEFT_OUT.some((prefix) => key.startsWith(prefix))))
    records.push(isPayloadRecord(record.key) ? await store.resolve(record, signal) : record)
  const erasures = stored.filter(({ key }) => key.startsWith(ERASED_PREFIX))
  return [...records, ...(await openedErasures(store, erasures, signal))]
}

export function backupHandlers(parts: () => BackupParts): HandlersOf<typeof BackupServiceDefinition> {
  const tierOf = ({ regional }: { readonly regional: boolean }): Store =>
    regional ? parts().regionStore : parts().globalStore
  return {
    cutTier: async (request, { signal }) => {
      const store = tierOf(request)
      const at = request.stamp === '' ? undefined : given(() => parseTimestamp(request.stamp))
      const cut = await cutStore(store, parts().hlc, at, signal)
      const { records } = await store.list(INCARNATION_KEY, { revision: cut.revision, signal })
      const held = records.find(({ key }) => key === INCARNATION_KEY)
      if (held === undefined) throw new MeridianError('UNAVAILABLE', 'The store had no incarnation at this stamp.')
      return {
        stamp: formatTimestamp(cut.stamp),
        revision: cut.revision,
        incarnation: decodeIncarnation(held.value),
      }
    },

    readTier: async function* (request, { signal }) {
      const listing = await tierOf(request).list('', { revision: revision(request.revision), signal })
      let records: WireRecord[] = []
      let bytes = 0
      for (const { key, value } of await forBackup(parts().globalStore, listing.records, signal)) {
        records.push(toWireRecord(key, value))
        bytes += key.length + value.length
        if (bytes < CHUNK_BYTES) continue
        yield { records }
        records = []
        bytes = 0
      }
      yield { records }
    },

    beginRestore: async (request, { signal }) => {
      const { globalStore, globalView, hlc, wallMs } = parts()
      // An older version does not know that a restore is running, and would serve the ranges before they have their data.
      for (const { region, releases = [] } of globalView.regions.values()) {
        const other = releases.find(({ version }) => version !== RELEASE.version)
        if (other !== undefined) {
          throw new MeridianError(
            'VERSION_MISMATCH',
            `${other.server} of ${region} runs ${other.version}, and this server ${RELEASE.version}: finish the upgrade first`,
          )
        }
      }
      const nowMs = Math.round(wallMs())
      await beginRestore(globalStore, hlc, incarnation(request.incarnation), request.ranges, nowMs, signal)
      return {}
    },

    restoreSubjects: async (request, { signal }) => {
      await restoreSubjects(parts(), request, signal)
      return {}
    },

    restoreSchema: async (request, { signal }) => {
      await restoreSchema(parts(), request, signal)
      return {}
    },

    restoreRanges: async (request, { signal }) => {
      const { globalStore, hlc } = parts()
      const ranges = request.ranges.map(({ descriptor, shardBounds }) => ({
        range: given(() => decodeRange(descriptor)),
        shardBounds: shardBounds.map(keyOfBytes),
      }))
      await restoreRanges(globalStore, hlc, incarnation(request.incarnation), ranges, signal)
      return {}
    },

    endRestore: async (request, { signal }) => {
      await endRestore(parts().globalStore, incarnation(request.incarnation), signal)
      return {}
    },

    restoreAccess: async ({ record }, { signal }) => {
      const access = given(() => decodeAccess(record))
      const { globalStore, globalView } = parts()
      // The next call must be judged by these roles.
      await globalView.mirror.waitFor(await restoreAccess(globalStore, access, signal), signal)
      return {}
    },
  }
}
