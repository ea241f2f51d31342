import { presentPause, processesOf } from '@meridian/global'
import { toWirePosition } from '@meridian/protocol'
import { toWireReport } from '@meridian/client'
import type { StatusServiceDefinition, TierStatus, UnreadableRecord } from '@meridian/protocol'
import type { GlobalView, RegionAgent } from '@meridian/global'
import { nodeStatuses, replicaCounts } from '@meridian/region'
import type { RegionController, RegionView } from '@meridian/region'
import type { StreamReport } from '@meridian/router'
import type { HandlersOf } from '@meridian/rpc'
import { withTimeLimit } from '@meridian/loop'
import type { Clock, SideDuties } from '@meridian/loop'
import type { Store } from '@meridian/store'
import { GLOBAL_STREAM, isMeridianError, sitesOf } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { FollowerRegistry } from '../map/follower-registry.ts'
import type { RegionServerPorts } from '../ports.ts'
import type { RefusalWatch } from '../statements/refusal-watch.ts'
import { atOneSite, awayRanges, withoutStandby } from './resilience.ts'

export interface StatusParts {
  readonly region: RegionId
  readonly server: string
  readonly clock: Clock
  readonly wallMs: () => number
  readonly globalStore: Pick<Store, 'status' | 'members'>
  readonly regionStore: Pick<Store, 'status' | 'members'>
  readonly globalView: Pick<GlobalView, 'range' | 'ranges' | 'record' | 'regions' | 'unreadable'>
  readonly regionView: RegionView
  readonly agent: Pick<RegionAgent, 'record' | 'remainingMs'>
  readonly controller: Pick<RegionController, 'controllerAddress'>
  readonly followers: Pick<FollowerRegistry, 'list'>
  readonly reports: () => readonly StreamReport[]
  readonly sideDuties: Pick<SideDuties, 'failing' | 'notes'>
  readonly refusalWatch?: Pick<RefusalWatch, 'read'>
}

/** Longest wait for the answer of a tier, ms. After that, the status says that the tier did not answer. */
const TIER_MS_MAX = 2000

export function statusHandlers(
  parts: () => StatusParts,
  singlePoints?: RegionServerPorts['singlePoints'],
): HandlersOf<typeof StatusServiceDefinition> {
  /** Names of etcd members by id. No id is used twice, so each name is asked for once. */
  const names = new Map<string, string>()
  return {
    getStatus: async (_, call) => {
      const server = parts()
      const [global, regional, ofMachine = []] = await Promise.all([
        tierStatus(server.globalStore, server.clock, names, call.signal),
        tierStatus(server.regionStore, server.clock, names, call.signal),
        singlePoints?.(),
      ])
      const owned = server.globalView.ranges.list().filter((range) => range.owner === server.region)
      const nowMs = server.clock.nowMs()
      const own = server.globalView.regions.get(server.region)
      return {
        region: server.region,
        server: server.server,
        global,
        regional,
        lease: {
          term: server.agent.record?.term ?? 0n,
          counter: server.agent.record?.counter ?? 0n,
          remainingMs: Math.floor(server.agent.remainingMs()),
        },
        controller: server.controller.controllerAddress ?? '',
        // The controller also publishes the map.
        publisher: server.controller.controllerAddress ?? '',
        positions: server.reports().map(toWireReport),
        rangesOwned: owned.length,
        resilience: {
          singlePoints: [
            ...ofMachine,
            ...withoutStandby(owned),
            ...atOneSite(owned, sitesOf(server.globalView.regions)),
          ],
          away: awayRanges(owned),
        },
        followers: server.followers.list(nowMs).map((follower) => ({
          follower: follower.name,
          life: follower.life,
          positions: [...follower.positions].map(([stream, position]) => ({
            stream,
            position: toWirePosition(position),
            ageMs: stream === GLOBAL_STREAM && follower.ageMs !== undefined ? BigInt(follower.ageMs) : undefined,
          })),
          silentMs: BigInt(Math.round(nowMs - follower.heardMs)),
        })),
        ...shardStatus(server),
        refused: server.refusalWatch?.read(),
        takeoverPause: presentPause(server),
        processes: own === undefined ? [] : [...processesOf(own, server.regionView.nodeRecords())],
        unreadable: [
          ...unreadableOf('G', server.globalView.unreadable),
          ...unreadableOf('E', server.regionView.unreadable),
        ],
        failingDuties: server.sideDuties
          .failing()
          .map((failing) => ({ ...failing, failingMs: BigInt(Math.round(failing.failingMs)) })),
      }
    },
  }
}

/** Most unreadable records in one status, per tier. */
const UNREADABLE_MAX = 100

function unreadableOf(tier: 'G' | 'E', reasons: ReadonlyMap<string, string>): UnreadableRecord[] {
  return [...reasons].slice(0, UNREADABLE_MAX).map(([key, reason]) => ({ tier, key, reason }))
}

function shardStatus(server: StatusParts) {
  const { shards, leaderless } = replicaCounts(server.regionView, { get: (id) => server.globalView.range(id) })
  return {
    shards,
    shardsLeaderless: leaderless,
    nodes: nodeStatuses(server.regionView),
  }
}

async function tierStatus(
  store: Pick<Store, 'status' | 'members'>,
  clock: Clock,
  names: Map<string, string>,
  signal: AbortSignal,
): Promise<TierStatus> {
  try {
    const status = await withTimeLimit(clock, TIER_MS_MAX, (late) => store.status(late), signal)
    const { leader = '', memberId } = status
    if (!names.has(memberId) || (leader !== '' && !names.has(leader))) {
      // Without an answer, the ids are shown instead of names.
      const members = await withTimeLimit(clock, TIER_MS_MAX, (late) => store.members(late), signal).catch(() => [])
      for (const member of members) names.set(member.memberId, member.name)
    }
    return {
      leader: names.get(leader) ?? leader,
      member: names.get(memberId) ?? memberId,
      raftTerm: status.raftTerm,
      revision: status.revision,
      version: status.version,
      endpoint: status.endpoint,
      error: '',
    }
  } catch (error) {
    // The status must also show a tier that does not answer.
    const text = isMeridianError(error) ? error.message : String(error)
    return { leader: '', member: '', raftTerm: 0n, revision: 0n, version: '', endpoint: '', error: text }
  }
}
