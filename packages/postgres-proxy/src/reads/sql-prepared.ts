import { WORD_OF_HOME } from '@meridian/postgres/statements'
import { sqlTokens } from '../session/sql-tokens.ts'
import type { Statement } from '../session/statements.ts'

/** The texts in which a session has run PREPARE, if they may lock or notify. An EXECUTE does not show that. */
export class SqlPrepared {
  readonly #texts = new Map<string, string>()

  /** The statement goes to the database. */
  sent({ sql = '', shape: { isAtomic, deallocates } }: Statement): void {
    if (isAtomic) return
    if (deallocates === true) this.#texts.clear()
    else if (deallocates !== undefined) this.#texts.delete(deallocates)
    if (WORD_OF_HOME.test(sql)) for (const name of namesAfter('prepare', sql)) this.#texts.set(name, sql)
  }

  /** The statement as it is to be judged: behind the texts that have prepared what it executes. */
  expand(statement: Statement): Statement {
    const { sql, shape } = statement
    if (this.#texts.size === 0 || shape.isAtomic || sql === undefined) return statement
    const texts = new Set(namesAfter('execute', sql).flatMap((name) => this.#texts.get(name) ?? []))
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
