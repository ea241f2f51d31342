import type { Statement } from '../../sql/statements.ts'
import type { MessageReader } from '../../wire/message-reader.ts'
import { CLIENT, Fields, messagesOf } from '../../wire/messages.ts'
import type { Recording } from './recording.ts'

// The three rules for when the proxy may send a client's messages later than they came, or a second time. They prevent
// double effects: for example, a CALL may have committed half of its work before it failed. The fence is a database's check
// that it owns the tenant. A statement is atomic if it cannot commit a part of its work.

const AHEAD_BYTES_MAX = 64 * 1024

/** Returns the statement of a Query, a Parse, or a Bind of a named statement. */
type StatementOf = (whole: Buffer) => Statement | undefined

/**
 * Whether a transaction may be replayed in another database: no part of it can have committed unseen, as a procedure can
 * outside a transaction block.
 */
export function mayReplay({ sent }: Recording, statementOf: StatementOf): boolean {
  let isBlock = false
  let hasPreparedProcedure = false
  for (const whole of sent) {
    const [[type], shape] = [whole, statementOf(whole)?.shape]
    // A Parse runs nothing, and its statement may be bound at any later time.
    if (type === CLIENT.parse) hasPreparedProcedure ||= shape?.hasProcedure === true
    else if (shape?.hasProcedure === true && (!(isBlock || shape.begins) || shape.afterEnd !== undefined)) return false
    if (type === CLIENT.execute && hasPreparedProcedure && !isBlock) return false
    // `afterEnd` is set for any text that ends a transaction.
    if (shape?.afterEnd !== undefined) isBlock = false
    else if (shape?.begins === true && (type !== CLIENT.parse || new Fields(whole).string() === '')) isBlock = true
  }
  return true
}

/**
 * Whether a batch that the fence has refused may be retried: it is one atomic statement, of which the client has seen
 * nothing.
 */
export const mayRepeat = ({ sent, received }: Recording, statementOf: StatementOf): boolean =>
  received.length === 0 && isOneStatement(sent, statementOf)

/**
 * Returns all that waits in `reader` if it may go to a new owner whose fence is still closed: one atomic statement, or a
 * BEGIN.
 */
export function mayGoAhead(reader: MessageReader, statementOf: StatementOf): Buffer | undefined {
  const batch = reader.unread <= AHEAD_BYTES_MAX ? reader.peek(reader.unread) : undefined
  if (batch === undefined) return undefined
  const messages = messagesOf(batch)
  const isBegin = messages.length === 1 && batch[0] === CLIENT.query && statementOf(batch)?.shape.isBegin === true
  return isBegin || isOneStatement(messages, statementOf) ? batch : undefined
}

const isPlain = (statement: Statement | undefined): boolean =>
  statement?.shape.isAtomic === true && !statement.maySetKey

function isOneStatement(messages: readonly Buffer[], statementOf: StatementOf): boolean {
  const [first] = messages
  const types = messages.length > 7 ? '' : String.fromCharCode(...messages.map((whole) => whole.readUInt8()))
  // The letters are message types: one Query, or [Parse] [Describe] Bind [Describe] Execute [Flush] Sync.
  if (first === undefined || !/^(?:Q|P?D?BD?EH?S)$/.test(types)) return false
  if (types === 'Q') return isPlain(statementOf(first))
  const bound = messages.map((whole) => whole[0] === CLIENT.bind && statementOf(whole)).find((each) => each !== false)
  if (!types.startsWith('P')) return isPlain(bound)
  // A named statement exists now, and cannot be prepared again.
  return bound === undefined && new Fields(first).string() === '' && isPlain(statementOf(first))
}
