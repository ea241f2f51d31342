import { compareTokens } from '@meridian/topology'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { parseToken } from '../events/token-text.ts'
import { keptWrites } from './lost-branches.ts'
import { movesOf } from './move-facts.ts'
import type { Move } from './move-facts.ts'
import { isExact } from './run-facts.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I32: a planned move is atomic. Only a committed move is activated, and the activated log reaches the barrier. Under
 * older tokens, no write beyond the barrier is ever acknowledged, and no write at all after the first write under the new
 * token. An acknowledgement below the barrier may reach its client late, so in runs without exact times only the barrier is
 * checked for that last rule. Writes that a lost region acknowledged after the takeover point are in no log that moves. Void
 * unless a committed move was activated and the shard
 * had been written before.
 */
export function checkAtomicMoves(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const exact = isExact(history)
  const writes = keptWrites(history)
  let [shards, judged] = [0, 0]
  const moves = movesOf(history)
  for (const move of moves) {
    for (const activation of move.activations) {
      shards += 1
      checkActivation(move, activation, exact, findings)
      const own = writes.get(activation.shard) ?? []
      judged += checkServed(move, activation, own, exact, findings)
    }
  }
  if (shards === 0) findings.gap('no move was activated')
  else if (judged === 0) findings.gap('no moved shard had been written before')
  return findings.verdict(`${shards} shards moved with all ${judged} writes that were acknowledged before`, {
    moves: moves.length,
    shards,
    writes: judged,
  })
}

type Activation = EventOf<'move.activate'>

/**
 * Each new leader of a frozen shard adds an entry, and reports a higher barrier. The one that counts is the highest that the
 * activated log reaches, so a write that this log lacks is always beyond it.
 */
function barrierOf(move: Move, shard: string, activated: string): bigint | undefined {
  const own = move.barriers.filter((barrier) => barrier.shard === shard).map(({ idx }) => BigInt(idx))
  const falling = own.toSorted((a, b) => Number(b - a))
  return falling.find((each) => each <= BigInt(activated)) ?? falling[0]
}

function checkActivation(
  move: Move,
  { shard, node, token, idx, t }: Activation,
  exact: boolean,
  findings: Findings,
): void {
  const what = `move ${move.op}: ${node} activated shard ${shard} under ${token}`
  const [commit] = move.commits
  const { generation } = parseToken(token)
  if (commit === undefined) findings.violation(`${what}, but the move was never committed`)
  else if (exact && t < commit.t) findings.violation(`${what} at ${t}, before the commit at ${commit.t}`)
  else if (generation !== BigInt(commit.gen))
    findings.violation(`${what}, but the move was committed with generation ${commit.gen}`)
  const barrier = barrierOf(move, shard, idx)
  if (barrier === undefined) findings.violation(`${what} without a barrier`)
  else if (BigInt(idx) < barrier)
    findings.violation(`${what} with a log up to ${idx}, but the barrier is at ${barrier}`)
}

/** Returns the number of writes acknowledged under older tokens. */
function checkServed(
  { op, ...move }: Move,
  { shard, node, token, idx }: Activation,
  writes: readonly EventOf<'node.serve'>[],
  exact: boolean,
  findings: Findings,
): number {
  const barrier = barrierOf({ op, ...move }, shard, idx)
  const order = (write: EventOf<'node.serve'>): number => compareTokens(parseToken(write.own), parseToken(token))
  const older = writes.filter((write) => order(write) < 0)
  const first = writes.find((write) => order(write) >= 0)
  for (const write of older) {
    const what = `move ${op}: ${write.node} acknowledged index ${write.idx} of shard ${shard} under ${write.own}`
    if (barrier !== undefined && BigInt(write.idx) > barrier)
      findings.violation(`${what}, beyond the barrier at ${barrier}`)
    else if (exact && first !== undefined && write.t > first.t)
      findings.violation(`${what} at ${write.t}, after ${node} had acknowledged index ${first.idx} at ${first.t}`)
  }
  return older.length
}
