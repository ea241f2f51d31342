import { GLOBAL_TIER } from '@meridian/history'
import type { RenewNodeRequest, RenewNodeResponse } from '@meridian/protocol'
import { NODE_PREFIX, RENEWALS_KEY } from '@meridian/topology'
import type { Life } from '../kernel/process.ts'
import { again, nodesOf, serversOf } from './fault-plans.ts'
import type { Mutant } from './mutant.ts'
import { puts, withLease, withoutGuards } from './txn-bends.ts'

/** How long a process uses an old reading of the clock. */
const STALE_SAMPLE_MS = 4000

export const LEASE_MUTANTS: readonly Mutant[] = [
  {
    name: 'lease-from-receipt',
    breaks: 'a node counts its lease from the answer, not from the request',
    killedBy: ['lease-arithmetic', 'lease-reads'],
    seeds: 5,
    bends: () => ({
      received: (client, method, response, { sentLocalMs }) => {
        if (method !== 'NodeService/RenewNode') return response
        // The codec of this method created it.
        const { leaseMs, ...rest } = response as RenewNodeResponse
        // The node counts its lease from the request. With this length, the lease ends when one that is counted from
        // the answer would end.
        return { ...rest, leaseMs: Math.round(leaseMs + client.clock.nowMs() - sentLocalMs) }
      },
    }),
  },
  {
    name: 'no-margin',
    breaks: 'a controller waits for a silent node only as long as its lease, without a margin',
    killedBy: ['takeovers', 'lease-reads'],
    seeds: 10,
    bends: () => ({
      // With its allowance, the controller then waits 6,121 ms. A lease of 6 s may last exactly that long by its clock.
      read: (_, store, record) =>
        store !== GLOBAL_TIER && record.key === RENEWALS_KEY ? withLease(record, 5755) : record,
    }),
    faults: (sim, random) =>
      again(sim, random, { kind: 'kill', targets: nodesOf(sim), everyMs: 9000, forMs: [8000, 12_000] }),
  },
  {
    name: 'takeover-without-compare',
    breaks: 'a node is declared dead without a check that its renewals stopped',
    killedBy: ['takeovers'],
    seeds: 20,
    bends: () => ({
      txn: (_, store, txn) =>
        store !== 'g' && puts(txn, NODE_PREFIX) ? withoutGuards(txn, ({ key }) => key === RENEWALS_KEY) : txn,
      txnDelayMs: (life, store, txn) =>
        store !== 'g' && puts(txn, NODE_PREFIX) && txn.guards.some(({ key }) => key === RENEWALS_KEY) ? 1500 : 0,
    }),
    faults: (sim, random) =>
      again(sim, random, { kind: 'pause', targets: nodesOf(sim), everyMs: 4000, forMs: [5500, 8500] }),
  },
  {
    name: 'refusal-is-proof',
    breaks: 'a node that refuses connections is declared dead at once, although it relies on its lease',
    killedBy: ['takeovers', 'lease-reads'],
    seeds: 5,
    bends: () => ({
      request: (_, method, request) =>
        method === 'NodeService/RenewNode' ? { ...(request as RenewNodeRequest), forgoesLease: true } : request,
    }),
    faults: (sim, random) =>
      again(sim, random, { kind: 'reject', targets: nodesOf(sim), everyMs: 3000, forMs: [2000, 5000] }),
  },
  {
    name: 'keep-alive-for-renewal',
    breaks: 'a renewal of a region lease counts although the store did not commit it',
    killedBy: ['lease-arithmetic'],
    seeds: 5,
    bends: () => ({
      outcome: (life, store, txn) =>
        store.name === 'g' && store.leader === undefined && puts(txn, `/region/${life.process.region}`)
          ? { committed: true, revision: store.cluster.revision }
          : undefined,
    }),
    faults: (sim, random) =>
      again(sim, random, { kind: 'store-down', targets: ['g'], everyMs: 12_000, forMs: [5000, 8000], amount: 1 }),
  },
  {
    name: 'lease-checked-by-timer',
    breaks: 'a node checks its lease with an old reading of the clock',
    killedBy: ['lease-arithmetic', 'lease-reads'],
    seeds: 10,
    profile: { pauseMs: 80 },
    bends: () => {
      const samples = new Map<Life, number>()
      return {
        handlerClock: (server, method, nowMs) => {
          if (method !== 'DataService/Read') return nowMs
          const sample = samples.get(server)
          if (sample !== undefined && nowMs - sample < STALE_SAMPLE_MS) return sample
          samples.set(server, nowMs)
          return nowMs
        },
      }
    },
    // All servers are paused. So nobody renews the leases of leaders that still appear healthy.
    faults: (sim) =>
      [4000, 18_000, 32_000].flatMap((atMs) =>
        serversOf(sim).map((target) => ({ kind: 'pause' as const, target, atMs, forMs: 10_000, amount: 0 })),
      ),
  },
]
