import { compareTokens } from '@meridian/topology'
import type { Token } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { parseToken } from '../events/token-text.ts'
import { isAnswered, operationsOf } from './operations.ts'
import { frozen } from './run-facts.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

interface Acknowledged {
  readonly t: number
  readonly token: Token
  readonly text: string
}

/**
 * Safety I9: lease reads are exclusive. A lease read is checked under a token, or a client's lease or quorum read begins and
 * is answered under it. At that time no write of the shard has been acknowledged under a higher token. A write counts from
 * the moment its node answered or, if that is not recorded, its client got the answer.
 *
 * Lease reads of a node with a frozen clock are counted but not judged, because they depend on clocks alone. Quorum reads
 * are always judged. Void unless some shard had such a read, and writes under two tokens.
 */
export function checkLeaseReads(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const firsts = firstWrites(history)
  const excused = frozen(history)
  let [checks, reads, stale, tried] = [0, 0, 0, 0]
  const beaten = (shard: string, token: Token, t: number): Acknowledged | undefined => {
    const higher = firsts.get(shard)?.filter((write) => compareTokens(write.token, token) > 0) ?? []
    if (higher.length > 0) tried += 1
    return higher.find((write) => write.t < t)
  }
  for (const check of eventsOf(history, 'node.check')) {
    if (check.mode !== 'read-lease') continue
    checks += 1
    const { node, shard, token, t } = check
    const write = beaten(shard, parseToken(token), t)
    if (write === undefined) continue
    if (excused(node, t)) stale += 1
    else
      findings.violation(
        `${node} allowed a lease read of shard ${shard} under ${token} at ${t}, but ${write.text} had been acknowledged at ${write.t}`,
      )
  }
  const someFrozen = eventsOf(history, 'fault.on').some(({ fault }) => fault === 'clock-freeze')
  for (const read of operationsOf(history).filter(isAnswered)) {
    if (read.tier !== 'data' || read.f !== 'read' || read.mode === 'stale') continue
    reads += 1
    const write = beaten(read.shard, parseToken(read.token), read.calledAt)
    if (write === undefined) continue
    // The client does not report which node answered, so one frozen clock anywhere excuses the read.
    if (read.mode === 'lease' && someFrozen) stale += 1
    else
      findings.violation(
        `${read.name}, a ${read.mode} read of shard ${read.shard} under ${read.token}, began at ${read.calledAt}, but ${write.text} had been acknowledged at ${write.t}`,
      )
  }
  if (checks + reads === 0) findings.gap('there were no reads')
  else if (tried === 0) findings.gap('no shard had both a read and a write under a higher token, so nothing was tested')
  return findings.verdict(`${checks} lease checks and ${reads} reads; none came after a write under a higher token`, {
    checks,
    reads,
    tried,
    staleByFrozenClocks: stale,
  })
}

/** The first write acknowledged under each token, by shard. */
function firstWrites(history: readonly HistoryEvent[]): ReadonlyMap<string, readonly Acknowledged[]> {
  const firsts = new Map<string, Map<string, Acknowledged>>()
  const note = (shard: string, text: string, t: number, token: string): void => {
    const own = firsts.get(shard) ?? new Map<string, Acknowledged>()
    firsts.set(shard, own)
    const known = own.get(token)
    if (known === undefined || t < known.t)
      own.set(token, { t, token: parseToken(token), text: `${text} under ${token}` })
  }
  for (const { shard, mode, idx, own, t } of eventsOf(history, 'node.serve')) {
    if (mode === 'write-q' || mode === 'write-l') note(shard, `index ${idx}`, t, own)
  }
  for (const write of operationsOf(history).filter(isAnswered)) {
    if (write.tier === 'data' && write.f !== 'read') note(write.shard, write.name, write.returnedAt, write.token)
  }
  return new Map([...firsts].map(([shard, own]) => [shard, [...own.values()]]))
}
