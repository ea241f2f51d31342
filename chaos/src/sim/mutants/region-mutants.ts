import { decodeRegionLease, REGION_LEASE_PREFIX } from '@meridian/global'
import { GLOBAL_TIER } from '@meridian/history'
import { formatTimestamp, ZERO_TIMESTAMP } from '@meridian/hlc'
import type { ConfirmRangesRequest, ConfirmRangesResponse, RenewNodeResponse } from '@meridian/protocol'
import type { Txn } from '@meridian/store'
import {
  decodePage,
  decodeRange,
  decodeRegionStore,
  encodeOpening,
  encodePage,
  encodeStoreIdentity,
  INCARNATION_KEY,
  openingKey,
  PAGE_PREFIX,
  RANGE_PREFIX,
  rangeIsOpen,
  REGION_STORE_PREFIX,
  regionId,
  STAMP_KEY,
  STORE_IDENTITY_KEY,
} from '@meridian/topology'
import type { RegionId, RegionStoreRecord, Revision } from '@meridian/topology'
import type { FaultStep } from '../faults/fault-step.ts'
import { pairWithLeader } from '../faults/ordeal.ts'
import type { SimRandom } from '../kernel/random.ts'
import type { Bends } from '../cluster/bends.ts'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import { again, serversOf } from './fault-plans.ts'
import type { Mutant } from './mutant.ts'
import { puts, refusedBy, withLease, withoutGuards, withValues } from './txn-bends.ts'

/** A region with its client is cut off for longer than the others wait for it. */
function cutOff(sim: SimCluster, random: SimRandom, forMs = 16_000): FaultStep {
  return { kind: 'isolate', target: random.pick(sim.plans).region, atMs: 4000, forMs, amount: 0 }
}

/** Whether the transaction takes over a silent region. */
const declares = ({ operations }: Txn): boolean =>
  operations.some(
    (operation) =>
      operation.kind === 'put' &&
      operation.key.startsWith(REGION_LEASE_PREFIX) &&
      decodeRegionLease(operation.value).status === 'silent',
  )

/** The region whose store a transaction declares lost, with the record that G has about it. */
function declaredLost({ operations }: Txn): { region: RegionId; record: RegionStoreRecord } | undefined {
  for (const operation of operations) {
    if (operation.kind !== 'put' || !operation.key.startsWith(REGION_STORE_PREFIX)) continue
    const record = decodeRegionStore(operation.value)
    if (record.state === 'lost') return { region: regionId(operation.key.slice(REGION_STORE_PREFIX.length)), record }
  }
  return undefined
}

/** A page that does not tell out of which shards others were cut. */
function withoutOrigins(value: Uint8Array): Uint8Array {
  const page = decodePage(value)
  const shards = page.shards.map((shard) => {
    const { origin: _, ...rest } = shard
    return rest
  })
  return encodePage({ ...page, shards })
}

/** Changes each confirmation of the region lease that a node gets. */
const confirming = (
  bend: (answer: ConfirmRangesResponse, asked: ConfirmRangesRequest) => ConfirmRangesResponse,
): Bends => ({
  received: (_, method, response, { request }) => {
    // The codec of the method created both.
    const asked = request as ConfirmRangesRequest
    if (method === 'NodeService/ConfirmRanges') return bend(response as ConfirmRangesResponse, asked)
    if (method !== 'NodeService/RenewNode') return response
    const { confirmation, ...renewal } = response as RenewNodeResponse
    return { ...renewal, confirmation: confirmation && bend(confirmation, asked) }
  },
})

