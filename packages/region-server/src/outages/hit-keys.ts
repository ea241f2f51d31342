import { takeoverOperation } from '@meridian/global'
import { TakeoverRecordServiceDefinition } from '@meridian/protocol'
import type { HitTenant, ListTakenKeysResponse, TakenKeys, TenantKeys } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import {
  allowedRegions,
  budgetOf,
  compareEnds,
  formatTenant,
  keyOfBytes,
  keyOfTenant,
  lastAtOrBelow,
  messageOf,
  nodesIn,
  parseAuditLine,
  rangeContains,
  rangeIsOpen,
  regionLeaseKey,
  timeOf,
} from '@meridian/topology'
import type { AuditRecord, Key, KeyRange, RangeDescriptor, RegionId } from '@meridian/topology'
import { fieldsOf } from '../events/derive-events.ts'
import { databasesOf } from '../home/database-tables.ts'
import type { ServerParts } from '../server-parts.ts'
import { spanOf } from '../residency/find-copies.ts'
import type { TenantKeyspace } from '../tenants/keyspace.ts'
import { ownedBy } from './find-outages.ts'
import type { FoundOutage } from './find-outages.ts'

export const ASK_MS = 1500
/** A region that still ran this long after its last renewal has tried another, ms. */
const RENEWAL_MS = 2500

/** Keys that an outage hit, and what it means for each of their tenants. */
export interface HitKeys extends KeyRange, Pick<HitTenant, 'state' | 'stayed' | 'why' | 'mayWrite'> {
  /** Absent while they are stopped, or if it is not known. */
  readonly resumedWallMs?: number | undefined
  /** Present if a standby has them. Without a `boot`, only the map says so. */
  readonly taken?: TakenKeys
}

export interface Hit {
  /** In key order. */
  readonly keys: readonly HitKeys[]
  readonly sinceWallMs: number
  /** Why each database did not answer. */
  readonly silent: ReadonlyMap<RegionId, string>
}

/** @throws Error if it is known not to answer */
export function recordsIn(server: ServerParts, { keyspace, ongoing, region: lost }: FoundOutage, region: RegionId) {
  const node = nodesIn(server.nodesOf(region) ?? [], server.globalView.ranges.list(keyspace)[0]).find(
    ({ status, duty }) => status !== 'down' && duty !== 'decommissioned',
  )
  if (node === undefined || (ongoing && region === lost)) throw new Error('it is not back')
  return clientOf(TakeoverRecordServiceDefinition, server.pool.channel(node.address))
}

const byStart = (a: KeyRange, b: KeyRange): number => (a.start < b.start ? -1 : 1)
const keysOf = ({ start, end }: TenantKeys): KeyRange => ({ start: keyOfBytes(start), end: keyOfBytes(end) })

/** @param all in key order */
export function keysAt<T extends KeyRange>(all: readonly T[], key: Key): T | undefined {
  const found = all[lastAtOrBelow(all, key)]
  return found !== undefined && rangeContains(found, key) ? found : undefined
}

/** The new owners remember what they took over. The map tells what has not left, or is not open yet. */
export async function findHit(
  server: ServerParts,
  of: TenantKeyspace,
  outage: FoundOutage,
  signal: AbortSignal,
): Promise<Hit> {
  const { keyspace, region: lost, entry } = outage
  const ranges = server.globalView.ranges.list(keyspace)
  const silent = new Map<RegionId, string>()
  const told = new Map<RegionId, ListTakenKeysResponse>()
  const request = { keyspace, fromWallMs: outage.sinceWallMs, untilWallMs: outage.nextWallMs }
  const ask = async (region: RegionId): Promise<unknown> =>
    told.set(region, await recordsIn(server, outage, region).listTakenKeys(request, { timeoutMs: ASK_MS, signal }))
  const regions = ranges[0] === undefined ? [] : databasesOf(server, ranges[0])
  await Promise.all(
    regions.map((region) => ask(region).catch((error: unknown) => silent.set(region, messageOf(error)))),
  )

  const own: ReadonlySet<string> = new Set([...(server.nodesOf(lost) ?? [])].map(({ nodeId }) => nodeId))
  const opened = [...told.values()]
    .flatMap(({ taken }) => taken)
    .flatMap((taken): HitKeys[] =>
      taken.keys && own.has(taken.node)
        ? [
            {
              ...keysOf(taken.keys),
              state: 'taken-over',
              stayed: '',
              why: '',
              resumedWallMs: taken.openedWallMs,
              taken,
            },
          ]
        : [],
    )
    .toSorted(byStart)
  const prefix = `${takeoverOperation(lost, BigInt(outage.term))}:`
  const open = new Map([...told].map(([region, answer]) => [region, answer.open.map(keysOf)]))
  const unopened = ranges
    .filter((range) => range.operation.startsWith(prefix) && rangeIsOpen(range))
    .map((range): HitKeys => {
      const { start, end, owner, generation } = range
      const taken = { keys: spanOf(range), generation, node: '', boot: '', markWallMs: 0, openedWallMs: 0 }
      const served = open.get(owner)
      const state = served === undefined ? 'unknown' : keysAt(served, start) ? 'taken-over' : 'stopped'
      const trouble = server.copies.trouble?.(range.rangeId, owner)
      const why = `${owner} has not opened it yet${trouble?.state === 'stopped' ? `: ${trouble.why}` : ''}`
      return { start, end, state, stayed: '', why: state === 'stopped' ? why : '', taken }
    })
  const setAside: SetAside = new Map(
    [...told.values()]
      .flatMap((answer) => answer.setAside)
      .map((tenant) => [
        server.globalView.ranges.find(keyspace, keyOfTenant(of.type, tenant))?.rangeId,
        `tenant ${formatTenant(tenant)} is set aside`,
      ]),
  )
  const stayed = outage.ongoing
    ? stillThere(server, outage, setAside)
    : await waitedThere(server, outage, told.get(lost)?.kept.map(keysOf) ?? [], setAside, signal)
  const rest = [...unopened, ...stayed].filter(({ start }) => keysAt(opened, start) === undefined)
  // The last mark tells better than the last renewal when a database died. But streams go on while a region is only silent.
  const lastMarkMs = opened.reduce((last, { taken }) => Math.max(last, taken?.markWallMs ?? 0), 0)
  const sinceWallMs = lastMarkMs > 0 && lastMarkMs < outage.sinceWallMs + RENEWAL_MS ? lastMarkMs : outage.sinceWallMs
  if (entry?.left === 0 && !outage.ongoing) silent.delete(lost)
  return { keys: [...opened, ...rest].toSorted(byStart), sinceWallMs, silent }
}

