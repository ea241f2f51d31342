import type { ICompare, IRequestOp, ITxnResponse } from 'etcd3'
import type { Guard, Operation, Txn, TxnOutcome } from '../store.ts'
import type { CallContext } from './calls.ts'
import { write } from './calls.ts'
import { keyBytes, recordOf, revisionOf } from './records.ts'

export async function commitTxn(context: CallContext, txn: Txn, signal?: AbortSignal): Promise<TxnOutcome> {
  const request = {
    compare: txn.guards.map(compareOf),
    success: txn.operations.map(requestOf),
    failure: (txn.onRefusalRead ?? []).map((key): IRequestOp => ({ request_range: { key: keyBytes(key) } })),
  }
  const response = await write(
    context,
    'a transaction',
    'KV',
    (endpoint, bounds) => endpoint.unary<ITxnResponse>('KV', 'txn', request, { ...bounds, requireLeader: true }),
    signal,
  )
  const revision = revisionOf(response.header.revision)
  context.newest.told(revision)
  if (response.succeeded) {
    const rising = response.responses.find(({ response_txn }) => response_txn?.succeeded)
    const kept = rising?.response_txn.responses[0]?.response_put.prev_kv.value
    return { committed: true, revision, ...(kept && { kept }) }
  }
  const records = response.responses.flatMap(({ response_range }) => response_range.kvs.map(recordOf))
  return { committed: false, revision, records }
}

function compareOf(guard: Guard): ICompare {
  const key = keyBytes(guard.key)
  switch (guard.kind) {
    case 'mod-revision':
      return { key, target: 'Mod', result: 'Equal', mod_revision: String(guard.equals) }
    case 'create-revision':
      return { key, target: 'Create', result: 'Equal', create_revision: String(guard.equals) }
    case 'value-below':
      return { key, target: 'Value', result: 'Less', value: bufferOf(guard.bound) }
    case 'value-equals':
      return { key, target: 'Value', result: 'Equal', value: bufferOf(guard.value) }
  }
}

function requestOf(operation: Operation): IRequestOp {
  const key = keyBytes(operation.key)
  switch (operation.kind) {
    case 'put': {
      const { lease } = operation
      const value = bufferOf(operation.value)
      const leased = lease === undefined ? {} : { lease }
      const put = { request_put: { key, value, ...leased } }
      if (!operation.rising) return put
      return {
        request_txn: {
          compare: [{ key, target: 'Value', result: 'Greater', value }],
          success: [{ request_put: { key, ignore_value: true, prev_kv: true, ...leased } }],
          failure: [put],
        },
      }
    }
    case 'delete':
      return { request_delete_range: { key } }
  }
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
