import { TenantRowsServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { invalidField, isMeridianError, MeridianError, messageOf, TENANT_ORDERS_MAX } from '@meridian/topology'
import { stuckLines } from '../stored/global/stuck-cascades.ts'
import { describeTables } from '../tenants/describe-tables.ts'
import { measureDisk } from '../tenants/measure-disk.ts'
import { keysOf, measureTenants } from '../tenants/measure-tenants.ts'
import { foldMixedWrites, isHome, readMixedWrites } from '../tenants/mixed-writes.ts'
import type { AgentRun } from './agent-run.ts'

export function failed(error: unknown): never {
  throw isMeridianError(error) ? error : new MeridianError('UNAVAILABLE', `the database failed: ${messageOf(error)}`)
}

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
      if (request.limit < 1 || request.limit > TENANT_ORDERS_MAX)
        throw invalidField('limit', `limit: 1 to ${TENANT_ORDERS_MAX}`)
      const measured = last.then(() => {
        signal.throwIfAborted()
        return current().session.forSteps.use((db) => measureTenants(db, request))
      })
      last = measured.catch(() => {})
      return { tenants: await measured.catch(failed) }
    },
    describeTables: async () => {
      const { session, breaches } = current()
      const tables = await session.forSteps.use(describeTables).catch(failed)
      const cascades = await session.forSteps.use(stuckLines).catch(failed)
      return { keyspace: session.state.keyspace, ...tables, breaches: [...breaches, ...cascades] }
    },
    measureDisk: async () => current().session.forSteps.use(measureDisk).catch(failed),
    countMixedWrites: async (request) => {
      if (request.tenants.length > TENANT_ORDERS_MAX)
        throw new MeridianError('REQUEST_TOO_LARGE', `tenants: at most ${TENANT_ORDERS_MAX}`)
      const run = current()
      const { keyspace, keyType } = run.session.state
      if (keyspace !== request.keyspace) throw new MeridianError('KEYSPACE_UNKNOWN', `its database serves ${keyspace}`)
      return run.session.forSteps
        .use(async (db) => {
          await foldMixedWrites(db, keyType, isHome(run))
          return readMixedWrites(db, keyType, request)
        })
        .catch(failed)
    },
  })
}
