import { ParameterServiceDefinition, SchemaServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { parameterHandlers } from '../parameters/handlers.ts'
import { rolloutServices } from '../rollouts/services.ts'
import { schemaHandlers } from '../schemas/handlers.ts'
import { feature } from './feature.ts'

/** Of schemas and parameters. */
export const rollouts = feature({
  open: (server, { aside }) => ({
    jobKinds: [server.rollouts.kind],
    regionalDuties: [
      (_, ended) => server.rollouts.lead(ended),
      aside('texts', (_, ended, report) => server.rollouts.keepTexts(ended, report)),
    ],
  }),
  services: (parts) => [
    ...rolloutServices(parts),
    implement(SchemaServiceDefinition, schemaHandlers(parts)),
    implement(ParameterServiceDefinition, parameterHandlers(parts)),
  ],
  metrics: (server) => ({
    rollouts: [...server.globalView.subjects.values()].map((record) => ({
      record,
      counts: server.rollouts.counts(record),
    })),
  }),
})
