import { TenantRowsServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { invalidField, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import type { AgentRun } from '../agent/agent-run.ts'
import { keysOf, measureTenants } from './measure-tenants.ts'

const LIMIT_MAX = 1001

/** Measures for one caller at a time, so that lists take at most one core of the database. */
export function tenantService(current: () => AgentRun): Service {
  let last: Promise<unknown> = Promise.resolve()
  return implement(TenantRowsServiceDefinition, {
    expediteDeletion: async ({ keyspace, spans }) => {
      const { session, reconciler } = current()
      if (keyspace === session.state.keyspace) reconciler.forbid(spans.map(keysOf))
      return {}
    },
    measureTenants: async (request, { signal }) => {
      if (request.limit < 1 || request.limit > LIMIT_MAX) throw invalidField('limit', `limit: 1 to ${LIMIT_MAX}`)
      const measured = last.then(() => {
        signal.throwIfAborted()
        return current().session.forSteps.use((db) => measureTenants(db, request))
      })
      last = measured.catch(() => {})
      try {
        return { tenants: await measured }
      } catch (error) {
        throw isMeridianError(error)
          ? error
          : new MeridianError('UNAVAILABLE', `the database failed: ${messageOf(error)}`)
      }
    },
  })
}
