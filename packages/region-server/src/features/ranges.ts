import {
  LedgerServiceDefinition,
  MapServiceDefinition,
  OperationServiceDefinition,
  OwnershipServiceDefinition,
} from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { ledgerHandlers } from '../ledger/handlers.ts'
import { mapHandlers } from '../map/handlers.ts'
import { mergeHandlers } from '../shard-merge/handlers.ts'
import { deletionOfTwo } from '../two-persons.ts'
import { feature } from './feature.ts'

/** Who owns which range: keyspaces, transfers and merges. */
export const ranges = feature({
  open: ({ bounds }, { aside }) => ({ globalDuties: [aside('range merges', (_, ended) => bounds.keepJoining(ended))] }),
  services: (parts, { global }) => [
    implement(OwnershipServiceDefinition, {
      ...global.ownership,
      ...mergeHandlers(parts),
      ...deletionOfTwo(parts, global.ownership),
    }),
    implement(OperationServiceDefinition, global.operation),
    implement(MapServiceDefinition, mapHandlers(parts)),
    implement(LedgerServiceDefinition, ledgerHandlers(parts)),
  ],
})
