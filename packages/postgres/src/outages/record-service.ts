import { TakeoverRecordServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import type { AgentRun } from '../agent/agent-run.ts'
import { dropEntries } from '../agent/lost/quarantine.ts'
import type { Facts } from '../agent/plan/step.ts'
import type { Database } from '../connection.ts'
import { failed } from '../tenants/tenant-service.ts'
import { countLost } from './count-lost.ts'
import { listTakenKeys } from './taken-keys.ts'

export function takeoverRecordService(current: () => AgentRun): Service {
  const answer = async <T>(asked: string, work: (db: Database, facts: Facts) => Promise<T>): Promise<T> => {
    const run = current()
    const { keyspace } = run.session.state
    if (keyspace !== asked) throw new MeridianError('KEYSPACE_UNKNOWN', `its database serves ${keyspace}`)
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
