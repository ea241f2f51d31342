import type { BrokenStatement, PlaceTenantsResponse } from '@meridian/protocol'
import { counted, formatMs, MeridianError, messageOf } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import type { Outcome } from '../home/home-copies.ts'
import type { ServerParts } from '../server-parts.ts'
import { statementsOf } from './gather-statements.ts'
import type { GatherParts } from './gather-statements.ts'
import { lostNeeds, migrationWarnings } from './lost-needs.ts'

const LISTED_MAX = 1000
const NAMED_MAX = 10
/** Counts of a shorter time miss daily jobs. */
const TELLING_MS = 24 * 3_600_000

export type StatementParts = GatherParts & Pick<ServerParts, 'wallMs'>

const lineOf = ({ text, region, why, effect, calls }: BrokenStatement): string =>
  `would be refused in ${region} ${effect}: ${text || '(an unreadable statement)'} [${counted(calls, 'call')} seen; it ${why}]`

/** The statements of real traffic that would be refused after the outcome, and warnings that name them. */
export async function brokenBy(
  server: StatementParts,
  keyspace: KeyspaceName,
  outcome: Outcome,
  signal: AbortSignal,
): Promise<Pick<PlaceTenantsResponse, 'brokenStatements' | 'warnings'>> {
  const { ranges, regions } = server.globalView
  const lostIn = lostNeeds(ranges.list(keyspace), outcome)
  const broken: BrokenStatement[] = []
  const unknown: string[] = []
  const young = new Map<RegionId, number>()
  const ask = async (region: RegionId): Promise<void> => {
    const lost = lostIn(region)
    if (lost.size === 0) return
    const unseen = `it is unknown which statements without a tenant would break in ${region}`
    try {
      const seen = await statementsOf(server, keyspace, region, signal)
      if (seen === undefined) return
      if (seen.countedMs === 0) unknown.push(`${unseen}: a proxy there does not count them. Upgrade it`)
      else if (seen.countedMs < TELLING_MS) young.set(region, seen.countedMs)
      for (const { need, agoMs, ...statement } of seen.statements) {
        const effect = lost.get(need)
        if (effect !== undefined) broken.push({ ...statement, region, effect, lastWallMs: server.wallMs() - agoMs })
      }
    } catch (error) {
      unknown.push(`${unseen}: ${messageOf(error)}`)
    }
  }
  await Promise.all([...regions.keys()].map(ask))
  broken.sort((a, b) => b.calls - a.calls || a.text.localeCompare(b.text) || a.region.localeCompare(b.region))
  const more = broken.length - NAMED_MAX
  const age = `statements that name no tenant may be refused after this change. The proxies have recorded statements for only ${formatMs(Math.min(...young.values()))}, so they may have missed rare ones. To check those, run your scheduled jobs through a proxy, and then repeat the command with --dry-run`
  return {
    brokenStatements: broken.slice(0, LISTED_MAX),
    warnings: [
      ...broken.slice(0, NAMED_MAX).map(lineOf),
      ...(more > 0 ? [`and ${counted(more, 'rarer statement')}, which --json lists`] : []),
      ...migrationWarnings(ranges.list(keyspace), outcome),
      ...unknown.toSorted(),
      ...(young.size > 0 ? [age] : []),
    ],
  }
}

/** For a request without `force`. */
export function refusalOf(broken: readonly BrokenStatement[]): { summary: string; error: MeridianError } {
  const summary =
    `${counted(broken.length, 'statement')} that the application has run would be refused afterwards. ` +
    'Name the tenant in the WHERE or in the session, or proceed anyway with --force'
  // A long error is cut on its way.
  const lines = [`${summary}. --dry-run lists them`, ...broken.slice(0, NAMED_MAX).map(lineOf)]
  return { summary, error: new MeridianError('INVALID_ARGUMENT', lines.join('\n')) }
}
