import { compareTokens } from '@meridian/topology'
import type { HistoryEvent } from '../events/event.ts'
import { parseToken } from '../events/token-text.ts'
import { isAnswered, operationsOf } from './operations.ts'
import type { Answered } from './operations.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I10 as seen by clients: a shard has one owner at a time. After any client got an answer under a token, no later
 * request of any client is answered under a lower token. Void unless a shard changed its generation.
 *
 * All clients must share one clock, as processes of one machine do. Do NOT use it for runs with manipulated lease clocks.
 */
export function checkAnswersInTurn(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const answers = operationsOf(history)
    .filter(isAnswered)
    .filter(({ tier, mode, token }) => tier === 'data' && mode !== 'stale' && token !== '')
  let changes = 0
  for (const [shard, own] of Map.groupBy(answers, (answer) => answer.shard)) {
    checkShard(shard, own, findings)
    changes += new Set(own.map(({ token }) => parseToken(token).generation)).size - 1
  }
  if (changes === 0) findings.gap('no shard was answered under two generations, so nothing was tested')
  const counts = { answers: answers.length, changes }
  return findings.verdict(
    `${answers.length} answers; ${changes} changes of generation, and no answer by a former owner`,
    counts,
  )
}

function checkShard(shard: string, answers: readonly Answered[], findings: Findings): void {
  const ended = answers.toSorted((a, b) => a.returnedAt - b.returnedAt)
  let at = 0
  let highest: Answered | undefined
  for (const answer of answers.toSorted((a, b) => a.calledAt - b.calledAt)) {
    for (let next = ended[at]; next !== undefined && next.returnedAt < answer.calledAt; next = ended[(at += 1)]) {
      if (highest === undefined || compareTokens(parseToken(next.token), parseToken(highest.token)) > 0) highest = next
    }
    if (highest !== undefined && compareTokens(parseToken(answer.token), parseToken(highest.token)) < 0)
      findings.violation(
        `shard ${shard}: ${answer.name} was answered under ${answer.token}, although ${highest.name} had been answered under ${highest.token}`,
      )
  }
}
