import type { Client, QueryConfig } from 'pg'

// Commands such as `init` and `check` run as a person's role, which the application may use too. `inspect` must not take their
// statements in `pg_stat_statements` for the application's, and only a superuser may switch that recording off. So each of their
// statements ends with a comment. PostgreSQL 18 would not record a comment at the beginning.

const MARK = '/* meridian */'

const LETTER = String.raw`a-zA-Z_\u0080-\uffff`
/** Comments, constants, names and semicolons. A name is matched too, because a `$` in it begins no dollar quote. */
const TOKENS = new RegExp(
  String.raw`--[^\n\r]*|/\*|'[^']*'|"[^"]*"|(\$(?:[${LETTER}][${LETTER}\d]*)?\$).*?\1|[${LETTER}][${LETTER}\d$]*|;`,
  'gs',
)

/** Marks each statement of the text. After a block comment or a constant with a backslash, it marks only the last. */
export function withMarks(sql: string): string {
  let isSure = true
  const text = sql.trimEnd().replace(/;$/, '')
  const marked = text.replaceAll(TOKENS, (token) => {
    if (token === '/*' || (token.startsWith("'") && token.includes('\\'))) isSure = false
    return isSure && token === ';' ? ` ${MARK};` : token
  })
  return `${marked} ${MARK}`
}

/** Whether a text of `pg_stat_statements` is from a connection of {@link markStatements}. */
export const isMarked = (recorded: string): boolean => recorded.endsWith(MARK)

/** Makes the connection mark all statements that it sends. Cursors and other streaming queries stay as they are. */
export function markStatements(client: Client): void {
  const send = client.query.bind(client) as (query: string | QueryConfig, ...rest: unknown[]) => unknown
  const query: typeof send = (given, ...rest) => {
    if (typeof given === 'string') return send(withMarks(given), ...rest)
    return send('submit' in given ? given : { ...given, text: withMarks(given.text) }, ...rest)
  }
  Object.assign(client, { query })
}
