import { UsageServiceDefinition } from '@meridian/protocol'
import type { SeenStatement, SeenStatements } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'

const ASK_MS = 3000

export type GatherParts = Pick<ServerParts, 'globalView' | 'pool'>

/**
 * What the proxies of a region have seen. Each of its servers is asked, because one may have restarted.
 *
 * @returns undefined if no proxy has reported there
 * @throws Error if no server answers
 */
export async function statementsOf(
  server: GatherParts,
  keyspace: KeyspaceName,
  region: RegionId,
  signal: AbortSignal,
): Promise<SeenStatements | undefined> {
  const request = { keyspace, sinceMs: 0, sumsOnly: true, withStatements: true }
  const results = await Promise.allSettled(
    (server.globalView.regions.get(region)?.servers ?? []).map((address) =>
      clientOf(UsageServiceDefinition, server.pool.channel(address)).readUsage(request, { timeoutMs: ASK_MS, signal }),
    ),
  )
  const [failure] = results
  if (failure?.status === 'rejected' && results.every(({ status }) => status === 'rejected')) throw failure.reason
  const answers = results.flatMap((result) => (result.status === 'fulfilled' ? (result.value.statements ?? []) : []))
  if (answers.length === 0) return undefined
  const all: SeenStatement[] = answers.flatMap(({ statements }) => statements).toSorted((a, b) => a.calls - b.calls)
  const counting = answers.flatMap(({ crossings }) => crossings ?? [])
  const crossings = counting.flatMap(({ statements }) => statements).toSorted((a, b) => a.calls - b.calls)
  return {
    crossings:
      counting.length === 0
        ? undefined
        : { statements: [...new Map(crossings.map((each) => [`${each.outcome} ${each.text}`, each])).values()] },
    statements: [...new Map(all.map((each) => [`${each.need} ${each.route} ${each.text}`, each])).values()],
    countedMs: Math.max(...answers.map(({ countedMs }) => countedMs)),
  }
}
