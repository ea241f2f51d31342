import { ERASURE_SECRET_KEY, erasureCodec, ERASURES_PER_CALL } from '@meridian/global'
import type { Erasure, LocateTenantRequest, TenantDataServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import {
  allowedRegions,
  formatTenant,
  homeTenant,
  invalidField,
  keyOfTenant,
  tenantAtOrAbove,
} from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { changeErasures, erasedMsOf, openedErasures, TENANT_RESTORE_PREFIX } from './erasure-list.ts'
import { erasuresPrefix, plainKey } from './erasure-seal.ts'
import { tenantKeyspace } from './keyspace.ts'

// The commands that export, restore and erase a tenant work in the databases. These handlers give them their permission, their
// audit records, and a list of erasures that outlasts the restore of any database.

const PAGE_SIZE = 1000

export function tenantDataHandlers(parts: () => ServerParts): HandlersOf<typeof TenantDataServiceDefinition> {
  return {
    locateTenant: async (request, { signal }) => {
      const server = parts()
      const { range, ...name } = findTenant(server, request)
      const nodes = [...server.globalView.regions.keys()]
        .flatMap((region) => [...(server.nodesOf(region) ?? [])])
        .filter(({ pool }) => pool === range.pool)
      return {
        tenant: name.tenant,
        owner: range.owner,
        pool: range.pool ?? '',
        // The agent of a silent region may be known only as a peer of the others.
        agents: [...new Set(nodes.flatMap(({ nodeId, peers = [] }) => [nodeId, ...peers]))].toSorted(),
        residency: [...(allowedRegions(range) ?? [])],
        erased: (await erasedMsOf(server, name, signal)) > 0,
      }
    },

    recordTenantRestore: async ({ checksum, done, validateOnly, ...request }, { signal }) => {
      const server = parts()
      const { range, ...name } = findTenant(server, request)
      if (!/^[\da-f]{64}$/.test(checksum)) throw invalidField('checksum', 'checksum: give 64 hexadecimal digits')
      if (!done && (await erasedMsOf(server, name, signal)) > 0)
        throw invalidField('tenant', `tenant ${formatTenant(name.tenant)} was erased, so it cannot be restored`)
      const record = { ...name, rangeId: range.rangeId, checksum, state: done ? 'done' : 'begun' }
      const put = {
        kind: 'put',
        key: TENANT_RESTORE_PREFIX + name.keyspace,
        value: Buffer.from(JSON.stringify(record)),
      } as const
      if (!validateOnly) await server.globalStore.txn({ guards: [], operations: [], audited: [put] }, signal)
      return {}
    },

    recordErasure: async ({ done, validateOnly, ...request }, { signal }) => {
      const server = parts()
      const { range, ...name } = findTenant(server, request)
      const after = (before: number) => ({
        ...name,
        erasedMs: done && before > 0 ? before : Math.max(before + 1, Math.round(server.wallMs())),
        rangeId: range.rangeId,
        state: done ? 'done' : 'begun',
      })
      const [stored] = validateOnly ? [] : await changeErasures(server, [name], (_, before) => after(before), signal)
      return { erasedMs: (stored ?? after(await erasedMsOf(server, name, signal))).erasedMs }
    },

    listErasures: async ({ keyspace, pageToken, endedOnly = false }, { signal }) => {
      const { globalStore, globalView } = parts()
      // The first erasure makes the secret. Without one, a database can start while the global tier is out of reach.
      const isNone = globalView.mirror.get(ERASURE_SECRET_KEY) === undefined
      if (endedOnly && isNone) return { erasures: [], nextPageToken: '', unreadable: 0 }
      const { records } = await globalStore.list(erasuresPrefix(keyspace), { signal })
      const opened = await openedErasures(globalStore, records, signal)
      const page = opened.filter(({ key }) => key > pageToken).slice(0, PAGE_SIZE)
      return {
        erasures: page
          .map(({ value }) => erasureCodec.decode(value))
          .filter(({ state }) => !endedOnly || state !== 'begun'),
        nextPageToken: page[PAGE_SIZE - 1]?.key ?? '',
        unreadable: records.length - opened.length,
      }
    },

    restoreErasures: async ({ erasures }, { signal }) => {
      const server = parts()
      const isValid = ({ tenant, erasedMs }: Erasure): boolean => tenant !== '' && Number.isSafeInteger(erasedMs)
      if (
        erasures.length > ERASURES_PER_CALL ||
        !erasures.every(isValid) ||
        new Set(erasures.map(plainKey)).size < erasures.length
      )
        throw invalidField(
          'erasures',
          `erasures: give at most ${ERASURES_PER_CALL} different tenants, each with its time`,
        )
      const ifLater = (erasure: Erasure, before: number) =>
        erasure.erasedMs > before ? { ...erasure, state: 'restored' } : undefined
      await changeErasures(server, erasures, ifLater, signal)
      return {}
    },
  }
}

/** Spells the tenant as PostgreSQL prints it, so that `042` and `42` have one record. */
function findTenant(
  server: ServerParts,
  request: LocateTenantRequest,
): LocateTenantRequest & { range: RangeDescriptor } {
  const { keyspace, type } = tenantKeyspace(server, request.keyspace)
  const key = keyOfTenant(type, request.tenant)
  const tenant = tenantAtOrAbove(type, key)
  if (tenant === undefined || tenant === homeTenant(type))
    throw invalidField('tenant', "the lowest tenant holds the global rows. Use PostgreSQL's own tools for it")
  return { keyspace, tenant, range: server.ownership.lookupLocal(keyspace, key) }
}
