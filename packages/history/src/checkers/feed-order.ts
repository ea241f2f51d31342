import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { comparePlaces, placeIn } from './replay.ts'
import type { Place } from './replay.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { placeOf } from './witnessed.ts'

/**
 * Safety I23 and I25: in one life of a router, the position of a stream never falls. From outside, an update and a snapshot look
 * the same, so one rule judges both. A snapshot may replace the map at the same position.
 */
export function checkFeedOrder(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const last = new Map<string, Place>()
  let steps = 0
  for (const event of eventsOf(history, 'feed.apply')) {
    const { router, pinc, stream } = event
    const name = `${router} ${pinc} ${stream}`
    const [before, now] = [last.get(name), placeIn(event)]
    last.set(name, now)
    if (before === undefined) continue
    steps += 1
    if (comparePlaces(now, before) < 0)
      findings.violation(`${router} went back in stream ${stream} from ${placeOf(before)} to ${placeOf(now)}`)
  }
  if (steps === 0) findings.gap('no map changed after its first snapshot')
  return findings.verdict(`${steps} steps of ${last.size} followers, none back`, { steps, followers: last.size })
}