/** For each range with such a tenant: the words for it. */
type SetAside = ReadonlyMap<RangeDescriptor['rangeId'] | undefined, string>

function whyStayed(range: RangeDescriptor): Pick<HitKeys, 'stayed' | 'why'> | undefined {
  const allowed = allowedRegions(range)
  if (range.standbys.length > 0)
    return range.failover === 'manual' ? { stayed: 'manual', why: 'it fails over by hand only' } : undefined
  return allowed?.length === 1
    ? { stayed: 'residency', why: `its residency allows only ${allowed.join()}` }
    : { stayed: 'no-standby', why: 'it has no standby' }
}

function stillThere(server: ServerParts, { keyspace, region }: FoundOutage, setAside: SetAside): HitKeys[] {
  const forecast = server.authority.forecast(region)
  const verdicts = new Map(forecast?.plan.verdicts.map(({ range, verdict }) => [range.rangeId, verdict]))
  const isBarred = server.authority.regions().some((each) => each.region === region && each.record.status === 'barred')
  const reasonOf = (range: RangeDescriptor): Pick<HitKeys, 'stayed' | 'why'> => {
    const [verdict, aside] = [verdicts.get(range.rangeId), setAside.get(range.rangeId)]
    if (verdict?.kind === 'take' && forecast?.brake === undefined)
      return { stayed: '', why: `${verdict.target} will take it over` }
    if (verdict?.kind === 'leave' && aside !== undefined)
      return { stayed: 'set-aside', why: `${aside}, and ${verdict.why}` }
    return { stayed: 'other', why: forecast?.brake ?? verdict?.why ?? '' }
  }
  return ownedBy(server, keyspace, region).map((range) => {
    const { start, end } = range
    const hasBudget = (forecast?.goneMs ?? 0) < budgetOf(range) && server.databaseWatch?.isDown(region) !== true
    const writing = (hasBudget || server.globalView.isEndless(range)) && { mayWrite: true }
    const byPolicy = isBarred && range.standbys.length > 0 ? undefined : whyStayed(range)
    return { start, end, state: 'stopped', ...writing, ...(byPolicy ?? reasonOf(range)) }
  })
}

/** After the region is back: the ranges that it has had all the time. */
async function waitedThere(
  server: ServerParts,
  outage: FoundOutage,
  kept: readonly KeyRange[],
  setAside: SetAside,
  signal: AbortSignal,
): Promise<HitKeys[]> {
  const { keyspace, region, entry } = outage
  const ranges = ownedBy(server, keyspace, region).flatMap((range) => {
    const keys = keysAt(kept, range.start)
    return keys ? [{ ...range, end: compareEnds(keys.end, range.end) < 0 ? keys.end : range.end }] : []
  })
  if (entry === undefined || entry.left === 0 || ranges.length === 0) return []
  const resumedWallMs = entry.phase === 'stopped' ? entry.updatedWallMs : await returnOf(server, outage, signal)
  // The journal has no reason for each range.
  const noted = { stayed: 'other', why: `of all ranges, the takeover noted: ${entry.plan ?? entry.note}` }
  return ranges.map((range) => {
    const { start, end } = range
    const aside = setAside.get(range.rangeId)
    const other = aside === undefined ? noted : { stayed: 'set-aside', why: aside }
    return { start, end, state: 'resumed', resumedWallMs, ...(whyStayed(range) ?? other) }
  })
}

/** A region that was cut off may not have seen that it was silent. Then its record changes only the term. */
export const isReturn = ({ changes }: AuditRecord, region: RegionId): boolean =>
  changes.some((change) => change.key === regionLeaseKey(region) && fieldsOf(change)['status'] === 'live')

/** When the region had its lease again. Only the audit log has that. */
async function returnOf(
  { audit }: ServerParts,
  { region, sinceWallMs }: FoundOutage,
  signal: AbortSignal,
): Promise<number | undefined> {
  const leaseKey = regionLeaseKey(region)
  for await (const text of audit?.global.read(sinceWallMs, () => {}) ?? []) {
    signal.throwIfAborted()
    if (!text.includes(leaseKey)) continue
    const { record } = parseAuditLine(text)
    if (isReturn(record, region) && timeOf(record) > sinceWallMs) return timeOf(record)
  }
  return undefined
}
