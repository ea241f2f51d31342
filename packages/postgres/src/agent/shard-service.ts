import { pollUntil } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { fromWireToken, ShardServiceDefinition } from '@meridian/protocol'
import type { Barrier, ShardPosition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { compareTokens, isMeridianError, MeridianError, messageOf, operationId, parseShardId } from '@meridian/topology'
import type { AgentRun } from './agent-run.ts'
import { holdingsOf } from './holdings.ts'
import { dropQuarantine, listQuarantine } from './lost/quarantine.ts'
import { barriersOf, positionsOf } from './positions.ts'

const SHARDS_PER_QUESTION_MAX = 4_096
const HELD_EVERY_MS = 10
const HELD_MS_MAX = 1_000

/** Answers the control plane from the database. @param current throws UNAVAILABLE while there is no run */
export function shardService(current: () => AgentRun, clock: Clock): Service {
  /** Reads again until the answer is the awaited one. That is faster than a new question from another region. */
  const held = <T>(look: () => Promise<T>, isDone: (seen: T) => boolean, waitMs: number, signal: AbortSignal) =>
    pollUntil(look, isDone, { clock, signal, everyMs: HELD_EVERY_MS, limitMs: Math.min(waitMs, HELD_MS_MAX) })
  const answer = async <T>(work: (run: AgentRun) => Promise<T>): Promise<T> => {
    try {
      return await work(current())
    } catch (error) {
      throw isMeridianError(error)
        ? error
        : new MeridianError('UNAVAILABLE', `the database failed: ${messageOf(error)}`)
    }
  }
  return implement(ShardServiceDefinition, {
    getPositions: ({ shardIds, holdings, awaited, compareFor }, { signal }) =>
      answer(async (run) => {
        if (holdings === true) return { positions: [], withheld: [], holdings: { items: await holdingsOf(run) } }
        const isAsked = among(shardIds)
        const isWhole = shardIds.length === 0
        const look = async () => positionsOf(await run.read(isWhole)).filter(isAsked)
        const isDone = (seen: ShardPosition[]) => (awaited?.ends ?? []).every((end) => hasReached(seen, end))
        const told = await held(look, isDone, awaited?.waitMs ?? 0, signal)
        const positions = compareFor ? told.map((each) => run.comparer.forTransfer(each, compareFor)) : told
        return {
          positions: isWhole ? positions : positions.map((each) => ({ ...each, losses: undefined })),
          withheld: [],
        }
      }),
    getBarriers: ({ operation, shardIds, waitMs = 0 }, { signal }) =>
      answer(async (run) => {
        const [isAsked, id] = [among(shardIds), operationId(operation)]
        const look = async () => barriersOf(await run.read(false), id).filter(isAsked)
        return { barriers: await held(look, (seen) => seen.length >= shardIds.length, waitMs, signal) }
      }),
    listQuarantine: (request) => answer(({ session }) => session.forSteps.use((db) => listQuarantine(db, request))),
    dropQuarantine: ({ shardId }) =>
      answer(async ({ session, reconciler }) => {
        const shard = parseShardId(shardId)
        const entries = await session.forSteps.use((db) => dropQuarantine(db, shard))
        reconciler.wake()
        return { entries: BigInt(entries) }
      }),
    getLoad: () =>
      Promise.reject(new MeridianError('INVALID_ARGUMENT', 'an agent of PostgreSQL does not tell its load')),
  })
}

function hasReached(positions: readonly ShardPosition[], { shardId, index, token }: Barrier): boolean {
  const own = positions.find((each) => each.shardId === shardId)
  if (own === undefined || own.installing || own.lastIndex < index) return false
  return compareTokens(fromWireToken(own.lastToken), fromWireToken(token)) >= 0
}

function among(shardIds: readonly string[]): (answer: { readonly shardId: string }) => boolean {
  if (shardIds.length > SHARDS_PER_QUESTION_MAX)
    throw new MeridianError('REQUEST_TOO_LARGE', `a question names at most ${SHARDS_PER_QUESTION_MAX} shards`)
  const asked = new Set<string>(shardIds.map(parseShardId))
  return ({ shardId }) => asked.size === 0 || asked.has(shardId)
}
