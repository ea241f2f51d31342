import { adviceLines } from '@meridian/protocol'
import type { BrokenStatement, PlaceTenantsResponse } from '@meridian/protocol'
import { counted, formatMs, MeridianError, messageOf } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import type { Outcome } from '../home/home-copies.ts'
import type { Breakage } from '../home/mixed-writes.ts'
import type { ServerParts } from '../server-parts.ts'
import { adviceFor, stillToCure, withCommands } from './advice.ts'
import { fatesOf } from './fates.ts'
import { statementsOf } from './gather-statements.ts'
import type { GatherParts } from './gather-statements.ts'
import { migrationWarnings } from './lost-needs.ts'

const LISTED_MAX = 1000
const NAMED_MAX = 10
/** Statements that only become slower get fewer lines, because the advice sums them up. */
const SAMPLE_MAX = 3
/** Counts of a shorter time miss daily jobs. */
const TELLING_MS = 24 * 3_600_000
/** A statement that would wait stops a move only from this many calls on, so that a query typed by hand does not. */
const FREQUENT_CALLS = 100

export type StatementParts = GatherParts & Pick<ServerParts, 'wallMs'>

const REFUSED = 'would be refused in'
const WAITING = 'would wait for a round trip to the other owners in'
const ALLOW_OLDER_ROWS = `A role that may read rows up to 2 s old does not wait: ALTER ROLE ... SET meridian.max_age = '2s'`

const lineOf = (fate: string, { text, region, why, effect, calls, remedies }: BrokenStatement): string =>
  [
    `${fate} ${region} ${effect}: ${text || '(an unreadable statement)'} [${counted(calls, 'call')} seen; it ${why}]`,
    ...remedies.map((remedy) => remedy.text),
  ].join(' ')

const needsRemedy = ({ remedies }: BrokenStatement): boolean => remedies[0]?.kind !== 'none'

/**
 * One line for each of the first statements, with all regions in which it has the same fate. A remedy is named once, and one with
 * a command is left to the advice.
 */
function linesOf(fate: string, statements: readonly BrokenStatement[], limit = SAMPLE_MAX, isInJson = true): string[] {
  const groups = [...Map.groupBy(statements, ({ text, effect }) => `${effect}: ${text}`).values()]
  const named = new Set<string>()
  const lines = groups.slice(0, limit).flatMap((alike) => {
    const [first] = alike
    if (first === undefined) return []
    const remedies = first.remedies.filter(({ text, command }) => command === '' && !named.has(text))
    for (const { text } of remedies) named.add(text)
    const region = [...new Set(alike.map((each) => each.region))].join(', ')
    return lineOf(fate, { ...first, region, remedies, calls: alike.reduce((sum, { calls }) => sum + calls, 0) })
  })
  const more = groups.length - limit
  return more > 0
    ? [...lines, `and ${counted(more, 'rarer statement')}${isInJson ? ', which --json lists' : ''}`]
    : lines
}

/** The statements as the response lists them, and three kinds of warnings. */
interface Broken extends Pick<
  PlaceTenantsResponse,
  'brokenStatements' | 'riskyStatements' | 'forwardedStatements' | 'waitingStatements' | 'advice'
> {
  readonly refusals: string[]
  /** The statements that would cross the WAN, and the advice. */
  readonly crossings: string[]
  /** What the recorded statements cannot show. */
  readonly caveats: string[]
}

/**
 * The statements of real traffic that would be refused, be forwarded or wait after the outcome, and warnings that name them.
 *
 * @param mixed the home's counts for the tenants that part from it. A proxy does not record for which tenant a transaction has
 * written global rows, so such a transaction is only a warning if the home has counted none for these tenants.
 * @param directory the present directory tables. A proxy learns of a new one only when the application uses it again, and gives
 * its former advice until then.
 */
