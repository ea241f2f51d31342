import { compareTokens, formatKey, getOrInsert, parseKey, rangeContains } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import type { SampledRoute } from '../events/feed-event.ts'
import { parseToken } from '../events/token-text.ts'
import { CommittedRoutes } from './committed-routes.ts'
import type { DueRoute } from './committed-routes.ts'
import { placeIn, witnessedIn } from './replay.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { commitsAreWhole } from './witnessed.ts'

const FIELDS = ['region', 'range', 'shard', 'start', 'end', 'token', 'leader', 'reaches'] as const

/**
 * Safety I26: a router answers with the route that the commits give at its positions. That is the key's shard in the owner's
 * page, and only if the page has the generation of the range. Any other route must be newer, committed, and from a refusal.
 *
 * Every sample is judged for all its keys, because an answer that stays the same can become wrong.
 */
export function checkRoutes(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const counts = { routes: 0, ahead: 0, none: 0 }
  if (commitsAreWhole(history, () => true, findings)) {
    const events = history.filter(
      (event) => event.kind === 'feed.apply' || event.kind === 'route.sample' || event.kind === 'route.offer',
    )
    for (const own of Map.groupBy(events, ({ router, pinc }) => `${router} ${pinc}`).values())
      judgeRouter(history, own, findings, counts)
  }
  if (counts.routes === 0) findings.gap('no route was sampled')
  const held = `${counts.routes} routes as committed, ${counts.ahead} of them ahead of the feed; ${counts.none} times rightly none`
  return findings.verdict(held, counts)
}

/** @param own the events of one life of a router */
function judgeRouter(
  history: readonly HistoryEvent[],
  own: readonly HistoryEvent[],
  findings: Findings,
  counts: { routes: number; ahead: number; none: number },
): void {
  const isWitnessed = witnessedIn(history)
  const committed = new CommittedRoutes(history)
  const offers = new Set<string>()
  const answers = new Map<string, Map<Key, SampledRoute | undefined>>()
  for (const event of own) {
    if (event.kind === 'route.offer') offers.add(`${event.shard} ${event.token}`)
    if (event.kind === 'feed.apply') {
      if (!isWitnessed(event.stream, placeIn(event))) return
      committed.moveTo(event.stream, placeIn(event))
    }
    if (event.kind !== 'route.sample') continue
    const routes = getOrInsert(answers, event.keyspace, () => new Map())
    for (const [key, route] of Object.entries(event.changed)) routes.set(parseKey(key), route ?? undefined)
    for (const [key, route] of routes) {
      const due = committed.of(event.keyspace, key)
      counts[route === undefined ? 'none' : 'routes'] += 1
      if (FIELDS.every((field) => route?.[field] === due.route?.[field])) continue
      if (route !== undefined && offers.has(`${route.shard} ${route.token}`) && isAhead(history, key, route, due))
        counts.ahead += 1
      else {
        const what = `${event.router} has ${told(route)} for key "${formatKey(key)}"`
        findings.violation(`${what}, but the commits at its positions give ${told(due.route)}`)
      }
    }
  }
}

function isAhead(history: readonly HistoryEvent[], key: Key, route: SampledRoute, due: DueRoute): boolean {
  const { region, range, shard, start, end, leader, reaches } = route
  const token = parseToken(route.token)
  const [gen, epoch] = [String(token.generation), String(token.epoch)]
  return (
    compareTokens(token, due.token) > 0 &&
    rangeContains({ start: parseKey(start), end: parseKey(end) }, key) &&
    reaches === leader &&
    eventsOf(history, 'e.commit').some(
      (commit) =>
        commit.shard === shard &&
        commit.gen === gen &&
        commit.epoch === epoch &&
        commit.leader === leader &&
        commit.region === region &&
        commit.range === range,
    )
  )
}

function told(route: SampledRoute | undefined): string {
  if (route === undefined) return 'no route'
  const { region, range, shard, start, end, token, leader, reaches } = route
  const address = reaches === leader ? '' : ` at the address of ${reaches || 'nobody'}`
  return `shard ${shard} [${start}, ${end}) of range ${range} in ${region}, led by ${leader}${address} under ${token}`
}
