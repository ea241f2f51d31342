import { DataServiceDefinition, fromWireToken, toWireToken } from '@meridian/protocol'
import type {
  ItemResult,
  ReadRequest,
  ReadResponse,
  ReadValue,
  ScanRequest,
  ScanResponse,
  WriteRequest,
  WriteResponse,
} from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { compareEnds, EMPTY_KEY, KEY_BYTES_MAX, keyOfBytes, MeridianError, rangeContains } from '@meridian/topology'
import type { ErrorCode, Key, Token } from '@meridian/topology'
import { admitRestore, admitWrite, checkRegionLease } from '@meridian/agent/fence'
import type { ShardRecord } from '@meridian/agent/fence'
import type { WriteItem } from '../replica/log-entry.ts'
import type { ItemOutcome, ShardState } from '../replica/shard-state.ts'
import { checkedSession, fromWireItem, SEQUENCE_MAX, toWireKey, toWireRefusal, toWireValue } from '../wire.ts'
import { untilOwner } from './new-owner.ts'
import { NODE_LIMITS } from './node-config.ts'
import { asRefusal, evaluate, recordOf, refusal, Refused, refusalOf, schemaRefusal } from './read-modes.ts'
import type { DataServiceOptions } from './read-modes.ts'

/** The gRPC service for clients. */
export function dataService(options: DataServiceOptions): Service {
  return implement(DataServiceDefinition, {
    write: (request) => write(options, request, admitWrite, (record) => expiredRegionLease(options, record)),
    restore: async ({ write: request }) => {
      if (request === undefined) throw new MeridianError('INVALID_ARGUMENT', 'a restore needs a write')
      return { write: await write(options, request, admitRestore, () => undefined) }
    },
    read: (request) => read(options, request),
    scan: (request) => scan(options, request),
  })
}

/** @param objection why the write must not be acknowledged, once a quorum has it */
async function write(
  options: DataServiceOptions,
  request: WriteRequest,
  admit: typeof admitWrite,
  objection: (record: ShardRecord) => MeridianError | undefined,
): Promise<WriteResponse> {
  const session = checkedSession(request.session)
  checkWriteBounds(request)
  // A refusal would cost the client a pause, and this node more requests while it has the most to do.
  const before = options.shard(request.shardId)
  const starting = untilOwner(options, before, fromWireToken(request.token)) ?? before?.starting
  if (starting !== undefined) await starting
  const host = options.shard(request.shardId)
  const behind = schemaRefusal(options, host, request)
  if (behind !== undefined) return { outcome: { $case: 'refusal', value: toWireRefusal(behind) } }
  const admission = admit(host?.view, fromWireToken(request.token), options.leases.region, options.clock.nowMs())
  if (!admission.admitted || host === undefined)
    return { outcome: { $case: 'refusal', value: toWireRefusal(refusalOf(admission)) } }
  const record = recordOf(host)
  const refused = request.items.map((item) => itemRefusal(item, record))
  const items = request.items.flatMap((item, at): WriteItem[] =>
    refused[at] === undefined ? [fromWireItem(item)] : [],
  )
  let outcomes: readonly ItemOutcome[]
  try {
    outcomes = items.length === 0 ? [] : await host.write(session, items, () => objection(record))
  } catch (error) {
    // OUTCOME_UNKNOWN is sent as an error of the call. A refusal would mean that nothing happened.
    const refusal = asRefusal(error, host)
    if (refusal === undefined) throw error
    return { outcome: { $case: 'refusal', value: toWireRefusal(refusal) } }
  }
  host.requests.wrote(items[items.length >> 1]?.key, request.region)
  let at = 0
  const results = request.items.map((item, asked): ItemResult => {
    const code = refused[asked]
    if (code !== undefined) return { sequence: item.sequence, index: 0n, duplicate: false, code }
    const outcome = outcomes[at++]
    if (outcome === undefined) throw new Error('the write has fewer outcomes than items')
    return {
      sequence: item.sequence,
      index: BigInt(outcome.index),
      duplicate: outcome.duplicate,
      code: outcome.refusal ?? '',
    }
  })
  return { outcome: { $case: 'results', value: { items: results, token: toWireToken(record.token) } } }
}

/** Checked before the acknowledgement: the region lease may have expired while the replicas were asked (I10). */
function expiredRegionLease(options: DataServiceOptions, record: ShardRecord): MeridianError | undefined {
  if (checkRegionLease(record, options.leases.region, options.clock.nowMs()).admitted) return undefined
  return new MeridianError('OUTCOME_UNKNOWN', 'the region lease expired before the write could be acknowledged')
}

