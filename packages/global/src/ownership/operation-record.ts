import { createHash } from 'node:crypto'
import type { Store, Txn } from '@meridian/store'
import {
  decodeRange,
  encodeRange,
  flag,
  integer,
  list,
  MeridianError,
  operationKey,
  optional,
  RecordCodec,
  revision,
  text,
} from '@meridian/topology'
import type { Field, OperationId, RangeDescriptor } from '@meridian/topology'

/** What a mutation stores under its operation id. It is enough to answer the same call again. */
export interface OperationRecord {
  /** Shows whether a call with the same id is the same call. */
  readonly fingerprint: string
  /** Wall time of the stamp of its commit, ms. The janitor uses it. */
  readonly wallMs: number
  /** The range descriptors that it wrote. */
  readonly ranges: readonly RangeDescriptor[]
  /** A caller has chosen the id, and may repeat it much later. The steps of servers are forgotten sooner. */
  readonly isAsked?: boolean | undefined
}

/** 32 hex digits, a hash of the whole command. Different commands have different fingerprints. */
export function fingerprintOf(command: object): string {
  const text = JSON.stringify(command, (_, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value))
  return createHash('sha256').update(text).digest('hex').slice(0, 32)
}

/** Each range is encoded as it is stored under its own key. */
const rangeField: Field<RangeDescriptor> = {
  write: (range) => Buffer.from(encodeRange(range)).toString(),
  read: (value) => decodeRange(Buffer.from(String(value))),
}

const operations = new RecordCodec<OperationRecord>('operation', {
  fingerprint: text(),
  wallMs: integer(),
  ranges: list(rangeField),
  isAsked: optional(flag),
})

export const encodeOperation = (record: OperationRecord): Uint8Array => operations.encode(record)
/** @throws Error on bytes that this version cannot read */
export const decodeOperation = (bytes: Uint8Array): OperationRecord => operations.decode(bytes)

/** @throws MeridianError OPERATION_REUSED if the record is that of another change */
export function repeatedOutcome(bytes: Uint8Array, operation: OperationId, fingerprint: string): OperationRecord {
  const done = decodeOperation(bytes)
  if (done.fingerprint === fingerprint) return done
  throw new MeridianError('OPERATION_REUSED', `operation id ${operation} was used before for another change`)
}

/**
 * Gives a change that writes no range one effect, however often it is sent.
 *
 * @param asked what the request asks for, without secrets
 * @returns what its transaction must include, or undefined if it has been committed before
 * @throws MeridianError OPERATION_REUSED
 */
export async function unlessRepeated(
  { globalStore, wallMs }: { readonly globalStore: Pick<Store, 'get'>; readonly wallMs: () => number },
  operation: OperationId,
  asked: object,
  signal: AbortSignal,
): Promise<Txn | undefined> {
  const [key, fingerprint] = [operationKey(operation), fingerprintOf(asked)]
  // A copy that is behind does no harm, because the guard then refuses the transaction.
  const before = await globalStore.get(key, { consistency: 'local', signal })
  if (before !== undefined) return void repeatedOutcome(before.value, operation, fingerprint)
  const value = encodeOperation({ fingerprint, wallMs: Math.round(wallMs()), ranges: [], isAsked: true })
  return { guards: [{ kind: 'create-revision', key, equals: revision(0n) }], operations: [{ kind: 'put', key, value }] }
}
