import { compareTimestamps, formatTimestamp } from '@meridian/hlc'
import type { Timestamp } from '@meridian/hlc'
import { compareTokens, formatToken, token } from '@meridian/topology'
import type { Token } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { GLOBAL_TIER } from '../events/store-event.ts'
import { stampOf } from './clock-facts.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { commitsAreWhole, placeOf } from './witnessed.ts'

type Commit = EventOf<'g.commit'> | EventOf<'e.commit'>

/**
 * Safety I5 for stores that lost data: afterwards the tier has a higher incarnation, and all its commits are new. Every
 * generation of G and every stamp is above all that the tier had committed before, also above commits that a backup lacked.
 * The same holds for every token of a shard that a region leads. Void unless a store lost data.
 */
export function checkRestoredStore(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const tiers = new Map<string, readonly Commit[]>([
    [GLOBAL_TIER, eventsOf(history, 'g.commit')],
    ...Map.groupBy(eventsOf(history, 'e.commit'), ({ region }) => region),
  ])
  let [restores, after] = [0, 0]
  for (const [tier, all] of tiers) {
    const commits = all.filter(({ status }) => status !== 'gone')
    const incarnations = [...new Set(commits.map(({ inc }) => BigInt(inc)))].toSorted((a, b) => (a < b ? -1 : 1))
    for (const inc of incarnations.slice(1)) {
      restores += 1
      const before = commits.filter((commit) => BigInt(commit.inc) < inc)
      const own = commits.filter((commit) => BigInt(commit.inc) === inc)
      after += own.length
      checkAbove(tier, before, own, findings)
    }
  }
  for (const { tier, id } of restoresTold(history)) {
    const seen = new Set((tiers.get(tier) ?? []).map(({ inc }) => inc)).size
    if (seen < 2) findings.gap(`${tier} was restored (${id}), but had no commits under another incarnation`)
  }
  if (restores === 0) findings.gap('no store lost data')
  commitsAreWhole(history, () => true, findings)
  return findings.verdict(`${restores} stores lost data; all ${after} later commits are above everything before`, {
    restores,
    after,
  })
}

function checkAbove(tier: string, before: readonly Commit[], own: readonly Commit[], findings: Findings): void {
  const highest = new Map<string, Token>()
  for (const commit of before) {
    const decided = decidedBy(commit)
    const known = decided && highest.get(decided.what)
    if (decided !== undefined && (known === undefined || compareTokens(known, decided.token) < 0))
      highest.set(decided.what, decided.token)
  }
  const latest = before
    .map(({ stamp }) => stampOf(stamp))
    .reduce<Timestamp | undefined>(
      (a, b) => (a === undefined || (b !== undefined && compareTimestamps(a, b) < 0) ? b : a),
      undefined,
    )
  for (const commit of own) {
    const stamp = stampOf(commit.stamp)
    const what = `${tier} at ${placeOf(commit)}`
    const decided = decidedBy(commit)
    const known = decided && highest.get(decided.what)
    if (decided !== undefined && known !== undefined && compareTokens(decided.token, known) <= 0)
      findings.violation(
        `${what}: ${formatToken(decided.token)} of ${decided.what}, but ${formatToken(known)} existed before the loss`,
      )
    if (stamp !== undefined && latest !== undefined && compareTimestamps(stamp, latest) <= 0)
      findings.violation(`${what}: stamp ${commit.stamp}, but ${formatTimestamp(latest)} existed before the loss`)
  }
}

/** The generation or token that a commit creates; it must never be created again. Pages of standby regions create none. */
function decidedBy(commit: Commit): { readonly what: string; readonly token: Token } | undefined {
  if (commit.kind === 'g.commit') return { what: 'any range', token: token(BigInt(commit.gen), 0) }
  if (commit.page === 'standby') return undefined
  return { what: `shard ${commit.shard}`, token: token(BigInt(commit.gen), BigInt(commit.epoch)) }
}

/** Restores that the driver of the run recorded. */
function restoresTold(history: readonly HistoryEvent[]): { readonly tier: string; readonly id: string }[] {
  return eventsOf(history, 'fault.on').flatMap(({ fault, target, id }) =>
    fault === 'restore' ? [{ tier: target.slice(target.indexOf(':') + 1), id }] : [],
  )
}
