import { ReusedStream } from '@meridian/loop'
import type { ILeaseKeepAliveResponse } from 'etcd3'
import type { LeaseId } from '../store.ts'
import type { EtcdEndpoint } from './endpoint.ts'

/** A stream is closed after this time without a renewal, ms. A member that stops would wait for it. */
const UNUSED_MS = 3000

type Request = { readonly ID: string }

interface Unused {
  readonly stream: ReusedStream<Request, ILeaseKeepAliveResponse>
  readonly closing: NodeJS.Timeout
}

/** The stream of the last renewal at each member, unless another renewal has taken it. */
const unused = new WeakMap<EtcdEndpoint, Unused>()

/** Renews a lease at one member. etcd does that only on a stream, which stays open for the next renewal. */
export async function keepAlive(
  endpoint: EtcdEndpoint,
  id: LeaseId,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<ILeaseKeepAliveResponse> {
  signal.throwIfAborted()
  const stream: Unused['stream'] =
    take(endpoint) ?? new ReusedStream(endpoint.stream<Request, ILeaseKeepAliveResponse>('Lease', 'leaseKeepAlive'))
  const response = await stream.ask({ ID: id }, timeoutMs, signal)
  if (response === undefined) throw new Error('the stream of renewals ended without an answer')
  take(endpoint)?.close()
  unused.set(endpoint, { stream, closing: setTimeout(() => take(endpoint)?.close(), UNUSED_MS).unref() })
  return response
}

function take(endpoint: EtcdEndpoint): Unused['stream'] | undefined {
  const found = unused.get(endpoint)
  unused.delete(endpoint)
  clearTimeout(found?.closing)
  return found?.stream.isOpen === true ? found.stream : undefined
}
