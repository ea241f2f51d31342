// Recognizes the errors and notices of the fence, the triggers with which a database refuses writes to tenants that it does
// not own. The fence puts the tenant into the column or data type field of its error, and the name of a global table (which
// only one region may write) into the table field. The session uses them to send the transaction to the right database.

import { undisguised } from '@meridian/postgres'
import { fieldsOf, wholeReport } from '../wire/message-reader.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { Fields, message, SERVER } from '../wire/messages.ts'
import { SQLSTATE } from '../wire/sql-error.ts'

export interface Refusal {
  /** The tenant of the refused row, if the transaction has written no other tenant. */
  readonly tenant: string | undefined
  /** The tenant of the refused row, if the transaction has written another tenant before. */
  readonly second: string | undefined
  readonly isGlobal: boolean
  /** Set if the transaction has written only global rows so far: see `MIXED.replayValueSql`. */
  readonly replayValue: string | undefined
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

/**
 * Gives the database's current message, an ErrorResponse, its true SQLSTATE, if it is a refusal that was raised under another
 * one to get past the application's exception handlers.
 */
export function restoreRefusal(reader: MessageReader): void {
  const whole = wholeReport(reader)
  if (whole === undefined) return
  // The fields stay bytes, because they are in the client's encoding.
  const [parsed, fields] = [new Fields(whole), new Map<string, string>()]
  for (let field = parsed.string(); field !== ''; field = parsed.string()) fields.set(field.charAt(0), field.slice(1))
  const original = undisguised(fields.get('C') ?? '', fields.get('M') ?? '')
  if (original === undefined) return
  fields.set('C', original.code).set('M', original.message)
  reader.replace(message(SERVER.error, ...fields.entries().map(([letter, text]) => letter + text), ''))
}
