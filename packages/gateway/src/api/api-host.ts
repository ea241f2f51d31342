import type { Logger, TlsIdentity } from '@meridian/loop'
import type { LoginIssuer } from '@meridian/global/relying-party'
import type { CallGate, ChannelPool } from '@meridian/rpc'
import type { RegionId } from '@meridian/topology'

/** What the HTTP API needs of its region server. The functions throw MeridianError UNAVAILABLE while the server starts. */
export interface ApiHost {
  readonly region: RegionId
  /** Those of its gRPC API, `host:port`. */
  readonly listen: string
  readonly advertise: string
  readonly tls: TlsIdentity | undefined
  readonly log: Logger
  readonly gate: CallGate
  readonly pool: ChannelPool
  /** Undefined: there is no such region. */
  readonly serversOf: (region: string) => readonly string[] | undefined
  /** Undefined if it is not known here. */
  readonly nodeOf: (id: string) => { readonly region: RegionId; readonly address: string } | undefined
  readonly ownerOf: (range: number) => RegionId | undefined
  readonly ownerOfShard: (id: string) => RegionId | undefined
  readonly hasIntegerKeys: (keyspace: string) => boolean
  readonly issuer: () => LoginIssuer | undefined
}
