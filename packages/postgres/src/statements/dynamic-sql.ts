// Estimates the texts that the EXECUTE commands of a PL/pgSQL body run, from the strings in their expressions and in the
// assignments to their variables. So `execute concat_ws(' ', 'ALTER ROLE', ...)` is known to change a role, and an audit message
// 'create user ' elsewhere in the body is not. A value that the body does not show, such as an argument, counts as empty.

import { nameOf } from './routine-body.ts'
import { decodedShapeOf, SHAPE_TOKEN } from './shape.ts'
import type { Shaped } from './shape.ts'
import { SMALL_STEP, spend } from './work-limit.ts'

interface Token {
  /** The keyword, name or sign. It is `''` for a string. */
  readonly word: string
  readonly literal: string | undefined
}
/** The values that an expression may have. */
type Texts = readonly string[]

const [TEXTS_MAX, TEXT_CHARS_MAX, DEPTH_MAX] = [64, 8 * 1024, 32]
const CHARS_PER_SMALL_STEP = 256
const UNKNOWN: Texts = ['']
/** Stands for a quoted name or value, whose content cannot be a command. */
const QUOTED: Texts = ['x']
const BEFORE_COMMAND = /^(?:;|begin|declare|then|else|loop)$/
const ASSIGNS_NOTHING = /^(?:begin|declare|if|elsif|case|when|while|return|raise|perform|execute|insert|update|delete)$/
/** These words separate the arguments, branches or clauses of an expression. */
const SEPARATES = /^(?:,|when|then|else|from|where|on|union)$/
const BEGINS_CONDITION = /^(?:when|where|on)$/
const FORMAT_SPECIFIER = /%(?:(\d+)\$)?-?\d*([sIL%])/
const QUOTE_OR_COMMENT = /'[^']*'|"[^"]*"|--.*|\/\*[^]*?(?:\*\/|$)/g
const CHANGES_ROLE = /(?:^|;|\b(?:begin|then|else|loop) ) ?(?:create|alter|drop) (?:role|user|group) (?!mapping\b)/i

const anyOf = (choices: readonly Texts[]): Texts => [...new Set(choices.flat())].slice(0, TEXTS_MAX)

function join(head: string, tail: string): string {
  const text = (head + tail).slice(0, TEXT_CHARS_MAX)
  spend((1 + text.length / CHARS_PER_SMALL_STEP) * SMALL_STEP)
  return text
}

const concatenate = (parts: readonly Texts[]): Texts =>
  parts.reduce((heads, tails) => anyOf(heads.map((head) => tails.map((tail) => join(head, tail)))), UNKNOWN)

/** Returns the results of PostgreSQL's `format` for one template. */
function format(template: string, values: readonly Texts[]): Texts {
  const pieces = template.split(FORMAT_SPECIFIER)
  const parts: Texts[] = []
  for (let at = 0, position = 0; at < pieces.length; at += 3) {
    const [text = '', number, type = '%'] = pieces.slice(at, at + 3)
    parts.push([text])
    if (type === '%') continue
    position = number === undefined ? position + 1 : Number(number)
    parts.push(type === 's' ? (values[position - 1] ?? UNKNOWN) : QUOTED)
  }
  return concatenate(parts)
}

/** Returns the values of a call, an array or a parenthesis. @param name the word before its opening bracket */
function combine(name: string, parts: readonly Texts[]): Texts {
  const [first = UNKNOWN, ...rest] = parts
  if (name.startsWith('quote_')) return QUOTED
  if (name === 'format') return anyOf(first.map((template) => format(template, rest)))
  if (name === 'concat') return concatenate(parts)
  if (name === 'concat_ws') return concatenate(rest.flatMap((part) => [part, first]))
  // The elements of an array may be whole commands, or the words of one.
  return anyOf(name === 'array' ? [concatenate(parts.flatMap((part) => [part, [' ']])), ...parts] : parts)
}

