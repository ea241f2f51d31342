// Looks ahead in a client's unread messages, so that the proxy can decide for a whole batch at its first message, for example
// whether the batch may be pipelined (`pipeline.ts`). A batch is what a client sends up to a Sync, or one Query.

import type { StatementWatch } from '../sql/statement-watch.ts'
import type { Statement } from '../sql/statements.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, HEADER_BYTES, messagesOf } from '../wire/messages.ts'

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

/** Returns the messages from the current one to the end of its batch, or none if they are too long or have not all arrived. */
export function restOfBatch(reader: MessageReader): Buffer[] {
  const bytes = reader.peek(Math.min(reader.unread, BATCH_BYTES_MAX)) ?? Buffer.of()
  const messages: Buffer[] = []
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const [type, size] = [bytes[at], 1 + bytes.readInt32BE(at + 1)]
    if (size < HEADER_BYTES || at + size > bytes.length) break
    messages.push(bytes.subarray(at, (at += size)))
    if (type === CLIENT.sync || type === CLIENT.query) return messages
  }
  return []
}

/** Returns the types of messages as letters, such as `PBES` for Parse, Bind, Execute and Sync. */
export const typesOf = (messages: readonly Buffer[]): string =>
  String.fromCharCode(...messages.map((whole) => whole.readUInt8()))
