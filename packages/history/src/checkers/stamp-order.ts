import { compareTimestamps, parseTimestamp } from '@meridian/hlc'
import { INCARNATION_KEY, STAMP_KEY } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { GLOBAL_TIER } from '../events/store-event.ts'
import { valueMark } from '../events/value-mark.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { byRevision, commitsAreWhole, placeOf } from './witnessed.ts'

interface Stamped {
  readonly inc: string
  readonly rev: string
  readonly stamp: string
  readonly status: string
}

/**
 * Safety I31: in a tier, commits of ranges and shards are in the order of their stamps. Each commit has a stamp, the same for
 * the whole revision. It equals the tier's stamp record at that revision, and rises strictly from each revision to the next.
 * Only a commit of G may be overtaken on its way: the stamp record then stays as it was, above the stamp of the commit's ranges.
 */
export function checkStampOrder(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const tiers = new Map<string, readonly Stamped[]>([
    [GLOBAL_TIER, eventsOf(history, 'g.commit')],
    ...Map.groupBy(eventsOf(history, 'e.commit'), ({ region }) => region),
  ])
  const marks = new Map(
    eventsOf(history, 'put')
      .filter(({ key }) => key === STAMP_KEY)
      .map(({ tier, inc, rev, value }) => [`${tier} ${inc} ${rev}`, value]),
  )
  const unchanged = unchangedStamps(history)
  // A store that loses all its data commits nothing new.
  const emptied = new Set(
    eventsOf(history, 'put')
      .filter(({ key, value }) => key === INCARNATION_KEY && value === '')
      .map(({ tier, inc, rev }) => `${tier} ${inc} ${rev}`),
  )
  let [pairs, overtaken] = [0, 0]
  for (const [tier, commits] of tiers) {
    let before: string | undefined
    for (const revision of byRevision(commits)) {
      if (emptied.has(`${tier} ${revision.inc} ${revision.rev}`)) continue
      const what = `${tier} at ${placeOf(revision)}`
      const place = `${tier} ${revision.inc} ${revision.rev}`
      const mark = marks.get(place)
      const mayBeOvertaken = tier === GLOBAL_TIER && unchanged.has(place)
      // A removed range has no stamp of its own.
      const own = revision.events.filter(({ status }) => !mayBeOvertaken || status !== 'gone')
      if (own.length === 0) continue
      const [stamp = '', ...others] = new Set(own.map((event) => event.stamp))
      if (stamp === '' || others.length > 0) {
        findings.violation(`${what}: ${stamp === '' ? 'a commit without a stamp' : 'one revision with several stamps'}`)
        continue
      }
      // The mark of a long stamp is a digest, which sorts above all others.
      if (mayBeOvertaken && mark !== undefined && mark > `=${stamp}`) {
        overtaken += 1
        continue
      }
      if (mark !== valueMark(Buffer.from(stamp)))
        findings.violation(`${what}: ${stamp} differs from the tier's stamp record`)
      if (before !== undefined) {
        pairs += 1
        if (compareTimestamps(parseTimestamp(stamp), parseTimestamp(before)) <= 0)
          findings.violation(`${what}: ${stamp} after ${before}`)
      }
      before = stamp
    }
  }
  commitsAreWhole(history, () => true, findings)
  if (pairs === 0) findings.gap('no tier had two commits to compare')
  return findings.verdict(`${pairs} pairs of consecutive commits in ${tiers.size} tiers; the stamps never fall`, {
    pairs,
    overtaken,
    tiers: tiers.size,
  })
}

/** The revisions of G that wrote the stamp record as it was before, or first after a witness began. */
function unchangedStamps(history: readonly HistoryEvent[]): ReadonlySet<string> {
  const puts = eventsOf(history, 'put').filter(({ tier, key }) => tier === GLOBAL_TIER && key === STAMP_KEY)
  const revisions = byRevision(puts).map(({ inc, rev, events }) => ({ inc, rev, value: events[0]?.value }))
  return new Set(
    revisions
      .filter(({ value }, at) => value === (revisions[at - 1]?.value ?? value))
      .map(({ inc, rev }) => `${GLOBAL_TIER} ${inc} ${rev}`),
  )
}
