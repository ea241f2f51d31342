import { KEY_SETTING } from '../login/key-names.ts'
import type { KeyNames } from '../login/key-names.ts'
import { reject } from '../scan/rejection.ts'
import type { ScannedText } from '../scan/scan.ts'
import { boundStatementName } from '../wire/bind.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { asText, CLIENT, Fields, HEADER_BYTES } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { endingOf, SETTING_BYTES_MAX, SETTINGS_MAX, sqlEffects } from './effects.ts'
import type { Ending, KeyEffect, SqlEffects } from './effects.ts'
import { boundValues, isTrue } from './key-forms.ts'
import type { Argument, Assignment } from './key-forms.ts'
import type { SessionCatalog } from './session-catalog.ts'
import { shapeOf } from './shape.ts'
import { NAME_BYTES, NamedStatements, textOfParse, UNKNOWN } from './statements.ts'
import type { Statement } from './statements.ts'

/**
 * The size limit for a statement's text, which is read as a whole. Parameters, rows and COPY data are not, and have no limit
 * here.
 */
export const STATEMENT_BYTES_MAX = 16 * 1024 * 1024
/** Limit for Close and Describe, and what is read of a Bind, bytes. */
export const SHORT_BYTES_MAX = 8192
const UNNAMED_BYTES_MAX = 1024 * 1024
export const TENANT_BYTES_MAX = 1024

export const MAKES_OBSTACLE: RegExp = /\b(?:temp|temporary|pg_temp|listen|hold|prepare)\b|advisory_lock/i

export const KEY_HINT = `Run SET LOCAL ${KEY_SETTING} = '...' or SELECT set_config('${KEY_SETTING}', $1, true) as a query of its own, before the transaction's first write. Use a transaction for each tenant. In a comment, write ${KEY_SETTING}='...'.`

/** Finds the result of a worker thread for a long text. */
interface Scans {
  find(sql: string): ScannedText | undefined
}

/** A tenant that a message names. */
export interface Naming {
  /** The tenant, or undefined for NULL or DEFAULT. */
  readonly tenant: string | undefined
  readonly setting: string
  /** The tenant applies to this transaction, not to the session. */
  readonly isLocal: boolean
  /** A SQL comment names the tenant, so no setting changes. */
  readonly isComment?: boolean | undefined
}

/**
 * What a message means for the route:
 * - `incomplete`: more of it has to arrive.
 * - `prelude`: the next message may set the tenant, and this one has to go where that goes.
 * - `reset`: the tenant of the login counts again, from the next batch on.
 * - `unclear`: it may use rows under a tenant that the proxy cannot read from it.
 */
export type Meaning = 'incomplete' | 'none' | 'prelude' | 'reset' | 'unclear' | Naming

/**
 * Reads each message of one client before it is forwarded, for what the database cannot report, or reports too late: the
 * tenant that the message names (as in `SET meridian.key = 42`), which chooses the database; the statement that a Bind runs;
 * and the names of custom settings, which must be restored when the session moves.
 */
export class StatementWatch {
  /** The names of the custom settings that were set for the session. */
  readonly #settings = new Set<string>([KEY_SETTING])
  /** Names of custom settings that were set only for a transaction. No value is lost if one of them has no room. */
  readonly #localSettings = new Set<string>()
  hasUnknownSetting = false
  /** The last statement may be DISCARD ALL, and no setting has been seen since. */
  #isDiscarding = false
  #mayHaveObstacle = false
  /** The statement of the message that was read last, if it is a Query or a Bind. */
  statement: Statement | undefined
  /** The statement of the message that was read last, if it is a Parse. */
  #parsed: Statement | undefined
  #unnamed: Buffer | undefined
  /** The parsed form of `#unnamed`. Undefined until it is needed. */
  #unnamedStatement: Statement | undefined
  readonly #named = new NamedStatements()
  readonly #names: () => KeyNames
  readonly #backslashes: () => boolean
  readonly #catalog: SessionCatalog | undefined
  readonly #longTexts: Scans | undefined

  /** @param backslashes whether `standard_conforming_strings` is off */
  constructor(names: () => KeyNames, backslashes: () => boolean, catalog?: SessionCatalog, longTexts?: Scans) {
    this.#longTexts = longTexts
    this.#catalog = catalog
    this.#names = names
    this.#backslashes = backslashes
  }

