// A user-defined type has another OID in each region's database, but drivers cache the OIDs that they have seen. After a
// session has moved, a driver would take an enum for another type. So the proxy rewrites OIDs in both directions: in
// descriptions, in binary values, and in queries about types (such as a driver's query of `pg_type`).

import type { TypeQuery } from '@meridian/postgres/type-query'
import { SHORT_BYTES_MAX, STATEMENT_BYTES_MAX } from '../sql/statement-watch.ts'
import { textOfParse, UNKNOWN } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { boundStatementName, portalName, wantsText } from '../wire/bind.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, Fields, HEADER_BYTES, message, messagesOf, SERVER } from '../wire/messages.ts'
import { SqlError } from '../wire/sql-error.ts'
import { descriptionFor, NO_CHANGES, parametersFor, rowFor } from './type-answers.ts'
import type { TypeOids } from './type-oids.ts'
import { MAY_BE_ABOUT_TYPES, SQL_BYTES_MAX, typeQueryOf, untranslatable } from './type-query.ts'
import { bindFor, parseFor, textFor } from './type-requests.ts'
import { BUILT_IN } from './type-values.ts'

/** The size limit for a row that has to be translated, and so is read as a whole. */
const ROW_BYTES_MAX = 256 * 1024 * 1024
/** How many portals of queries about types are remembered. The oldest is forgotten: it has most likely ended. */
const PORTALS_MAX = 64

/**
 * Applies `TypeOids` to the messages of one session. Its methods return undefined for a message that passes as it is.
 *
 * Only a description tells what the values of a row are. So a Describe goes before an Execute that needs one and has none.
 */
export class Translation {
  readonly oids: TypeOids
  /** The portals that run a query about types, by name. */
  readonly #portals = new Map<string, TypeQuery>()
  /** The portal that needs no Describe, if the next message executes it. */
  #described: string | undefined
  /** The text of the unnamed statement, if it was prepared here. */
  #unnamed: string | undefined
  /** The query whose responses are arriving, if it is about types. */
  #running: TypeQuery | undefined
  #changes = NO_CHANGES

  constructor(oids: TypeOids) {
    this.oids = oids
  }

  /** Whether a batch cannot be sent as it is. @param first what its first message runs */
  changes(batch: Buffer, first: Statement | undefined): boolean {
    if ([batch.toString('latin1'), first?.sql ?? ''].some((text) => MAY_BE_ABOUT_TYPES.test(text))) return true
    return messagesOf(batch).some((whole, at, all) => {
      if (whole[0] === CLIENT.parse) return parseFor(whole, undefined, this.oids) !== undefined
      return whole[0] === CLIENT.bind && !wantsText(whole) && all[at + 1]?.[0] !== CLIENT.describe
    })
  }

  /**
   * Translates the current message of the client.
   *
   * @param statement what a Query or a Bind runs
   * @param isAnswered a query about types waits for that: the next rows are then its own
   * @returns an error if the Query or the Bind has to fail
   */
  request(
    reader: MessageReader,
    statement: Statement | undefined,
    isAnswered: () => boolean,
  ): Buffer | SqlError | 'incomplete' | 'waits' | undefined {
    const { type } = reader
    if (type === CLIENT.bind) return this.#bind(reader, statement)
    if (type === CLIENT.execute) return this.#execute(reader, isAnswered)
    this.#described = undefined
    if (type === CLIENT.query) return this.#query(statement ?? UNKNOWN, isAnswered)
    if (type !== CLIENT.parse && type !== CLIENT.describe) return undefined
    const whole = reader.whole(STATEMENT_BYTES_MAX)
    if (whole === undefined) return 'incomplete'
    if (type === CLIENT.parse) return this.parse(whole)
    const target = new Fields(whole).string()
    if (target.startsWith('P')) this.#described = target.slice(1)
    return undefined
  }

