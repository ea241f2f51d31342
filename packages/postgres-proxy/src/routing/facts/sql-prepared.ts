import { MAY_NEED_HOME, sqlTokens } from '@meridian/postgres/statements'
import { SHORT_BYTES_MAX } from '../../sql/statement-watch.ts'
import { NAME_BYTES } from '../../sql/statements.ts'
import type { Statement } from '../../sql/statements.ts'
import { boundStatementName } from '../../wire/bind.ts'
import type { MessageReader } from '../../wire/message-reader.ts'
import { CLIENT, SERVER } from '../../wire/messages.ts'

const COMMANDS: Readonly<Record<'prepare' | 'execute', RegExp>> = { prepare: /prepare/i, execute: /execute/i }
const NAMES_MAX = 1_000
/** The limit for all texts of one name, which are analyzed again at each EXECUTE. */
const CHARS_MAX = 16 * 1024

/**
 * Remembers the texts in which a session has run SQL's PREPARE. The proxy routes a statement by what it reads, writes or locks,
 * and an EXECUTE does not show that. So the session's router (`session-router.ts`) calls `expand`, and analyzes an EXECUTE
 * together with the text that prepared it.
 *
 * A text `isAtomic` if it is a single query or data change, and so has none of these commands. `scanned` is what a worker thread
 * has found in a long text.
 */
export class SqlPrepared {
  /**
   * The texts that have prepared each name. The proxy does not know which of several PREPAREs of one name has succeeded, so it
   * keeps them all. Undefined stands for a text that exceeded the limits, and was not kept.
   */
  readonly #texts = new Map<string, (string | undefined)[]>()
  /** For each name whose DEALLOCATE is under way, how many of its texts to forget if that succeeds. */
  readonly #dropping = new Map<string, number>()
  /**
   * The last text that exceeded the limits, and may lock or notify. It is analyzed in place of every text that is not known, so
   * that such an EXECUTE is still routed to the database in which all regions share their locks and notifications.
   */
  #overflowText: string | undefined
  #isDroppingOverflow = false
  /** The last result of `expand`. If the same text is expanded again, the worker thread's result is taken from here. */
  #expanded: Statement | undefined

  /** Notes the PREPARE and DEALLOCATE commands in a statement that goes to the database. */
  sent({ sql = '', scanned, shape: { isAtomic, deallocates } }: Statement): void {
    if (isAtomic) return
    // `deallocates` is true if the text drops all prepared statements, and otherwise the name of the one that it drops, if any.
    this.#isDroppingOverflow ||= deallocates === true
    for (const name of deallocates === true ? this.#texts.keys() : deallocates === undefined ? [] : [deallocates])
      if (this.#texts.has(name)) this.#dropping.set(name, this.#texts.get(name)?.length ?? 0)
    const names = scanned?.prepares ?? namesAfter('prepare', sql)
    // Both tests search the text for words that may mean a lock, LISTEN or NOTIFY.
    const mayNeedHome = names.length > 0 && (scanned?.hasWordOfHome ?? MAY_NEED_HOME.test(sql))
    for (const name of names) this.#add(name, sql, mayNeedHome)
  }

  /**
   * Notes a response. The texts of a DEALLOCATE are forgotten only once everything sent has succeeded. After an error they stay,
   * because the DEALLOCATE may not have run.
   *
   * @param isAnswered no other response is due
   */
  noteResponse(type: number, isAnswered: boolean): void {
    if (this.#dropping.size === 0 && !this.#isDroppingOverflow) return
    if (type === SERVER.ready && isAnswered) {
      for (const [name, count] of this.#dropping) {
        const texts = this.#texts.get(name) ?? []
        texts.splice(0, count)
        if (texts.length === 0) this.#texts.delete(name)
      }
      if (this.#isDroppingOverflow) this.#overflowText = undefined
    } else if (type !== SERVER.error) return
    this.#dropping.clear()
    this.#isDroppingOverflow = false
  }

  /**
   * Returns the statement to analyze: the given one, preceded by the texts that have prepared what it executes.
   *
   * @param reader has the statement's message as its current one
   */
  expand(statement: Statement, reader?: MessageReader): Statement {
    if (this.#texts.size === 0) return statement
    // A Bind of a name from SQL's PREPARE has no text, so an equivalent EXECUTE stands in.
    const { sql = reader && this.#executeOf(reader), shape, scanned } = statement
    if (shape.isAtomic || sql === undefined) return statement
    const textsOf = (name: string): string[] | string => {
      const known = this.#texts.get(name)
      return known?.every((text) => text !== undefined) ? known : (this.#overflowText ?? [])
    }
    const names = scanned?.executes ?? namesAfter('execute', sql)
    // `namesAfter` stops after `NAMES_MAX` names. The rest of the text may execute any other, so all known texts are added.
    const texts = new Set((names.length > NAMES_MAX ? [...names, ...this.#texts.keys()] : names).flatMap(textsOf))
    if (texts.size === 0 && statement.sql !== undefined) return statement
    const text = [...texts, sql].join('\n;')
    const last = this.#expanded
    return (this.#expanded = { ...statement, sql: text, scanned: last?.sql === text ? last.scanned : undefined })
  }

  /** A Bind can run what SQL's PREPARE has prepared, as libpq's `PQexecPrepared` does. Returns the equivalent EXECUTE. */
  #executeOf(reader: MessageReader): string | undefined {
    const start = reader.type === CLIENT.bind ? reader.peek(Math.min(reader.size, SHORT_BYTES_MAX)) : undefined
    const name = start === undefined ? '' : boundStatementName(start).slice(0, NAME_BYTES)
    const texts = this.#texts.get(name)
    if (texts === undefined) return undefined
    const parameters = [...new Set(texts.join().match(/\$\d+/g))].map((_, at) => `$${at + 1}`)
    return `execute "${name.replaceAll('"', '""')}"${parameters.length > 0 ? ` (${parameters.join()})` : ''}`
  }

  /** Stores a text under a name, within the limits. @param mayNeedHome the text may lock or notify, so it must not be lost */
  #add(name: string, sql: string, mayNeedHome: boolean): void {
    const texts = this.#texts.get(name) ?? []
    // Texts that a pending DEALLOCATE will remove do not count as duplicates.
    const remaining = texts.slice(this.#dropping.get(name))
    if (remaining.includes(sql)) return
    if (this.#texts.size < NAMES_MAX) this.#texts.set(name, texts)
    const hasRoom = this.#texts.has(name) && texts.join('').length + sql.length <= CHARS_MAX
    if (hasRoom || !remaining.includes(undefined)) texts.push(hasRoom ? sql : undefined)
    if (hasRoom || !mayNeedHome) return
    this.#overflowText = sql
    this.#isDroppingOverflow = false
  }
}

/** Returns the different names that follow a command in a text. The list ends as soon as it exceeds `NAMES_MAX`. */
export function namesAfter(word: keyof typeof COMMANDS, sql: string): string[] {
  if (!COMMANDS[word].test(sql)) return []
  const names = new Set<string>()
  let [last, beforeLast] = ['', '']
  for (const { kind, text } of sqlTokens(sql, false)) {
    if (kind === 'name' && last === word && beforeLast !== 'deallocate')
      // The copy keeps the name from retaining the whole text, as a substring would in V8.
      names.add(structuredClone(text.slice(0, NAME_BYTES)))
    if (names.size > NAMES_MAX) break
    beforeLast = last
    last = text
  }
  return [...names]
}
