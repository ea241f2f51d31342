import type {
  CountMixedWritesRequest,
  CountMixedWritesResponse,
  MixedWrites,
  PlaceTenantsResponse,
} from '@meridian/protocol'
import { counted, EMPTY_KEY, formatTenant, homeTenant, keyOfTenant, messageOf } from '@meridian/topology'
import type { Key, KeyType, RangeDescriptor, RegionId } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { agentIn } from '../tenants/ask-owners.ts'
import type { AskParts } from '../tenants/ask-owners.ts'
import type { Goal } from '../tenants/goals.ts'
import type { TenantKeyspace } from '../tenants/keyspace.ts'
import { globalTablesOf, hasGlobalRows } from './database-tables.ts'

/** For all pages together, ms. */
const ASK_MS = 3000
const LISTED_MAX = 1000
const NAMED_MAX = 10
/** Counts of a shorter time miss daily work, so a warning says how old they are. */
const TELLING_MS = 24 * 3_600_000

export type CountParts = AskParts & Pick<ServerParts, 'clock' | 'ownership' | 'wallMs'>
export type Breakage = Pick<PlaceTenantsResponse, 'warnings' | 'mixedWrites' | 'countedSinceWallMs'> & {
  /** Whether all databases concerned can commit a tenant's rows together with the global rows of another. */
  readonly canCommitMixed?: boolean
}

const CONDITIONS = 'away from the home, such transactions work only through a proxy, and not as SERIALIZABLE'
const UPGRADE = 'Upgrade all agents.'

const timeText = (wallMs: number): string => `${new Date(wallMs).toISOString().slice(0, 19)}Z`

/** All pages of one owner's counts. */
async function countsOf(
  server: CountParts,
  owner: RegionId,
  first: RangeDescriptor,
  request: Pick<CountMixedWritesRequest, 'tenants' | 'tenantChanges'>,
  signal: AbortSignal,
): Promise<Omit<CountMixedWritesResponse, 'nextPageToken'>> {
  const agent = agentIn(server, owner, first)
  const untilMs = server.clock.nowMs() + ASK_MS
  const counts: MixedWrites[] = []
  for (let pageToken = ''; ;) {
    const timeoutMs = Math.max(1, untilMs - server.clock.nowMs())
    const page = await agent.countMixedWrites(
      { ...request, keyspace: first.keyspace, pageToken },
      { timeoutMs, signal },
    )
    counts.push(...page.counts)
    pageToken = page.nextPageToken
    if (pageToken === '') return { ...page, counts }
  }
}

/** What the home has counted. @param tenants empty: all @throws Error if that is not known */
export async function mixedWritesOf(
  server: CountParts,
  first: RangeDescriptor,
  tenants: string[],
  signal: AbortSignal,
): Promise<{ counts: MixedWrites[]; sinceWallMs: number; obstacle: string }> {
  const { counts, sinceWallMs, obstacle = UPGRADE } = await countsOf(server, first.owner, first, { tenants }, signal)
  if (sinceWallMs === undefined) throw new Error('it does not serve as the home yet')
  return { counts, sinceWallMs, obstacle }
}

/** @param obstacle what to do so that such transactions work away from the home. Empty if they do */
export function countText({ tenant, table, transactions, sinceWallMs }: MixedWrites, obstacle: string): string {
  const fate = obstacle === '' ? 'commit across the WAN' : 'are refused'
  const some = `${counted(transactions, 'transaction')} since ${timeText(sinceWallMs)}`
  return tenant === ''
    ? `${some} wrote ${table} and too many tenants to name; they ${fate} if one of those is away from the home`
    : `tenant ${formatTenant(tenant)} had ${some} that also wrote ${table}; away from the home they ${fate}`
}

export const youngCounts = ({ wallMs }: CountParts, sinceWallMs: number): string[] =>
  wallMs() - sinceWallMs < TELLING_MS
    ? [
        `the home counts transactions that write a tenant and global rows only since ${timeText(sinceWallMs)}: earlier ones are unknown`,
      ]
    : []

/** The transactions that would be refused, or need two-phase commit, after the goals. @param goals in key order */
export async function breakageOf(
  server: CountParts,
  of: TenantKeyspace,
  goals: readonly Goal[],
  signal: AbortSignal,
): Promise<Breakage> {
  const [home, changes] = await Promise.all([
    homeBreakage(server, of, goals, signal),
    changeBreakage(server, of, goals, signal),
  ])
  return {
    ...home,
    warnings: [...changes.warnings, ...home.warnings],
    mixedWrites: highestFirst([...changes.mixedWrites, ...home.mixedWrites]).slice(0, LISTED_MAX),
  }
}

const highestFirst = (counts: readonly MixedWrites[]): MixedWrites[] =>
  counts.toSorted((a, b) => b.transactions - a.transactions)

const warningsOf = (all: readonly MixedWrites[], textOf: (count: MixedWrites) => string): string[] => [
  ...all.slice(0, NAMED_MAX).map(textOf),
  ...(all.length > NAMED_MAX ? [`and ${counted(all.length - NAMED_MAX, 'lower count')}`] : []),
]

