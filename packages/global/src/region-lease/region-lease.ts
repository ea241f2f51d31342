import {
  absentAs,
  counter,
  flag,
  integer,
  list,
  longestLeaseMs,
  MeridianError,
  nodeId,
  object,
  oneOf,
  optional,
  RecordCodec,
  regionId,
  text,
  UNRECORDED_LEASE_MS,
} from '@meridian/topology'
import type { Field, Grant, NodeId, RegionId, Revision } from '@meridian/topology'

/**
 * - `live`: the region's agents renew it.
 * - `silent`: the failover controller waited W_R for a renewal that did not come, then took the authority of the term
 *   before. The region's agents may renew at once, and write `live`.
 * - `barred`: an operator takes the region's ranges by hand. Its agents may not renew until the bar is lifted. The
 *   record does not say whether the leases of the last term have run out. So a taker waits, or relies on the
 *   attestation.
 */
export const REGION_LEASE_STATUSES = ['live', 'silent', 'barred'] as const
export type RegionLeaseStatus = (typeof REGION_LEASE_STATUSES)[number]

/** Where the leases of all regions are in G. */
export const REGION_LEASE_PREFIX = '/region/'

/** Why a region is barred. */
export interface Bar {
  readonly reason: string
  /** An operator attests that nothing of the region runs. So nobody has to wait for its leases to run out. */
  readonly poweredOff: boolean
  /** The standby that the operator has named as the new owner. */
  readonly target?: RegionId
}

/** A node's fence has a longer lease, so that it takes writes while processes of the region are stopped on purpose. */
export interface PlannedStop {
  readonly node: NodeId
  readonly id: string
  /** When that lease ends, by the wall clock of a server, ms. For people: no lease depends on it. */
  readonly untilWallMs: number
}

/** The region's lease in G. Its counter rises with each committed renewal, its term with each loss of authority. */
export interface RegionLeaseRecord {
  readonly term: bigint
  readonly counter: bigint
  readonly status: RegionLeaseStatus
  /** The longest lease of the region that may still run, ms. A taker waits for this length. */
  readonly leaseMs: number
  /** Never empty. `leaseMs` covers their leases. From format 6 on. */
  readonly plannedStops?: readonly PlannedStop[]
  /** With `plannedStops`: what `leaseMs` would be without them. */
  readonly usualLeaseMs?: number
  /** Present only while barred. */
  readonly bar?: Bar
  /** True: a server that does not serve yet renewed it. Absent: a server that serves. */
  readonly starting?: boolean
  /** When the last renewal was sent, by the wall clock of its server, ms. No lease depends on it. From format 4 on. */
  readonly renewedWallMs?: number
  /** Since the region was declared silent: by then its lease and every moratorium had ended, by the wall clock of a server, ms. */
  readonly endedWallMs?: number
}

const barField: Field<Bar> = {
  write: ({ reason, poweredOff, target }) => ({ reason, poweredOff, ...(target !== undefined && { target }) }),
  read: (value) => {
    const { reason, poweredOff, target } = Object(value) as Readonly<Record<string, unknown>>
    if (typeof reason !== 'string' || typeof poweredOff !== 'boolean') throw new Error('is not a bar')
    return { reason, poweredOff, ...(typeof target === 'string' && { target: regionId(target) }) }
  },
}

/**
 * Fields of a newer version describe what its last renewal granted. A renewal writes a new record without them
 * (`renewed`), because a length that this version does not know must not stand for a lease that this version grants. A
 * write that only takes the authority keeps them (`passedOn`), because the granted lease still runs.
 */
const regionLeases = new RecordCodec<RegionLeaseRecord>(
  'region lease',
  {
    term: counter(),
    counter: counter(),
    status: oneOf(REGION_LEASE_STATUSES),
    leaseMs: absentAs(UNRECORDED_LEASE_MS, integer()),
    plannedStops: optional(list(object<PlannedStop>({ node: text(nodeId), id: text(), untilWallMs: integer() }))),
    usualLeaseMs: optional(integer()),
    bar: optional(barField),
    starting: optional(flag),
    renewedWallMs: optional(integer()),
    endedWallMs: optional(integer()),
  },
  ({ status, bar }) =>
    (bar === undefined) === (status === 'barred')
      ? `a ${status} lease ${bar === undefined ? 'without' : 'with'} a bar`
      : undefined,
)

