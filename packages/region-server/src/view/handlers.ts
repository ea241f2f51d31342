import type { OperationServiceDefinition, ViewServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { getOrInsert, MeridianError } from '@meridian/topology'
import { searchAudit } from './audit-search.ts'
import { OverviewKeeper } from './overview-keeper.ts'
import { describeRange, keyStrip, searchRanges } from './range-views.ts'
import { describeRegion } from './region-view.ts'
import type { ViewParts } from './view-parts.ts'

export function viewHandlers(
  parts: () => ViewParts,
  listOperations: HandlersOf<typeof OperationServiceDefinition>['listOperations'],
): HandlersOf<typeof ViewServiceDefinition> {
  const keepers = new WeakMap<ViewParts, OverviewKeeper>()
  const keeper = (): OverviewKeeper =>
    getOrInsert(keepers, parts(), (server) => {
      const call = { signal: server.views.closing, caller: undefined }
      return new OverviewKeeper(server, async () => (await listOperations({ all: false }, call)).operations)
    })
  return {
    getOverview: async () => ({ overview: await keeper().get() }),
    watchOverview: async function* (_, { signal }) {
      for await (const overview of keeper().watch(signal)) yield { overview }
    },
    getKeyStrip: (request) => Promise.try(() => keyStrip(parts(), request)),
    searchRanges: (request) => Promise.try(() => searchRanges(parts(), request)),
    describeRange: (request) => Promise.try(() => describeRange(parts(), request)),
    describeRegion: ({ region }) => Promise.try(() => describeRegion(parts(), region)),
    searchAudit: async (request, { signal }) => {
      const { server, audit, wallMs } = parts()
      if (audit === undefined) throw new MeridianError('UNAVAILABLE', `${server} keeps no audit log`)
      return searchAudit([audit.global, audit.regional], request, wallMs(), signal)
    },
  }
}
