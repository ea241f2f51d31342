import type { ILeaseGrantResponse } from 'etcd3'
import type { LeaseId, StoreLease } from '../store.ts'
import type { CallContext } from './calls.ts'
import { write } from './calls.ts'
import { isNotFound } from './errors.ts'
import { keepAlive } from './keep-alive.ts'

/** etcd counts whole seconds and grants at least 1.5 election time-outs. The answer has the granted TTL. */
export async function grantLease(context: CallContext, ttlMs: number, signal?: AbortSignal): Promise<StoreLease> {
  const seconds = Math.max(1, Math.ceil(ttlMs / 1000))
  const response = await write(
    context,
    'the grant of a lease',
    'Lease',
    (endpoint, bounds) =>
      endpoint.unary<ILeaseGrantResponse>('Lease', 'leaseGrant', { TTL: seconds }, { ...bounds, requireLeader: true }),
    signal,
  )
  // The only place that creates lease ids: from the id that the server returns.
  return { id: response.ID as LeaseId, ttlMs: Number(response.TTL) * 1000 }
}

export function renewLease(context: CallContext, id: LeaseId, signal?: AbortSignal): Promise<number | undefined> {
  return write(
    context,
    'the renewal of a lease',
    'Lease',
    async (endpoint, bounds) => {
      const { TTL } = await keepAlive(endpoint, id, bounds.timeoutMs, bounds.signal)
      const leftMs = Number(TTL) * 1000
      return leftMs > 0 ? leftMs : undefined
    },
    signal,
  )
}

export async function revokeLease(context: CallContext, id: LeaseId, signal?: AbortSignal): Promise<void> {
  await write(
    context,
    'the end of a lease',
    'Lease',
    async (endpoint, bounds) => {
      try {
        await endpoint.unary('Lease', 'leaseRevoke', { ID: id }, { ...bounds, requireLeader: true })
      } catch (error) {
        // The lease had already ended, so the result is the same.
        if (!isNotFound(error)) throw error
      }
    },
    signal,
  )
}
