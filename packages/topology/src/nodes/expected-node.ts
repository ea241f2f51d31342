import { isAddress } from '../address.ts'
import { nodeId, zoneId } from '../ids.ts'
import { RecordCodec, text } from '../records/json-record.ts'
import type { NodeRecord } from './node-record.ts'

/**
 * A node that an operator has registered before its start. It is only listed: placement, quorums and health know nothing of it.
 * Once the node has a `NodeRecord`, this one no longer counts.
 */
export type ExpectedNode = Pick<NodeRecord, 'nodeId' | 'zone' | 'address'>

export const expectedNodeCodec = new RecordCodec<ExpectedNode>(
  'expected node',
  { nodeId: text(nodeId), zone: text(zoneId), address: text() },
  ({ address }) => (isAddress(address) ? undefined : `its address ${JSON.stringify(address)} is no host:port`),
)
