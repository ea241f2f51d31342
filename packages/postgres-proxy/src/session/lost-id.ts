import type { MessageReader } from '../wire/message-reader.ts'
import { errorFields, errorResponse } from '../wire/messages.ts'
import { SqlError } from '../wire/sql-error.ts'

const NOT_DEFINED = '55000'
const LOST_ID = errorResponse(
  'ERROR',
  new SqlError(
    NOT_DEFINED,
    'meridian: the last id is not yet defined in this session, or was generated in the database of another region',
    'Use INSERT ... RETURNING, or ask for the id in the transaction of the INSERT.',
  ),
)

/**
 * Returns a clearer error if the database's current error says that `lastval()` or `currval()` is not yet defined. Called
 * for sessions that the proxy has moved to another database, where the last values of their sequences are lost.
 */
export function lostId(reader: MessageReader, code: string): Buffer | undefined {
  const whole = code === NOT_DEFINED ? reader.peek(reader.size) : undefined
  const routine = whole && errorFields(whole).get('R')
  return routine === 'lastval' || routine === 'currval_oid' ? LOST_ID : undefined
}
