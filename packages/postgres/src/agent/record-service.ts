import { TakeoverRecordServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import type { Database } from '../db/connection.ts'
import { countLost } from '../streams/lost/count-lost.ts'
import { dropEntries } from '../streams/lost/quarantine.ts'
import { listTakenKeys } from '../streams/lost/taken-keys.ts'
import type { Facts } from '../streams/plan/step.ts'
import type { AgentRun } from './agent-run.ts'
import { failed } from './tenant-service.ts'

/**
 * The agent's gRPC service for the records of takeovers (region failovers). Region servers and commands use it to list
 * the tenant ranges that were taken over, and to count or drop the saved transactions that a takeover lost. Each
 * request names a keyspace, the application's set of tenants, which must be the one in this database.
 *
 * @param current returns the agent's present session, or throws UNAVAILABLE if it has none
 */
export function takeoverRecordService(current: () => AgentRun): Service {
  const answer = async <T>(asked: string, work: (db: Database, facts: Facts) => Promise<T>): Promise<T> => {
    const run = current()
    const { keyspace } = run.session.state
    if (keyspace !== asked) throw new MeridianError('KEYSPACE_UNKNOWN', `its database serves ${keyspace}`)
    // Read the replication state anew. `false` skips the count of lost transactions for each shard.
    const facts = await run.read(false).catch(failed)
    return run.session.forSteps.use((db) => work(db, facts)).catch(failed)
  }
  return implement(TakeoverRecordServiceDefinition, {
    listTakenKeys: (request) => answer(request.keyspace, (db, facts) => listTakenKeys(db, facts, request)),
    countLost: (request) => answer(request.keyspace, (db, { local }) => countLost(db, local, request)),
    dropLost: ({ keyspace, indexes }) =>
      answer(keyspace, async (db) => {
        const entries = await dropEntries(db, indexes)
        current().reconciler.wake()
        return { entries }
      }),
  })
}
