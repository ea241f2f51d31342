import { knownRegion } from '@meridian/global'
import type { CountLostResponse, GetOutageRequest, GetOutageResponse, HitTenant } from '@meridian/protocol'
import {
  allowedRegions,
  compareEnds,
  EMPTY_KEY,
  forbiddenRegions,
  homeTenant,
  invalidField,
  keyBytes,
  keyOfHex,
  keyOfTenant,
  mayHold,
  MeridianError,
  messageOf,
  soleTenantOf,
  tenantAtOrAbove,
} from '@meridian/topology'
import type { Key, RangeDescriptor } from '@meridian/topology'
import { globalTablesOf, hasGlobalRows } from '../home/database-tables.ts'
import type { ServerParts } from '../server-parts.ts'
import { askOwners } from '../tenants/ask-owners.ts'
import { tenantKeyspace } from '../tenants/keyspace.ts'
import type { TenantKeyspace } from '../tenants/keyspace.ts'
import { chosenUpTo, pageToken, readPageToken } from '../view/limits.ts'
import { isStale, outagesOf } from './find-outages.ts'
import type { FoundOutage } from './find-outages.ts'
import { ASK_MS, findHit, keysAt, recordsIn } from './hit-keys.ts'
import type { Hit, HitKeys } from './hit-keys.ts'

interface Named {
  readonly tenant: string
  readonly wholeRange?: boolean
}

export async function getOutage(
  server: ServerParts,
  request: GetOutageRequest,
  signal: AbortSignal,
): Promise<GetOutageResponse> {
  const of = tenantKeyspace(server, request.keyspace)
  const region = knownRegion(server, request.region)
  const { only, term } = request
  if (!['', 'stopped', 'stayed', 'lost'].includes(only))
    throw invalidField('only', 'only: stopped, stayed, lost or nothing')
  const size = chosenUpTo('pageSize', request.pageSize, 100, 1000)
  const [hex = ''] = readPageToken(request.pageToken, /^outage ((?:[0-9a-f]{2})+)$/) ?? []
  const from = keyOfHex(hex)
  const outage = outagesOf(server, of.keyspace, region).find((each) => term === 0 || each.term === term)
  if (outage === undefined)
    throw new MeridianError('OPERATION_UNKNOWN', `no such outage of ${region} is known: see meridian outage list`)

  const hit = await findHit(server, of, outage, signal)
  const wanted = hit.keys.filter(
    ({ state, stayed }) =>
      only === '' || (only === 'stopped' && state === 'stopped') || (only === 'stayed' && stayed !== ''),
  )
  const homeKeys = keysAt(hit.keys, EMPTY_KEY)
  const [lost, { named, gaps }, tables] = await Promise.all([
    lostIn(server, outage, hit, { from, limit: size + 1 }, signal),
    namesIn(server, of, hit, rangesOver(server, of, wanted, from), size + 1, signal),
    homeKeys && globalTablesOf(server, server.ownership.lookupLocal(of.keyspace, EMPTY_KEY), signal),
  ])
  const counts = new Map(lost.tenants.map(({ tenant, transactions }) => [keyOfTenant(of.type, tenant), transactions]))
  const homeKey = keyOfTenant(of.type, homeTenant(of.type))
  const hasHome = homeKeys !== undefined && (tables === undefined || hasGlobalRows(tables))
  // A tenant whose only rows were lost is in no database.
  const losing = only === '' || only === 'lost' ? lost.tenants : []
  const losers = losing.map(({ tenant }): Named => ({ tenant }))
  const byKey = new Map([...losers, ...named].map((each) => [keyOfTenant(of.type, each.tenant), each]))
  if (hasHome && !named.some(({ tenant }) => keyOfTenant(of.type, tenant) === homeKey)) byKey.delete(homeKey)
  const inOrder = [...byKey].toSorted(([a], [b]) => (a < b ? -1 : 1))
  // The home may have taken a place among the counts.
  const last = losing[size]
  const next = [inOrder[size]?.[0], last && keyOfTenant(of.type, last.tenant)]
    .filter((key) => key !== undefined)
    .toSorted()[0]

  const pauseOf = ({ state, resumedWallMs }: HitKeys): number | undefined => {
    const untilMs = state === 'stopped' ? server.wallMs() : resumedWallMs
    return untilMs === undefined ? undefined : Math.max(0, Math.round(untilMs - hit.sinceWallMs))
  }
  const described = (key: Key, keys: HitKeys, { tenant, wholeRange = false }: Named, count = 0): HitTenant => {
    const range = server.ownership.lookupLocal(of.keyspace, key)
    const lostTransactions = keys.state === 'resumed' ? 0 : lost.unknown === '' && keys.taken ? count : undefined
    const { state, stayed, why, mayWrite } = keys
    const mayHaveData = outage.ongoing || (keys.taken !== undefined && lost.unknown !== '')
    const forbidden = [...forbiddenRegions(range), ...(mayHaveData && !mayHold(range, region) ? [region] : [])]
    const residency = [...(allowedRegions(range) ?? [])]
    const rule = `its residency allows only ${residency.join(', ')}, but ${forbidden.join(', ')} still has its rows`
    return {
      tenant,
      state,
      mayWrite,
      owner: range.owner,
      pauseMs: pauseOf(keys),
      lostTransactions,
      stayed,
      why,
      residency,
      brokenRule: forbidden.length === 0 ? '' : rule,
      wholeRange,
      rangeId: range.rangeId,
    }
  }
  const pauses = hit.keys.map(pauseOf)
  const rangesOf = (keys: readonly HitKeys[]): number =>
    new Set(rangesOver(server, of, keys, EMPTY_KEY).map(({ rangeId }) => rangeId)).size
  return {
    outage: { ...outage, sinceWallMs: hit.sinceWallMs },
    tenants: inOrder.flatMap(([key, named]) => {
      const keys = next === undefined || key < next ? keysAt(hit.keys, key) : undefined
      return keys ? [described(key, keys, named, counts.get(key))] : []
    }),
    home: hasHome ? described(EMPTY_KEY, homeKeys, { tenant: '' }, lost.ofHome) : undefined,
    lostTransactions: lost.unknown === '' ? lost.transactions : undefined,
    lostUnknown: lost.unknown === '' ? '' : `${region} must list them, and ${lost.unknown}`,
    rangesTaken: rangesOf(hit.keys.filter(({ state }) => state === 'taken-over')),
    rangesStayed: rangesOf(hit.keys.filter(({ taken }) => taken === undefined)),
    longestPauseMs: pauses.reduce<number | undefined>(
      (a, b) => (a === undefined || b === undefined ? undefined : Math.max(a, b)),
      0,
    ),
    gaps: [
      ...(isStale(server) ? ['the global tier does not answer this server, so the owners may be old'] : []),
      ...[...hit.silent]
        .filter(([each]) => each !== region || !outage.ongoing)
        .map(([each, reason]) => `the database of ${each} does not answer: ${reason}`),
      ...gaps,
    ],
    taken: request.withTaken
      ? { items: hit.keys.flatMap(({ taken }) => taken ?? []), silentRegions: [...hit.silent.keys()] }
      : undefined,
    nextPageToken: next === undefined ? '' : pageToken('outage', Buffer.from(keyBytes(next)).toString('hex')),
  }
}

