import type { Order, SubjectHandler } from '@meridian/agent'
import { GLOBAL_TIER } from '@meridian/history'
import type { RenewNodeRequest, RenewNodeResponse, ConfirmRangesResponse } from '@meridian/protocol'
import { decodeRange, keyspacePrefix, NO_VERSION, subjectCodec, subjectKey } from '@meridian/topology'
import type { RangeDescriptor, SubjectRecord, Version } from '@meridian/topology'
import type { Bends } from '../cluster/bends.ts'
import { KEYSPACE, PROFILES, SUBJECT } from '../cluster/plan.ts'
import type { BendHost, Mutant } from './mutant.ts'
import { withValues } from './txn-bends.ts'

/** Rollouts and splits, without other faults than failing targets. */
const CALM = {
  seeds: 10,
  profile: { ...PROFILES.rollouts, mergeShare: 0, transferShare: 0, faultyMs: 20_000, healedMs: 1000 },
  faults: () => [],
} satisfies Partial<Mutant>

/** Changes what the driver commits. */
const committing = (change: (record: SubjectRecord) => SubjectRecord): Bends => ({
  txn: (_, tier, txn) =>
    tier === GLOBAL_TIER
      ? withValues(txn, subjectKey(SUBJECT), (__, value) => subjectCodec.encode(change(subjectCodec.decode(value))))
      : txn,
})

/** A target that skips these orders, and reports that it has carried them out. */
function skipping(handler: SubjectHandler, skips: (order: Order, hasFailed: boolean) => boolean): SubjectHandler {
  let claimed: Version | undefined
  let hasFailed = false
  return {
    ...handler,
    observe: (subject, signal) => (claimed ? Promise.resolve({ has: claimed }) : handler.observe(subject, signal)),
    reach: async (order, signal) => {
      claimed = skips(order, hasFailed) ? order.version : undefined
      if (claimed !== undefined) return
      hasFailed = true
      await handler.reach(order, signal)
      hasFailed = false
    },
  }
}

/** A target that applies each version after the first, and then fails. */
const failingLate = (handler: SubjectHandler): SubjectHandler => ({
  ...handler,
  reach: async (order, signal) => {
    await handler.reach(order, signal)
    if (order.stage === 'expand' && order.version.number > 1) throw new Error('a simulated failure')
  },
})

function rangesOf({ store }: BendHost): RangeDescriptor[] {
  const { cluster } = store(GLOBAL_TIER)
  return cluster.history.list(keyspacePrefix(KEYSPACE), cluster.revision).map(({ value }) => decodeRange(value))
}

/** Mutants of rollouts. */
export const ROLLOUT_MUTANTS: readonly Mutant[] = [
  {
    ...CALM,
    name: 'gate-by-count',
    breaks: 'a version becomes active when as many ranges have it as there were before a split',
    killedBy: ['schema-coverage'],
    profile: { ...CALM.profile, cutShare: 0.9, operatorPauseMs: 700 },
    bends: (host) => {
      const totals = new Map<string, number>()
      return committing((record) => {
        const { operation, stage, waves, wave, next } = record
        const ranges = rangesOf(host)
        const total = totals.get(operation) ?? ranges.length
        totals.set(operation, total)
        // The waves before this one are complete.
        const done = ranges.filter(({ owner }) => waves.slice(0, Math.max(0, wave - 1)).includes(owner)).length
        return stage === 'expand' && done >= total ? { ...record, active: next, stage: 'active' } : record
      })
    },
  },
  {
    ...CALM,
    name: 'flip-per-range',
    breaks: 'a node serves a version as soon as it has it',
    killedBy: ['schema-window'],
    bends: () => ({
      target: (_, handler) => ({
        ...handler,
        reach: (order, signal) => handler.reach({ ...order, active: order.version }, signal),
      }),
    }),
  },
  {
    ...CALM,
    name: 'two-rollouts-at-once',
    breaks: 'a second version is rolled out before the first has passed its gate',
    killedBy: ['schema-window'],
    bends: () =>
      committing((record) =>
        record.stage === 'expand' && record.wave > 1 ? { ...record, next: record.wanted } : record,
      ),
  },
  {
    ...CALM,
    name: 'rollback-skips-failed',
    breaks: 'a rollback leaves out a node that failed, although it has the version',
    killedBy: ['schema-outcome'],
    bends: () => ({
      // The canary never fails, so that the first wave does.
      target: ({ process: { name } }, handler) =>
        name.endsWith('-n1')
          ? handler
          : skipping(failingLate(handler), ({ stage }, hasFailed) => hasFailed && stage !== 'expand'),
    }),
  },
  {
    ...CALM,
    name: 'gate-without-observation',
    breaks: 'the old shape is removed before all have seen the gate',
    killedBy: ['schema-window'],
    bends: () => ({
      ...committing((record) => (record.stage === 'active' ? { ...record, stage: 'contract' } : record)),
      // Some nodes are slow to see a gate. Without the bug, the others wait for them.
      target: ({ process: { name }, clock }, handler) => ({
        ...handler,
        reach: async (order, signal) => {
          if (order.stage !== 'expand' && !name.endsWith('-n3')) await clock.sleep(1500, signal)
          await handler.reach(order, signal)
        },
      }),
    }),
  },
  {
    ...CALM,
    name: 'schema-not-stored',
    breaks: 'a node tells of a version that is not on its disk, and serves',
    killedBy: ['minimum-schema'],
    bends: () => {
      const claims = new Map<string, Version>()
      const unchecked = ({ remainingMs, confirmed }: ConfirmRangesResponse): ConfirmRangesResponse => ({
        remainingMs,
        confirmed: confirmed.map((pair) => ({ ...pair, minSchema: undefined })),
      })
      // The codec of the named method created these messages.
      return {
        target: ({ process: { name } }, handler) =>
          name.endsWith('-n1') ? skipping(handler, ({ version }) => claims.set(name, version).size > 0) : handler,
        request: (_, method, request) => {
          if (method !== 'NodeService/RenewNode') return request
          const { number: version, digest } = claims.get((request as RenewNodeRequest).nodeId) ?? NO_VERSION
          return version === 0
            ? request
            : { ...(request as object), schemas: { items: [{ keyspace: KEYSPACE, version, digest }] } }
        },
        received: (_, method, response) => {
          if (method === 'NodeService/ConfirmRanges') return unchecked(response as ConfirmRangesResponse)
          if (method !== 'NodeService/RenewNode') return response
          const answer = response as RenewNodeResponse
          return { ...answer, confirmation: answer.confirmation && unchecked(answer.confirmation) }
        },
      }
    },
  },
]
