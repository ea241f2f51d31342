import { admitLeaseRead, admitQuorumRead, checkRegionLease, checkSchema } from '@meridian/agent/fence'
import type { Admission, DoorLeases, FenceRefusal, SchemaStanding, ShardRecord } from '@meridian/agent/fence'
import type { Clock } from '@meridian/loop'
import { fromWireToken } from '@meridian/protocol'
import { isMeridianError, MeridianError, ZERO_TOKEN } from '@meridian/topology'
import type { ErrorCode, KeyspaceName, Token } from '@meridian/topology'
import type { ConfirmedIndex } from '../replica/freshness.ts'
import type { ShardState } from '../replica/shard-state.ts'
import { untilOwner } from './new-owner.ts'
import type { RequestCounter } from './request-counter.ts'
import type { ShardHost } from './shard-host.ts'

export interface DataServiceOptions {
  /** Undefined if this node does not have the shard. Throws UNAVAILABLE while the node may not answer. */
  readonly shard: (shardId: string) => ShardHost | undefined
  readonly leases: DoorLeases
  readonly clock: Clock
  /** Drops every lease if the clocks disagree. */
  readonly lookAtClocks: () => void
  /** See `Membership.mayReadLocally`. Absent: the node lease is enough. */
  readonly mayReadLocally?: () => boolean
  /** Absent: no keyspace has a schema. */
  readonly schema?: (keyspace: KeyspaceName) => SchemaStanding
}

/** Thrown in a handler to refuse the request. The response then has the refusal with the newest record. */
export class Refused {
  readonly refusal: FenceRefusal
  constructor(refusal: FenceRefusal) {
    this.refusal = refusal
  }
}

/** Error codes of a shard's core that surely mean "no effect". They are sent as refusals in the response. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NOT_LEADER',
  'NOT_SERVING',
  'OVERLOADED',
  'UNAVAILABLE',
  'NO_REGION_LEASE',
  'RANGE_FROZEN',
  'TOO_STALE',
])

/** The shard and the read mode of a request. */
export interface ReadHow {
  readonly shardId: string
  readonly token: Parameters<typeof fromWireToken>[0]
  readonly mode: string
  readonly maxStalenessMs: bigint
  readonly schemaVersion?: number | undefined
}

export interface Evaluated<T> {
  readonly result: T
  /** Token of the log that was read. */
  readonly token: Token
  /** 0 for a linearizable read. */
  readonly stalenessMs: number
}

type Look<T> = (state: ShardState, record: ShardRecord, requests: RequestCounter) => T

/** Runs `look` on the state at the moment when the read linearizes. @throws Refused */
export async function evaluate<T>(options: DataServiceOptions, request: ReadHow, look: Look<T>): Promise<Evaluated<T>> {
  const token: Token = fromWireToken(request.token)
  const mode = request.mode === '' ? 'quorum' : request.mode
  if (mode !== 'quorum' && mode !== 'lease' && mode !== 'stale') {
    throw new MeridianError('INVALID_ARGUMENT', 'the read mode must be "quorum", "lease" or "stale"')
  }
  const early = mode === 'stale' ? undefined : untilOwner(options, options.shard(request.shardId), token)
  if (early !== undefined) await early
  const host = options.shard(request.shardId)
  const behind = schemaRefusal(options, host, request)
  if (behind !== undefined) throw new Refused(behind)
  if (mode === 'stale') return await evaluateStale(host, Number(request.maxStalenessMs), look)
  if (mode === 'lease') {
    // Check the clocks in the same turn. Otherwise a jump between two samples would not be noticed.
    options.lookAtClocks()
    const admission = admitLeaseRead(host?.view, token, options.leases, options.clock.nowMs())
    if (!admission.admitted || host === undefined) throw new Refused(refusalOf(admission))
    const record = recordOf(host)
    // Read in the same turn as the check. There must be no await in between.
    if (options.mayReadLocally?.() ?? true)
      return { result: look(host.shard, record, host.requests), token: record.token, stalenessMs: 0 }
  }
  const admission = admitQuorumRead(host?.view, token, options.leases.region, options.clock.nowMs())
  if (!admission.admitted || host === undefined) throw new Refused(refusalOf(admission))
  const record = recordOf(host)
  try {
    const result = await host.quorumRead((state) => {
      const lease = checkRegionLease(record, options.leases.region, options.clock.nowMs())
      if (!lease.admitted) throw new Refused(lease.refusal)
      return look(state, record, host.requests)
    })
    return { result, token: record.token, stalenessMs: 0 }
  } catch (error) {
    const refused = asRefusal(error, host)
    throw refused === undefined ? error : new Refused(refused)
  }
}

