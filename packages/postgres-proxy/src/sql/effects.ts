// Finds what a SQL text does to settings, before it is sent. `statement-watch.ts` asks that for each Query and Parse, for two
// reasons. A setting such as `meridian.key` names the tenant (the "key"), and so chooses the database. And `pg_settings` does not
// list custom settings, so the proxy must collect their names to carry them along when a session moves.

import { sqlTokens } from '@meridian/postgres/statements'
import type { SqlToken } from '@meridian/postgres/statements'
import type { KeyNames } from '../login/key-names.ts'
import { assignmentsOf, assignmentsOfComment, formOf, isTrue } from './key-forms.ts'
import type { Assignment } from './key-forms.ts'

/**
 * How a statement or a text sets the tenant:
 *
 * - `assignments`: by these assignments. One whose name is a parameter is included, because only its Bind shows the name.
 * - `reset`: by RESET or DISCARD ALL.
 * - `refused`: in a way that the proxy cannot follow before the same text uses rows.
 */
export type KeyEffect =
  | { readonly kind: 'assignments'; readonly assignments: readonly Assignment[] }
  | { readonly kind: 'reset' }
  | { readonly kind: 'refused' }

export interface SqlEffects {
  key: KeyEffect | undefined
  /** The text may set the tenant by a function, or by a name that cannot be read. */
  maySetKey: boolean
  /** Custom settings that the text may set. The database does not list these. */
  readonly settings: Set<string>
  /** False if the text sets all of `settings` only for its transaction. */
  outlastsTransaction: boolean
  /** The text may set a setting for the session whose name cannot be read. */
  hasUnknownSetting: boolean
}

/** The stored functions that may set the tenant. */
export interface KeyFunctions {
  readonly names: ReadonlySet<string>
  /** Matches each text that mentions one of the functions. */
  readonly mentioned: RegExp
}

/**
 * Matches `set_config`, DISCARD ALL, RESET ALL, and SET of a name with a dot, also if a comment may hide these. Nearly all
 * statements fail this test, and are not read further.
 */
