import type { Client, ClientDuplexStream, ServiceError } from '@grpc/grpc-js'
import { connectivityState, credentials as grpcCredentials, experimental, Metadata } from '@grpc/grpc-js'
import { Host } from 'etcd3/lib/connection-pool.js'
import { serverCheck } from '@meridian/loop'
import type { TlsIdentity } from '@meridian/loop'
import { hasRole, isProxied, MeridianError } from '@meridian/topology'

export type Service = 'KV' | 'Watch' | 'Lease' | 'Maintenance' | 'Cluster' | 'Auth'

/** There was no connection in time, so nothing was sent. Only after this failure may a write go to another member. */
export class NotConnected extends Error {
  override readonly name = 'NotConnected'
  readonly code = 'UNAVAILABLE'
}

/**
 * etcd closes connections that send pings more often than every 5 s. A dead connection is noticed after the sum of both
 * times. There is no limit for received messages, because the backlog of a watch may arrive in messages of any size.
 */
const CHANNEL_OPTIONS = {
  'grpc.max_receive_message_length': -1,
  'grpc.keepalive_time_ms': 5000,
  'grpc.keepalive_timeout_ms': 2000,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1000,
  // By default, a member that returns at another address is found after 30 s.
  'grpc.dns_min_time_between_resolutions_ms': 1000,
  'grpc.enable_retries': 0,
  'grpc.enable_channelz': 0,
}

interface Cancellable {
  cancel(): void
}

type Done = (error: ServiceError | null, response?: unknown) => void
/** The methods that etcd3 generates from its proto files when it is loaded. */
interface GeneratedClient {
  readonly [method: string]: (
    request: object,
    metadata: Metadata,
    options: { deadline: Date },
    done: Done,
  ) => Cancellable
}
interface GeneratedStreamClient {
  readonly [method: string]: (metadata: Metadata) => ClientDuplexStream<object, unknown>
}

export interface CallOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** If true, a member without a leader refuses at once instead of waiting for one. */
  readonly requireLeader: boolean
}

/**
 * One server, through etcd3's `Host`, which creates clients from its proto files. We call these clients directly. So we
 * avoid three parts of etcd3: its pool, which retries writes and picks servers at random; its circuit breakers; and its
 * typed errors, which drop the status code.
 */
export class EtcdEndpoint {
  readonly url: string
  readonly #host: Host
  readonly #open = new Set<Cancellable>()

  /** @param ownConnection the connection is not shared with other objects of this process, and closes with this one */
  constructor(url: string, tls: TlsIdentity | undefined, ownConnection: boolean) {
    this.url = url
    const check = serverCheck(new URL(url).host, hasRole(['etcd', 'etcd-global']))
    const isSecure = url.startsWith('https:')
    this.#host = new Host(url, isSecure ? channelCredentials(url, tls, check) : grpcCredentials.createInsecure(), {
      ...CHANNEL_OPTIONS,
      ...(isSecure ? check.channel : {}),
      'grpc.enable_http_proxy': isProxied(new URL(url).host, process.env) ? 1 : 0,
      ...(ownConnection ? { 'grpc.use_local_subchannel_pool': 1 } : {}),
    })
  }

  /** Resolves when there is a connection. Throws NotConnected, or the signal's reason. */
  async connect(service: Service, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const channel = this.#client(service).getChannel()
    // gRPC deadlines use the wall clock.
    const deadline = new Date(Date.now() + timeoutMs)
    for (;;) {
      signal?.throwIfAborted()
      const state = channel.getConnectivityState(true)
      if (state === connectivityState.READY) return
      if (state === connectivityState.TRANSIENT_FAILURE || state === connectivityState.SHUTDOWN) {
        throw new NotConnected(`no connection to ${this.url}`)
      }
      await new Promise<void>((resolve, reject) => {
        const onAbort = (): void => resolve()
        signal?.addEventListener('abort', onAbort, { once: true })
        channel.watchConnectivityState(state, deadline, (error) => {
          signal?.removeEventListener('abort', onAbort)
          if (error === undefined) resolve()
          else reject(new NotConnected(`no connection to ${this.url} in ${timeoutMs} ms`))
        })
      })
    }
  }

  unary<Response>(service: Service, method: string, request: object, options: CallOptions): Promise<Response> {
    // The class is created at run time. Its methods come from the proto file, which the type definitions do not know.
    const client = this.#client(service) as unknown as GeneratedClient
    return this.#answer<Response>(options, (metadata, deadline, done) => {
      const call = client[method]?.(request, metadata, deadline, done)
      if (call === undefined) throw new Error(`etcd has no ${service}.${method}`)
      return call
    })
  }

  /** The raw answer to an empty request. For messages that etcd3 knows only in an older version. */
  bytes(service: Service, method: string, options: CallOptions): Promise<Buffer> {
    const client = this.#client(service)
    const [path, empty, same] = [
      `/etcdserverpb.${service}/${method}`,
      () => Buffer.alloc(0),
      (bytes: Buffer): Buffer => bytes,
    ] as const
    return this.#answer<Buffer>(options, (metadata, deadline, done) =>
      client.makeUnaryRequest(path, empty, same, {}, metadata, deadline, done),
    )
  }

  async #answer<Response>(
    { timeoutMs, signal, requireLeader }: CallOptions,
    start: (metadata: Metadata, options: { deadline: Date }, done: Done) => Cancellable,
  ): Promise<Response> {
    const metadata = new Metadata()
    if (requireLeader) metadata.set('hasleader', 'true')
    signal?.throwIfAborted()
    return new Promise((resolve, reject) => {
      const onAbort = (): void => call.cancel()
      const call = start(metadata, { deadline: new Date(Date.now() + timeoutMs) }, (error, response) => {
        signal?.removeEventListener('abort', onAbort)
        this.#open.delete(call)
        // The proto file defines the answer; `Response` is the type that etcd3 declares for it.
        if (error === null) resolve(response as Response)
        else reject(error)
      })
      this.#open.add(call)
      signal?.addEventListener('abort', onAbort, { once: true })
    })
  }

  /** The caller must listen for 'error' at once, and must cancel the stream at the end. */
  stream<Request extends object, Response>(service: Service, method: string): ClientDuplexStream<Request, Response> {
    const client = this.#client(service)
    const metadata = new Metadata()
    metadata.set('hasleader', 'true')
    // See the cast in `call`.
    const stream = (client as unknown as GeneratedStreamClient)[method]?.(metadata)
    if (stream === undefined) throw new Error(`etcd has no ${service}.${method}`)
    this.#open.add(stream)
    stream.on('status', () => this.#open.delete(stream))
    return stream as ClientDuplexStream<Request, Response>
  }

  close(): void {
    for (const call of this.#open) call.cancel()
    this.#host.close()
  }

  #client(service: Service): Client {
    return this.#host.getServiceClient(service)
  }
}

function channelCredentials(url: string, tls: TlsIdentity | undefined, { verify }: ReturnType<typeof serverCheck>) {
  if (tls === undefined) throw new MeridianError('CONFIG_INVALID', `${url} needs a certificate, but there is none`)
  return experimental.createCertificateProviderChannelCredentials(tls, tls, verify)
}
