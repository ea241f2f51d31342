import type { OperationServiceDefinition } from '@meridian/protocol'
import { outsideRoles } from '@meridian/rpc'
import type { HandlersOf } from '@meridian/rpc'
import { generation, invalidField, keyOfBytes, keyspaceName, MeridianError, operationId } from '@meridian/topology'
import type { Evacuations } from '../evacuation/evacuations.ts'
import { progressOf, toWireEvacuation } from '../evacuation/wire-evacuation.ts'
import { regionOfJob, toWireJob } from '../job/job-record.ts'
import type { Jobs } from '../job/jobs.ts'
import { remembered, runningMerge } from '../journal/handlers.ts'
import type { JournalParts } from '../journal/handlers.ts'
import { toWireOperation } from '../journal/wire-operation.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { checkedReason, knownRegion } from '../request-checks.ts'
import { planned, toWirePlanned } from './plan-request.ts'
import type { Transfers } from './transfer-requests.ts'

export interface TransferParts extends JournalParts {
  readonly evacuations: Pick<Evacuations, 'abort'>
  readonly jobs: Pick<Jobs, 'abort'>
  readonly transfers: Pick<Transfers, 'begin' | 'abort'>
  readonly ownership: Pick<OwnershipService, 'lookup' | 'catchUp'>
}

export function transferHandlers(
  parts: () => TransferParts,
): Pick<HandlersOf<typeof OperationServiceDefinition>, 'transferRange' | 'planTransfers' | 'abortOperation'> {
  return {
    transferRange: async (request, call) => {
      const server = parts()
      const operation = operationId(request.operation)
      const keyspace = keyspaceName(request.keyspace)
      const key = keyOfBytes(request.key)
      const target = knownRegion(server, request.target)
      const reason = checkedReason(request.reason)
      const expected = request.expectedGeneration === 0n ? undefined : generation(request.expectedGeneration)
      const order = { operation, keyspace, key, target, reason }
      const entry = await server.transfers.begin(
        expected === undefined ? order : { ...order, expectedGeneration: expected },
        call.signal,
      )
      // A repeated request gets the entry of the first one. It may be returned only if both asked for the same
      // transfer.
      if (entry.target === target && entry.keyspace === keyspace) return { operation: toWireOperation(entry) }
      throw new MeridianError('OPERATION_REUSED', `operation id ${operation} was used before for another transfer`)
    },

    planTransfers: async (request, call) => {
      const transfers = await planned(parts(), request, call.signal)
      return { transfers: transfers.map(toWirePlanned) }
    },

    abortOperation: async (request, call) => {
      const server = parts()
      const reason = checkedReason(request.reason)
      if (runningMerge(server, request.operation) !== undefined)
        throw invalidField(
          'operation',
          'a merge cannot be aborted by hand: its region aborts it if writes wait for more than a few seconds',
        )
      const entry = await remembered(server, operationId(request.operation), call.signal)
      const region = 'verb' in entry ? entry.region : 'order' in entry ? regionOfJob(entry) : undefined
      const refusal = call.caller && outsideRoles(call.caller, region)
      if (refusal !== undefined) throw new MeridianError('FORBIDDEN', refusal)
      if ('order' in entry)
        return { operation: toWireJob(await server.jobs.abort(entry.operation, reason, call.signal)) }
      if ('verb' in entry) {
        const { moved, running, waiting, staying } = progressOf(server, entry)
        const counts = { moved: moved.length, left: running.size + waiting.length + staying.length }
        const aborted = await server.evacuations.abort(entry, counts, reason, call.signal)
        return { operation: toWireEvacuation(aborted, progressOf(server, aborted)) }
      }
      if (entry.kind !== 'transfer') {
        throw invalidField('operation', 'a takeover cannot be aborted: the old owner has lost its lease already')
      }
      return { operation: toWireOperation(await server.transfers.abort(entry.operation, reason, call.signal)) }
    },
  }
}
