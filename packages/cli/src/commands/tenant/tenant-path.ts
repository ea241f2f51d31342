import { keyBytes, keyspaceName, MeridianError, parseKey, quoted } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { utf8Of } from '../../print/printable.ts'

export interface TenantPath {
  readonly keyspace: KeyspaceName
  readonly tenant: string | undefined
}

/** Reads what `formatTenant` prints. */
export function parseTenant(text: string): string {
  const tenant = utf8Of(keyBytes(parseKey(text)))
  if (tenant === undefined) throw new MeridianError('INVALID_ARGUMENT', `${quoted(text)} is no tenant: it is not UTF-8`)
  return tenant
}

/** `shop/42`, or only `shop`. */
export function parseTenantPath(text: string): TenantPath {
  const [keyspace = '', tenant = ''] = text.split(/\/(.*)/s)
  return { keyspace: keyspaceName(keyspace), tenant: tenant === '' ? undefined : parseTenant(tenant) }
}

export function tenantIn({ keyspace, tenant }: TenantPath): string {
  if (tenant === undefined) throw new MeridianError('INVALID_ARGUMENT', `name a tenant, such as ${keyspace}/42`)
  return tenant
}