function evaluate(tokens: readonly Token[], variables: ReadonlyMap<string, Texts>): Texts {
  let at = 0
  /** Reads up to the end of the current bracket or CASE, and returns the values of each of its parts. */
  const readParts = (depth: number): Texts[] => {
    const parts: Texts[][] = [[]]
    let isCondition = false
    for (let token = tokens[at++]; token !== undefined && !/^(?:[)\]]|end)$/.test(token.word); token = tokens[at++]) {
      const { word, literal } = token
      let value = literal === undefined ? variables.get(word) : [literal]
      if (/^(?:[([]|case)$/.test(word) && depth < DEPTH_MAX)
        value = combine(word === 'case' ? word : (tokens[at - 2]?.word ?? ''), readParts(depth + 1))
      if (SEPARATES.test(word)) {
        parts.push([])
        isCondition = BEGINS_CONDITION.test(word)
      } else if (value !== undefined && !isCondition) parts.at(-1)?.push(value)
    }
    return parts.map(concatenate)
  }
  return anyOf(readParts(0))
}

/** Returns the tokens from `start` up to the first word that matches `closer`. */
function upTo(tokens: readonly Token[], start: number, closer: RegExp): Token[] {
  let end = start
  while (end < tokens.length && !closer.test(tokens[end]?.word ?? '')) end++
  spend((end - start) * SMALL_STEP)
  return tokens.slice(start, end)
}

/** Returns the variables to which a command or declaration assigns a value, and the expression of that value. */
function assignmentIn(command: readonly Token[]): { targets: Token[]; value: Token[] } | undefined {
  const words = command.map(({ word }) => word)
  const [first = ''] = words
  if (first === 'for' || first === 'foreach') {
    const targets = upTo(command, 1, /^in$/)
    return { targets, value: command.slice(targets.length + 2) }
  }
  if (/^(?:select|with|fetch)$/.test(first)) {
    const into = words.indexOf('into')
    if (into < 0) return undefined
    let end = into + (words[into + 1] === 'strict' ? 3 : 2)
    while (words[end] === ',') end += 2
    return { targets: command.slice(into + 1, end), value: command.toSpliced(into, end - into) }
  }
  const operator = words.findIndex((word) => /^(?:=|default|for)$/.test(word))
  if (operator < 1 || ASSIGNS_NOTHING.test(first)) return undefined
  return { targets: command.slice(0, 1), value: command.slice(operator + 1) }
}

function executedTexts({ shape, starts, literals }: Shaped): string[] {
  const literalAt = new Map(starts.map((start, number) => [start, literals[number]]))
  const tokens = [...shape.matchAll(SHAPE_TOKEN)].map(({ 0: text, index }) => ({
    word: nameOf(text),
    literal: literalAt.get(index),
  }))
  // Any branch may run, so a variable keeps all values that it is ever given.
  const variables = new Map<string, Texts>()
  for (const [at, { word }] of tokens.entries()) {
    const assignment = BEFORE_COMMAND.test(word) ? assignmentIn(upTo(tokens, at + 1, /^(?:;|loop)$/)) : undefined
    if (assignment === undefined) continue
    const value = evaluate(assignment.value, variables)
    for (const { word: name } of assignment.targets) variables.set(name, anyOf([value, variables.get(name) ?? []]))
  }
  return tokens.flatMap(({ word }, at) =>
    word === 'execute' || (word === 'do' && /^(?:''|language)$/.test(tokens[at + 1]?.word ?? ''))
      ? evaluate(upTo(tokens, at + 1, /^(?:;|into|using|loop)$/), variables)
      : [],
  )
}

/** Whether the dynamic SQL of a body creates, alters or drops a role, as far as its strings show. */
export function executesRoleCommand(source: string): boolean {
  const shaped = decodedShapeOf(source)
  if (shaped?.literals.some((literal) => /role|user|group/i.test(literal ?? '')) !== true) return false
  return executedTexts(shaped).some((text) =>
    CHANGES_ROLE.test(text.replaceAll(QUOTE_OR_COMMENT, ' ').replaceAll(/\s+/g, ' ')),
  )
}