function changeText(
  type: KeyType,
  { tenant, otherTenant = '', table, transactions, sinceWallMs }: MixedWrites,
): string {
  const sides = [tenant, otherTenant].map((each) =>
    each === homeTenant(type) ? 'the global rows' : `tenant ${formatTenant(each)}`,
  )
  return `${counted(transactions, 'transaction')} since ${timeText(sinceWallMs)} passed rows of ${table} between ${sides.join(' and ')}; with different owners they are refused`
}

/** Those that change the tenant of a row, where the goals part the two tenants. */
async function changeBreakage(
  server: CountParts,
  { keyspace, type }: TenantKeyspace,
  goals: readonly Goal[],
  signal: AbortSignal,
): Promise<Breakage> {
  const first = server.ownership.lookupLocal(keyspace, EMPTY_KEY)
  const moving = goals.filter(({ from, to }) => from.owner !== to.owner)
  const targets = new Map(moving.map(({ key, to }) => [key, to.owner]))
  const parts = ({ tenant, otherTenant }: MixedWrites): boolean => {
    if (otherTenant === undefined) return false
    const [key, other] = [keyOfTenant(type, tenant), keyOfTenant(type, otherTenant)]
    // If both move, the count comes twice.
    if (targets.has(other) && other < key) return false
    const ownerOf = (each: Key): RegionId => server.ownership.lookupLocal(keyspace, each).owner
    return ownerOf(key) === ownerOf(other) && targets.get(key) !== (targets.get(other) ?? ownerOf(other))
  }
  const unknown: string[] = []
  const ask = async ([owner, own]: [RegionId, Goal[]]): Promise<MixedWrites[]> => {
    const request = { tenants: own.map(({ tenant }) => tenant), tenantChanges: true }
    try {
      return (await countsOf(server, owner, first, request, signal)).counts.filter(parts)
    } catch (error) {
      unknown.push(
        `it is unknown whether rows pass between these tenants and others. ${owner} did not report it: ${messageOf(error)}`,
      )
      return []
    }
  }
  const all = highestFirst((await Promise.all([...Map.groupBy(moving, ({ from }) => from.owner)].map(ask))).flat())
  return { warnings: [...warningsOf(all, (count) => changeText(type, count)), ...unknown], mixedWrites: all }
}

async function obstacleIn(
  server: CountParts,
  owner: RegionId,
  first: RangeDescriptor,
  signal: AbortSignal,
): Promise<string> {
  try {
    return (await countsOf(server, owner, first, { tenants: [] }, signal)).obstacle ?? UPGRADE
  } catch (error) {
    return `Try again when the agent of ${owner} answers: ${messageOf(error)}`
  }
}

/** Those that write a tenant and global rows, where the goals part that tenant and the home. */
async function homeBreakage(
  server: CountParts,
  { keyspace, type }: TenantKeyspace,
  goals: readonly Goal[],
  signal: AbortSignal,
): Promise<Breakage> {
  const nothing = { warnings: [], mixedWrites: [] }
  const first = server.ownership.lookupLocal(keyspace, EMPTY_KEY)
  const home = goals[0]?.start === EMPTY_KEY ? goals[0].to.owner : first.owner
  const leaving = goals.filter(({ from, to }) => from.owner === first.owner && to.owner !== home)
  if (home === first.owner && goals.every(({ from, to }) => to.owner === home || to.owner === from.owner))
    return nothing
  const tables = await globalTablesOf(server, first, signal)
  if (tables !== undefined && !hasGlobalRows(tables)) return nothing
  const asked = home === first.owner ? leaving.map(({ tenant }) => tenant) : []
  const owners = new Map(goals.map(({ key, to }) => [key, to.owner]))
  const parts = ({ tenant }: MixedWrites): boolean => {
    if (tenant === '') return true
    const key = keyOfTenant(type, tenant)
    const { owner } = server.ownership.lookupLocal(keyspace, key)
    return owner === first.owner && (owners.get(key) ?? owner) !== home
  }
  try {
    const others = new Set([home, ...goals.map(({ to }) => to.owner)]).difference(new Set([first.owner]))
    const [{ counts, sinceWallMs, ...atHome }, ...elsewhere] = await Promise.all([
      mixedWritesOf(server, first, asked, signal),
      ...[...others].map((owner) => obstacleIn(server, owner, first, signal)),
    ])
    const obstacle = [atHome.obstacle, ...elsewhere].find((each) => each !== '') ?? ''
    const all = highestFirst(counts.filter(parts))
    const warnings = warningsOf(all, (count) => countText(count, obstacle))
    if (all.length > 0) warnings.push(`${CONDITIONS}${obstacle && `. They also need this: ${obstacle}`}`)
    warnings.push(...youngCounts(server, sinceWallMs))
    return { warnings, mixedWrites: all, countedSinceWallMs: sinceWallMs, canCommitMixed: obstacle === '' }
  } catch (error) {
    const text = `it is unknown whether transactions write these tenants and global rows, and whether those would work away from the home. ${first.owner} did not report it`
    return { ...nothing, warnings: [`${text}: ${messageOf(error)}`] }
  }
}
