// A message that the proxy cannot check must not run, and must not end its session either. So it is replaced by a short message of
// the same type, which fails in the database. The database then aborts the transaction and skips the rest of the batch by its own
// rules. Unlike a stand-in of `Refusals`, the replacement is recorded and replayed, so its text alone identifies the error.

import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, errorResponse, int16, message } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'

const HINT = 'Split it into several statements, or send its data as parameters or with COPY.'
const MESSAGES = {
  long: 'meridian: this statement is longer than the limit of 16 MiB',
  complex: 'meridian: the proxy could not check this statement within its limits of time and memory',
} as const
const MARK = /meridian_rejects_(long|complex)/
/** The database's error about a replacement is far shorter than this, bytes. */
const ERROR_BYTES_MAX = 1024

export type Rejection = keyof typeof MESSAGES

/** Replaces the current message of a client: a Query, a Parse or a Bind whose first byte has arrived. */
export function reject(reader: MessageReader, why: Rejection): void {
  const { type } = reader
  const mark = `meridian_rejects_${why}`
  const sql = `select '${mark}'::pg_catalog.int4`
  if (type === CLIENT.query) reader.replace(message(type, sql))
  else if (type === CLIENT.parse) reader.replace(message(type, reader.firstByte() === 0 ? '' : mark, sql, int16(0)))
  else reader.replace(message(type, '', `${mark}_bind`, int16(0), int16(0), int16(0)))
}

/** Returns the error for the client, if the current message of the database is the error of a replacement. */
export function rejectionError(reader: MessageReader): Buffer | undefined {
  const whole = reader.size <= ERROR_BYTES_MAX ? reader.peek(reader.size) : undefined
  const why = MARK.exec(whole?.toString('latin1') ?? '')?.[1] as Rejection | undefined
  return why && errorResponse('ERROR', new SqlError(SQLSTATE.limitExceeded, MESSAGES[why], HINT))
}
