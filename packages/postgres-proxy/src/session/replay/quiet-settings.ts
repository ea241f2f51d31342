// A replay puts `SET LOCAL` before its transaction (see `withSetting`). In the extended protocol, PostgreSQL then logs the warning
// "SET LOCAL can only be used in transaction blocks", although the setting works. `set_config` logs nothing, but takes a snapshot.
// Where that changes nothing, the database gets `set_config` instead, and the rest of the proxy still sees a SET.

import { OWN_STATEMENT, parseStatement } from '../../server-connection.ts'
import type { Statement } from '../../sql/statements.ts'
import type { MessageReader } from '../../wire/message-reader.ts'
import { CLIENT, HEADER_BYTES, message, SERVER } from '../../wire/messages.ts'

const SET_LOCAL = new RegExp(String.raw`^${OWN_STATEMENT}\0set local (meridian\.\w+) = '(\w+)'\0`)
/** The modes that a transaction can choose only before its first snapshot. */
const NEEDS_NO_SNAPSHOT = /isolation|snapshot|deferrable|read[\s_]+(?:write|only\W+(?:to\W+)?(?:off|false))/i
const SET = message(SERVER.commandComplete, 'SET')

/** Replaces the settings at the beginning of one transaction's replay. */
export class QuietSettings {
  /** True from the beginning of a replay that may take a snapshot first, until the client's first statement. */
  #isReplacing = false
  /** The number of replaced statements that are not answered yet. */
  #unanswered = 0

  /** @param statements those that the replay is going to send */
  beginReplay(isReadCommitted: boolean, statements: readonly Statement[]): void {
    this.#unanswered = 0
    this.#isReplacing =
      isReadCommitted &&
      statements.every(({ sql, shape }) => shape.isAtomic || (sql !== undefined && !NEEDS_NO_SNAPSHOT.test(sql)))
  }

  get isReplacing(): boolean {
    return this.#isReplacing
  }

  /** Returns what to send in place of a whole message, or undefined to send that. */
  replacementOf(whole: Buffer | undefined): Buffer | undefined {
    if (!this.#isReplacing || (whole?.[0] !== CLIENT.parse && whole?.[0] !== CLIENT.query)) return undefined
    const [, name, value] = SET_LOCAL.exec(whole.toString('latin1', HEADER_BYTES)) ?? []
    this.#isReplacing = name !== undefined
    if (name === undefined) return undefined
    this.#unanswered++
    return parseStatement(OWN_STATEMENT, `select where pg_catalog.set_config('${name}', '${value}', true) is null`)
  }

  /** Gives the database's current message the command tag of SET, if it completes a replaced statement. */
  substitute(reader: MessageReader): void {
    if (this.#unanswered === 0) return
    if (reader.type === SERVER.error) this.#unanswered = 0
    if (reader.type !== SERVER.commandComplete) return
    this.#unanswered--
    reader.replace(SET)
  }
}
