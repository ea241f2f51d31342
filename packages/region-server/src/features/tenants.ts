import { TenantServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { getTenant, listTenants } from '../tenants/list-tenants.ts'
import { placeKind } from '../tenants/place-job.ts'
import { placeTenants } from '../tenants/place-tenants.ts'
import { feature } from './feature.ts'

export const tenants = feature({
  open: (server) => ({ jobKinds: [placeKind(server)] }),
  services: (parts) => [
    implement(TenantServiceDefinition, {
      listTenants: async (request, { signal }) => listTenants(parts(), request, signal),
      getTenant: async (request, { signal }) => getTenant(parts(), request, signal),
      placeTenants: async (request, call) => placeTenants(parts(), request, call),
    }),
  ],
})
