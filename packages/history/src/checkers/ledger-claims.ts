import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { GLOBAL_TIER } from '../events/store-event.ts'
import { comparePlaces, placeIn } from './replay.ts'
import type { Place } from './replay.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { commitsAreWhole, placeOf } from './witnessed.ts'

/**
 * Safety I27: if the ledger says that a router has a generation of a range, then this life of the router has applied the commit
 * of G that gave the range this generation, before the answer.
 */
export function checkLedgerClaims(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  commitsAreWhole(history, (tier) => tier === GLOBAL_TIER, findings)
  const commits = Map.groupBy(eventsOf(history, 'g.commit'), ({ range }) => range)
  const applied = new Map<string, Place>()
  let claims = 0
  for (const event of history) {
    if (event.kind === 'feed.apply' && event.stream === GLOBAL_TIER)
      applied.set(`${event.router} ${event.pinc}`, placeIn(event))
    if (event.kind !== 'ledger.claim') continue
    claims += 1
    const { proc, router, life, range, gen } = event
    const given = commits.get(range)?.find((commit) => BigInt(commit.gen) >= BigInt(gen))
    const at = applied.get(`${router} ${life}`)
    const what = `${proc} said that ${router} has generation ${gen} of range ${range}`
    if (given === undefined) findings.gap(`${what}, whose commit is not known`)
    else if (at === undefined || comparePlaces(at, placeIn(given)) < 0) {
      const truth = at === undefined ? 'had no map' : `was at ${placeOf(at)}`
      findings.violation(`${what}, committed at ${placeOf(given)}, but the router ${truth}`)
    }
  }
  if (claims === 0) findings.gap('the ledger claimed nothing')
  return findings.verdict(`${claims} claims of the ledger, all true`, { claims })
}
