import { TenantRowsServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { invalidField, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import type { Connections } from '../agent/connections.ts'
import { measureTenants } from './measure-tenants.ts'

const LIMIT_MAX = 1001

/** Measures for one caller at a time, so that lists take at most one core of the database. */
export function tenantService(connections: () => Connections): Service {
  let last: Promise<unknown> = Promise.resolve()
  return implement(TenantRowsServiceDefinition, {
    measureTenants: async (request, { signal }) => {
      if (request.limit < 1 || request.limit > LIMIT_MAX) throw invalidField('limit', `limit: 1 to ${LIMIT_MAX}`)
      const measured = last.then(() => {
        signal.throwIfAborted()
        return connections().use((db) => measureTenants(db, request))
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
