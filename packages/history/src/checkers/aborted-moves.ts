import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { keptWrites } from './lost-branches.ts'
import { movesOf } from './move-facts.ts'
import type { Move } from './move-facts.ts'
import { isExact } from './run-facts.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I33: an abort restores. A move is either committed or aborted, never both. After an abort, no node of the target
 * activates or serves anything under the old generation. The source accepts writes again only after a committed abort. It
 * continues the same log: it reuses no acknowledged index, except one that was lost with another region. Void unless a move was
 * aborted after a freeze.
 */
export function checkAbortedMoves(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const exact = isExact(history)
  const serves = eventsOf(history, 'node.serve')
  const writes = keptWrites(history)
  let [aborted, restored] = [0, 0]
  for (const move of movesOf(history)) {
    const [abort] = move.aborts
    const [commit] = move.commits
    if (abort !== undefined && commit !== undefined)
      findings.violation(`move ${move.op} is both committed at ${commit.rev} and aborted at ${abort.rev}`)
    for (const { node, shard, t } of move.thaws) {
      const what = `move ${move.op}: ${node} accepted writes to shard ${shard} again`
      if (abort === undefined) findings.violation(`${what}, but the move was never aborted`)
      else if (exact && t < abort.t) findings.violation(`${what} at ${t}, before the abort at ${abort.t}`)
    }
    if (abort === undefined) continue
    if (move.freezes.length > 0) aborted += 1
    for (const { node, shard } of move.activations)
      findings.violation(`move ${move.op} was aborted, but ${node} activated it for shard ${shard}`)
    checkTarget(move, serves, findings)
    for (const thaw of move.thaws) restored += checkSource(move, thaw, writes.get(thaw.shard) ?? [], findings)
  }
  if (aborted === 0) findings.gap('no move was aborted after a freeze')
  return findings.verdict(`${aborted} moves aborted; their sources then acknowledged ${restored} writes`, {
    aborted,
    restored,
  })
}

/** The target of a range is a region, that of a replica a node. It must not serve anything from its copy. */
function checkTarget({ op, prepare }: Move, serves: readonly EventOf<'node.serve'>[], findings: Findings): void {
  if (prepare === undefined || prepare.what !== 'range') return
  const served = serves.find(
    ({ range, region, own }) =>
      range === prepare.range && region === prepare.target && own.startsWith(`g${prepare.gen}.`),
  )
  if (served !== undefined)
    findings.violation(
      `move ${op} was aborted, but ${served.node} of ${prepare.target} served shard ${served.shard} under ${served.own}`,
    )
}

/** Returns the number of writes that the source acknowledged after it accepted writes again. */
function checkSource(
  { op, freezes }: Move,
  { shard, t }: EventOf<'move.thaw'>,
  writes: readonly EventOf<'node.serve'>[],
  findings: Findings,
): number {
  const frozenAt = freezes.find((freeze) => freeze.shard === shard)?.t
  if (frozenAt === undefined) return 0
  const before = writes.filter((write) => write.t < frozenAt).map(({ idx }) => BigInt(idx))
  const highest = before.reduce((a, b) => (a > b ? a : b), 0n)
  const after = writes.filter((write) => write.t > t && write.duplicate !== true)
  for (const { node, idx, own } of after) {
    if (BigInt(idx) <= highest)
      findings.violation(`move ${op} was aborted, but ${node} used index ${idx} of shard ${shard} again under ${own}`)
  }
  return after.length
}
