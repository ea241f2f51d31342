import { changeComplaints, parseRecorded, withoutRegion } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import type { RegionServiceDefinition, TopologyServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { invalidField, isMeridianError, regionId, TOPOLOGY_KEY } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { clusterComplaints } from './cluster-complaints.ts'
import { readRecorded, staleTopology, writeRecorded } from './topology-record.ts'

type Parts = Pick<ServerParts, 'globalStore' | 'globalView' | 'ownership' | 'nodesOf' | 'removal' | 'region'>

export function topologyHandlers(parts: () => Parts, hasTls: boolean): HandlersOf<typeof TopologyServiceDefinition> {
  return {
    getTopology: async ({ knownRevision }, { signal }) => {
      const { globalStore, globalView } = parts()
      const revision = globalView.record(TOPOLOGY_KEY)?.modRevision ?? 0n
      // Every machine asks every few seconds, which must cost the global tier nothing.
      const hasNoNews = knownRevision !== 0n && [0n, knownRevision].includes(revision)
      return hasNoNews ? { text: '', revision } : readRecorded(globalStore, signal)
    },

    changeTopology: async ({ text, expectedRevision, dryRun, movedMachine }, { signal, caller }) => {
      const { globalStore, globalView, ownership, nodesOf } = parts()
      const after = parsed(text)
      await ownership.catchUp(signal)
      const [recorded, voters] = await Promise.all([readRecorded(globalStore, signal), globalStore.members(signal)])
      if (recorded.revision !== expectedRevision) throw staleTopology()
      const before = recorded.revision === 0n ? undefined : parseRecorded(recorded.text)
      const regions = [...globalView.regions.values()]
      const nodes = regions.flatMap(({ region }) => [...(nodesOf(region) ?? [])])
      const cluster = { name: caller?.world, hasTls, regions, voters, nodes, settings: globalView.settings }
      const complaints = [
        ...(before === undefined ? [] : changeComplaints(before, after, movedMachine)),
        ...clusterComplaints(cluster, before, after),
      ]
      if (complaints.length > 0) throw invalidField('text', complaints.join('\n'))
      return { revision: dryRun ? recorded.revision : await writeRecorded(globalStore, recorded, text, signal) }
    },
  }
}

function parsed(text: string): Topology {
  try {
    return parseRecorded(text)
  } catch (error) {
    throw isMeridianError(error, 'CONFIG_INVALID') ? invalidField('text', error.message) : error
  }
}

type RemoveRegion = HandlersOf<typeof RegionServiceDefinition>['removeRegion']

/** The removal of a region, with one more step. It comes before the voter leaves, which the servers would otherwise add again. */
export const leavingRecord =
  (parts: () => Parts, remove: RemoveRegion): RemoveRegion =>
  async (request, call) => {
    const { globalStore, globalView, ownership, removal, region: own } = parts()
    const region = regionId(request.region)
    if (region === own) return remove(request, call)
    await ownership.catchUp(call.signal)
    if (globalView.record(TOPOLOGY_KEY) === undefined) return remove(request, call)
    const recorded = await readRecorded(globalStore, call.signal)
    const next = withoutRegion(recorded.text, region)
    if (next === recorded.text) return remove(request, call)
    const plan = await removal.plan(region, call.signal).catch((error: unknown) => {
      // It was added to the record, and never started.
      if (isMeridianError(error, 'REGION_UNKNOWN')) return []
      throw error
    })
    const before = plan.filter(({ kind }) => kind === 'drain' || kind === 'unfollow').length
    const steps = plan.map(({ text }) => text).toSpliced(before, 0, `${region} is marked as removed in the topology`)
    if (request.dryRun) return { steps }
    if (before > 0) await remove(request, call)
    else await writeRecorded(globalStore, recorded, next, call.signal)
    return { steps }
  }
