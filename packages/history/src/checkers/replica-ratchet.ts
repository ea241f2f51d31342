import { compareTokens, formatToken, ZERO_TOKEN } from '@meridian/topology'
import type { Token } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { parseToken } from '../events/token-text.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I13: the token that a replica has promised for a shard never falls, also over restarts, as long as it keeps its disk. The
 * replica accepts and seals nothing below the promise, and refuses only what is below it. Void unless a promise rose and a token was refused.
 */
export function checkReplicaRatchet(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const deeds = (['rep.accept', 'rep.seal', 'rep.refuse'] as const)
    .flatMap((kind) => eventsOf(history, kind))
    // Events of one replica: lives follow each other, and the numbers give the order within one life.
    .toSorted((a, b) => a.pinc - b.pinc || a.seq - b.seq)
  const lost = eventsOf(history, 'fault.on').filter(({ fault }) => fault === 'disk-lost')
  const promises = new Map<string, { readonly token: Token; readonly pinc: number }>()
  let [rises, refused, restarts] = [0, 0, 0]
  for (const { kind, replica, shard, token: text, promised: before, idx, pinc, t } of deeds) {
    // With a new disk it counts as a new replica.
    const disks = lost.filter(({ target, t: at }) => target === `node:${replica}` && at <= t).length
    const name = `${replica} ${shard} ${disks}`
    const what = `${replica}, shard ${shard}, index ${idx}`
    const [token, promised] = [parseToken(text), parseToken(before)]
    const last = promises.get(name)
    if (last !== undefined && compareTokens(promised, last.token) < 0) {
      const restarted = last.pinc === pinc ? '' : ' before it restarted'
      findings.violation(`${what}: had promised ${formatToken(last.token)}${restarted}, but now only ${before}`)
    }
    const order = compareTokens(token, promised)
    if (kind === 'rep.refuse') {
      refused += 1
      if (order >= 0) findings.violation(`${what}: refused ${text}, although it had promised only ${before}`)
    } else if (order < 0) {
      findings.violation(
        `${what}: ${kind === 'rep.seal' ? 'sealed' : 'accepted'} ${text}, although it had promised ${before}`,
      )
    }
    const now = kind !== 'rep.refuse' && order > 0 ? token : promised
    if (compareTokens(now, last?.token ?? ZERO_TOKEN) > 0) rises += 1
    if (last !== undefined && last.pinc !== pinc) restarts += 1
    promises.set(name, { token: now, pinc })
  }
  if (deeds.length === 0) findings.gap('no action of a replica was recorded')
  else if (rises <= promises.size || refused === 0)
    findings.gap('no promise rose a second time, or nothing was refused, so nothing was tested')
  return findings.verdict(`${deeds.length} actions of ${promises.size} replicas, over ${restarts} restarts`, {
    deeds: deeds.length,
    replicas: promises.size,
    rises,
    refused,
    restarts,
  })
}
