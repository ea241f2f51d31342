// Looks ahead in a client's unread messages, so that the proxy can decide at a Parse whether the whole batch may be sent
// early to a tenant's new owner.

import type { StatementWatch } from '../sql/statement-watch.ts'
import type { Statement } from '../sql/statements.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, messagesOf } from '../wire/messages.ts'

/** A longer batch is not analyzed before its turn. */
const BATCH_BYTES_MAX = 16 * 1024

/** Returns the first statement among the messages that wait in `reader`, and its Bind. Both are undefined for a long batch. */
export function firstStatement(
  reader: MessageReader,
  watch: StatementWatch,
): { statement: Statement | undefined; bind: Buffer | undefined } {
  const batch = reader.unread <= BATCH_BYTES_MAX ? reader.peek(reader.unread) : undefined
  const messages = batch === undefined ? [] : messagesOf(batch)
  return {
    statement: messages
      .values()
      .map((whole) => watch.statementOf(whole))
      .find(Boolean),
    bind: messages.find(([type]) => type === CLIENT.bind),
  }
}
