import {
  ClusterServiceDefinition,
  EndlessLeaseServiceDefinition,
  LeadershipServiceDefinition,
  NodeOperationServiceDefinition,
  NodeQuestionServiceDefinition,
  NodeServiceDefinition,
  RelayServiceDefinition,
  SynchronousServiceDefinition,
} from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { clusterHandlers } from '../cluster/handlers.ts'
import { explainWithPause } from '../paused-takeovers.ts'
import { feature } from './feature.ts'

export const nodes = feature({
  services: (parts, { global, regional }) => [
    implement(LeadershipServiceDefinition, regional.leadership),
    implement(NodeServiceDefinition, regional.node),
    implement(SynchronousServiceDefinition, global.synchronous),
    implement(EndlessLeaseServiceDefinition, global.endless),
    implement(RelayServiceDefinition, regional.relay),
    implement(NodeQuestionServiceDefinition, {
      askNode: (request, { signal }) => Promise.try(() => parts().questions.answer(request, signal)),
    }),
    implement(NodeOperationServiceDefinition, {
      ...regional.nodeOperation,
      ...explainWithPause(parts, regional.nodeOperation),
    }),
    implement(ClusterServiceDefinition, clusterHandlers(parts, global.ownership, regional)),
  ],
})
