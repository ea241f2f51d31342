import { KEY_SETTING } from '../login/key-names.ts'
import type { KeyNames } from '../login/key-names.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { asText, CLIENT, Fields } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { boundValues, isTrue } from './key-forms.ts'
import type { Argument, Assignment } from './key-forms.ts'
import { LoneStatement, NAME_BYTES } from './lone-statement.ts'
import { endingOf, SETTING_BYTES_MAX, SETTINGS_MAX, sqlEffects } from './sql-effects.ts'
import type { Ending, KeyEffect } from './sql-effects.ts'
import { typeQueryOf } from './type-oids.ts'
import type { TypeQuery } from './type-oids.ts'

/** The text of a statement is read as a whole. Parameters, rows and COPY data are not, and have no limit here. */
export const STATEMENT_BYTES_MAX = 16 * 1024 * 1024
/** Limit for Close and Describe, and what is read of a Bind, bytes. */
export const SHORT_BYTES_MAX = 8192
const UNNAMED_BYTES_MAX = 1024 * 1024
const KEY_STATEMENTS_MAX = 4096
export const TENANT_BYTES_MAX = 1024

export const KEY_HINT = `Run SET LOCAL ${KEY_SETTING} = '...' or SELECT set_config('${KEY_SETTING}', $1, true) as the first statement of a transaction. To set it for the session, use a statement of its own, outside a transaction.`

/** A message names a tenant. */
export interface Naming {
  /** Undefined: NULL or DEFAULT. */
  readonly tenant: string | undefined
  readonly setting: string
  /** For this transaction, not for the session. */
  readonly isLocal: boolean
}

/**
 * What a message means for the route:
 * - `incomplete`: more of it has to arrive.
 * - `prelude`: the next message may set the tenant, and this one has to go where that goes.
 * - `reset`: the tenant of the login counts again, from the next batch on.
 */
export type Meaning = 'incomplete' | 'none' | 'prelude' | 'reset' | Naming

/** Reads in the messages of a client what the database cannot tell, or tells too late. */
export class StatementWatch {
  /** Names of custom settings. */
  readonly settings = new Set<string>([KEY_SETTING])
  hasUnknownSetting = false
  /** The Parse of the unnamed statement. Some drivers bind it in a later batch. */
  unnamed: Buffer | undefined
  readonly lone = new LoneStatement()
  /** Prepared statements that set the tenant, by name. */
  readonly #keyStatements = new Map<string, { readonly effect: KeyEffect; readonly types: readonly number[] }>()
  /** Named statements that end a transaction. */
  readonly #endings = new Map<string, Ending>()
  /** Named statements that are about types. */
  readonly #typeQueries = new Map<string, TypeQuery>()
  readonly #names: () => KeyNames
  readonly #backslashes: () => boolean