  /** Names of the custom settings that the session may have set. */
  get settings(): string[] {
    return [
      ...new Set([...this.#settings, ...this.#localSettings, ...this.#names().all, ...(this.#catalog?.settings ?? [])]),
    ]
  }

  /** Whether the session may have state that cannot move, such as a temporary table, so that the database is worth asking. */
  get mayHaveObstacle(): boolean {
    return this.#mayHaveObstacle || this.hasUnknownSetting
  }

  /** The Parse of the unnamed statement. Some drivers bind it in a later batch. */
  get unnamed(): Buffer | undefined {
    return this.#unnamed
  }

  set unnamed(parse: Buffer | undefined) {
    this.#unnamed = parse
    this.#unnamedStatement = undefined
  }

  /**
   * Returns what the current message of `reader` means for the route. A message may be read more than once.
   *
   * @throws SqlError that ends the session
   */
  read(reader: MessageReader): Meaning {
    const { type } = reader
    this.statement = this.#parsed = undefined
    if (type === CLIENT.bind) return this.#bind(reader)
    if (type === CLIENT.query || type === CLIENT.parse) {
      const whole = reader.whole(STATEMENT_BYTES_MAX)
      if (whole === undefined) return 'incomplete'
      return type === CLIENT.query ? this.#query(whole) : this.#parse(whole)
    }
    if (type === CLIENT.close) {
      const whole = reader.whole(SHORT_BYTES_MAX)
      if (whole === undefined) return 'incomplete'
      const target = new Fields(whole).string()
      if (target.startsWith('S')) this.#named.delete(target.slice(1, 1 + NAME_BYTES))
      return 'prelude'
    }
    if (type === CLIENT.execute && reader.unread < reader.size)
      return reader.whole(SHORT_BYTES_MAX) === undefined ? 'incomplete' : 'none'
    // A Describe waits for the next message only if some prepared statement may set the tenant.
    if (type !== CLIENT.describe || (this.#named.keyCount === 0 && this.#unnamedStatement?.effect === undefined))
      return 'none'
    return reader.whole(SHORT_BYTES_MAX) === undefined ? 'incomplete' : 'prelude'
  }

  /** Notes that the message that was read last goes to the database. */
  sent(): void {
    if (this.statement === undefined) return
    this.#mayHaveObstacle ||= this.statement.scanned?.makesObstacle ?? MAKES_OBSTACLE.test(this.statement.sql ?? '')
    this.#named.sent(this.statement)
    this.#isDiscarding = this.statement.shape.deallocates === true
  }

  /**
   * Notes a response of the database, which may confirm a DEALLOCATE or a DISCARD ALL.
   *
   * @param detail the response's command tag, SQLSTATE or transaction status
   * @param isAnswered no other response is due
   * @param mayReplay the transaction may still be replayed in another database, and then needs its deallocated statements
   */
  noteResponse(type: number, detail: string, isAnswered: boolean, mayReplay: boolean): void {
    this.#named.noteResponse(type, detail, isAnswered, mayReplay)
    if (detail !== 'DISCARD ALL' || !this.#isDiscarding) return
    // A setting that was reset is empty, not unknown. So the names are kept while they leave room for others.
    if (this.#settings.size > SETTINGS_MAX / 2) this.#settings.clear()
    this.hasUnknownSetting = this.#mayHaveObstacle = false
  }

  /** The prepared statements that the running transaction has deallocated. */
  get deallocated(): [string, Statement][] {
    return this.#named.deallocated
  }

  /** Whether the message that was read last prepares or runs a BEGIN. */
  get isBegin(): boolean {
    return (this.statement ?? this.#parsed)?.shape.isBegin === true
  }

  /** Returns how the message that was read last ends a transaction, if it does. */
  ending(): Ending | undefined {
    const { sql, scanned } = this.statement ?? this.#parsed ?? UNKNOWN
    return sql === undefined ? undefined : scanned ? scanned.ending : endingOf(sql)
  }

  /** The OIDs that the client has declared for the parameters of a named statement. */
  typesOf(name: string): readonly number[] {
    return this.#named.get(name).types
  }

  /** Returns the statement of a whole Query or Parse, or of a Bind of a named statement. Else undefined. */
  readonly statementOf = (whole: Buffer): Statement | undefined => {
    const [type] = whole
    if (type === CLIENT.query) return this.#statementOf(new Fields(whole).string(), UNKNOWN.types)
    if (type === CLIENT.parse) return this.#statementOf(textOfParse(whole), UNKNOWN.types)
    const name = type === CLIENT.bind ? boundStatementName(whole).slice(0, NAME_BYTES) : ''
    return name === '' ? undefined : this.#named.get(name)
  }

  #statementOf(sql: string, types: readonly number[]): Statement {
    const scanned = this.#longTexts?.find(sql)
    const effects = this.#effects(sql, scanned)
    const shape = scanned?.shape ?? shapeOf(sql, this.#backslashes)
    return { sql, scanned, types, shape, effect: effects?.key, maySetKey: effects?.maySetKey === true }
  }

  /** Reads the statement of a Parse. @param fields positioned after the statement's name */
  #prepared(fields: Fields): Statement {
    const sql = fields.string()
    const types: number[] = []
    for (let left = fields.int16(); left > 0; left--) types.push(fields.int32())
    return this.#statementOf(sql, types)
  }

  #query(whole: Buffer): Meaning {
    this.unnamed = undefined
    this.statement = this.#statementOf(new Fields(whole).string(), UNKNOWN.types)
    return this.#meaningOf(this.statement.effect, withoutParameters)
  }

  #parse(whole: Buffer): Meaning {
    const fields = new Fields(whole)
    const name = fields.string().slice(0, NAME_BYTES)
    const parsed = (this.#parsed = this.#prepared(fields))
    if (name === '') {
      this.#unnamed = whole.length <= UNNAMED_BYTES_MAX ? whole : undefined
      this.#unnamedStatement = parsed
    } else this.#named.add(name, parsed)
    return parsed.effect === undefined ? 'none' : 'prelude'
  }

  #bind(reader: MessageReader): Meaning {
    const start = reader.peek(Math.min(reader.size, SHORT_BYTES_MAX))
    if (start === undefined) return 'incomplete'
    const name = boundStatementName(start).slice(0, NAME_BYTES)
    if (name === '' && this.#unnamed !== undefined)
      this.#unnamedStatement ??= this.#prepared(new Fields(this.#unnamed, HEADER_BYTES + 1))
    const { effect, types } = (this.statement =
      name === '' ? (this.#unnamedStatement ?? UNKNOWN) : this.#named.get(name))
    if (effect?.kind !== 'assignments' || effect.assignments.every(isLiteral))
      return this.#meaningOf(effect, withoutParameters)
    if (reader.size > STATEMENT_BYTES_MAX) {
      reject(reader, 'long')
      return this.#bind(reader)
    }
    const whole = reader.whole(STATEMENT_BYTES_MAX)
    return whole === undefined ? 'incomplete' : this.#meaningOf(effect, boundValues(whole, types))
  }

  #effects(sql: string, scanned: ScannedText | undefined): SqlEffects | undefined {
    const names = this.#names()
    const effects = scanned
      ? scanned.effects
      : sqlEffects(sql, names, this.#backslashes, this.#catalog?.keyFunctions(names.all))
    if (effects === undefined) return undefined
    if (effects.settings.size > 0 || effects.hasUnknownSetting) this.#isDiscarding = false
    for (const name of effects.settings) {
      if (effects.outlastsTransaction) this.#note(name)
      else if (this.#localSettings.size < SETTINGS_MAX && !this.#localSettings.has(name))
        this.#localSettings.add(structuredClone(name))
    }
    this.hasUnknownSetting ||= effects.hasUnknownSetting
    const { key } = effects
    // This throws for a tenant that is too long, before its text is kept.
    if (key?.kind === 'assignments')
      this.#meaningOf({ ...key, assignments: key.assignments.filter(isLiteral) }, withoutParameters)
    return effects
  }

  /** Remembers the name of a custom setting. The name is cloned, because a substring would keep its whole SQL text in memory. */
  #note(setting: string): void {
    if (this.#settings.has(setting) || !setting.includes('.')) return
    if (this.#settings.size < SETTINGS_MAX && setting.length <= SETTING_BYTES_MAX)
      this.#settings.add(structuredClone(setting))
    else this.hasUnknownSetting = true
  }

  #meaningOf(effect: KeyEffect | undefined, valueOf: (argument: Argument) => string | undefined): Meaning {
    if (effect === undefined) return 'none'
    if (effect.kind === 'reset') return 'reset'
    if (effect.kind === 'refused') return 'unclear'
    let found: Naming | undefined
    let isUnclear = false
    for (const { name, value, isLocal, isComment } of effect.assignments) {
      const setting = valueOf(name)?.toLowerCase() ?? ''
      const scope = { setting, isLocal: isTrue(valueOf(isLocal)) }
      if (!scope.isLocal) this.#note(setting)
      if (!this.#names().all.includes(setting)) continue
      const bytes = valueOf(value)
      if ((bytes?.length ?? 0) > TENANT_BYTES_MAX)
        throw new SqlError(SQLSTATE.limitExceeded, `a tenant has at most ${TENANT_BYTES_MAX} bytes`)
      const tenant = bytes === undefined ? undefined : asText(bytes, 'the tenant')
      isUnclear ||= found !== undefined && found.tenant !== tenant
      // A session-level assignment wins over local ones. The result counts as a comment only if all assignments are comments.
      if (found?.isLocal !== false)
        found = { ...scope, tenant, isComment: isComment && (found === undefined || found.isComment) }
    }
    return isUnclear ? 'unclear' : (found ?? 'none')
  }
}

const isLiteral = ({ name, value, isLocal }: Assignment): boolean =>
  'bytes' in name && 'bytes' in value && 'bytes' in isLocal

const withoutParameters = (argument: Argument): string | undefined => ('bytes' in argument ? argument.bytes : undefined)
