import { parseStatement } from '../server-connection.ts'
import { SHORT_BYTES_MAX } from '../sql/statement-watch.ts'
import { deallocatedBy, NAME_BYTES } from '../sql/statements.ts'
import { boundStatementName } from '../wire/bind.ts'
import { CLIENT, Fields, SERVER } from '../wire/messages.ts'
import type { SessionContext } from './context.ts'

// When a session moves to another database, the proxy prepares its named statements there again. One that could not be
// prepared is "missing", and is prepared when the client uses it. PostgreSQL does the same with a statement that has become
// invalid: it may work again, as under another search path, and otherwise only its use fails. The unnamed statement is
// left missing on purpose, which saves a round trip.

/** Sends the Parse of a missing statement that the client's current message uses. Returns false if the message has to wait. */
export function prepareMissing(session: SessionContext): boolean {
  const { missing } = session.upstream
  const { reader } = session.client
  const { type } = reader
  const start = reader.peek(Math.min(reader.size, SHORT_BYTES_MAX))
  const { statement } = session.watch
  // This is the name that the statement deallocates, or true if it deallocates all.
  const dropped =
    statement && (deallocatedBy(statement)?.find((name) => missing.has(name)) ?? statement.shape.deallocates)
  if (session.exchange.isSkipping) return true
  // DEALLOCATE ALL leaves the unnamed statement alone, but a Query or another Parse replaces it.
  if (dropped === true) for (const name of missing.keys()) if (name !== '') missing.delete(name)
  if (missing.get('') !== session.watch.unnamed) missing.delete('')
  if (type === CLIENT.close || type === CLIENT.parse) forgetMissing(session, start)
  if (type !== CLIENT.bind && type !== CLIENT.describe && typeof dropped !== 'string') return true
  if (start === undefined) return false
  const used = usedBy(type, start)
  const [name, next] = [used, dropped].filter((each) => typeof each === 'string').filter((each) => missing.has(each))
  const parse = name === undefined ? undefined : missing.get(name)
  if (name === undefined || parse === undefined) return true
  if (!session.isAnswered()) return session.block()
  session.beginPreparing(name)
  session.receipt.notePreparation(parse)
  session.exchange.sent(CLIENT.parse)
  // DEALLOCATE needs only the name.
  session.toServer.add(name === used ? (session.translation?.parse(parse) ?? parse) : parseStatement(name, ''))
  // A missing statement may deallocate another, which is prepared once this Parse is answered.
  return next === undefined || session.isAnswered() || session.block()
}

/**
 * Forgets a missing statement that the client closes or prepares anew.
 *
 * @param start the beginning of any message of the client
 */
export function forgetMissing({ upstream: { missing } }: SessionContext, start: Buffer | undefined): void {
  const closed = start?.[0] === CLIENT.close ? targetOf(start) : undefined
  if (closed !== undefined) missing.delete(closed)
  else if (start?.[0] === CLIENT.parse) missing.delete(new Fields(start).string().slice(0, NAME_BYTES))
}

/** Whether a response is the ParseComplete for `prepareMissing`, which the client must not get. */
export function isPrepared(session: SessionContext, type: number): boolean {
  if (type !== SERVER.parseComplete && type !== SERVER.error) return false
  const name = session.endPreparing()
  if (name === undefined || type === SERVER.error) return false
  session.upstream.missing.delete(name)
  return true
}

/** The statement that a Bind or a Describe uses. */
function usedBy(type: number, start: Buffer): string | undefined {
  if (type === CLIENT.bind) return boundStatementName(start).slice(0, NAME_BYTES)
  return type === CLIENT.describe ? targetOf(start) : undefined
}

/** The statement that a Close or a Describe names; undefined for a portal. */
function targetOf(start: Buffer): string | undefined {
  const target = new Fields(start).string()
  return target.startsWith('S') ? target.slice(1, 1 + NAME_BYTES) : undefined
}