/**
 * A read from any replica, with a limit for its age. It compares no token: a token says who may order writes now, but
 * this answer is about the past.
 */
async function evaluateStale<T>(host: ShardHost | undefined, maxMs: number, look: Look<T>): Promise<Evaluated<T>> {
  if (!(maxMs > 0)) throw new MeridianError('INVALID_ARGUMENT', 'a stale read needs a maximum staleness above 0 ms')
  const { view } = host ?? {}
  if (host === undefined || view === undefined || view.role === 'none') throw new Refused(refusalOf(undefined))
  try {
    const { value, stalenessMs, token } = await host.staleRead(maxMs, (state) =>
      look(state, recordOf(host), host.requests),
    )
    return { result: value, token, stalenessMs }
  } catch (error) {
    const refused = asRefusal(error, host)
    throw refused === undefined ? error : new Refused(refused)
  }
}

/** Undefined also if the node has no record of the shard: the check of the token refuses that. */
export function schemaRefusal(
  { schema }: DataServiceOptions,
  host: ShardHost | undefined,
  { schemaVersion = 0 }: Pick<ReadHow, 'schemaVersion'>,
): FenceRefusal | undefined {
  const record = host?.newest
  if (record === undefined || schema === undefined) return undefined
  const admission = checkSchema(schema(record.keyspace), schemaVersion, record)
  return admission.admitted ? undefined : admission.refusal
}

export function recordOf(host: ShardHost): ShardRecord {
  if (host.newest === undefined) throw new Error('admitted without a record')
  return host.newest
}

export function refusal(code: ErrorCode, message: string, newest: ShardRecord | undefined): FenceRefusal {
  return { code, message, newest }
}

export function refusalOf(admission: Admission | undefined): FenceRefusal {
  return admission === undefined || admission.admitted
    ? refusal('SHARD_UNKNOWN', 'this node holds no replica of the shard', undefined)
    : admission.refusal
}

export function asRefusal(error: unknown, host: ShardHost): FenceRefusal | undefined {
  if (!isMeridianError(error) || !REFUSALS.has(error.code)) return undefined
  return refusal(error.code, error.message, host.newest)
}

/**
 * The leader's committed index. The region lease is checked before and after the round, as for a quorum read. Replicas
 * in other regions use it to compute the age of their data.
 *
 * @throws MeridianError with the code of the refusal
 */
export async function confirmedIndex(
  options: Pick<DataServiceOptions, 'leases' | 'clock'>,
  host: ShardHost,
): Promise<ConfirmedIndex> {
  const { leases, clock } = options
  const { view } = host
  const admission = admitQuorumRead(view, view?.newest.token ?? ZERO_TOKEN, leases.region, clock.nowMs())
  if (!admission.admitted) throw refusedWith(admission.refusal)
  const record = recordOf(host)
  const confirmed = await host.confirmedIndex()
  const lease = checkRegionLease(record, leases.region, clock.nowMs())
  if (!lease.admitted) throw refusedWith(lease.refusal)
  return confirmed
}

function refusedWith({ code, message }: FenceRefusal): MeridianError {
  return new MeridianError(code, message)
}
