import type { MessageClock } from '@meridian/hlc'
import type { Logger, TlsIdentity } from '@meridian/loop'
import type { Authorize } from './access-control.ts'
import type { CallGate } from './call-gate.ts'
import type { Channel } from './channel.ts'
import type { ConnectionLimits } from './connection-limits.ts'
import type { Service } from './service.ts'

export interface ServeOptions {
  /** `host:port`; port 0 selects a free port. */
  readonly listen: string
  readonly services: readonly Service[]
  readonly log: Logger
  /** Merges the stamps of requests and adds its own to each answer. Without it, neither happens. */
  readonly hlc?: MessageClock
  /** How long disposal waits for running calls before it cancels them, ms. Default 2000. */
  readonly drainMs?: number
  /** Folder of the proto module. If given, the server serves gRPC reflection. */
  readonly protoDir?: string
  /** If given, only clients with a certificate of a trusted root are served. Otherwise connections are plain text. */
  readonly tls?: TlsIdentity | undefined
  /** Used only with TLS. Default: people and applications may do everything. */
  readonly authorize?: Authorize
  /** Used only with TLS. Default: `CONNECTION_LIMITS`. */
  readonly limits?: Partial<ConnectionLimits>
}

export interface RpcServer extends AsyncDisposable {
  /** `host:port` that it listens on, with the real port. */
  readonly address: string
  /** For other listeners of this process. Absent in a simulation. */
  readonly gate?: CallGate
  /** Health reports SERVING only while this is true. It means that the process is ready, not only alive. */
  setServing(serving: boolean): void
}

/** How an address is reached. */
export interface Via {
  /** As for `ServeOptions`: adds stamps to requests and merges those of answers. */
  readonly hlc?: MessageClock
  /** Connect to this address instead. */
  readonly dial?: string
  /** Connect through this HTTP CONNECT proxy, which resolves the name. */
  readonly proxy?: string
  /** If given, the connection uses TLS. */
  readonly tls?: TlsIdentity | undefined
  /** The ID token of the person who has logged in, or both tokens. They are sent over TLS only. */
  readonly login?: (() => Promise<string | LoginTokens>) | undefined
  /** Sent with each call, for the audit log. */
  readonly reason?: string | undefined
}

/** Carries calls between processes: gRPC, or the network of a simulation with all processes in one thread. */
export interface Transport {
  /** @throws MeridianError PORT_IN_USE when the address cannot be bound */
  serve(options: ServeOptions): Promise<RpcServer>
  /** Connects on first use, and again after a loss. */
  connect(address: string, via: Via): Channel
}

export interface LoginTokens {
  readonly idToken: string
  readonly accessToken?: string | undefined
}
