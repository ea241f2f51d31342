import type { GlobalView, OwnershipService } from '@meridian/global'
import { withTimeLimit } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { HoldingServiceDefinition } from '@meridian/protocol'
import type { FindCopiesResponse, KeySpan, ResidencyServiceDefinition, UnaskedPlace } from '@meridian/protocol'
import type { RegionView } from '@meridian/region'
import { clientOf, shardClient } from '@meridian/rpc'
import type { ChannelPool, HandlersOf } from '@meridian/rpc'
import {
  allowedRegions,
  EMPTY_KEY,
  invalidField,
  keyspaceName,
  mayHold,
  MeridianError,
  messageOf,
} from '@meridian/topology'
import type { NodeRecord, RangeDescriptor, RegionId } from '@meridian/topology'
import type { RunBackupTask } from '../jobs/backup-storage.ts'
import { backupHolders } from './backup-holders.ts'
import { exposuresOf } from './exposures.ts'
import type { ExposureParts } from './exposures.ts'
import { findCopies, spanOf } from './find-copies.ts'
import type { Holder } from './find-copies.ts'
import { findGlobalRows } from './global-references.ts'
import { judgeResidency, NOT_RESTRICTED } from './report.ts'

export interface ReportParts {
  readonly region: RegionId
  readonly globalView: Pick<GlobalView, 'ranges' | 'regions' | 'backupPlaces' | 'payloads'>
  readonly regionView: Pick<RegionView, 'nodeRecords'>
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly pool: Pick<ChannelPool, 'channel'>
  readonly clock: Clock
  readonly runBackupTask: RunBackupTask
}

export const PAGE_MAX = 1000
/** Time limits, ms. Together they stay below the usual limit of a call, so that a silent place costs only its own answer. */
const WAIT_MS = { global: 2000, holders: 4000, region: 6000 }