  /** Translates a whole Parse. A named statement keeps its text: it outlives the stay in this database. */
  parse(whole: Buffer): Buffer | undefined {
    // The first byte is 0 only for the empty name.
    if (whole[HEADER_BYTES] !== 0) return parseFor(whole, undefined, this.oids)
    const sql = (this.#unnamed = textOfParse(whole))
    // A longer statement about types is refused when it is bound.
    const query = sql.length > SQL_BYTES_MAX ? undefined : typeQueryOf(sql)
    const text = query === undefined || query instanceof SqlError ? undefined : textFor(sql, query, this.oids)
    return parseFor(whole, typeof text === 'string' ? text : undefined, this.oids)
  }

  /**
   * Translates the current message of the database.
   *
   * @param asked the type of the oldest message of the client that is not answered
   * @returns `own` if it answers a Describe of the proxy
   * @throws SqlError that ends the session
   */
  answer(reader: MessageReader, asked: number | undefined): Buffer | 'incomplete' | 'own' | undefined {
    const { type } = reader
    if (type === SERVER.notice || type === SERVER.notification || type === SERVER.parameter) return undefined
    if (type === SERVER.dataRow && this.#changes.size === 0) return undefined
    if (type !== SERVER.dataRow && type !== SERVER.rowDescription && type !== SERVER.parameterDescription) {
      this.#changes = NO_CHANGES
      if (type === SERVER.noData && asked === CLIENT.execute) return 'own'
      if (type === SERVER.ready || asked !== CLIENT.query) this.#running = undefined
      return undefined
    }
    const whole = reader.whole(ROW_BYTES_MAX)
    if (whole === undefined) return 'incomplete'
    if (type === SERVER.dataRow) return rowFor(whole, this.#changes)
    if (type === SERVER.parameterDescription) return parametersFor(whole, this.oids)
    const { description, changes } = descriptionFor(whole, this.#running, this.oids)
    this.#changes = changes
    // An Execute never returns a description, so this one answers the Describe that `#execute` has added.
    return asked === CLIENT.execute ? 'own' : description
  }

  #query({ sql = '', scanned }: Statement, isAnswered: () => boolean): Buffer | SqlError | 'waits' | undefined {
    const query = typeQueryOf(sql, scanned)
    if (query === undefined || query instanceof SqlError) return query
    const text = textFor(sql, query, this.oids)
    if (text instanceof SqlError) return text
    if (!isAnswered()) return 'waits'
    this.#running = query
    return message(CLIENT.query, text)
  }

  #bind(reader: MessageReader, statement: Statement | undefined): Buffer | SqlError | 'incomplete' | undefined {
    const start = reader.peek(Math.min(reader.size, SHORT_BYTES_MAX))
    if (start === undefined) return 'incomplete'
    const portal = portalName(start)
    const { sql = '', types = [] } = statement ?? {}
    const query = typeQueryOf(sql, statement?.scanned)
    this.#portals.delete(portal)
    this.#described = query === undefined && start.length === reader.size && wantsText(start) ? portal : undefined
    if (query === undefined || query instanceof SqlError) return query
    const text = textFor(sql, query, this.oids)
    if (text instanceof SqlError) return text
    if (text !== sql && (boundStatementName(start) !== '' || sql !== this.#unnamed))
      return untranslatable('this prepared statement has such an OID in its text')
    if (reader.size > STATEMENT_BYTES_MAX)
      return untranslatable(`the parameters of this statement about types have more than ${STATEMENT_BYTES_MAX} bytes`)
    const whole = reader.whole(STATEMENT_BYTES_MAX)
    if (whole === undefined) return 'incomplete'
    // An OID parameter that is not known to mean a type may reach the result, so computed OIDs there need not be types
    // (`isPure`).
    const isUntranslated = (at: number): boolean =>
      !query.values.some((each) => 'parameter' in each && each.parameter === at)
    const takesOids = types.some((type, at) => (type === BUILT_IN.oid || type === BUILT_IN.oids) && isUntranslated(at))
    if (this.#portals.size >= PORTALS_MAX) this.#portals.delete(this.#portals.keys().next().value ?? '')
    this.#portals.set(portal, takesOids ? { ...query, isPure: false } : query)
    return bindFor(whole, query, types, this.oids)
  }

  #execute(reader: MessageReader, isAnswered: () => boolean): Buffer | 'incomplete' | 'waits' | undefined {
    const whole = reader.whole(SHORT_BYTES_MAX)
    if (whole === undefined) return 'incomplete'
    const portal = portalName(whole)
    const query = this.#portals.get(portal)
    if (query !== undefined && !isAnswered()) return 'waits'
    if (query !== undefined) this.#running = query
    const isDescribed = query === undefined && portal === this.#described
    this.#described = undefined
    return isDescribed ? undefined : Buffer.concat([message(CLIENT.describe, `P${portal}`), whole])
  }
}