function checkWriteBounds(request: WriteRequest): void {
  if (request.items.length === 0) throw new MeridianError('INVALID_ARGUMENT', 'a write needs at least one item')
  if (request.items.length > NODE_LIMITS.itemsPerWriteMax) {
    throw new MeridianError('REQUEST_TOO_LARGE', `a write has at most ${NODE_LIMITS.itemsPerWriteMax} items`)
  }
  const sequences = new Set<bigint>()
  let bytes = 0
  for (const item of request.items) {
    bytes += item.key.length + (item.value?.length ?? 0)
    if (item.sequence > SEQUENCE_MAX) throw new MeridianError('INVALID_ARGUMENT', 'a sequence has at most 63 bits')
    if (sequences.has(item.sequence))
      throw new MeridianError('INVALID_ARGUMENT', `sequence ${item.sequence} occurs twice in one write`)
    sequences.add(item.sequence)
  }
  if (bytes > NODE_LIMITS.writeBytesMax) {
    throw new MeridianError(
      'REQUEST_TOO_LARGE',
      `a write has at most ${NODE_LIMITS.writeBytesMax} bytes of keys and values`,
    )
  }
}

function itemRefusal(
  item: { readonly key: Uint8Array; readonly value?: Uint8Array | undefined },
  record: ShardRecord,
): ErrorCode | undefined {
  if (item.key.length > KEY_BYTES_MAX) return 'KEY_TOO_LARGE'
  if ((item.value?.length ?? 0) > NODE_LIMITS.valueBytesMax) return 'VALUE_TOO_LARGE'
  return rangeContains(record, keyOfBytes(item.key)) ? undefined : 'KEY_OUTSIDE_RANGE'
}

async function read(options: DataServiceOptions, request: ReadRequest): Promise<ReadResponse> {
  if (request.keys.length > NODE_LIMITS.keysPerReadMax) {
    throw new MeridianError('REQUEST_TOO_LARGE', `a read has at most ${NODE_LIMITS.keysPerReadMax} keys`)
  }
  const keys = request.keys.map(keyOfBytes)
  try {
    const { result, token, stalenessMs } = await evaluate(options, request, (state, shard, requests) => {
      if (!keys.every((key) => rangeContains(shard, key)))
        throw new Refused(refusal('KEY_OUTSIDE_RANGE', 'a key lies outside the shard', shard))
      requests.read(keys[keys.length >> 1])
      return { values: valuesOf(state, keys), index: BigInt(state.appliedIndex) }
    })
    return { outcome: { $case: 'results', value: { ...result, ...ageOf(token, stalenessMs) } } }
  } catch (error) {
    if (error instanceof Refused) return { outcome: { $case: 'refusal', value: toWireRefusal(error.refusal) } }
    throw error
  }
}

function valuesOf(state: ShardState, keys: readonly Key[]): ReadValue[] {
  let bytes = 0
  return keys.map((key) => {
    const stored = state.get(key)
    bytes += stored?.value.length ?? 0
    if (bytes > NODE_LIMITS.readBytesMax)
      throw new MeridianError('REQUEST_TOO_LARGE', 'the values asked for do not fit one response')
    return { value: stored === undefined ? undefined : toWireValue(stored.value), index: BigInt(stored?.index ?? 0) }
  })
}

async function scan(options: DataServiceOptions, request: ScanRequest): Promise<ScanResponse> {
  const start = keyOfBytes(request.start)
  const end = keyOfBytes(request.end)
  const rowsMax = Math.min(request.limit === 0 ? NODE_LIMITS.scanRowsDefault : request.limit, NODE_LIMITS.scanRowsMax)
  const { countOnly } = request
  try {
    const { result, token, stalenessMs } = await evaluate(options, request, (state, shard, requests) => {
      const from = start < shard.start ? shard.start : start
      const to = compareEnds(end, shard.end) < 0 ? end : shard.end
      const empty = to !== EMPTY_KEY && from >= to
      requests.read(empty ? undefined : from)
      const slice = empty
        ? { rows: [], count: 0, next: undefined }
        : state.scan(from, to, { rowsMax, bytesMax: NODE_LIMITS.readBytesMax, countOnly })
      const rows = slice.rows.map(([key, stored]) => ({
        key: toWireKey(key),
        value: toWireValue(stored.value),
        index: BigInt(stored.index),
      }))
      const next = slice.next === undefined ? undefined : toWireKey(slice.next)
      return { rows, count: BigInt(slice.count), next, index: BigInt(state.appliedIndex) }
    })
    return { outcome: { $case: 'results', value: { ...result, ...ageOf(token, stalenessMs) } } }
  } catch (error) {
    if (error instanceof Refused) return { outcome: { $case: 'refusal', value: toWireRefusal(error.refusal) } }
    throw error
  }
}

function ageOf(token: Token, stalenessMs: number): { token: ReturnType<typeof toWireToken>; stalenessMs: bigint } {
  return { token: toWireToken(token), stalenessMs: BigInt(Math.ceil(stalenessMs)) }
}
