import type { SettingsServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { invalidField, revision } from '@meridian/topology'
import type { SharedSettings } from '@meridian/topology'
import type { Authority } from '../takeover/authority.ts'
import { readSettings, writeSettings } from './settings-store.ts'

export interface SettingsParts {
  readonly globalStore: Store
  readonly authority: Pick<Authority, 'regions'>
  /** Why these settings are not allowed. Undefined: they are. */
  readonly settingsComplaint: (settings: SharedSettings) => string | undefined
}

export function settingsHandlers(parts: () => SettingsParts): HandlersOf<typeof SettingsServiceDefinition> {
  return {
    getSettings: async (_, call) => {
      const { globalStore, authority } = parts()
      const { record, modRevision } = await readSettings(globalStore, call.signal)
      return {
        settings: record,
        revision: modRevision,
        earlier: [...record.earlier],
        leases: authority.regions().map(({ region, record: { leaseMs } }) => ({ region, leaseMs })),
      }
    },

    changeSettings: async (request, call) => {
      const { globalStore, settingsComplaint } = parts()
      const { record, modRevision } = await readSettings(globalStore, call.signal)
      const {
        regionLeaseMs = record.regionLeaseMs,
        nodeLeaseMs = record.nodeLeaseMs,
        maxClockOffsetMs = record.maxClockOffsetMs,
        moratorium = record.moratorium,
      } = request
      const wanted = { regionLeaseMs, nodeLeaseMs, maxClockOffsetMs, moratorium }
      const complaint = settingsComplaint(wanted)
      if (complaint !== undefined) {
        // Only the region lease depends on another setting.
        const [field = 'regionLeaseMs'] =
          Object.entries(wanted).find(
            ([name, value]) => settingsComplaint({ ...record, [name]: value }) === complaint,
          ) ?? []
        throw invalidField(field, complaint)
      }
      if (request.dryRun) return { revision: modRevision }
      // The caller decided by the settings at this revision.
      const seen = { record, modRevision: revision(request.expectedRevision) }
      return { revision: (await writeSettings(globalStore, seen, wanted, call.signal)).modRevision }
    },
  }
}
