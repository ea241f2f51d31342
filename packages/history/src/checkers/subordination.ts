import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { GLOBAL_TIER } from '../events/store-event.ts'
import { isExact } from './run-facts.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { commitsAreWhole, placeOf } from './witnessed.ts'

/**
 * Safety I6: a region commits shards only under generations that G committed for that range, with that region as owner.
 *
 * Pages of standby regions assign no leaders and are left out.
 *
 * The commit of G must exist. Only in runs with exact times must it also come first. In other runs, the two tiers have no common
 * clock, and the times of witnesses do not show the order of commits. The check is still strict, because a generation is committed
 * once (I2). So a region that acts before G is caught, unless it guesses the next decision of G.
 */
export function checkSubordination(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const exact = isExact(history)
  const granted = new Map<string, number>()
  for (const { range, gen, owner, status, t } of eventsOf(history, 'g.commit')) {
    const name = nameOf(range, gen, owner)
    if (status !== 'gone') granted.set(name, Math.min(t, granted.get(name) ?? Infinity))
  }
  // If the history of G is incomplete, a missing generation may have been committed.
  const whole = commitsAreWhole(history, (tier) => tier === GLOBAL_TIER, findings)
  commitsAreWhole(history, (tier) => tier !== GLOBAL_TIER, findings)
  const commits = eventsOf(history, 'e.commit').filter(({ status, page }) => status !== 'gone' && page !== 'standby')
  const used = new Set<string>()
  for (const commit of commits) {
    const { range, gen, region, shard } = commit
    const name = nameOf(range, gen, region)
    used.add(name)
    const given = granted.get(name)
    const what = `${region} committed shard ${shard} under generation ${gen} of range ${range} at ${placeOf(commit)}`
    if (whole && given === undefined) findings.violation(`${what}, which G never gave to it`)
    if (exact && given !== undefined && commit.t < given) findings.violation(`${what}, before G gave it to the region`)
  }
  if (commits.length === 0) findings.gap('no shard was committed')
  return findings.verdict(`${commits.length} commits of shards under ${used.size} generations, all committed by G`, {
    commits: commits.length,
    generations: used.size,
    granted: granted.size,
  })
}

const nameOf = (range: number, gen: string, region: string): string => `${range} ${gen} ${region}`
