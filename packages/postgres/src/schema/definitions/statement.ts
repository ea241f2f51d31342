import { hasSqlDetails, loadModule, parseSync, scanSync } from 'libpg-query'
import type { Node, RangeVar, RawStmt, ScanToken } from 'libpg-query'
import { messageOf } from '@meridian/topology'
import { quoteName } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { lineAfter, Refusal } from './problem.ts'

// Helpers around PostgreSQL's own parser and scanner, for the code that plans and rewrites migrations: typed access to parse
// trees, access to a statement's tokens, and splitting a file into statements. A `Refusal` is an error in the user's file.

await loadModule()

/** The name of a node type, such as `CreateStmt`. A `Node` is an object with that name as its only key. */
export type Kind = Node extends infer Each ? (Each extends unknown ? keyof Each : never) : never
export type Body<K extends Kind> = Extract<Node, Record<K, unknown>>[K]

/** The content of a node, if it is of that kind. */
export function as<K extends Kind>(node: Node | undefined, kind: K): Body<K> | undefined {
  return (node as Partial<Record<K, Body<K>>> | undefined)?.[kind]
}

/** All nodes of a kind in a tree. */
export function all<K extends Kind>(tree: unknown, kind: K): Body<K>[] {
  const found: Body<K>[] = []
  const open = [tree]
  for (const each of open) {
    if (typeof each !== 'object' || each === null) continue
    if (kind in each) found.push((each as Record<K, Body<K>>)[kind])
    for (const child of Object.values(each)) open.push(child)
  }
  return found
}

export const strings = (nodes: readonly Node[] = []): string[] =>
  nodes.flatMap((node) => as(node, 'String')?.sval ?? [])
export const nameOf = (table: RangeVar | undefined): QualifiedName => ({
  schema: table?.schemaname ?? 'public',
  name: table?.relname ?? '',
})
export const qualified = (parts: readonly string[]): QualifiedName => ({
  schema: parts.at(-2) ?? 'public',
  name: parts.at(-1) ?? '',
})

const isComment = ({ tokenName }: ScanToken): boolean => tokenName.endsWith('_COMMENT')
const needsQuotes = new Map<string, boolean>()

/** A name for a statement, with quotes only where PostgreSQL needs them. */
export function ident(name: string): string {
  // `keywordKind` is 0 for no keyword and 1 for an unreserved one. All other keywords need quotes.
  if (!needsQuotes.has(name))
    needsQuotes.set(name, !/^[a-z_][a-z\d_]*$/.test(name) || (scanSync(name).tokens[0]?.keywordKind ?? 0) > 1)
  return needsQuotes.get(name) === true ? quoteName(name) : name
}
export const tableIdent = ({ schema, name }: QualifiedName): string =>
  schema === 'public' ? ident(name) : `${ident(schema)}.${ident(name)}`

/** The identifier that a token stands for: unquoted, or folded to lower case. */
function wordOf({ text }: ScanToken): string {
  if (text.startsWith('"')) return text.slice(1, -1).replaceAll('""', '"')
  return text.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase())
}

/** Renames a column in an SQL fragment. Function names, type names after `::` and the first token are left alone. */
export function withRenamed(text: string, from: string, to: string): string {
  const bytes = Buffer.from(text)
  const { tokens } = scanSync(text)
  let [result, end] = ['', 0]
  for (const [at, token] of tokens.entries()) {
    const isOther = tokens[at + 1]?.text === '(' || tokens[at - 1]?.text === '::' || at === 0
    if (wordOf(token) !== from || isOther) continue
    result += bytes.toString('utf8', end, token.start) + ident(to)
    end = token.end
  }
  return result + bytes.toString('utf8', end)
}

/** One statement, as tree and as tokens. The tree has no text for its parts, so they are cut from the tokens. */
export class Statement {
  readonly text: string
  readonly node: Node | undefined
  /** The statement's tokens, without comments. The methods address them by index. */
  readonly #tokens: readonly ScanToken[]
  readonly #bytes: Buffer

  constructor(text: string) {
    this.text = text
    this.node = parsed(text)[0]?.stmt
    this.#tokens = scanSync(text).tokens.filter((token) => !isComment(token))
    this.#bytes = Buffer.from(text)
  }

  get length(): number {
    return this.#tokens.length
  }

  /** The index of the token at a `location` (byte offset) of the parse tree. */
  at(location = 0): number {
    return this.#tokens.findIndex(({ start }) => start >= location)
  }

  /** A token's text in lower case. A quoted name keeps its quotes, so it never equals a keyword. */
  word(token: number): string {
    return this.#tokens[token]?.text.toLowerCase() ?? ''
  }

