// Recognizes the errors and notices of the fence, the triggers with which a database refuses writes to tenants that it does
// not own. The fence puts the tenant into the column or data type field of its error, and the name of a global table (which
// only one region may write) into the table field. The session uses them to send the transaction to the right database.

import type { MessageReader } from '../wire/message-reader.ts'
import { errorFields } from '../wire/messages.ts'
import { SQLSTATE } from '../wire/sql-error.ts'

/** No error or notice of the fence is longer, bytes. */
const BYTES_MAX = 64 * 1024

export interface Refusal {
  /** The tenant of the refused row, if the transaction has written no other tenant. */
  readonly tenant: string | undefined
  /** The tenant of the refused row, if the transaction has written another tenant before. */
  readonly second: string | undefined
  readonly isGlobal: boolean
  /** Set if the transaction has written only global rows so far: see `MIXED.replayValueSql`. */
  readonly replayValue: string | undefined
}

/** Parses the database's current message, an error or a notice. */
export const fieldsOf = (reader: MessageReader): ReturnType<typeof errorFields> | undefined => {
  const whole = reader.size <= BYTES_MAX ? reader.peek(reader.size) : undefined
  return whole && errorFields(whole)
}

/** Parses the database's current message, an ErrorResponse. Returns undefined unless it is a 40001 of the fence. */
export function fenceRefusal(reader: MessageReader): Refusal | undefined {
  const fields = fieldsOf(reader)
  if (fields?.get('C') !== SQLSTATE.tryAgain || fields.get('M')?.startsWith('meridian: ') !== true) return undefined
  return {
    replayValue: fields.get('n') || undefined,
    tenant: fields.get('c'),
    second: fields.get('d') || undefined,
    isGlobal: (fields.get('t') ?? '') !== '',
  }
}
