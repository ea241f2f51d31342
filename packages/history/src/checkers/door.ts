import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I16: a node serves a request only if its token equals the node's own. It refuses all others and returns its own
 * token. Void unless a request was refused.
 */
export function checkDoor(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const serves = eventsOf(history, 'node.serve')
  const refusals = eventsOf(history, 'node.refuse')
  for (const { node, shard, token, own, mode, idx } of serves) {
    if (token !== own)
      findings.violation(
        `${node} served a ${mode} of shard ${shard} under ${token} at index ${idx}, but its own token was ${own}`,
      )
  }
  for (const { node, shard, token, own } of refusals) {
    if (own === '') findings.violation(`${node} refused ${token} for shard ${shard} without returning its own token`)
    else if (token === own)
      findings.violation(`${node} refused ${token} for shard ${shard}, although that is its own token`)
  }
  if (serves.length === 0) findings.gap('no request was served')
  if (refusals.length === 0) findings.gap('no request was refused, so nothing was tested')
  return findings.verdict(`${serves.length} requests served under the node's own token, ${refusals.length} refused`, {
    served: serves.length,
    refused: refusals.length,
  })
}
