import { compareTokens } from '@meridian/topology'
import type { ConfirmedIndex, ShardHost } from '@meridian/data-node/memory'
import { LEASE_WAIT_MS } from '../replicas/lease-scenario.ts'
import type { Mutant } from './mutant.ts'

const PLANNED = { unplanned: 0 }
const TAKEOVERS = { unplanned: 0.7 }
/** Acknowledged writes are lost, or replicas do not agree. */
const DIVERGED = ['log-order', 'no-loss', 'at-most-once', 'registers']
const SEEDS = 5_000
/** Number of entries after which an idle session is forgotten. A log has no other measure of time. */
const IDLE_ENTRIES = 3
const lastAnswers = new WeakMap<ShardHost, ConfirmedIndex>()

/** Bugs inside replicas. The profile `replicas` runs thousands of seeds until one of them is noticed. */
const RUNS: readonly (Omit<Mutant, 'seeds'> & Required<Pick<Mutant, 'replicas'>>)[] = [
  {
    name: 'lower-tokens-accepted',
    breaks: 'a replica does not refuse lower tokens',
    replicas: {
      bends: {
        rules: { checkPromise: (promised, offered) => (compareTokens(offered, promised) > 0 ? 'raised' : 'kept') },
      },
    },
    killedBy: ['ratchet', ...DIVERGED],
  },
  {
    name: 'seals-only-itself',
    breaks: 'a leader seals only itself',
    replicas: { bends: { rules: { sealQuorum: () => 1 } } },
    killedBy: ['seals', 'log-order', 'no-loss'],
    firstSeed: 50,
  },
  {
    name: 'one-copy-commits',
    breaks: 'an entry counts as committed with one copy on disk',
    replicas: { bends: { rules: { writeQuorum: () => 1 } } },
    killedBy: DIVERGED,
  },
  {
    name: 'own-log-continued',
    breaks: 'a new leader continues its own log instead of the best one',
    replicas: { bends: { rules: { compareLogs: () => 0 } } },
    killedBy: DIVERGED,
  },
  {
    name: 'older-tokens-counted',
    firstSeed: 14,
    breaks: 'entries of older tokens are counted as committed',
    replicas: { bends: { rules: { mayCount: () => true } }, oldEntriesReturn: true },
    killedBy: DIVERGED,
  },
  {
    name: 'quorum-read-asks-nobody',
    breaks: 'a quorum read asks no replica',
    replicas: { bends: { rules: { readQuorum: () => 1 } } },
    killedBy: ['registers'],
    firstSeed: 518,
  },
  {
    name: 'disk-forgets-promises',
    breaks: 'the disk forgets promises',
    replicas: {
      bends: { load: (shard) => ({ ...shard, promised: shard.entries.at(-1)?.token ?? shard.base.token }) },
    },
    killedBy: ['ratchet'],
  },
  {
    name: 'answers-before-the-disk',
    breaks: 'replicas answer before the data is on disk',
    replicas: { bends: { repliesEarly: true } },
    killedBy: ['ratchet', ...DIVERGED],
  },
  {
    name: 'duplicates-in-memory',
    breaks: 'the table of duplicates is in memory only',
    replicas: { bends: { load: (shard) => ({ ...shard, checkpoint: { ...shard.checkpoint, sessions: [] } }) } },
    killedBy: ['at-most-once', 'registers'],
    firstSeed: 1309,
  },
  {
    name: 'duplicates-trimmed-by-time',
    breaks: 'the table of duplicates is trimmed by time',
    replicas: {
      bends: {
        load: ({ checkpoint, ...shard }) => {
          const oldest = checkpoint.appliedIndex - IDLE_ENTRIES
          const sessions = checkpoint.sessions.filter(({ touched }) => touched > oldest)
          return { ...shard, checkpoint: { ...checkpoint, sessions } }
        },
      },
    },
    killedBy: ['at-most-once', 'registers'],
    firstSeed: 3592,
  },
  {
    name: 'duplicates-stay-behind',
    breaks: 'the table of duplicates stays behind when a state moves',
    replicas: {
      bends: { response: (response) => (response.kind === 'state' ? { ...response, sessions: [] } : response) },
      moves: {},
    },
    killedBy: ['at-most-once', 'registers'],
    firstSeed: 3514,
  },
  {
    name: 'any-token-accepted',
    breaks: 'requests with any token are accepted',
    replicas: { bends: { acceptsAnyToken: true } },
    killedBy: ['door'],
  },
  {
    name: 'unknown-answered-as-refused',
    breaks: 'a leader that steps down answers "failed"',
    replicas: { bends: { failsUnknown: true } },
    killedBy: ['failed'],
  },
  {
    name: 'learners-counted',
    breaks: 'learners count for the write quorum',
    replicas: {
      bends: { rules: { writeSets: ({ members, learners }) => [[...members.replicas, ...learners]] } },
      regions: PLANNED,
    },
    killedBy: DIVERGED,
    firstSeed: 130,
  },
  {
    name: 'no-quarantine',
    breaks: 'entries lost by a takeover are not quarantined',
    replicas: { bends: { rules: { quarantined: () => [] } }, regions: TAKEOVERS },
    killedBy: ['quarantine'],
  },
  {
    name: 'half-a-state',
    firstSeed: 17,
    breaks: 'a state is used from its first part on',
    replicas: {
      bends: { response: (response) => (response.kind === 'state' ? { ...response, last: true } : response) },
      regions: TAKEOVERS,
    },
    killedBy: DIVERGED,
  },
  {
    name: 'frozen-leader-writes',
    breaks: 'a frozen leader accepts writes',
    replicas: { bends: { rules: { takesFrozenWrites: true }, forgetsFreeze: true }, regions: PLANNED },
    killedBy: ['no-loss', 'quarantine'],
  },
  {
    name: 'frozen-leader-reads',
    breaks: 'a frozen leader answers reads',
    replicas: { bends: { rules: { answersFrozenReads: true }, forgetsFreeze: true }, regions: PLANNED },
    killedBy: ['registers'],
    firstSeed: 224,
  },
  {
    name: 'freeze-forgotten',
    breaks: 'a new leader of a frozen shard does not learn of the freeze',
    replicas: { regions: { ...PLANNED, forgetsFreeze: true } },
    killedBy: ['registers', 'no-loss'],
    firstSeed: 131,
  },
  {
    name: 'early-barrier',
    breaks: 'a barrier is reported while entries are undecided',
    replicas: { regions: { ...PLANNED, tellsEarlyBarrier: true } },
    killedBy: ['registers', 'no-loss'],
    firstSeed: 33,
  },
  {
    name: 'target-not-asked',
    breaks: 'a transfer does not ask for the position of the target',
    replicas: { regions: { ...PLANNED, commitsBlindly: true } },
    killedBy: DIVERGED,
  },
  {
    name: 'region-lease-ignored',
    breaks: 'a region continues after its lease has expired',
    replicas: { bends: { ignoresRegionLease: true }, regions: TAKEOVERS },
    killedBy: ['registers'],
    firstSeed: 525,
  },
  {
    name: 'age-from-receipt',
    breaks: 'the age of a state counts from the arrival of the answer',
    replicas: {
      bends: {
        // Returns the answer to the previous question at once. So its age counts as 0.
        confirmed: async (ask, host) => {
          const answer = lastAnswers.get(host)
          const next = ask().then((confirmed) => {
            lastAnswers.set(host, confirmed)
            return confirmed
          })
          if (answer === undefined) return next
          next.catch(() => {})
          return answer
        },
      },
      regions: PLANNED,
    },
    killedBy: ['stale-reads'],
  },
  {
    name: 'age-before-the-index',
    breaks: 'the age of a state ignores that it has not reached the index yet',
    replicas: { bends: { confirmed: async (ask) => ({ ...(await ask()), index: 0 }) }, regions: PLANNED },
    killedBy: ['stale-reads'],
  },
  {
    name: 'age-across-logs',
    breaks: 'the age of a state uses an index of another log',
    replicas: {
      bends: {
        confirmed: async (ask, host) => {
          const { token, index } = await ask()
          return { token: host.agreed ?? token, index }
        },
      },
      regions: TAKEOVERS,
    },
    killedBy: ['stale-reads'],
    firstSeed: 4306,
  },
  {
    name: 'new-set-seals',
    firstSeed: 58,
    breaks: 'two sets: only the new one seals',
    replicas: { bends: { rules: { sealSets: ({ members }) => [members.replicas] } }, moves: {} },
    killedBy: ['seals', 'log-order', 'no-loss'],
  },
  {
    name: 'new-set-commits',
    breaks: 'two sets: only the new one must have an entry',
    replicas: { bends: { rules: { writeSets: ({ members }) => [members.replicas] } }, moves: {} },
    killedBy: DIVERGED,
    firstSeed: 471,
  },
  {
    name: 'new-set-confirms',
    breaks: 'two sets: only the new one confirms a read',
    replicas: {
      bends: { rules: { readSets: ({ members }) => [members.replicas] } },
      moves: { cancelledWhileCutOff: true },
    },
    killedBy: ['registers'],
  },
  {
    name: 'old-set-removed-early',
    breaks: 'the old set is removed before a leader of both sets committed its barrier',
    replicas: { moves: { endsEarly: true } },
    killedBy: DIVERGED,
  },
  {
    name: 'node-lease-from-receipt',
    breaks: 'a lease counts from the arrival of its answer',
    replicas: { bends: { leasesFromReceipt: true }, leases: { waitMs: LEASE_WAIT_MS } },
    killedBy: ['registers'],
    firstSeed: 218,
  },
  {
    name: 'timer-checks-lease',
    breaks: 'a timer checks the lease',
    replicas: { bends: { checksLeaseByTimer: true }, leases: { waitMs: LEASE_WAIT_MS } },
    killedBy: ['registers'],
    firstSeed: 951,
  },
  {
    name: 'grantor-without-margin',
    breaks: 'the grantor waits only for the length of the lease',
    replicas: { leases: { waitMs: 2_000, worstClocks: true } },
    killedBy: ['registers'],
    firstSeed: 35,
  },
]

export const SHARD_MUTANTS: readonly Mutant[] = RUNS.map((run) => ({ ...run, seeds: SEEDS }))
