import { readWorldFile } from '@meridian/cli'
import type { Environment, GlobalOptions } from '@meridian/cli'
import { formatAddress, parseAddress, passwordOf } from '@meridian/postgres'
import { resolveAddress } from '@meridian/postgres/adopt'
import type { DatabaseAddress, KeyType } from '@meridian/postgres'
import { keyspaceName, MeridianError, messageOf, regionId } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'

export const PROXIES_VARIABLE = 'MERIDIAN_WORKLOAD_POSTGRES'
export const PROXIES_ADVICE =
  `set ${PROXIES_VARIABLE} to one REGION=postgres://USER@PROXY:PORT/KEYSPACE%2FTENANT for each region, ` +
  'separated by spaces, with a tenant that this region owns'
/** Far above the tenants of the lab's shop. */
const LAB_TENANTS_FROM = 9_000_000_000
export const LAB_RESTRICTED_TENANT = String(LAB_TENANTS_FROM - 1)
export const RESTRICTED_VARIABLE = 'MERIDIAN_WORKLOAD_RESTRICTED'

/** The restricted tenant of the workload with every kind of write. Undefined if the operator has named none. */
export const restrictedTenant = (ofLab: boolean): string | undefined =>
  ofLab ? LAB_RESTRICTED_TENANT : process.env[RESTRICTED_VARIABLE]?.trim() || undefined

/** For a lab with a copy of the user's database. Their ranges reach to the last key, so no real tenant may be above them. */
export const HIGHEST_TENANTS: Readonly<Record<KeyType, (region: number) => string>> = {
  bigint: (region) => String(9_223_372_036_854_775_000n + BigInt(region)),
  uuid: (region) => `ffffffff-ffff-ffff-ffff-ffffffffff${String(region).padStart(2, '0')}`,
  text: (region) => `\u{10fffd}drill-${String(region).padStart(2, '0')}`,
}

/** The proxy of a region, and the tenant of that region into which the workload writes. */
export interface RegionProxy {
  readonly region: RegionId
  readonly address: DatabaseAddress
  readonly keyspace: KeyspaceName
  readonly tenant: string
}

export interface Proxies {
  /** Empty: none is known. */
  readonly all: readonly RegionProxy[]
  /** They are those of a lab, whose ranges the workload may change. */
  readonly ofLab: boolean
}

/** From the environment, else from the file of a lab. @throws MeridianError CONFIG_INVALID */
export async function findProxies({ servers, data }: GlobalOptions, env: Environment = process.env): Promise<Proxies> {
  const text = env[PROXIES_VARIABLE]?.trim() ?? ''
  if (text !== '' || servers.length > 0) return { all: parseProxies(text), ofLab: false }
  const all = (await readWorldFile(data)).regions.flatMap(({ id: region, postgres }, at) => {
    if (postgres === undefined) return []
    const address = parseAddress(postgres)
    return [{ region, address, keyspace: keyspaceName(address.database), tenant: String(LAB_TENANTS_FROM + at) }]
  })
  return { all, ofLab: true }
}

export function parseProxies(text: string): RegionProxy[] {
  const all = (text.match(/\S+/g) ?? []).map((entry, at): RegionProxy => {
    try {
      const [, region = '', url = ''] = /^([a-z0-9-]+)=(.*)$/.exec(entry) ?? []
      const address = resolveAddress(url, (line) => process.stderr.write(`${line}\n`))
      const [, keyspace, tenant] = /^([^/]+)\/(.+)$/s.exec(address.database) ?? []
      if (keyspace === undefined || tenant === undefined) throw new Error('the URL names no tenant')
      return { region: regionId(region), address, keyspace: keyspaceName(keyspace), tenant }
    } catch (error) {
      // The entry is not repeated: it may have a password.
      return refuse(`entry ${at + 1}: ${messageOf(error)}`)
    }
  })
  const count = (field: keyof RegionProxy): number => new Set(all.map((proxy) => proxy[field])).size
  if (count('keyspace') > 1) refuse('its URLs name several keyspaces')
  if (count('region') < all.length || count('tenant') < all.length) refuse('it names a region or a tenant twice')
  return all
}

function refuse(what: string): never {
  throw new MeridianError('CONFIG_INVALID', `${PROXIES_VARIABLE} cannot be used: ${what}; ${PROXIES_ADVICE}`)
}

/** Leads from the region of `proxy` to the owner of the tenant, or without one to any database. */
export const addressOf = ({ address, keyspace }: RegionProxy, tenant?: string): DatabaseAddress => ({
  ...address,
  database: tenant === undefined ? keyspace : `${keyspace}/${tenant}`,
})

/** What leads a program of the user's to the keyspace through this proxy, whatever database its environment has named. */
export async function programEnv(proxy: RegionProxy): Promise<Record<string, string>> {
  const address = addressOf(proxy)
  const { hosts, user, database, sslmode, sslrootcert, sslcert, sslkey } = address
  const password = await passwordOf(address)
  const tls = Object.entries({
    sslmode,
    sslrootcert,
    sslcert,
    sslkey,
    channel_binding: address.typed?.channelBinding,
  }).flatMap(([name, text]) => (text === undefined ? [] : [[name, text] as const]))
  const login = password === undefined ? '@' : `:${encodeURIComponent(password)}@`
  const query = tls.map(([name, text]) => `${name}=${encodeURIComponent(text)}`).join('&')
  return {
    MERIDIAN_WORKLOAD_REGION: proxy.region,
    DATABASE_URL: `${formatAddress(address).replace('@', () => login)}?${query}`,
    PGHOST: hosts.map(({ host }) => host).join(),
    PGPORT: hosts.map(({ port }) => port).join(),
    PGUSER: user,
    PGDATABASE: database,
    ...(password !== undefined && { PGPASSWORD: password }),
    ...Object.fromEntries(tls.map(([name, text]) => [`PG${name.replace('_', '').toUpperCase()}`, text])),
  }
}