async function lostIn(
  server: ServerParts,
  outage: FoundOutage,
  { keys, silent }: Hit,
  { from, limit }: { readonly from: Key; readonly limit: number },
  signal: AbortSignal,
): Promise<CountLostResponse> {
  const { keyspace, region } = outage
  const none = { unknown: '', transactions: 0, ofHome: 0, tenants: [] }
  const taken = keys.flatMap((each) => each.taken ?? [])
  const heir = [...silent.keys()].find((each) => each !== region)
  if (outage.ongoing) return { ...none, unknown: 'it is not back' }
  if (heir !== undefined) return { ...none, unknown: `${heir} has not reported what it took over` }
  if (taken.length === 0) return none
  try {
    const request = { keyspace, taken, from: Buffer.from(keyBytes(from)), limit }
    return await recordsIn(server, outage, region).countLost(request, { timeoutMs: 2 * ASK_MS, signal })
  } catch (error) {
    return { ...none, unknown: `it does not answer: ${messageOf(error)}` }
  }
}

/** The ranges of today, cut to these keys. */
function rangesOver(
  { globalView: { ranges } }: ServerParts,
  { keyspace }: TenantKeyspace,
  all: readonly HitKeys[],
  from: Key,
): RangeDescriptor[] {
  const found: RangeDescriptor[] = []
  for (const keys of all) {
    if (keys.end !== EMPTY_KEY && keys.end <= from) continue
    let start = keys.start < from ? from : keys.start
    for (let range = ranges.find(keyspace, start); range !== undefined; range = ranges.find(keyspace, start)) {
      const isLast = compareEnds(range.end, keys.end) >= 0
      found.push({ ...range, start, end: isLast ? keys.end : range.end })
      if (isLast) break
      start = range.end
    }
  }
  return found
}

/** The first tenants with rows. A standby tells them in place of an owner that does not answer. */
async function namesIn(
  server: ServerParts,
  of: TenantKeyspace,
  { silent }: Hit,
  ranges: readonly RangeDescriptor[],
  limit: number,
  signal: AbortSignal,
): Promise<{ named: Named[]; gaps: string[] }> {
  const asked: RangeDescriptor[] = []
  const mute: RangeDescriptor[] = []
  for (const range of ranges) {
    const holder = [range.owner, ...range.standbys].find(
      (region) =>
        !silent.has(region) &&
        (region === range.owner || server.copies.standbyFacts(range.rangeId, region).unfinished !== true),
    )
    if (holder === undefined) mute.push(range)
    else asked.push({ ...range, owner: holder })
  }
  const { found, unasked } = await askOwners(server, of, asked, { limit, namesOnly: true }, signal)
  const failed = asked.filter(({ owner }) => unasked.some(({ region }) => region === owner))
  const guessed = [...mute, ...failed].flatMap((range): Named[] => {
    const tenant = tenantAtOrAbove(of.type, range.start)
    return tenant === undefined ? [] : [{ tenant, wholeRange: soleTenantOf(of.type, range) === undefined }]
  })
  return {
    named: [...found, ...guessed],
    gaps: unasked.map(({ region, reason }) => `the database of ${region} has not reported its tenants: ${reason}`),
  }
}
