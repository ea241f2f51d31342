import { TenantDataServiceDefinition, TenantServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { getHome, moveHome } from '../home/handlers.ts'
import { TableWatch } from '../home/table-watch.ts'
import { DatabaseWatch } from '../region-health/database-watch.ts'
import { sealOldErasures } from '../migrate/seal-old-erasures.ts'
import { getTenant, listTenants } from '../tenants/list-tenants.ts'
import { listLocalData } from '../tenants/local-data.ts'
import { placeKind } from '../tenants/place-job.ts'
import { placeTenants } from '../tenants/place-tenants.ts'
import { tenantDataHandlers } from '../tenants/tenant-data.ts'
import { feature } from './feature.ts'

export const tenants = feature<{ readonly tableWatch: TableWatch; readonly databaseWatch: DatabaseWatch }>({
  open: (server, { aside }) => {
    const tableWatch = new TableWatch(server)
    const databaseWatch = new DatabaseWatch(server)
    return {
      parts: { tableWatch, databaseWatch },
      jobKinds: [placeKind(server)],
      globalDuties: [aside('erased tenants', (_, ...run) => sealOldErasures(server, ...run))],
      sideLoops: {
        'table watch': (signal) => tableWatch.run(signal),
        'database watch': (signal) => databaseWatch.run(signal),
      },
    }
  },
  notes: ({ tableWatch }) => tableWatch.findings.map(({ text }) => text),
  metrics: ({ tableWatch }) => ({
    forcedOpen: tableWatch.findings.filter(({ kind }) => kind === 'forced-open').length,
  }),
  services: (parts) => [
    implement(TenantDataServiceDefinition, tenantDataHandlers(parts)),
    implement(TenantServiceDefinition, {
      listTenants: async (request, { signal }) => listTenants(parts(), request, signal),
      getTenant: async (request, { signal }) => getTenant(parts(), request, signal),
      placeTenants: async (request, call) => placeTenants(parts(), request, call),
      listLocalData: async (request, { signal }) => listLocalData(parts(), request, signal),
      getHome: async (request, { signal }) => getHome(parts(), request, signal),
      moveHome: async (request, call) => moveHome(parts(), request, call),
    }),
  ],
})
