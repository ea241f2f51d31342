import { KEY_SETTING } from '../login/opening.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { asText, CLIENT, Fields } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { LoneStatement, NAME_BYTES } from './lone-statement.ts'
import { endingOf, SETTINGS_MAX, sqlEffects } from './sql-effects.ts'
import type { Ending, KeyEffect } from './sql-effects.ts'

/** The text of a statement is read as a whole. Parameters, rows and COPY data are not, and have no limit here. */
export const STATEMENT_BYTES_MAX = 16 * 1024 * 1024
/** Limit for Close and Describe, and what is read of a Bind, bytes. */
export const SHORT_BYTES_MAX = 8192
const UNNAMED_BYTES_MAX = 1024 * 1024
const KEY_STATEMENTS_MAX = 4096
export const TENANT_BYTES_MAX = 1024

export const KEY_HINT = `Run SET ${KEY_SETTING} = '...' or SELECT set_config('${KEY_SETTING}', $1, false) as a statement of its own, outside a transaction (with autocommit).`

/**
 * What a message means for the route:
 * - `incomplete`: more of it has to arrive.
 * - `prelude`: the next message may set the tenant, and this one has to go where that goes.
 * - `reset`: the tenant of the login counts again, from the next batch on.
 */
export type Meaning = 'incomplete' | 'none' | 'prelude' | 'reset' | { readonly tenant: string }

/** Reads in the messages of a client what the database cannot tell, or tells too late. */
export class StatementWatch {
  /** Names of custom settings. */
  readonly settings = new Set<string>([KEY_SETTING])
  hasUnknownSetting = false
  /** The Parse of the unnamed statement. Some drivers bind it in a later batch. */
  unnamed: Buffer | undefined
  readonly lone = new LoneStatement()
  /** Prepared statements that set the tenant, by name. */
  readonly #keyStatements = new Map<string, KeyEffect>()
  /** Named statements that end a transaction. */
  readonly #endings = new Map<string, Ending>()
  readonly #backslashes: () => boolean

  /** @param backslashes see `sqlTokens` */
  constructor(backslashes: () => boolean) {
    this.#backslashes = backslashes
  }

  /** Of the current message of `reader`. A message may be read more than once. @throws SqlError that ends the session */
  read(reader: MessageReader): Meaning {
    const { type } = reader
    if (type === CLIENT.query || type === CLIENT.parse) {
      const whole = reader.whole(STATEMENT_BYTES_MAX)
      if (whole === undefined) return 'incomplete'
      return type === CLIENT.query ? this.#query(whole) : this.#parse(whole)
    }
    if (type === CLIENT.close) {
      const whole = reader.whole(SHORT_BYTES_MAX)
      if (whole === undefined) return 'incomplete'
      const target = new Fields(whole).string()
      if (target.startsWith('S'))
        for (const known of [this.#keyStatements, this.#endings]) known.delete(target.slice(1, 1 + NAME_BYTES))
      return 'prelude'
    }
    if (this.#keyStatements.size === 0) return 'none'
    if (type === CLIENT.describe) return reader.whole(SHORT_BYTES_MAX) === undefined ? 'incomplete' : 'prelude'
    if (type !== CLIENT.bind) return 'none'
    const start = reader.peek(Math.min(reader.size, SHORT_BYTES_MAX))
    return start === undefined ? 'incomplete' : this.#bind(new Fields(start))
  }

  /** Of the current message of `reader`, after `read`. */
  ending(reader: MessageReader): Ending | 'incomplete' | undefined {
    const { type, size } = reader
    if (type !== CLIENT.query && type !== CLIENT.parse && type !== CLIENT.bind) return undefined
    const start = reader.peek(type === CLIENT.bind ? Math.min(size, SHORT_BYTES_MAX) : size)
    if (start === undefined) return 'incomplete'
    if (type === CLIENT.query) return endingOf(new Fields(start).string())
    if (type === CLIENT.parse) return endingOf(secondString(start))
    const name = secondString(start).slice(0, NAME_BYTES)
    return name === '' ? this.unnamed && endingOf(secondString(this.unnamed)) : this.#endings.get(name)
  }

  #query(whole: Buffer): Meaning {
    this.unnamed = undefined
    this.#keyStatements.delete('')
    return meaningOf(this.#keyEffect(new Fields(whole).string()))
  }

  #parse(whole: Buffer): Meaning {
    const fields = new Fields(whole)
    const name = fields.string().slice(0, NAME_BYTES)
    const sql = fields.string()
    if (name === '') this.unnamed = whole.length <= UNNAMED_BYTES_MAX ? whole : undefined
    else {
      this.lone.prepared(name, sql)
      const ending = endingOf(sql)
      this.#endings.delete(name)
      if (ending !== undefined && this.#endings.size < KEY_STATEMENTS_MAX) this.#endings.set(name, ending)
    }
    const effect = this.#keyEffect(sql)
    this.#keyStatements.delete(name)
    if (effect === undefined) return 'none'
    if (this.#keyStatements.size >= KEY_STATEMENTS_MAX)
      throw new SqlError(
        SQLSTATE.limitExceeded,
        `the session has prepared more than ${KEY_STATEMENTS_MAX} statements that set ${KEY_SETTING}`,
        KEY_HINT,
      )
    // A copy: a part of a string keeps all of it in memory.
    this.#keyStatements.set(name, structuredClone(effect))
    return 'prelude'
  }

  #bind(fields: Fields): Meaning {
    fields.string()
    const effect = this.#keyStatements.get(fields.string().slice(0, NAME_BYTES))
    if (effect?.kind !== 'parameter') return meaningOf(effect)
    fields.bytes(2 * fields.int16())
    // The parameter is text, whose binary form is the same.
    const bytes = Array.from({ length: fields.int16() }, () => fields.value())[effect.number - 1]
    return meaningOf(bytes === undefined ? { kind: 'reset' } : { kind: 'value', bytes })
  }

  #keyEffect(sql: string): KeyEffect | undefined {
    const effects = sqlEffects(sql, this.#backslashes)
    if (effects === undefined) return undefined
    for (const name of effects.settings) {
      if (this.settings.has(name)) continue
      if (this.settings.size < SETTINGS_MAX) this.settings.add(structuredClone(name))
      else this.hasUnknownSetting = true
    }
    this.hasUnknownSetting ||= effects.hasUnknownSetting
    if (effects.key?.kind === 'value') meaningOf(effects.key)
    return effects.key
  }
}

function secondString(start: Buffer): string {
  const fields = new Fields(start)
  fields.string()
  return fields.string()
}

function meaningOf(effect: KeyEffect | undefined): Meaning {
  if (effect === undefined) return 'none'
  if (effect.kind === 'reset') return 'reset'
  if (effect.kind !== 'value')
    throw new SqlError(SQLSTATE.notSupported, `the proxy cannot follow this change of ${KEY_SETTING}`, KEY_HINT)
  if (effect.bytes.length > TENANT_BYTES_MAX)
    throw new SqlError(SQLSTATE.limitExceeded, `a tenant has at most ${TENANT_BYTES_MAX} bytes`)
  return { tenant: asText(effect.bytes, 'the tenant') }
}
