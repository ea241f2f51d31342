import type { Checker } from './checker.ts'
import { checkControllers } from './controllers.ts'
import { checkKeptFields } from './kept-fields.ts'
import { checkKeyGenerations } from './key-generations.ts'
import { checkLinearizable } from './linearizable.ts'
import { checkMetadata } from './metadata.ts'
import { checkMetadataWrites } from './metadata-writes.ts'
import { checkOneHistory } from './one-history.ts'
import { checkOneOwner } from './one-owner.ts'
import { checkOperationEffects } from './operation-effects.ts'
import { checkOperationOutcomes } from './operation-outcomes.ts'
import { checkRestoredStore } from './restored-store.ts'
import { checkShardLeaders } from './shard-leaders.ts'
import { checkStampOrder } from './stamp-order.ts'
import { checkSubordination } from './subordination.ts'
import { checkWitnessReplay } from './witness-replay.ts'

/** Checkers for the commits of the stores, as witnesses saw them, and for requests to the stores. */
export const STORE_CHECKERS: readonly Checker[] = [
  {
    invariant: '',
    name: 'witness',
    says: 'the recorded commits lead to the present content of the stores',
    needs: [['witness']],
    check: checkWitnessReplay,
  },
  {
    invariant: 'I1',
    name: 'one-owner',
    says: 'every key has one owner at every revision',
    needs: [['g.commit']],
    check: checkOneOwner,
  },
  {
    invariant: 'I2',
    name: 'generations',
    says: 'the generation of a key rises when its owner or bounds change',
    needs: [['g.commit']],
    check: checkKeyGenerations,
  },
  {
    invariant: '',
    name: 'kept-fields',
    says: 'a process keeps the fields of a record that it does not know',
    needs: [['g.commit']],
    check: checkKeptFields,
  },
  {
    invariant: 'I3',
    name: 'metadata',
    says: 'records are registers in the order of their revisions',
    needs: [['req.ok'], ['witness']],
    check: checkMetadata,
  },
  {
    invariant: 'I3',
    name: 'metadata-search',
    says: 'some order explains every answer about records',
    needs: [['req.ok']],
    check: (history) => checkLinearizable(history, 'meta'),
  },
  {
    invariant: 'I4',
    name: 'metadata-writes',
    says: 'no acknowledged metadata write is lost',
    needs: [['req.ok'], ['witness']],
    check: checkMetadataWrites,
  },
  {
    invariant: 'I5',
    name: 'one-history',
    says: 'all members of a store agree on its commits',
    needs: [['witness']],
    check: checkOneHistory,
  },
  {
    invariant: 'I5',
    name: 'restored',
    says: 'after a restore, every new commit is above all earlier ones',
    needs: [['g.commit', 'e.commit']],
    check: checkRestoredStore,
  },
  {
    invariant: 'I6',
    name: 'subordination',
    says: 'a region leads only ranges that the global tier gave it',
    needs: [['g.commit'], ['e.commit']],
    check: checkSubordination,
  },
  {
    invariant: 'I7',
    name: 'one-leader',
    says: 'a token names one leader in one life of its node',
    needs: [['e.commit']],
    check: checkShardLeaders,
  },
  {
    invariant: 'I8',
    name: 'controllers',
    says: 'only the elected controller commits',
    needs: [['elect'], ['ctl.act', 'g.commit', 'e.commit']],
    check: checkControllers,
  },
  {
    invariant: 'I31',
    name: 'stamp-order',
    says: 'stamps follow revisions in each tier',
    needs: [['g.commit', 'e.commit']],
    check: checkStampOrder,
  },
  {
    invariant: 'I34',
    name: 'operations',
    says: 'an operation has one outcome',
    needs: [['g.commit']],
    check: checkOperationOutcomes,
  },
  {
    invariant: 'I34',
    name: 'effects',
    says: 'a repeated step has the same effect',
    needs: [['ctl.act']],
    check: checkOperationEffects,
  },
]
