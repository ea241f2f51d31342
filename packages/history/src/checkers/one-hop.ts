import { compareTokens } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { parseToken } from '../events/token-text.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * A refusal is enough to correct a stale router. Each write took two attempts: one was refused, and one was served under a higher
 * token. The router exchanged no data with a region server in between.
 */
export function checkOneHop(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const follows = eventsOf(history, 'follow')
  if (follows.length === 0) findings.gap('no stale router wrote')
  for (const follow of follows) {
    const who = `shard ${follow.shard}`
    if (follow.served === '') findings.violation(`${who}: the write was not acknowledged`)
    else if (compareTokens(parseToken(follow.served), parseToken(follow.stale)) <= 0)
      findings.gap(`${who}: served under ${follow.served}, so the map was not stale`)
    if (follow.attempts !== 2 || follow.refusals !== 1)
      findings.violation(`${who}: ${follow.attempts} attempts and ${follow.refusals} refusals instead of 2 and 1`)
    if (follow.adoptions !== follow.refusals) findings.violation(`${who}: a refusal had no newer record`)
    if (follow.controlBytes > 0)
      findings.violation(`${who}: ${follow.controlBytes} bytes were exchanged with region servers`)
  }
  return findings.verdict(
    `${follows.length} writes with a stale route: each needed one refusal and one retry, nothing else`,
    {
      writes: follows.length,
    },
  )
}
