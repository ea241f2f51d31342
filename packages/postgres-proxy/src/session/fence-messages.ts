import { GLOBAL_WRITES } from '@meridian/postgres'
import type { MessageReader } from '../wire/message-reader.ts'
import { errorFields } from '../wire/messages.ts'
import { SQLSTATE } from '../wire/sql-error.ts'

/** No error or notice of the fence is longer, bytes. */
const BYTES_MAX = 8192

export interface Refusal {
  /** Whose write it was, if the transaction has written no other tenant. */
  readonly tenant: string | undefined
  /** Whose write it was otherwise. */
  readonly second: string | undefined
  readonly isGlobal: boolean
}

const fieldsOf = (reader: MessageReader): ReturnType<typeof errorFields> | undefined => {
  const whole = reader.size <= BYTES_MAX ? reader.peek(reader.size) : undefined
  return whole && errorFields(whole)
}

/** Of the current message of a database, an error. Undefined unless it is a 40001 of the fence. */
export function fenceRefusal(reader: MessageReader): Refusal | undefined {
  const fields = fieldsOf(reader)
  if (fields?.get('C') !== SQLSTATE.tryAgain || fields.get('M')?.startsWith('meridian: ') !== true) return undefined
  return { tenant: fields.get('c'), second: fields.get('d') || undefined, isGlobal: (fields.get('t') ?? '') !== '' }
}

/** Of the current message of a database, a notice: the global table that the transaction writes, if it tells that. */
export function writtenGlobalTable(reader: MessageReader): string | undefined {
  const fields = fieldsOf(reader)
  return fields?.get('C') === GLOBAL_WRITES.written ? fields.get('t') : undefined
}
