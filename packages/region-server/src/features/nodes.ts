import {
  ClusterServiceDefinition,
  EndlessLeaseServiceDefinition,
  LeadershipServiceDefinition,
  NodeOperationServiceDefinition,
  NodeQuestionServiceDefinition,
  NodeServiceDefinition,
  ReaderServiceDefinition,
  RelayServiceDefinition,
  SynchronousServiceDefinition,
} from '@meridian/protocol'
import { StaleLeaders } from '@meridian/region'
import { implement } from '@meridian/rpc'
import type { NodeRecord } from '@meridian/topology'
import { clusterHandlers } from '../cluster/handlers.ts'
import { explainWithPause } from '../paused-takeovers.ts'
import { feature } from './feature.ts'

export const nodes = feature<{ readonly staleLeaders: StaleLeaders }>({
  open: ({ regionView: view, controller, questions, clock }, { running, log }) => {
    const ask = ({ address }: NodeRecord, signal: AbortSignal) => questions.positions(address, [], signal)
    return { parts: { staleLeaders: running.use(new StaleLeaders({ view, controller, ask, clock, log })) } }
  },
  metrics: ({ staleLeaders }) => ({ staleLeaders: staleLeaders.look() }),
  services: (parts, { global, regional }) => [
    implement(LeadershipServiceDefinition, regional.leadership),
    implement(NodeServiceDefinition, regional.node),
    implement(SynchronousServiceDefinition, global.synchronous),
    implement(EndlessLeaseServiceDefinition, global.endless),
    implement(ReaderServiceDefinition, global.readers),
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
