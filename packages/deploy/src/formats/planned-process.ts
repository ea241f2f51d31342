import { httpAddressOf } from '@meridian/topology'
import type { Role } from '@meridian/topology'
import type { PostgresWork } from '../certs/wanted.ts'
import type { ProcessPlace } from '../process-config.ts'
import type { ProcessSpec } from '../process-spec.ts'
import type { RegionFolder } from '../region-folder.ts'

/** A process of a machine, with what containers have to know of it. */
export interface PlannedProcess extends ProcessSpec {
  readonly role: Role | PostgresWork
  /** Of an agent or a proxy. It needs the secrets of this pool. */
  readonly pool?: string
  /** `ip:port` that is bound, by what it is for. Only Meridian's own processes have `monitoring`, and only servers `http`. */
  readonly ports: { readonly clients: string; readonly http?: string; readonly monitoring?: string }
  /** Folder with its certificate; undefined without TLS. */
  readonly tls: string | undefined
}

/** What a process of `folder` is, and where it listens. Ports that only its peers use are left out. */
export function listenersOf(
  { name, env }: ProcessSpec,
  { members, data }: RegionFolder,
): Pick<PlannedProcess, 'role' | 'ports' | 'pool'> {
  const etcd = env['ETCD_LISTEN_CLIENT_URLS']
  if (etcd !== undefined) {
    const role = members.some(({ clientUrl }) => clientUrl === etcd) ? 'etcd' : 'etcd-global'
    return { role, ports: { clients: new URL(etcd).host } }
  }
  if (data?.nats?.name === name) return { role: 'nats', ports: { clients: data.nats.listens[0] ?? '' } }
  const { servers = [], nodes = [], agents = [], proxies = [] } = data?.config ?? {}
  const kinds = [
    ['server', servers],
    ['node', nodes],
    ['postgres-agent', agents],
    ['postgres-proxy', proxies],
  ] as const
  for (const [role, places] of kinds) {
    const place: (ProcessPlace & { pool?: string }) | undefined = places.find(({ id }) => id === name)
    if (place?.metrics === undefined) continue
    const http = role === 'server' ? { http: httpAddressOf(place.listen) } : {}
    const ports = { clients: place.listen, ...http, monitoring: place.metrics }
    return { role, ports, ...(place.pool === undefined ? {} : { pool: place.pool }) }
  }
  throw new Error(`assertion: ${name} has no monitoring port`)
}
