// The messages that run a lock statement at the home. Its key may be computed from a value that the home's region must not
// store, and a server logs the text of a statement that fails, as after `lock_timeout` or in a deadlock. So the client's text
// only opens a portal, and a FETCH from that portal does the waiting.

import { parseStatement, SYNC } from '../server-connection.ts'
import { parseBind, splitBind } from '../wire/bind.ts'
import { CLIENT, Fields, int16, message, SERVER } from '../wire/messages.ts'

const PORTAL = 'meridian_lock'
const NO_PARAMETERS = Buffer.alloc(4)
const AS_TEXT = int16(0)

/** The messages that prepare a lock statement. @param bind the client's whole Bind; undefined for a Query */
export function bindLock(sql: string, types: readonly number[], bind: Buffer | undefined): Buffer {
  return Buffer.concat([
    parseStatement('', sql, types),
    message(CLIENT.bind, PORTAL, '', ...(bind ? [splitBind(new Fields(bind)).values] : [NO_PARAMETERS, AS_TEXT])),
    parseStatement('', `fetch all from ${PORTAL}`),
    message(CLIENT.bind, '', '', NO_PARAMETERS, bind ? parseBind(bind).tail : AS_TEXT),
    ...(bind ? [] : [message(CLIENT.describe, 'P')]),
  ])
}

/** Completes the messages of {@link bindLock}. An open portal would keep its snapshot until the transaction ends. */
export const executeLock = (bound: Buffer, rowsMax: number): Buffer =>
  Buffer.concat([bound, message(CLIENT.execute, '', rowsMax), message(CLIENT.close, `P${PORTAL}`), SYNC])

/** Gives the responses the command tag of the client's statement, which has one row. */
export const asSelected = (responses: readonly Buffer[]): Buffer =>
  Buffer.concat(
    responses.map((each) => (each[0] === SERVER.commandComplete ? message(SERVER.commandComplete, 'SELECT 1') : each)),
  )