  /**
   * The index of the first of `words` outside nested brackets; otherwise of the bracket that closes around `from`, or the
   * end.
   */
  find(from: number, ...words: string[]): number {
    let depth = 0
    for (let at = from; at < this.length; at += 1) {
      const word = this.word(at)
      if (depth === 0 && words.includes(word)) return at
      if (word === '(' || word === '[') depth += 1
      if (word === ')' || word === ']') depth -= 1
      if (depth < 0) return at
    }
    return this.length
  }

  /** The token that follows the name of a table. */
  after(table: RangeVar | undefined): number {
    let at = this.at(table?.location) + 1
    while (this.word(at) === '.') at += 2
    return this.word(at) === '*' ? at + 1 : at
  }

  /** The text of the tokens from `from` to before `to`. */
  slice(from: number, to = this.length): string {
    return from >= to ? '' : this.#bytes.toString('utf8', this.#tokens[from]?.start, this.#tokens[to - 1]?.end)
  }

  /** The statement with more words before a token. */
  inserted(token: number, words: string): string {
    return `${this.slice(0, token)} ${words} ${this.slice(token)}`
  }

  /** All words of the statement, including those in string literals, which may be names too. */
  mentions(): Set<string> {
    return new Set(
      this.#tokens.flatMap((token) =>
        token.tokenName === 'SCONST'
          ? (token.text.match(/[\p{L}\d_]+/gu) ?? []).flatMap((word) => [word, word.toLowerCase()])
          : [wordOf(token)],
      ),
    )
  }
}

/** A statement in a file. */
export interface Located {
  readonly statement: Statement
  readonly line: number
  /** The text after `-- meridian:` in each comment before or inside the statement, such as `freeze`. */
  readonly directives: readonly string[]
}

/**
 * Splits a file's text into statements.
 *
 * @throws Refusal with the line of a syntax error or a misplaced directive
 */
export function statementsIn(text: string): Located[] {
  if (text.trim() === '') return []
  const raws = parsed(text)
  const bytes = Buffer.from(text)
  const tokens = scanSync(text).tokens.values()
  let token = tokens.next().value
  let [line, counted] = [1, 0]
  const lineAt = (offset: number): number => {
    for (; counted < offset; counted += 1) if (bytes[counted] === 0x0a) line += 1
    return line
  }
  let lastLine = 0
  /** The tokens that begin before `end`, and the directives among them. */
  const take = (end: number): { words: ScanToken[]; directives: string[]; first: number } => {
    const taken = { words: [] as ScanToken[], directives: [] as string[], first: 0 }
    for (; token !== undefined && token.start < end; token = tokens.next().value) {
      const directive = /^(?:--|\/\*)\s*meridian\s*:(.*?)(?:\*\/)?$/is.exec(token.text)?.[1]
      const here = lineAt(token.start)
      if (directive !== undefined && (end === Infinity || (taken.words.length === 0 && here === lastLine)))
        throw new Refusal('directive', 'Put this comment on a line of its own, before its CREATE TABLE.', here)
      if (directive !== undefined) taken.directives.push(directive.trim())
      if (isComment(token) || (token.text === ';' && taken.words.length === 0)) continue
      if (taken.words.push(token) === 1) taken.first = here
    }
    lastLine = lineAt(taken.words.at(-1)?.end ?? 0)
    return taken
  }
  const found = raws.map(({ stmt_location: start = 0, stmt_len: length }): Located => {
    const { words, directives, first } = take(length === undefined ? bytes.length : start + length)
    const statement = new Statement(bytes.toString('utf8', words[0]?.start, words.at(-1)?.end))
    return { statement, line: first, directives }
  })
  // Refuse a directive after the last statement.
  take(Infinity)
  return found
}

function parsed(text: string): RawStmt[] {
  try {
    return parseSync(text).stmts ?? []
  } catch (error) {
    const position = hasSqlDetails(error) ? (error.sqlDetails?.cursorPosition ?? 0) : 0
    // The position of a syntax error counts code points, not bytes or UTF-16 units.
    const characters = Array.from(text)
    const [first = ''] = messageOf(error).split('\n')
    const line = lineAfter(
      characters
        .slice(0, position)
        .join('')
        .replace(position >= characters.length ? /\n+$/ : /$/, ''),
    )
    const hint =
      characters[position] === '\\'
        ? ' Commands of psql are not SQL: remove this one.'
        : /[\u00A0\u2000-\u200B\u202F\u3000\uFEFF]/.test(text.split('\n')[line - 1] ?? '')
          ? ' The line has a no-break or other special space: type its spaces again.'
          : ''
    throw new Refusal('syntax', `PostgreSQL cannot read this: ${first.slice(0, 200)}.${hint}`, line)
  }
}
