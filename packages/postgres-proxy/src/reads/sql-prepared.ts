import { WORD_OF_HOME } from '@meridian/postgres/statements'
import { sqlTokens } from '../session/sql-tokens.ts'
import type { Statement } from '../session/statements.ts'
import { SERVER } from '../wire/messages.ts'

const TEXTS_MAX = 1_000

/** The texts in which a session has run PREPARE, if they may lock or notify. An EXECUTE does not show that. */
export class SqlPrepared {
  readonly #texts = new Map<string, string>()
  /** Names that the session is dropping. That may fail. */
  readonly #dropping = new Set<string>()
  /** A text that had no room. It stands for every name without one. */
  #surplus: string | undefined

  /** The statement goes to the database. */
  sent({ sql = '', shape: { isAtomic, deallocates } }: Statement): void {
    if (isAtomic) return
    if (deallocates === true) for (const name of this.#texts.keys()) this.#dropping.add(name)
    else if (deallocates !== undefined && this.#texts.has(deallocates)) this.#dropping.add(deallocates)
    for (const name of WORD_OF_HOME.test(sql) ? namesAfter('prepare', sql) : []) {
      this.#dropping.delete(name)
      if (this.#texts.size < TEXTS_MAX) this.#texts.set(name, sql)
      else this.#surplus = sql
    }
  }

  /** A message of the database. @param isAnswered it was the last one that is due */
  heard(type: number, isAnswered: boolean): void {
    if (this.#dropping.size === 0 || (type !== SERVER.error && !(type === SERVER.ready && isAnswered))) return
    if (type === SERVER.ready) for (const name of this.#dropping) this.#texts.delete(name)
    this.#dropping.clear()
  }

  /** The statement as it is to be judged: behind the texts that have prepared what it executes. */
  expand(statement: Statement): Statement {
    const { sql, shape } = statement
    if ((this.#texts.size === 0 && this.#surplus === undefined) || shape.isAtomic || sql === undefined) return statement
    const texts = new Set(namesAfter('execute', sql).flatMap((name) => this.#texts.get(name) ?? this.#surplus ?? []))
    return texts.size === 0 ? statement : { ...statement, sql: [...texts, sql].join('\n;') }
  }
}

function namesAfter(word: string, sql: string): string[] {
  const names: string[] = []
  let last = ''
  for (const { kind, text } of sqlTokens(sql, false)) {
    if (kind === 'name' && last === word) names.push(text)
    last = text
  }
  return names
}
