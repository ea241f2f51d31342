import { PreviewServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { nodeId, operationId, parseShardId } from '@meridian/topology'
import { badField, field, optionalField } from '../request-fields.ts'
import { feature } from './feature.ts'

const DUTIES = ['draining', 'leaving', 'decommissioned'] as const

/** Dry runs. The code that makes a change decides them. */
export const previews = feature({
  services: (parts, { global: { ownership } }) => [
    implement(PreviewServiceDefinition, {
      previewRanges: async ({ change }, call) => {
        if (change === undefined) throw badField('change', 'name assign or replication')
        return change.$case === 'assign'
          ? ownership.assignRanges({ ...change.value, validateOnly: true }, call)
          : ownership.setReplication({ ...change.value, validateOnly: true }, call)
      },
      previewDrain: async (request) => {
        const id = field('node_id', request.nodeId, nodeId)
        const duty = DUTIES.find((each) => each === request.duty)
        if (duty === undefined) throw badField('duty', `one of ${DUTIES.join(', ')}`)
        await parts().controller.acting(async ({ commands }) => commands.checkDuty(id, duty, true))
        return {}
      },
      previewMove: async (request) => {
        const order = {
          operation: operationId('dry-run'),
          shardId: field('shard_id', request.shardId, parseShardId),
          from: field('from', request.from, nodeId),
          to: optionalField('to', request.to, nodeId),
        }
        return { to: await parts().controller.acting(async ({ moves }) => moves.plan(order).to) }
      },
    }),
  ],
})
