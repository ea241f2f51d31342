import { ShardServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { isMeridianError, MeridianError, messageOf, operationId, parseShardId } from '@meridian/topology'
import type { AgentRun } from './agent-run.ts'
import { holdingsOf } from './holdings.ts'
import { dropQuarantine, listQuarantine } from './lost/quarantine.ts'
import { barriersOf, positionsOf } from './positions.ts'

const SHARDS_PER_QUESTION_MAX = 4_096

/** Answers the control plane from the database. @param current throws UNAVAILABLE while there is no run */
export function shardService(current: () => AgentRun): Service {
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
    getPositions: ({ shardIds, holdings }) =>
      answer(async (run) => {
        if (holdings === true) return { positions: [], withheld: [], holdings: { items: await holdingsOf(run) } }
        const isAsked = among(shardIds)
        const isWhole = shardIds.length === 0
        const positions = positionsOf(await run.read(isWhole)).filter(isAsked)
        return {
          positions: isWhole ? positions : positions.map((each) => ({ ...each, losses: undefined })),
          withheld: [],
        }
      }),
    getBarriers: ({ operation, shardIds }) =>
      answer(async (run) => {
        const [isAsked, id] = [among(shardIds), operationId(operation)]
        return { barriers: barriersOf(await run.read(false), id).filter(isAsked) }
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

function among(shardIds: readonly string[]): (answer: { readonly shardId: string }) => boolean {
  if (shardIds.length > SHARDS_PER_QUESTION_MAX)
    throw new MeridianError('REQUEST_TOO_LARGE', `a question names at most ${SHARDS_PER_QUESTION_MAX} shards`)
  const asked = new Set<string>(shardIds.map(parseShardId))
  return ({ shardId }) => asked.size === 0 || asked.has(shardId)
}
