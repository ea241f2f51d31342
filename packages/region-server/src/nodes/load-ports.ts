import { planTransfer, planWorldOf, splitShard } from '@meridian/global'
import { calledBy } from '@meridian/loop'
import type { LoadChange, LoadPorts } from '@meridian/region'
import { operationId } from '@meridian/topology'
import type { RangeId } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import type { NodeQuestions } from './node-questions.ts'

/** Connects the controller with the nodes that measure load, and with the global tier, which decides bounds and owners. */
export function loadPorts(questions: NodeQuestions, parts: () => ServerParts): LoadPorts {
  return {
    ask: (node, large, signal) => questions.load(node, large, signal),
    askerOf: (node) => questions.askerOf(node),
    demand: () => {
      const server = parts()
      const { globalView, rtts, wallMs } = server
      const movedWallMs = new Map<RangeId, number>()
      for (const entry of globalView.journal.values()) {
        if (entry.kind !== 'transfer') continue
        movedWallMs.set(entry.rangeId, Math.max(entry.updatedWallMs, movedWallMs.get(entry.rangeId) ?? 0))
      }
      const world = planWorldOf(server)
      return {
        regions: [...globalView.regions.keys()],
        rttMs: rtts.lookupFresh,
        movedAgoMs: ({ rangeId }) => wallMs() - (movedWallMs.get(rangeId) ?? -Infinity),
        obstacle: (range, target) => planTransfer(range, target, world).obstacles.find(({ blocks }) => blocks)?.text,
      }
    },
    change: (change, signal) =>
      calledBy({ by: parts().server, call: change.kind, why: change.why }, () => make(parts(), change, signal)),
  }
}

async function make(server: ServerParts, change: LoadChange, signal: AbortSignal): Promise<void> {
  const { rangeId, keyspace, start, generation } = change.range
  const operation = operationId(`load-${change.kind}:${rangeId}:${server.globalView.revision}`)
  if (change.kind === 'transfer') {
    const { target, why: reason } = change
    const request = { operation, keyspace, key: start, target, reason, expectedGeneration: generation }
    await server.transfers.begin(request, signal)
  } else if (change.kind === 'merge') await server.merger.mergeAt(keyspace, change.key, signal)
  else await splitShard(server, { operation, keyspace, key: change.key, dryRun: false }, signal)
}