/** Mutants of region takeovers, and of what a region may do after it was taken over. */
export const REGION_MUTANTS: readonly Mutant[] = [
  {
    name: 'never-balanced',
    breaks: 'leaderships stay where a failure has left them',
    killedBy: ['balanced'],
    seeds: 2,
    // Operators would change leaders all the time.
    profile: { shardsPerRange: 4, operatorPauseMs: 3_600_000, timing: { balanceAfterMs: Infinity } },
    faults: ({ plans }) =>
      plans.map(({ nodes: [node = ''] }) => ({ kind: 'kill', target: node, atMs: 1000, forMs: 12_000, amount: 1 })),
  },
  {
    name: 'replicas-never-added',
    breaks: 'a shard keeps its three replicas when its range wants four',
    killedBy: ['replicated'],
    seeds: 2,
    profile: { nodesPerRegion: 4, replicaCounts: [4], transferShare: 0 },
    bends: () => ({ outcome: (_, store, txn) => (puts(txn, '/move/replicas.') ? refusedBy(store) : undefined) }),
    faults: () => [],
  },
  {
    name: 'parts-begin-empty',
    breaks: 'the parts of a shard that is cut begin without its data',
    killedBy: ['no-loss', 'registers-search', 'at-most-once'],
    seeds: 2,
    profile: { cutShare: 0.5, transferShare: 0 },
    bends: () => ({ txn: (_, __, txn) => withValues(txn, PAGE_PREFIX, (___, value) => withoutOrigins(value)) }),
    faults: () => [],
  },
  {
    name: 'nearest-member-only',
    breaks: 'a client asks only the nearest member of a store, even if that member has lost the leader',
    killedBy: ['one-link'],
    seeds: 5,
    profile: { moratorium: false },
    bends: () => ({ asksNearestOnly: true }),
    faults: (sim, random) => [
      { kind: 'cut', target: pairWithLeader(sim, random), atMs: 4000, forMs: 20_000, amount: 0 },
    ],
  },
  {
    name: 'region-taken-without-compare',
    breaks: 'a region is taken over without a check that its lease was not renewed',
    killedBy: ['takeovers'],
    seeds: 15,
    bends: () => ({
      txn: (_, store, txn) =>
        store === GLOBAL_TIER && declares(txn)
          ? withoutGuards(txn, ({ key }) => key.startsWith(REGION_LEASE_PREFIX))
          : txn,
      txnDelayMs: (_, store, txn) => (store === GLOBAL_TIER && declares(txn) ? 2500 : 0),
    }),
    faults: (sim, random) =>
      again(sim, random, { kind: 'pause', targets: serversOf(sim), everyMs: 15_000, forMs: [9600, 12_500] }),
  },
  {
    name: 'own-length-for-others',
    breaks: "a takeover waits for the length of its own region's lease, not for that of the silent region",
    killedBy: ['takeovers', 'region-authority'],
    seeds: 5,
    profile: { moratorium: false },
    bends: () => ({
      read: (life, store, record) =>
        store === GLOBAL_TIER &&
        record.key.startsWith(REGION_LEASE_PREFIX) &&
        record.key !== REGION_LEASE_PREFIX + life.process.region
          ? withLease(record, 9000)
          : record,
    }),
    // Leases are longer when the region is cut off, and short again before it returns.
    faults: (sim, random) => [
      { kind: 'setting', target: 'regionLeaseMs', atMs: 500, forMs: 8000, amount: 25_000 },
      cutOff(sim, random, 34_000),
    ],
  },
  {
    name: 'silence-through-an-outage',
    breaks: 'silence of regions counts also while the global tier itself did not answer',
    killedBy: ['takeovers'],
    seeds: 10,
    firstSeed: 5,
    profile: { moratorium: false },
    bends: () => ({ readsWithoutLeader: true, termOf: () => 1n }),
    // One region comes back a little later than the store.
    faults: (sim, random) => [
      { kind: 'store-down', target: GLOBAL_TIER, atMs: 4000, forMs: 9000, amount: 1 },
      { kind: 'kill', target: random.pick(serversOf(sim)), atMs: 4500, forMs: 17_000, amount: 1 },
    ],
  },
  {
    name: 'ranges-not-confirmed',
    breaks: 'a region lease covers every range that a node asks about, even ranges of other regions',
    killedBy: ['region-authority'],
    seeds: 60,
    firstSeed: 45,
    profile: { serversPerRegion: 2, pauseMs: 100, moratorium: false },
    bends: () =>
      confirming((answer, { ranges }) => (answer.remainingMs === 0 ? answer : { ...answer, confirmed: ranges })),
    // After the region returns, one of its servers renews the lease. The other server, which may be the controller, is
    // paused. The client is still cut off from all servers.
    faults: (sim, random) => {
      const cut = cutOff(sim, random)
      const plan = sim.plans.find(({ region }) => region === cut.target)
      if (plan === undefined) throw new Error('assertion: a region without a plan')
      const atMs = cut.atMs + cut.forMs - 1500
      return [
        cut,
        { kind: 'pause', target: random.pick(plan.servers), atMs, forMs: 9000, amount: 0 },
        ...serversOf(sim).map((server) => ({
          kind: 'cut' as const,
          target: `${plan.client}>${server}`,
          atMs: cut.atMs,
          forMs: cut.forMs + 8000,
          amount: 0,
        })),
      ]
    },
  },
  {
    name: 'full-term-for-nodes',
    breaks: 'a node gets a full lease, although less is left of the region lease',
    killedBy: ['region-authority', 'lease-arithmetic'],
    seeds: 5,
    firstSeed: 5,
    profile: { moratorium: false },
    bends: () => confirming((answer) => (answer.remainingMs === 0 ? answer : { ...answer, remainingMs: 9000 })),
    faults: (sim, random) => [cutOff(sim, random)],
  },
  {
    name: 'empty-store-is-new',
    breaks: 'an empty regional store counts as a new one, and its region opens its ranges as empty',
    killedBy: ['registers-search', 'no-loss', 'one-leader'],
    seeds: 10,
    firstSeed: 2,
    profile: { moratorium: false },
    bends: (host) => ({
      outcome: (_, store, txn) => {
        const lost = store.name === GLOBAL_TIER ? declaredLost(txn) : undefined
        if (lost === undefined) return undefined
        const { region, record } = lost
        const { incarnation, id } = record
        const identity = encodeStoreIdentity({ region, incarnation, id, global: incarnation })
        const put = (key: string, value: Uint8Array | string) =>
          ({ kind: 'put', key, value: Buffer.from(value) }) as const
        host.store(region).cluster.apply({
          guards: [{ kind: 'create-revision', key: INCARNATION_KEY, equals: 0n as Revision }],
          operations: [
            put(INCARNATION_KEY, String(incarnation)),
            put(STORE_IDENTITY_KEY, identity),
            put(STAMP_KEY, formatTimestamp(ZERO_TIMESTAMP)),
          ],
        })
        // The region then opens its ranges as at their first start.
        for (const { value } of store.cluster.history.list(RANGE_PREFIX)) {
          const range = decodeRange(value)
          if (range.owner !== region || !rangeIsOpen(range)) continue
          store.cluster.apply({ guards: [], operations: [put(openingKey(range.rangeId), encodeOpening([]))] })
        }
        return refusedBy(store)
      },
    }),
    // The region is back before its ranges are taken over.
    faults: (sim, random) => [
      { kind: 'region-replaced', target: random.pick(sim.plans).region, atMs: 8000, forMs: 2000, amount: 0 },
    ],
  },
  {
    name: 'quarantine-truncated',
    breaks: 'a returning region drops acknowledged writes that the takeover lost',
    killedBy: ['quarantine'],
    seeds: 5,
    firstSeed: 5,
    profile: { moratorium: false },
    bends: () => ({ rules: { quarantined: () => [] } }),
    faults: (sim, random) => [cutOff(sim, random)],
  },
]
