import { KEY_SETTING } from '../login/opening.ts'
import { sqlTokens } from './sql-tokens.ts'
import type { SqlToken } from './sql-tokens.ts'

/** How a statement sets the tenant. `refused`: in a way that the proxy cannot follow. */
export type KeyEffect =
  | { readonly kind: 'value'; readonly bytes: string }
  | { readonly kind: 'parameter'; readonly number: number }
  | { readonly kind: 'reset' }
  | { readonly kind: 'refused' }

export interface SqlEffects {
  key: KeyEffect | undefined
  /** Custom settings that it may set. The database does not list these. */
  readonly settings: Set<string>
  /** It may set a setting for the session whose name cannot be read. */
  hasUnknownSetting: boolean
}

/** Nearly all statements fail this test, and are not read further. */
const MAY_MATTER =
  /meridian"?\s*\.|set_config|\b(?:discard|reset)\s*(?:all|\/\*|--)|\bset\s*(?:session\s*)?(?:\/\*|--|"[^".]*(?:"\s*)?\.|[\w$\x80-\xff]{1,63}\s*\.)/i
/** Tokens that are kept of the start of a statement; more than any form of SET that is understood. */
const HEAD_TOKENS = 24
export const SETTINGS_MAX = 256
/** PostgreSQL takes longer names, but they would fill the memory of the proxy. */
const NAME_BYTES_MAX = 256

const SET_KEY = /^set (?:session )?meridian\.key (?:to|=) (?:\?|default)$/
const SELECT_KEY = /^select (?:pg_catalog\.)?set_config \( \? , \? , false \)(?: as \S+)?$/
const RESET_KEY = /^(?:reset (?:all|meridian\.key)|discard all)$/

const isSetConfig = (token: SqlToken | undefined): boolean =>
  token?.kind === 'name' && (token.text === 'set_config' || token.text === 'pg_catalog.set_config')
const is = (token: SqlToken | undefined, text: string): boolean =>
  token?.text === text && (token.kind === 'name' || token.kind === 'sign')

/**
 * What the text of a Query or a Parse does to the settings of a session; undefined if nothing.
 *
 * @param hasBackslashes see `sqlTokens`
 */
export function sqlEffects(sql: string, hasBackslashes: () => boolean): SqlEffects | undefined {
  if (!MAY_MATTER.test(sql)) return undefined
  const backslashes = hasBackslashes()
  const effects: SqlEffects = { key: undefined, settings: new Set(), hasUnknownSetting: false }
  let isFirst = true
  let head: SqlToken[] = []
  let calls = new SettingCalls(effects)
  const endStatement = (): void => {
    if (head.length === 0) return
    const key = keyEffect(head, calls.setsKey)
    if (key !== undefined && effects.key?.kind !== 'refused')
      effects.key = isFirst || (key.kind === 'reset' && effects.key === undefined) ? key : { kind: 'refused' }
    isFirst = false
    head = []
    calls = new SettingCalls(effects)
  }
  for (const token of sqlTokens(sql, backslashes)) {
    if (is(token, ';')) {
      endStatement()
      continue
    }
    if (head.length < HEAD_TOKENS) head.push(token)
    calls.read(token)
    if (is(head[0], 'do') && token.kind === 'string')
      for (const inner of sqlTokens(token.text, backslashes)) calls.read(inner)
  }
  endStatement()
  return effects
}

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

function keyEffect(head: readonly SqlToken[], setsKey: boolean): KeyEffect | undefined {
  const form = head
    .map(({ kind, text }) => (kind === 'name' || kind === 'sign' ? text : kind === 'opaque' ? "'" : '?'))
    .join(' ')
  if (RESET_KEY.test(form)) return { kind: 'reset' }
  if (!setsKey) return undefined
  const value = SET_KEY.test(form) ? head.at(-1) : SELECT_KEY.test(form) ? head[5] : undefined
  if (value === undefined) return /^(?:alter|create) /.test(form) ? undefined : { kind: 'refused' }
  if (value.kind === 'name') return { kind: 'reset' }
  return value.kind === 'parameter'
    ? { kind: 'parameter', number: Number(value.text) }
    : { kind: 'value', bytes: value.text }
}

/** Finds `SET a.b` and `set_config(...)` in the tokens of one statement. Too many names do no harm. */
class SettingCalls {
  setsKey = false
  readonly #effects: SqlEffects
  #last: SqlToken | undefined
  #beforeLast: SqlToken | undefined
  #depth = 0
  /** Calls of set_config that have not ended. */
  readonly #calls: { readonly depth: number; isNamed: boolean }[] = []

  constructor(effects: SqlEffects) {
    this.#effects = effects
  }

  read(token: SqlToken): void {
    const [last, beforeLast, call] = [this.#last, this.#beforeLast, this.#calls.at(-1)]
    const followsSet = is(last, 'set') || (is(beforeLast, 'set') && (is(last, 'session') || is(last, 'local')))
    if (token.kind === 'name' && followsSet) this.#note(token.text)
    else if (is(token, '(')) {
      this.#depth++
      if (isSetConfig(last)) this.#calls.push({ depth: this.#depth, isNamed: false })
      if (this.#calls.length > SETTINGS_MAX) this.#calls.pop()
    } else if (is(token, ')')) {
      if (call?.depth === this.#depth--) {
        this.#calls.pop()
        const isLocal = is(beforeLast, ',') && is(last, 'true')
        if (!call.isNamed && !isLocal) this.#effects.hasUnknownSetting = true
      }
    } else if (call?.depth === this.#depth && is(beforeLast, '(') && last?.kind === 'string') {
      call.isNamed = is(token, ',') || is(token, ':')
      if (call.isNamed) this.#note(last.text.toLowerCase())
    }
    this.#beforeLast = last
    this.#last = token
  }

  #note(name: string): void {
    const { settings } = this.#effects
    if (name === KEY_SETTING) this.setsKey = true
    if (!name.includes('.')) return
    if (settings.size > SETTINGS_MAX || name.length > NAME_BYTES_MAX) this.#effects.hasUnknownSetting = true
    else settings.add(name)
  }
}
