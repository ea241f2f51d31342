import { unchanged } from '@meridian/store'
import type { Store } from '@meridian/store'
import {
  changeSettings,
  decodeSettings,
  encodeSettings,
  isMeridianError,
  MeridianError,
  SETTINGS_KEY,
  UnreadableRecords,
} from '@meridian/topology'
import type { Revision, SettingsRecord, SharedSettings, StoredSettings } from '@meridian/topology'

const NONE = 0n as Revision

/**
 * The shared settings. The first server that asks creates them from its own file, and all others get the stored ones.
 *
 * @throws MeridianError VERSION_MISMATCH when this version cannot read them. The lease in a file is no substitute
 */
export async function openSettings(
  store: Store,
  own: Omit<SettingsRecord, 'earlier'>,
  signal: AbortSignal,
): Promise<SettingsRecord> {
  const record = { ...own, earlier: [] }
  const outcome = await store
    .txn(
      {
        guards: [{ kind: 'create-revision', key: SETTINGS_KEY, equals: NONE }],
        operations: [{ kind: 'put', key: SETTINGS_KEY, value: encodeSettings(record) }],
        onRefusalRead: [SETTINGS_KEY],
      },
      signal,
    )
    .catch(async (error: unknown) => {
      // etcd refuses this to a confined region, also if it would write nothing.
      const found = isMeridianError(error, 'FORBIDDEN') ? await store.get(SETTINGS_KEY, { signal }) : undefined
      if (found === undefined) throw error
      return { committed: false, records: [found] } as const
    })
  const [stored] = outcome.committed ? [] : outcome.records
  if (stored === undefined) return record
  const settings = new UnreadableRecords().read(SETTINGS_KEY, stored.value, decodeSettings)
  if (settings !== undefined) return settings
  throw new MeridianError(
    'VERSION_MISMATCH',
    `this release cannot read ${SETTINGS_KEY} in the global tier: install the release that the cluster runs`,
  )
}

/** @throws MeridianError UNAVAILABLE when there are none: a server that starts creates them */
export async function readSettings(store: Store, signal: AbortSignal): Promise<StoredSettings> {
  const stored = await store.get(SETTINGS_KEY, { signal })
  if (stored === undefined) throw new MeridianError('UNAVAILABLE', 'the global tier has no settings yet')
  return { record: decodeSettings(stored.value), modRevision: stored.modRevision }
}

/**
 * Changes settings in one commit, if they are still those of `before`. Safety needs nothing else: each lease records
 * how long a taker has to wait (SPEC, "Lengths that change").
 *
 * @throws MeridianError RANGE_BUSY when another change came first
 */
export async function writeSettings(
  store: Store,
  before: StoredSettings,
  changes: Partial<SharedSettings>,
  signal: AbortSignal,
): Promise<StoredSettings> {
  const record = changeSettings(before.record, changes)
  const outcome = await store.txn(
    {
      guards: [unchanged(SETTINGS_KEY, before)],
      operations: [{ kind: 'put', key: SETTINGS_KEY, value: encodeSettings(record) }],
    },
    signal,
  )
  if (outcome.committed) return { record, modRevision: outcome.revision }
  throw new MeridianError('RANGE_BUSY', 'somebody else changed the settings just now; look at them and try again')
}