/** @throws Error when the record is invalid */
export const encodeRegionLease = (record: RegionLeaseRecord): Uint8Array => regionLeases.encode(record)
/** @throws Error on bytes that this version cannot read */
export const decodeRegionLease = (bytes: Uint8Array): RegionLeaseRecord => regionLeases.decode(bytes)

/** The length by which a region is expected to renew, ms. Who waits for its leases to end must use `leaseMs`. */
export const usualLeaseMsOf = (record: RegionLeaseRecord): number => record.usualLeaseMs ?? record.leaseMs

/**
 * What the next renewal writes, before `PlannedStops` adds to it.
 *
 * @param serving false for a server that is still starting
 * @throws MeridianError NO_REGION_LEASE while the region is barred
 */
export function renewed(record: RegionLeaseRecord | undefined, grant: Grant, serving: boolean): RegionLeaseRecord {
  if (record?.status === 'barred') {
    throw new MeridianError('NO_REGION_LEASE', `an operator has fenced the region: ${record.bar?.reason ?? ''}`)
  }
  const leaseMs = longestLeaseMs(record && usualLeaseMsOf(record), grant)
  const next = { term: record?.term ?? 1n, counter: (record?.counter ?? 0n) + 1n, status: 'live', leaseMs } as const
  return serving ? next : { ...next, starting: true }
}

/** The next record when nothing is renewed. It keeps the granted length, because those leases still run. */
export function passedOn(
  record: RegionLeaseRecord,
  change: Pick<RegionLeaseRecord, 'term' | 'status' | 'bar'> & Partial<Pick<RegionLeaseRecord, 'counter'>>,
): RegionLeaseRecord {
  const { bar: _bar, starting: _starting, ...granted } = record
  return { ...granted, ...change }
}

/** A renewal that G acknowledged. */
export interface Renewal {
  /** Monotonic ms of this process, read BEFORE the renewal was sent. */
  readonly sentMs: number
  /** Revision at which it was committed. */
  readonly revision: Revision
  /** Length of the lease that it granted, ms. */
  readonly leaseMs: number
}

/** How many renewals are remembered. That is enough for a view of G that is several renewals behind. */
const RENEWALS_MAX = 16

/**
 * Until when a region may confirm its ownership. Pure: every question brings its own clock sample.
 *
 * The deadline counts from before the renewal was SENT, not from its answer. Suppose the answer took 3 s. Counted from
 * the answer, the lease would end 3 s too late for the holder, while the taker already writes.
 */
export class RegionLease {
  readonly #renewals: Renewal[] = []

  /** Renewals are acknowledged in the order of their revisions; an older one is ignored. */
  renewed(renewal: Renewal): void {
    const last = this.#renewals.at(-1)
    if (last !== undefined && renewal.revision <= last.revision) return
    this.#renewals.push(renewal)
    if (this.#renewals.length > RENEWALS_MAX) this.#renewals.shift()
  }

  /** The authority was taken (the term changed), so earlier renewals do not count any more. */
  revoked(): void {
    this.#renewals.length = 0
  }

  /** Milliseconds left of the newest renewal. 0: no lease runs. */
  remainingMs(nowMs: number): number {
    return this.#remaining(this.#renewals.at(-1), nowMs)
  }

  /**
   * How long a statement about ownership may be confirmed, ms. The statement was read from a view of G at
   * `viewRevision`. The newest renewal that the view includes decides. A later renewal proves nothing about a range
   * that the view still shows, because the range may have been taken between the two.
   *
   * @param budgetMs budget of the range: no region takes it earlier than that after a renewal
   */
  remainingAtMs(nowMs: number, viewRevision: Revision, budgetMs = 0): number {
    return this.#remaining(
      this.#renewals.findLast((renewal) => renewal.revision <= viewRevision),
      nowMs,
      budgetMs,
    )
  }

  /** Whether a view of G at `viewRevision` includes every renewal. */
  isIncluded(viewRevision: Revision): boolean {
    const last = this.#renewals.at(-1)
    return last !== undefined && last.revision <= viewRevision
  }

  #remaining(renewal: Renewal | undefined, nowMs: number, budgetMs = 0): number {
    return renewal === undefined ? 0 : Math.max(0, renewal.sentMs + Math.max(renewal.leaseMs, budgetMs) - nowMs)
  }
}