export function reportHandlers(
  parts: () => ReportParts & ExposureParts,
): Pick<HandlersOf<typeof ResidencyServiceDefinition>, 'reportResidency'> {
  return {
    reportResidency: async ({ keyspace, restrictedOnly, pageSize, pageToken }, { signal }) => {
      const server = parts()
      const { globalView, ownership, clock } = server
      const name = keyspace === '' ? undefined : keyspaceName(keyspace)
      const after = placeIn(pageToken)
      const unasked: UnaskedPlace[] = []
      await withTimeLimit(clock, WAIT_MS.global, (late) => ownership.catchUp(late), signal).catch((error: unknown) =>
        unasked.push({ region: '', name: '', reason: `the rules may be old: ${messageOf(error)}` }),
      )
      const all = globalView.ranges.list(name)
      if (name !== undefined && all.length === 0)
        throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${name}`)
      const rest = all.filter((range) => isBehind(range, after) && !(restrictedOnly && !allowedRegions(range)))
      const ranges = rest.slice(0, Math.min(pageSize || PAGE_MAX, PAGE_MAX))
      const homes = ranges.flatMap((range) => exposingHome(globalView, range) ?? [])
      const asked = [...new Set(homes)].map(async (home) => {
        const found = await exposuresOf(server, home, signal).catch(() => undefined)
        return [home.keyspace, found?.filter(({ reason }) => reason !== '')] as const
      })
      const [answers, globalRows] = await Promise.all([
        askRegions(server, ranges, signal),
        findGlobalRows(server, ranges, signal),
      ])
      unasked.push(...[...answers.values()].flatMap((answer) => answer.unasked))
      const exposures = new Map(await Promise.all(asked))
      const exposed = (range: RangeDescriptor) => (exposingHome(globalView, range) ? exposures.get(range.keyspace) : [])
      const last = ranges.at(-1)
      return {
        ranges: judgeResidency(ranges, answers, unasked, globalRows, exposed),
        exposures: [...exposures.values()].flatMap((found) => found ?? []),
        unasked,
        notRestricted: NOT_RESTRICTED,
        nextPageToken: last === undefined || rest.length === ranges.length ? '' : tokenOf(last),
      }
    },
  }
}

/** The first range of a keyspace on PostgreSQL, if its global rows are in a region that the rule of `range` forbids. */
function exposingHome({ ranges }: ReportParts['globalView'], range: RangeDescriptor): RangeDescriptor | undefined {
  const home = range.pool === undefined ? undefined : ranges.find(range.keyspace, EMPTY_KEY)
  return home && [home.owner, ...home.standbys].some((region) => !mayHold(range, region)) ? home : undefined
}

export function holdingHandlers(parts: () => ReportParts): HandlersOf<typeof HoldingServiceDefinition> {
  return {
    findCopies: async ({ spans }, { signal }) => {
      if (spans.length > PAGE_MAX) throw new MeridianError('REQUEST_TOO_LARGE', `spans: at most ${PAGE_MAX}`)
      return askHere(parts(), spans, signal)
    },
  }
}

/** What each region has of at most PAGE_MAX ranges. */
export async function askRegions(
  server: ReportParts,
  ranges: readonly RangeDescriptor[],
  signal: AbortSignal,
): Promise<Map<RegionId, FindCopiesResponse>> {
  const spans = ranges.map(spanOf)
  // A witness has no servers, and no data.
  const regions = [...server.globalView.regions.values()].filter(
    ({ servers }) => servers.length > 0 && spans.length > 0,
  )
  const asked = regions
    .map(({ region }) => region)
    .toSorted()
    .map(async (region) => [region, await askRegion(server, region, spans, signal)] as const)
  return new Map(await Promise.all(asked))
}

async function askRegion(
  server: ReportParts,
  region: RegionId,
  spans: KeySpan[],
  signal: AbortSignal,
): Promise<FindCopiesResponse> {
  if (region === server.region) return askHere(server, spans, signal)
  const { globalView, pool, clock } = server
  const untilMs = clock.nowMs() + WAIT_MS.region
  let reason = ''
  // One after the other, because each of them would ask all nodes.
  for (const address of globalView.regions.get(region)?.servers ?? []) {
    const timeoutMs = untilMs - clock.nowMs()
    if (timeoutMs <= 0) break
    try {
      return await clientOf(HoldingServiceDefinition, pool.channel(address)).findCopies(
        { spans },
        { timeoutMs, signal },
      )
    } catch (error) {
      reason = messageOf(error)
    }
  }
  return { copies: [], unasked: [{ region, name: '', reason }] }
}

function askHere(server: ReportParts, spans: readonly KeySpan[], signal: AbortSignal): Promise<FindCopiesResponse> {
  const untilMs = server.clock.nowMs() + WAIT_MS.holders
  const nodes = server.regionView.nodeRecords().filter(({ duty }) => duty !== 'decommissioned')
  const holders = nodes.map((node) => nodeHolder(server, node, untilMs, signal))
  return findCopies(server.region, [...backupHolders(server, WAIT_MS.holders), ...holders], spans)
}

const nodeHolder = ({ pool, clock }: ReportParts, node: NodeRecord, untilMs: number, signal: AbortSignal): Holder => ({
  name: node.nodeId,
  pool: node.pool ?? '',
  ask: async () => {
    const timeoutMs = untilMs - clock.nowMs()
    if (node.status === 'down') throw new Error('it is down')
    if (timeoutMs <= 0) throw new Error('the request timed out before this node was asked; run the report again')
    const client = shardClient(pool.channel(node.address))
    const { holdings } = await client.getPositions({ shardIds: [], holdings: true }, { timeoutMs, signal })
    if (holdings === undefined) throw new Error('its version does not report what it stores; upgrade it')
    return holdings.items
  },
})

/** Where the page before has ended. */
interface Place {
  readonly keyspace: string
  readonly start: string
}

const tokenOf = ({ keyspace, start }: Place): string => `${Buffer.from(start, 'latin1').toString('hex')}.${keyspace}`

function placeIn(token: string): Place | undefined {
  if (token === '') return undefined
  const [, hex, keyspace] = /^((?:[0-9a-f]{2})*)\.(.+)$/.exec(token) ?? []
  if (hex === undefined || keyspace === undefined)
    throw invalidField('pageToken', 'pageToken: give the nextPageToken of the page before')
  return { keyspace, start: Buffer.from(hex, 'hex').toString('latin1') }
}

const isBehind = ({ keyspace, start }: RangeDescriptor, after: Place | undefined): boolean =>
  after === undefined || keyspace > after.keyspace || (keyspace === after.keyspace && start > after.start)
