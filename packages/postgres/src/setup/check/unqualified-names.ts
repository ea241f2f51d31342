// Finds the names in a function's source text that may depend on the search path. `meridian postgres check` matches them
// against the catalog, because such a function would fail in an apply worker, whose search path is empty.

/** The names in a function body, guessed from neighbouring tokens without a parser. This works for any language that embeds SQL. */
export interface Names {
  /** The functions that the body calls without a schema, and its operators. */
  readonly called: ReadonlySet<string>
  /** Words without a schema that stand where a table would. */
  readonly read: ReadonlySet<string>
  /** Words without a schema that stand where a type or a collation would. */
  readonly typed: ReadonlySet<string>
  /** The string constants, each read as a name, as of a sequence or a text search configuration. */
  readonly constants: ReadonlySet<string>
  /** The names that have a qualifier, as `schema.name`. */
  readonly qualified: ReadonlySet<string>
}

const TOKEN =
  /--[^\n]*|\/\*.*?\*\/|[eE]'(?:[^'\\]|''|\\.)*'|'(?:[^']|'')*'|"(?:[^"]|"")*"|[\p{L}_][\p{L}\d_$]*|::|:=|(?:(?!--|\/\*)[-+*/<>=~!@#%^&|`?])+|\S/gsu
const WORD = /^["\p{L}_]/u
const CONSTANT = /^[eE]?'/
const OPERATOR = /^[-+*/<>=~!@#%^&|`?]/
const BEFORE_TABLE = new Set(['from', 'join', 'update', 'into', 'only', 'table', 'using'])
const BEFORE_TYPE = new Set(['::', 'as', 'collate', 'constant'])
const BEFORE_DECLARATION = new Set(['declare', ';'])

const nameOf = (token: string): string =>
  token.startsWith('"') ? token.slice(1, -1).replaceAll('""', '"') : token.toLowerCase()
const textOf = (constant: string): string => constant.replace(CONSTANT, '').slice(0, -1).replaceAll("''", "'")
const tokensOf = (text: string): string[] => (text.match(TOKEN) ?? []).filter((token) => !/^(--|\/\*)/.test(token))

export function namesIn(body: string): Names {
  const own = tokensOf(body)
  const constants = own.filter((token) => CONSTANT.test(token)).map(textOf)
  // In a body with dynamic SQL, the string constants may be statements.
  const isDynamic = own.some((token) => /^(execute|prepare|spi_\w+)$/i.test(token))
  const tokens = [...own, ...(isDynamic ? constants.flatMap((text) => [';', ...tokensOf(text)]) : [])]
  const names = {
    called: new Set<string>(),
    read: new Set<string>(),
    typed: new Set<string>(),
    qualified: new Set<string>(),
  }
  const at = (place: number): string => nameOf(tokens[place] ?? '')
  const begin = tokens.findLastIndex((token) => /^declare$/i.test(token))
  const declarationsEnd = begin < 0 ? 0 : tokens.findIndex((token, place) => place > begin && /^begin$/i.test(token))
  for (const [place, token] of tokens.entries()) {
    const [name, before, after] = [at(place), at(place - 1), at(place + 1)]
    if (before === '.') names.qualified.add(`${at(place - 2)}.${name}`)
    else if (OPERATOR.test(token)) names.called.add(token === '!=' ? '<>' : token)
    else if (WORD.test(token) && !CONSTANT.test(token)) {
      const isDeclared = place < declarationsEnd && BEFORE_DECLARATION.has(at(place - 2))
      if (after === '(') names.called.add(name)
      // A name before a dot counts as a table only in the form `table.column%TYPE`.
      if (after === '.' ? at(place + 3) === '%' : BEFORE_TABLE.has(before)) names.read.add(name)
      if (after !== '.' && (BEFORE_TYPE.has(before) || isDeclared || CONSTANT.test(after))) names.typed.add(name)
    }
  }
  return { ...names, constants: new Set(constants.map(nameOf)) }
}
