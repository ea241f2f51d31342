import { isCollection, isPair, isScalar, Lexer, LineCounter, parseDocument } from 'yaml'
import type { Document } from 'yaml'

/** Each alias is searched for in the whole document. */
const ALIASES_MAX = 1_000

export interface YamlFault {
  readonly offset: number
  readonly text: string
}

export interface YamlTree {
  /** Undefined if there are faults. */
  readonly document: Document.Parsed | undefined
  readonly faults: readonly YamlFault[]
  readonly lines: LineCounter
}

export interface YamlOptions {
  /** Each key, value, punctuation mark, space and line end is a token. The parser takes some microseconds for one. */
  readonly tokensMax: number
  /** What to do about a file that exceeds a limit. */
  readonly advice: string
  /** False: accept small violations of the standard. */
  readonly strict: boolean
}

/** Parses YAML 1.2 or JSON from a user's file, in a time that grows only with its length. */
export function parseYamlTree(text: string, { tokensMax, advice, strict }: YamlOptions): YamlTree {
  const lines = new LineCounter()
  const excess = yamlExcess(text, tokensMax)
  if (excess !== undefined) {
    lines.addNewLine(0)
    return { document: undefined, faults: [{ offset: 0, text: `${excess}: ${advice}` }], lines }
  }
  // The parser's own check of keys compares each with all others.
  const document = withoutStackTraces(() =>
    parseDocument(text, { lineCounter: lines, prettyErrors: false, uniqueKeys: false, strict }),
  )
  const faults = document.errors.map(({ pos, message }) => ({ offset: pos[0], text: message }))
  addRepeatedKeys(document.contents, faults)
  return { document: faults.length === 0 ? document : undefined, faults, lines }
}

/** The limit that the text exceeds. Counting tokens is much faster than parsing them. */
export function yamlExcess(text: string, tokensMax: number): string | undefined {
  let [tokens, aliases] = [0, 0]
  for (const token of new Lexer().lex(text)) {
    tokens += 1
    if (tokens > tokensMax) return `more than ${tokensMax} keys, values and separators`
    if (token.startsWith('*')) aliases += 1
    if (aliases > ALIASES_MAX) return `more than ${ALIASES_MAX} aliases`
  }
  return undefined
}

/** In a wrong file each token may be an error, and its stack trace costs more than parsing it. */
function withoutStackTraces<T>(run: () => T): T {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    return run()
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}

function addRepeatedKeys(node: unknown, faults: YamlFault[]): void {
  if (!isCollection(node)) return
  const seen = new Set<unknown>()
  for (const item of node.items) {
    if (isPair(item) && isScalar(item.key)) {
      if (seen.has(item.key.value)) faults.push({ offset: item.key.range?.[0] ?? 0, text: 'Map keys must be unique' })
      seen.add(item.key.value)
    }
    addRepeatedKeys(isPair(item) ? item.value : item, faults)
  }
}
