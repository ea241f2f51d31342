/** A mutant in another test suite, with its name there. */
export interface Elsewhere {
  /** Relative to the root of the repository. */
  readonly file: string
  readonly name: string
  /** The command that runs it. */
  readonly by: 'meridian test' | 'meridian model'
}

/** A kind of bug, and where it is introduced on purpose. */
export interface Row {
  readonly mistake: string
  readonly caughtBy: readonly string[]
  /** Mutants of this registry. */
  readonly mutants: readonly string[]
  readonly elsewhere?: readonly Elsewhere[]
}

const clocks = (name: string): Elsewhere => ({
  file: 'packages/history/src/checkers/clock-history.prop.test.ts',
  name,
  by: 'meridian test',
})
const corpus = (name: string): Elsewhere => ({
  file: 'packages/history/src/checkers/histories.test.ts',
  name,
  by: 'meridian test',
})
const model = (of: string, name: string): Elsewhere => ({
  file: `chaos/models/${of}.pml`,
  name: `mutant ${name}`,
  by: 'meridian model',
})

/**
 * The kinds of bugs behind I1-I34 and J1-J8. Bugs that cannot be introduced from outside the simulated cluster
 * are tested where the code is: clocks without a program around them, and the recorder itself.
 */
export const ROWS: readonly Row[] = [
  {
    mistake: 'deadline from receipt instead of send',
    caughtBy: ['I11', 'I9'],
    mutants: ['lease-from-receipt'],
    elsewhere: [model('region-lease', 'FROM_RECEIPT')],
  },
  { mistake: 'a shard is cut, and its parts lack its data', caughtBy: ['I19', 'I18'], mutants: ['parts-begin-empty'] },
  {
    mistake: 'two shards are merged, and data of one is left out',
    caughtBy: ['I18', 'I20'],
    mutants: ['merge-drops-values', 'merge-drops-sessions'],
  },
  { mistake: 'W = L (no margin)', caughtBy: ['I12', 'I9'], mutants: ['no-margin'] },
  {
    mistake: 'a taker waits for its own lease length, where another was granted',
    caughtBy: ['I12', 'I10'],
    mutants: ['own-length-for-others'],
  },
  {
    mistake: 'takeover without compare',
    caughtBy: ['I12'],
    mutants: ['takeover-without-compare', 'region-taken-without-compare'],
  },
  {
    mistake: 'a refused connection taken for proof of death',
    caughtBy: ['I12', 'I9'],
    mutants: ['refusal-is-proof'],
    elsewhere: [model('early-death', 'REFUSAL_IS_PROOF')],
  },
  {
    mistake: 'silence counted through an outage of the store',
    caughtBy: ['I12'],
    mutants: ['silence-through-an-outage'],
    elsewhere: [model('takeover', 'SILENCE_THROUGH_OUTAGE')],
  },
  { mistake: 'accept etcd keep-alive as renewal', caughtBy: ['I11'], mutants: ['keep-alive-for-renewal'] },
  {
    mistake: 'region lease not confirmed per range',
    caughtBy: ['I10'],
    mutants: ['ranges-not-confirmed', 'full-term-for-nodes'],
    elsewhere: [model('region-lease', 'POOLED')],
  },
  { mistake: 'replica does not persist promised', caughtBy: ['I13'], mutants: ['disk-forgets-promises'] },
  {
    mistake: 'replica uses > instead of >=, or compares epoch alone',
    caughtBy: ['I13', 'I15'],
    mutants: ['epoch-alone', 'lower-tokens-accepted'],
  },
  { mistake: 'node accepts higher token at the door', caughtBy: ['I16'], mutants: ['any-token-at-the-door'] },
  {
    mistake: 'node checks lease before awaiting the body',
    caughtBy: ['I9', 'I18'],
    mutants: ['lease-checked-by-timer', 'timer-checks-lease'],
  },
  {
    mistake: 'seal one replica; read before seal',
    caughtBy: ['I14', 'I19'],
    mutants: ['seals-only-itself', 'own-log-continued'],
  },
  {
    mistake: 'wrong quorum while the replica set changes',
    caughtBy: ['I14', 'I15', 'I18', 'I19'],
    mutants: ['new-set-seals', 'new-set-commits', 'new-set-confirms', 'old-set-removed-early', 'learners-counted'],
  },
  {
    mistake: 'age of a stale read wrong',
    caughtBy: ['I28'],
    mutants: ['age-from-receipt', 'age-before-the-index', 'age-across-logs'],
  },
  { mistake: 'epoch not raised', caughtBy: ['I7'], mutants: ['epoch-not-raised'] },
  {
    mistake: 'controller transaction without elect compare',
    caughtBy: ['I8'],
    mutants: ['controller-without-election'],
  },
  {
    mistake: 'dedupe table not moved; trimmed by time',
    caughtBy: ['I20'],
    mutants: ['duplicates-stay-behind', 'duplicates-in-memory', 'duplicates-trimmed-by-time'],
  },
  { mistake: 'timeout answered as fail', caughtBy: ['I21'], mutants: ['unknown-answered-as-failed'] },
  {
    mistake: 'late update applied; older snapshot accepted',
    caughtBy: ['I23', 'I25'],
    mutants: ['late-update-applied', 'older-snapshot-accepted'],
    elsewhere: [model('feed', 'OLDER_SNAPSHOT')],
  },
  {
    mistake: 'feed skips a gap; an update loses a change',
    caughtBy: ['I24'],
    mutants: ['applied-over-a-gap', 'change-dropped'],
    elsewhere: [model('feed', 'NO_GAP')],
  },
  {
    mistake: 'page of another generation; wrong look-up',
    caughtBy: ['I26'],
    mutants: ['page-of-another-generation', 'neighbouring-shard', 'leader-cached'],
  },
  { mistake: 'ledger counts sent instead of applied', caughtBy: ['I27'], mutants: ['sent-counts-as-applied'] },
  { mistake: 'no heartbeat of the feed', caughtBy: ['J5'], mutants: ['beacon-of-the-past'] },
  {
    mistake: 'no incarnation in the feed',
    caughtBy: ['I5'],
    mutants: [],
    elsewhere: [model('feed', 'NO_INCARNATION')],
  },
  {
    mistake: 'HLC not merged on receive; no ceiling; merge without bound',
    caughtBy: ['I29', 'I30'],
    mutants: ['stamps-not-merged', 'deaf-to-stores', 'deaf-to-feed', 'deaf-to-messages', 'ceiling-forgotten'],
    elsewhere: [clocks('no-merge'), clocks('no-ceiling'), clocks('no-bound')],
  },
  {
    mistake: 'stamp not compared with /stamp',
    caughtBy: ['I31'],
    mutants: ['stamp-not-compared', 'overtaken-stamp-written'],
    elsewhere: [model('stamp-cut', 'LOWERED')],
  },
  { mistake: 'a range id is given twice', caughtBy: ['I2'], mutants: ['id-block-not-recorded'] },
  {
    mistake: 'thaw before abort; thaw by timer; blind commit; copy early',
    caughtBy: ['I32', 'I33'],
    mutants: ['thaw-before-abort', 'thaw-by-timer', 'blind-commit', 'copy-early'],
  },
  { mistake: 'reconcile loop off', caughtBy: ['J8'], mutants: ['no-reconciliation'] },
  { mistake: 'merge gen = left + 1', caughtBy: ['I2'], mutants: ['merge-left-plus-one'] },
  { mistake: 'an empty store taken for a new one', caughtBy: ['I19', 'I7'], mutants: ['empty-store-is-new'] },
  { mistake: 'replicas not added', caughtBy: ['J17'], mutants: ['replicas-never-added'] },
  {
    mistake: 'move without a quorum in sync; without zones',
    caughtBy: ['I40'],
    mutants: ['counted-before-copied', 'zones-ignored'],
  },
  { mistake: 'dead node not replaced', caughtBy: ['J18'], mutants: ['dead-never-replaced'] },
  { mistake: 'deletion by guess; none', caughtBy: ['I46', 'J19'], mutants: ['deleted-by-guess', 'never-deleted'] },
  {
    mistake: 'residency not compared; broken by the log of a neighbour',
    caughtBy: ['I47'],
    mutants: ['residency-not-compared', 'log-of-neighbour-copied'],
  },
  { mistake: 'schema gate by count', caughtBy: ['I36'], mutants: ['gate-by-count'] },
  {
    mistake: 'schema flipped per range; two rollouts at once; gate without observation',
    caughtBy: ['I35'],
    mutants: ['flip-per-range', 'two-rollouts-at-once', 'gate-without-observation'],
  },
  { mistake: 'rollback skips what failed', caughtBy: ['I37'], mutants: ['rollback-skips-failed'] },
  { mistake: 'schema told before it is stored', caughtBy: ['I38'], mutants: ['schema-not-stored'] },
  { mistake: 'new node not filled', caughtBy: ['J20'], mutants: ['new-node-stays-empty'] },
  { mistake: 'quarantine truncated', caughtBy: ['I22'], mutants: ['quarantine-truncated'] },
  { mistake: 'an old version drops what a new one wrote', caughtBy: [], mutants: ['unknown-fields-dropped'] },
  {
    mistake: 'recorder drops a record',
    caughtBy: ['recording'],
    mutants: [],
    elsewhere: [corpus('returns unknown if any single record is missing from a history')],
  },
  {
    mistake: 'checker reads an empty history',
    caughtBy: ['vacuity'],
    mutants: [],
    elsewhere: [corpus('returns unknown for every claim if nothing was recorded')],
  },
]