export async function brokenBy(
  server: StatementParts,
  keyspace: KeyspaceName,
  outcome: Outcome,
  mixed: Promise<Omit<Breakage, 'warnings'>>,
  directory: Promise<readonly string[]>,
  signal: AbortSignal,
): Promise<Broken> {
  const { ranges, regions } = server.globalView
  const fatesIn = fatesOf(ranges.list(keyspace), outcome)
  const broken: BrokenStatement[] = []
  const risky: BrokenStatement[] = []
  const forwarded: BrokenStatement[] = []
  const waiting: BrokenStatement[] = []
  const ofMixed: BrokenStatement[] = []
  const unknown: string[] = []
  const young = new Map<RegionId, number>()
  const ask = async (region: RegionId): Promise<void> => {
    const fateOf = fatesIn(region)
    if (fateOf === undefined) return
    const unseen = `it is unknown which statements without a tenant would break in ${region}`
    try {
      const seen = await statementsOf(server, keyspace, region, signal)
      if (seen === undefined) return
      if (seen.countedMs === 0) unknown.push(`${unseen}: a proxy there does not count them. Upgrade it`)
      else if (seen.countedMs < TELLING_MS) young.set(region, seen.countedMs)
      for (const { need, route, dependsOnRows, agoMs, ...statement } of stillToCure(seen.statements, await directory)) {
        const fate = fateOf({ need, route, dependsOnRows })
        if (fate === undefined) continue
        const list = { forwarded, waiting, risky, refused: need === 'mixed-write' ? ofMixed : broken }[fate.kind]
        list.push({
          ...withCommands(statement, keyspace),
          region,
          effect: fate.effect,
          lastWallMs: server.wallMs() - agoMs,
        })
      }
    } catch (error) {
      unknown.push(`${unseen}: ${messageOf(error)}`)
    }
  }
  await Promise.all([...regions.keys()].map(ask))
  const { mixedWrites, countedSinceWallMs, canCommitMixed } = await mixed
  const twoPhase = canCommitMixed === true ? ofMixed.splice(0) : []
  if (mixedWrites.length > 0 || countedSinceWallMs === undefined) broken.push(...ofMixed.splice(0))
  for (const list of [broken, risky, forwarded, waiting, ofMixed, twoPhase])
    list.sort((a, b) => b.calls - a.calls || a.text.localeCompare(b.text) || a.region.localeCompare(b.region))
  const age =
    'statements that name no tenant may be refused after this change, because their rows may then be in several databases, as for an UPDATE of all tenants. ' +
    `${broken.length + risky.length + ofMixed.length + unknown.length === 0 ? 'No recorded statement would be refused, but the' : 'The'} proxies have recorded statements for only ${formatMs(Math.min(...young.values()))}, so they may have missed rare ones. ` +
    'To check those, run your scheduled jobs through a proxy, and then repeat the command with --dry-run'
  const harmless = [...risky, ...forwarded, ...waiting].filter((each) => !needsRemedy(each))
  const advice = adviceFor([...broken, ...risky, ...forwarded, ...waiting], keyspace)
  return {
    advice,
    riskyStatements: risky.slice(0, LISTED_MAX),
    brokenStatements: broken.slice(0, LISTED_MAX),
    forwardedStatements: forwarded.slice(0, LISTED_MAX),
    waitingStatements: waiting.slice(0, LISTED_MAX),
    refusals: [
      ...linesOf(REFUSED, broken, NAMED_MAX),
      ...linesOf('may be refused in', risky.filter(needsRemedy), NAMED_MAX),
      ...linesOf(`counted only for other tenants so far, but ${REFUSED}`, ofMixed, NAMED_MAX, false),
    ],
    crossings: [
      ...linesOf('would be forwarded across the WAN from', forwarded.filter(needsRemedy)),
      ...linesOf(WAITING, waiting.filter(needsRemedy), NAMED_MAX),
      ...(waiting.some(needsRemedy) ? [ALLOW_OLDER_ROWS] : []),
      ...(harmless.length > 0
        ? [
            `${counted(harmless.length, 'other statement')} would need another region only for missing rows, or for the rows of that region. --json lists them`,
          ]
        : []),
      ...linesOf('would commit across the WAN in', twoPhase, SAMPLE_MAX, false),
      ...adviceLines(advice),
    ],
    caveats: [
      ...migrationWarnings(ranges.list(keyspace), outcome),
      ...unknown.toSorted(),
      ...(young.size > 0 ? [age] : []),
    ],
  }
}

/** Returns why a request without `force` is refused, if it is. */
export function refusalOf(
  broken: readonly BrokenStatement[],
  waiting: readonly BrokenStatement[],
): { summary: string; error: MeridianError } | undefined {
  const slow = waiting.filter((each) => each.calls >= FREQUENT_CALLS && needsRemedy(each))
  const [statements, fate, harm] =
    broken.length > 0
      ? [broken, REFUSED, 'would be refused afterwards. Name the tenant in the WHERE, split the transaction']
      : [slow, WAITING, 'often would wait for other regions afterwards. Follow the remedies']
  if (statements.length === 0) return undefined
  const count = counted(new Set(statements.map(({ text }) => text)).size, 'statement')
  const summary = `${count} that the application has run ${harm}, or proceed anyway with --force`
  // A long error is cut on its way.
  const lines = [
    `${summary}. --dry-run lists them`,
    ...statements.slice(0, NAMED_MAX).map((each) => lineOf(fate, each)),
  ]
  return { summary, error: new MeridianError('INVALID_ARGUMENT', lines.join('\n')) }
}
