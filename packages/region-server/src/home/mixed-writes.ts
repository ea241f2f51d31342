import type { MixedWrites, PlaceTenantsResponse } from '@meridian/protocol'
import { counted, EMPTY_KEY, formatTenant, keyOfTenant, messageOf } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { agentIn } from '../tenants/ask-owners.ts'
import type { Goal } from '../tenants/goals.ts'
import type { TenantKeyspace } from '../tenants/keyspace.ts'
import { globalTablesOf, hasGlobalRows } from './database-tables.ts'

/** For all pages together, ms. */
const ASK_MS = 3000
const LISTED_MAX = 1000
const NAMED_MAX = 10
/** Counts of a shorter time miss daily work, so a warning says how old they are. */
const TELLING_MS = 24 * 3_600_000

type Breakage = Pick<PlaceTenantsResponse, 'warnings' | 'mixedWrites' | 'countedSinceWallMs'>

const timeText = (wallMs: number): string => `${new Date(wallMs).toISOString().slice(0, 19)}Z`

/** What the home has counted. @param tenants empty: all @throws Error if that is not known */
export async function mixedWritesOf(
  server: ServerParts,
  first: RangeDescriptor,
  tenants: string[],
  signal: AbortSignal,
): Promise<{ counts: MixedWrites[]; sinceWallMs: number }> {
  const agent = agentIn(server, first.owner, first)
  const untilMs = server.clock.nowMs() + ASK_MS
  const counts: MixedWrites[] = []
  for (let pageToken = ''; ;) {
    const timeoutMs = Math.max(1, untilMs - server.clock.nowMs())
    const page = await agent.countMixedWrites({ keyspace: first.keyspace, tenants, pageToken }, { timeoutMs, signal })
    if (page.sinceWallMs === undefined) throw new Error('it does not serve as the home yet')
    counts.push(...page.counts)
    pageToken = page.nextPageToken
    if (pageToken === '') return { counts, sinceWallMs: page.sinceWallMs }
  }
}

export function countText({ tenant, table, transactions, sinceWallMs }: MixedWrites): string {
  const some = `${counted(transactions, 'transaction')} since ${timeText(sinceWallMs)}`
  return tenant === ''
    ? `${some} wrote ${table} and too many tenants to name; they are refused if one of those is away from the home`
    : `tenant ${formatTenant(tenant)} had ${some} that also wrote ${table}; away from the home they are refused`
}

export const youngCounts = ({ wallMs }: ServerParts, sinceWallMs: number): string[] =>
  wallMs() - sinceWallMs < TELLING_MS
    ? [
        `the home counts transactions that write a tenant and global rows only since ${timeText(sinceWallMs)}: earlier ones are unknown`,
      ]
    : []

/** The transactions that would be refused, because the goals part their tenant and the home. @param goals in key order */
export async function breakageOf(
  server: ServerParts,
  { keyspace, type }: TenantKeyspace,
  goals: readonly Goal[],
  signal: AbortSignal,
): Promise<Breakage> {
  const nothing = { warnings: [], mixedWrites: [] }
  const first = server.ownership.lookupLocal(keyspace, EMPTY_KEY)
  const home = goals[0]?.start === EMPTY_KEY ? goals[0].to.owner : first.owner
  const leaving = goals.filter(({ from, to }) => from.owner === first.owner && to.owner !== home)
  if (home === first.owner && leaving.length === 0) return nothing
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
    const { counts, sinceWallMs } = await mixedWritesOf(server, first, asked, signal)
    const all = counts.filter(parts).toSorted((a, b) => b.transactions - a.transactions)
    const warnings = all.slice(0, NAMED_MAX).map(countText)
    if (all.length > NAMED_MAX) warnings.push(`and ${counted(all.length - NAMED_MAX, 'lower count')}`)
    warnings.push(...youngCounts(server, sinceWallMs))
    return { warnings, mixedWrites: all.slice(0, LISTED_MAX), countedSinceWallMs: sinceWallMs }
  } catch (error) {
    const text = `it is unknown whether transactions write these tenants and global rows; away from the home they are refused. ${first.owner} did not tell`
    return { ...nothing, warnings: [`${text}: ${messageOf(error)}`] }
  }
}