  /** @param backslashes see `sqlTokens` */
  constructor(names: () => KeyNames, backslashes: () => boolean) {
    this.#names = names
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
        for (const known of [this.#keyStatements, this.#endings, this.#typeQueries])
          known.delete(target.slice(1, 1 + NAME_BYTES))
      return 'prelude'
    }
    if (this.#keyStatements.size === 0) return 'none'
    if (type === CLIENT.describe) return reader.whole(SHORT_BYTES_MAX) === undefined ? 'incomplete' : 'prelude'
    if (type !== CLIENT.bind) return 'none'
    const start = reader.peek(Math.min(reader.size, SHORT_BYTES_MAX))
    return start === undefined ? 'incomplete' : this.#bind(reader, secondString(start).slice(0, NAME_BYTES))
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

  /** Of the current message of `reader`, after `read`: whether it runs a query about types. */
  typeQuery(reader: MessageReader): TypeQuery | 'incomplete' | undefined {
    const { type, size } = reader
    if (type !== CLIENT.query && type !== CLIENT.bind) return undefined
    const start = reader.peek(type === CLIENT.bind ? Math.min(size, SHORT_BYTES_MAX) : size)
    if (start === undefined) return 'incomplete'
    if (type === CLIENT.query) return typeQueryOf(new Fields(start).string())
    const name = secondString(start).slice(0, NAME_BYTES)
    return name === '' ? this.unnamed && typeQueryOf(secondString(this.unnamed)) : this.#typeQueries.get(name)
  }

  #query(whole: Buffer): Meaning {
    this.unnamed = undefined
    this.#keyStatements.delete('')
    return this.#meaningOf(this.#keyEffect(new Fields(whole).string()), withoutParameters)
  }

  #parse(whole: Buffer): Meaning {
    const fields = new Fields(whole)
    const name = fields.string().slice(0, NAME_BYTES)
    const sql = fields.string()
    if (name === '') this.unnamed = whole.length <= UNNAMED_BYTES_MAX ? whole : undefined
    else {
      this.lone.prepared(name, sql)
      remember(this.#endings, name, endingOf(sql))
      remember(this.#typeQueries, name, typeQueryOf(sql))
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
    const types = Array.from({ length: fields.int16() }, () => fields.int32())
    // A copy: a part of a string keeps all of it in memory.
    this.#keyStatements.set(name, structuredClone({ effect, types }))
    return 'prelude'
  }

  #bind(reader: MessageReader, name: string): Meaning {
    const known = this.#keyStatements.get(name)
    if (known === undefined) return 'none'
    const hasParameters = known.effect.kind === 'assignments' && !known.effect.assignments.every(isLiteral)
    if (!hasParameters) return this.#meaningOf(known.effect, withoutParameters)
    const whole = reader.whole(STATEMENT_BYTES_MAX)
    return whole === undefined ? 'incomplete' : this.#meaningOf(known.effect, boundValues(whole, known.types))
  }

  #keyEffect(sql: string): KeyEffect | undefined {
    const effects = sqlEffects(sql, this.#names(), this.#backslashes)
    if (effects === undefined) return undefined
    for (const name of effects.settings) this.#note(name)
    this.hasUnknownSetting ||= effects.hasUnknownSetting
    const { key } = effects
    // Before the text of a long tenant is kept.
    if (key?.kind === 'assignments')
      this.#meaningOf({ ...key, assignments: key.assignments.filter(isLiteral) }, withoutParameters)
    return key
  }

  #note(setting: string): void {
    if (this.settings.has(setting) || !setting.includes('.')) return
    if (this.settings.size < SETTINGS_MAX && setting.length <= SETTING_BYTES_MAX)
      this.settings.add(structuredClone(setting))
    else this.hasUnknownSetting = true
  }

  #meaningOf(effect: KeyEffect | undefined, valueOf: (argument: Argument) => string | undefined): Meaning {
    if (effect === undefined) return 'none'
    if (effect.kind === 'reset') return 'reset'
    if (effect.kind === 'refused') throw cannotFollow()
    let found: Naming | undefined
    for (const { name, value, isLocal } of effect.assignments) {
      const setting = valueOf(name)?.toLowerCase() ?? ''
      const scope = { setting, isLocal: isTrue(valueOf(isLocal)) }
      if (!scope.isLocal) this.#note(setting)
      if (!this.#names().all.includes(setting)) continue
      const bytes = valueOf(value)
      if ((bytes?.length ?? 0) > TENANT_BYTES_MAX)
        throw new SqlError(SQLSTATE.limitExceeded, `a tenant has at most ${TENANT_BYTES_MAX} bytes`)
      const tenant = bytes === undefined ? undefined : asText(bytes, 'the tenant')
      if (found !== undefined && found.tenant !== tenant) throw cannotFollow()
      if (found?.isLocal !== false) found = { ...scope, tenant }
    }
    return found ?? 'none'
  }
}

const isLiteral = ({ name, value, isLocal }: Assignment): boolean =>
  'bytes' in name && 'bytes' in value && 'bytes' in isLocal

const withoutParameters = (argument: Argument): string | undefined => ('bytes' in argument ? argument.bytes : undefined)

const cannotFollow = (): SqlError =>
  new SqlError(SQLSTATE.notSupported, `the proxy cannot follow this change of ${KEY_SETTING}`, KEY_HINT)

function remember<T>(known: Map<string, T>, name: string, value: T | undefined): void {
  known.delete(name)
  if (value !== undefined && known.size < KEY_STATEMENTS_MAX) known.set(name, value)
}

function secondString(start: Buffer): string {
  const fields = new Fields(start)
  fields.string()
  return fields.string()
}
