import { compareTokens, ZERO_TOKEN } from '@meridian/topology'
import type { Token } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { parseToken } from '../events/token-text.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I13: a replica promises nothing above the tokens that regions have committed for the shard. Else anybody who reaches a replica
 * could block the shard with a token that no leader will ever have.
 */
export function checkCommittedTokens(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  // Without exact times, a commit may have been recorded after the promise that follows it.
  const isExact = eventsOf(history, 'run').some(({ exact }) => exact)
  const highest = new Map<string, Token>()
  const commits = eventsOf(history, 'e.commit').toSorted((a, b) => a.t - b.t)
  const promises = [...eventsOf(history, 'rep.seal'), ...eventsOf(history, 'rep.accept')].toSorted((a, b) => a.t - b.t)
  const note = (shard: string, text: string): void => {
    const committed = parseToken(text)
    if (compareTokens(committed, highest.get(shard) ?? ZERO_TOKEN) > 0) highest.set(shard, committed)
  }
  let next = 0
  for (const { replica, shard, token, t } of promises) {
    for (let commit = commits[next]; commit !== undefined && (!isExact || commit.t <= t); commit = commits[next]) {
      note(commit.shard, `g${commit.gen}.e${commit.epoch}`)
      // The replicas of a shard that was cut promise to accept nothing more.
      if (commit.cut !== undefined) note(commit.cut.of, `g${commit.gen}.e0`)
      next += 1
    }
    if (compareTokens(parseToken(token), highest.get(shard) ?? ZERO_TOKEN) > 0)
      findings.violation(`${replica} promised ${token} for shard ${shard}, but no region had committed a token as high`)
  }
  if (promises.length === 0) findings.gap('no replica promised anything')
  return findings.verdict(`${promises.length} promises, none above the committed tokens`, { promises: promises.length })
}