const MAY_MATTER =
  /set_config|\b(?:discard|reset)\s*(?:all|\/\*|--)|\bset\s*(?:session\s*)?(?:\/\*|--|"[^".]*(?:"\s*)?\.|[\w$\x80-\xff]{1,63}\s*\.)/i
/** How many tokens of a statement are stored. If a longer statement sets the tenant, its value is not read: it is `refused`. */
const HEAD_TOKENS = 256
/** Limits the custom settings, assignments and nested calls of `set_config` that are remembered for one text. */
export const SETTINGS_MAX = 256
/** PostgreSQL takes longer names, but they would fill the memory of the proxy. */
export const SETTING_BYTES_MAX = 256

/** Statements that call the functions that they name. */
const RUNS = /^(?:select|with|values|insert|update|delete|merge|call|do|explain|copy|\()/
/** Statements that do the same whichever tenant is set. */
const WITHOUT_ROWS =
  /^(?:set(?! constraints)|reset|show|discard|deallocate|begin|start|savepoint|release|commit|end|rollback|abort)\b/
const REFUSED: KeyEffect = { kind: 'refused' }

const isSetConfig = (token: SqlToken | undefined): boolean =>
  token?.kind === 'name' && (token.text === 'set_config' || token.text === 'pg_catalog.set_config')
const is = (token: SqlToken | undefined, text: string): boolean =>
  token?.text === text && (token.kind === 'name' || token.kind === 'sign')

/**
 * Returns what the text of a Query or a Parse does to the settings of a session, or undefined if nothing.
 *
 * The loop at the end reads the tokens once. For each statement, it keeps the first tokens in `head`, and lets `SettingCalls`
 * watch all of them. At each semicolon, `endStatement` classifies the statement, and merges its effect into that of the text.
 *
 * @param names the settings that name the tenant
 * @param hasBackslashes whether `standard_conforming_strings` is off
 */
export function sqlEffects(
  sql: string,
  names: KeyNames,
  hasBackslashes: () => boolean,
  functions?: KeyFunctions,
): SqlEffects | undefined {
  if (!names.mentioned.test(sql) && !MAY_MATTER.test(sql) && functions?.mentioned.test(sql) !== true) return undefined
  const backslashes = hasBackslashes()
  const effects: SqlEffects = {
    key: undefined,
    maySetKey: false,
    settings: new Set(),
    outlastsTransaction: false,
    hasUnknownSetting: false,
  }
  // These two flags describe the earlier statements of the text.
  let hasEndedTransaction = false
  let hasUsedRows = false
  let head: SqlToken[] = []
  let calls = new SettingCalls(effects, names, functions)
  /** Merges the effect of one statement or comment into `effects.key`, the effect of the whole text. */
  const mergeKeyEffect = (key: KeyEffect | undefined): void => {
    if (key === undefined) return
    const before = effects.key
    // The whole text goes to one database, so only an assignment in its first transaction can choose that. SET LOCAL names the
    // tenant of that whole transaction, wherever it stands. A SET for the session must not take earlier statements along: in
    // `TABLE notes; SET meridian.key = 1`, the read still belongs to the former tenant.
    const isRoutable =
      key.kind === 'assignments' && !hasEndedTransaction && (!hasUsedRows || key.assignments.every(isForTransaction))
    // The branches, in order:
    // 1. One refused statement refuses the whole text.
    // 2. Routable assignments are collected, because only the Bind may show their names and values.
    // 3. The first routable assignment or reset becomes the text's effect. A second reset changes nothing.
    // 4. A comment that cannot choose the database is refused: it sets nothing, so the database could not report its tenant.
    // 5. In any other case, such as `RESET ALL; SET meridian.key = 1`, the proxy asks the database for the tenant afterwards.
    if (before?.kind === 'refused' || key.kind === 'refused') effects.key = REFUSED
    else if (isRoutable && before?.kind === 'assignments')
      effects.key = { kind: key.kind, assignments: [...before.assignments, ...key.assignments].slice(0, SETTINGS_MAX) }
    else if (
      before === undefined ? isRoutable || key.kind === 'reset' : before.kind === key.kind && key.kind === 'reset'
    )
      effects.key = key
    else if (key.kind === 'assignments' && key.assignments.some(({ isComment }) => isComment)) effects.key = REFUSED
    else effects.maySetKey = true
  }
  const endStatement = (): void => {
    if (head.length === 0) return
    // The form is the tokens as one normalized line. `assignments` is undefined unless the statement is a plain SET or
    // `set_config`.
    const form = formOf(head)
    const assignments = head.length < HEAD_TOKENS ? assignmentsOf(head, form) : undefined
    const key = keyEffect(form, assignments, calls.setsKey, names)
    // The statement only sets the tenant, but to a computed value, as in `SELECT set_config('meridian.key', lower($1), true)`. It
    // need not be refused, because the proxy can ask the database for the value afterwards.
    const isComputed = key === REFUSED && head.length < HEAD_TOKENS && onlySets(head)
    const usesRows = assignments === undefined && !WITHOUT_ROWS.test(form)
    // This statement would use rows under an unknown tenant, because the database can only be asked after the whole text.
    if (effects.maySetKey && usesRows) mergeKeyEffect(REFUSED)
    if (isComputed) effects.maySetKey = true
    else mergeKeyEffect(key)
    // A parsed assignment whose name is a parameter is not unknown: its Bind shows the name.
    effects.hasUnknownSetting ||= calls.hasUnnamed && assignments === undefined
    effects.outlastsTransaction ||= calls.hasNamed && assignments?.every(isForTransaction) !== true
    effects.maySetKey ||= calls.maySetKey && assignments === undefined && RUNS.test(form)
    hasEndedTransaction ||= /^(?:commit|end|rollback|abort)\b/.test(form)
    hasUsedRows ||= usesRows
    head = []
    calls = new SettingCalls(effects, names, functions)
  }
  // Comments are read too, because one such as `meridian.key='42'` names the tenant. If its value cannot be read, it is refused.
  for (const token of sqlTokens(sql, backslashes, true)) {
    if (token.kind === 'comment') {
      const assignments = assignmentsOfComment(token.text, names)
      if (assignments === undefined) mergeKeyEffect(REFUSED)
      else if (assignments.length > 0) mergeKeyEffect({ kind: 'assignments', assignments })
    } else if (is(token, ';')) endStatement()
    else {
      if (head.length < HEAD_TOKENS) head.push(token)
      calls.read(token)
      // The body of a DO block is a string, which may set settings too.
      if (is(head[0], 'do') && token.kind === 'string')
        for (const inner of sqlTokens(token.text, backslashes)) calls.read(inner)
    }
  }
  endStatement()
  return effects
}

/** Whether a statement is SET, or selects nothing but calls of `set_config`. It then returns no rows of the new tenant. */
function onlySets([first, ...rest]: readonly SqlToken[]): boolean {
  if (!is(first, 'select')) return is(first, 'set')
  let depth = 0
  // Drop the parentheses with their contents. What is left must be a list of calls, with at most a FROM or WHERE after it.
  const outer = rest.filter((token) => (is(token, '(') ? ++depth : is(token, ')') ? depth-- : depth) === 0)
  const call = String.raw`(?:pg_catalog\.)?set_config(?: as \S+)?`
  return new RegExp(`^${call}(?: , ${call})*(?:$| (?:from|where)\\b(?!.* (?:union|intersect|except)\\b))`).test(
    formOf(outer),
  )
}

/** Whether an assignment is known to be local to its transaction. An argument has `bytes` if it is a literal. */
const isForTransaction = ({ isLocal }: Assignment): boolean => 'bytes' in isLocal && isTrue(isLocal.bytes)

/** How the first statement ends a transaction. `rollback and more`: another statement or a chained transaction follows. */
export type Ending = 'commit' | 'rollback' | 'rollback and more'

export function endingOf(sql: string): Ending | undefined {
  const [first, next] = sqlTokens(sql, false).filter(
    (token) => ![';', 'work', 'transaction'].some((text) => is(token, text)),
  )
  if (is(first, 'commit') || is(first, 'end')) return 'commit'
  if (!is(first, 'rollback') && !is(first, 'abort')) return undefined
  if (is(next, 'to') || is(next, 'prepared')) return undefined
  return next === undefined ? 'rollback' : 'rollback and more'
}

/**
 * Returns what one statement does to the tenant.
 *
 * @param form the statement's tokens as one normalized line
 * @param all its assignments to any setting, or undefined if it is more than a plain SET or `set_config`
 * @param setsKey a SET or `set_config` of a tenant setting occurs somewhere in it
 */
function keyEffect(
  form: string,
  all: readonly Assignment[] | undefined,
  setsKey: boolean,
  names: KeyNames,
): KeyEffect | undefined {
  if (['reset all', 'discard all', ...names.all.map((name) => `reset ${name}`)].includes(form)) return { kind: 'reset' }
  // A SET clause of ALTER ROLE or CREATE FUNCTION does not change this session.
  if (all === undefined) return setsKey && !/^(?:alter|create) /.test(form) ? REFUSED : undefined
  // Keep the assignments to a tenant setting, and those whose name is a parameter (has no `bytes`), which may turn out to be one.
  const assignments = all.filter(
    ({ name }) => !('bytes' in name) || names.all.includes(name.bytes?.toLowerCase() ?? ''),
  )
  return assignments.length === 0 ? undefined : { kind: 'assignments', assignments }
}

/**
 * Finds `SET a.b` and `set_config(...)` in the tokens of one statement. It may collect a name that is no setting, as in
 * `UPDATE t SET a.b = 1`. A move then only asks the database for one more setting, and finds no value.
 */
class SettingCalls {
  /** The statement sets a setting that names the tenant. */
  setsKey = false
  /** It calls a stored function that may set the tenant, or `set_config` with a name that is no literal. */
  maySetKey = false
  /** A call of `set_config` has a name that is no literal, and may outlast the transaction. */
  hasUnnamed = false
  /** The statement sets a custom setting whose name is written out. */
  hasNamed = false
  readonly #effects: SqlEffects
  readonly #names: KeyNames
  readonly #functions: KeyFunctions | undefined
  #last: SqlToken | undefined
  #beforeLast: SqlToken | undefined
  #depth = 0
  /** Calls of set_config that have not ended. */
  readonly #calls: { readonly depth: number; isNamed: boolean }[] = []

  constructor(effects: SqlEffects, names: KeyNames, functions: KeyFunctions | undefined) {
    this.#functions = functions
    this.#names = names
    this.#effects = effects
  }

  read(token: SqlToken): void {
    const [last, beforeLast, call] = [this.#last, this.#beforeLast, this.#calls.at(-1)]
    const followsSet = is(last, 'set') || (is(beforeLast, 'set') && (is(last, 'session') || is(last, 'local')))
    if (token.kind === 'name' && followsSet) this.#note(token.text)
    else if (is(token, '(')) this.#open(last)
    else if (is(token, ')')) {
      if (call?.depth === this.#depth--) {
        this.#calls.pop()
        const isLocal = is(beforeLast, ',') && is(last, 'true')
        this.hasUnnamed ||= !call.isNamed && !isLocal
        this.maySetKey ||= !call.isNamed
      }
    } else if (call?.depth === this.#depth && is(beforeLast, '(') && last?.kind === 'string') {
      // The first argument is a literal name only if a comma or a cast follows the string.
      call.isNamed = is(token, ',') || is(token, ':')
      if (call.isNamed) this.#note(last.text.toLowerCase())
    }
    this.#beforeLast = last
    this.#last = token
  }

  /** Reads an opening parenthesis, which begins a call if `last` is the name of a function. */
  #open(last: SqlToken | undefined): void {
    this.#depth++
    this.maySetKey ||=
      last?.kind === 'name' && this.#functions?.names.has(last.text.slice(last.text.lastIndexOf('.') + 1)) === true
    if (isSetConfig(last)) this.#calls.push({ depth: this.#depth, isNamed: false })
    if (this.#calls.length > SETTINGS_MAX) this.#calls.pop()
  }

  #note(name: string): void {
    const { settings } = this.#effects
    if (this.#names.all.includes(name)) this.setsKey = true
    // Only custom settings have a dot in their names.
    if (!name.includes('.')) return
    this.hasNamed = true
    if (settings.size > SETTINGS_MAX || name.length > SETTING_BYTES_MAX) this.#effects.hasUnknownSetting = true
    else settings.add(name)
  }
}
