// The server side of PostgreSQL's wire protocol for a schema migration tool, such as Flyway. The tool connects to a temporary
// endpoint of Meridian (the "migration login" of `meridian schema run`) as if that were one database. `listener.ts` logs the
// tool in, and runs a `Conversation` for each connection. Each statement goes to a `ToolSession` (in
// `@meridian/postgres/migrations`), which applies the migration to the databases of all regions. Strings from the wire have one
// character for each byte: `asText` decodes them as UTF-8, and `asBytes` encodes a text again.

import { splitStatements } from '@meridian/postgres/migrations'
import type { Parsed, ToolSession } from '@meridian/postgres/migrations'
import { refusal } from '@meridian/postgres/routing'
import { messageOf } from '@meridian/topology'
import { parseStatement, SYNC } from '../server-connection.ts'
import { splitBind } from '../wire/bind.ts'
import { asBytes, asText, CLIENT, Fields, int16, message, ready, SERVER } from '../wire/messages.ts'
import type { Peer } from '../wire/peer.ts'
import { refusalError, SqlError, SQLSTATE, violation } from '../wire/sql-error.ts'

/** The size limit for one message, and for the data of one `COPY`. */
const BYTES_MAX = 64 * 2 ** 20
/** Types from this OID on have other numbers in other databases. */
const FIRST_OWN_OID = 16_384
const SQLSTATE_OF = { syntax: '42601', noStatement: '26000', noPortal: '34000' } as const

interface Prepared {
  /** The parsed statement, or undefined if the text is empty. */
  readonly parsed: Parsed | undefined
  readonly types: readonly number[]
}

interface Portal extends Prepared {
  /** The bytes of the portal's Bind after the two names: formats and parameters. */
  readonly values: Buffer
  /** What the tool has not fetched yet. */
  rest?: Buffer[]
}

const tooLong = (): SqlError =>
  new SqlError(
    SQLSTATE.limitExceeded,
    `meridian: a statement or its parameters may have ${BYTES_MAX / 2 ** 20} MiB. Split it`,
  )
const isError = ([type]: Buffer): boolean => type === SERVER.error
const without = (answer: readonly Buffer[], ...types: readonly number[]): Buffer[] =>
  answer.filter(([type = 0]) => !types.includes(type))

/**
 * Serves one connection of the tool. Prepared statements and portals exist only here. Each statement goes to the databases with
 * its own Parse and Bind, so that any of them can run it, also later from the migration's stored list of statements.
 */
export class Conversation {
  readonly #client: Peer
  readonly #session: ToolSession
  readonly #statements = new Map<string, Prepared>()
  readonly #portals = new Map<string, Portal>()
  /** The value that the tool last got in a ParameterStatus, for each parameter. */
  readonly #reported = new Map<string, string>()
  #out: Buffer[] = []
  /** The portal of a Describe that is not answered yet. If its Execute comes next, one request to the database serves both. */
  #described: Portal | undefined
  /** After an error, messages are skipped up to the next Sync. */
  #hasFailed = false

  constructor(client: Peer, session: ToolSession) {
    this.#client = client
    this.#session = session
  }

  /** Serves the tool until it sends Terminate. @throws if the connection cannot go on */
  async run(signal: AbortSignal): Promise<void> {
    await this.#sync()
    for (;;) {
      const isTooLong = await this.#dropIfTooLong(signal)
      const whole = await this.#client.next(BYTES_MAX, signal)
      const [type] = whole
      if (type === CLIENT.terminate) return
      // `lost` is the error with which the session's database connection has ended.
      if (this.#session.lost !== undefined) throw this.#session.lost
      const fields = new Fields(whole)
      if (
        this.#described !== undefined &&
        (type !== CLIENT.execute || this.#portals.get(new Fields(whole).string()) !== this.#described)
      )
        await this.#describePortal(this.#described)
      if (type === CLIENT.sync) await this.#sync()
      else if (type === CLIENT.flush) this.#flush()
      else if (!this.#hasFailed) {
        const taken = isTooLong ? Promise.reject(tooLong()) : this.#take(type, fields, signal)
        await taken.catch(async (error: unknown) => {
          if (!(error instanceof SqlError) || error.code === SQLSTATE.protocolViolation) throw error
          // `refuse` builds the ErrorResponse, and makes an open transaction fail, as an error of the database would.
          this.#add(await this.#session.refuse(error, error.reason))
        })
        if (type === CLIENT.query) await this.#sync()
      }
    }
  }

  /** Waits for the next message. If that is a statement above the limit, replaces it by an empty one, and returns true. */
  async #dropIfTooLong(signal: AbortSignal): Promise<boolean> {
    const { reader } = this.#client
    await this.#client.until(() => reader.advance() || undefined, signal)
    const isTooLong = reader.size > BYTES_MAX && [CLIENT.query, CLIENT.parse, CLIENT.bind].includes(reader.type)
    if (isTooLong) reader.replace(message(reader.type))
    return isTooLong
  }

  async #take(type: number | undefined, fields: Fields, signal: AbortSignal): Promise<void> {
    switch (type) {
      case CLIENT.query:
        return this.#query(parse(fields.string()), signal)
      case CLIENT.parse: {
        const [name, [parsed, other]] = [fields.string(), parse(fields.string())]
        if (other !== undefined)
          throw new SqlError(SQLSTATE_OF.syntax, 'cannot insert multiple commands into a prepared statement')
        const types = Array.from({ length: fields.int16() }, () => fields.int32())
        // The OID 0 lets each database infer a user-defined type.
        this.#statements.set(name, { parsed, types: types.map((oid) => (oid >>> 0 < FIRST_OWN_OID ? oid : 0)) })
        return this.#add([message(SERVER.parseComplete)])
      }
      case CLIENT.bind: {
        const { portal, statement, values } = splitBind(fields)
        this.#portals.set(portal, { ...this.#statement(statement), values })
        return this.#add([message(SERVER.bindComplete)])
      }
      case CLIENT.describe: {
        const name = fields.string()
        // The first letter says what the name means: `P` a portal, and `S` a prepared statement.
        if (name.startsWith('P')) return void (this.#described = this.#portal(name.slice(1)))
        const { parsed, types } = this.#statement(name.slice(1))
        const bytes = Buffer.concat([
          parseStatement('', asBytes(parsed?.sql ?? ''), types),
          message(CLIENT.describe, 'S'),
          SYNC,
        ])
        return this.#add(without(await this.#session.describe(bytes), SERVER.parseComplete))
      }
      case CLIENT.execute:
        return this.#execute(this.#portal(fields.string()), fields.int32())
      case CLIENT.close: {
        const name = fields.string()
        ;(name.startsWith('P') ? this.#portals : this.#statements).delete(name.slice(1))
        return this.#add([message(SERVER.closeComplete)])
      }
      // The rest of a COPY that has failed.
      case CLIENT.copyData:
      case CLIENT.copyDone:
      case CLIENT.copyFail:
        return undefined
      default:
        throw violation(
          `the migration login takes no message of type ${JSON.stringify(String.fromCharCode(type ?? 0))}`,
        )
    }
  }

  /**
   * Runs the statements of a simple Query, up to the first error. The session calls `encode` to build the messages that a
   * database gets for a statement.
   */
  async #query(statements: readonly Parsed[], signal: AbortSignal): Promise<void> {
    if (statements.length === 0) this.#add([message(SERVER.emptyQuery)])
    for (const parsed of statements) {
      const data = takesData(parsed) ? await this.#readCopy(parsed, signal) : []
      const encode = (sql: string): Buffer => Buffer.concat([message(CLIENT.query, asBytes(sql)), ...data])
      const answer = this.#deallocate(parsed) ?? (await this.#session.run(parsed, encode, statements.length > 1))
      this.#add(without(answer, SERVER.copyIn))
      if (this.#hasFailed) return
    }
  }

  /**
   * Collects all data of a COPY FROM STDIN before the statement runs, so that each database can get it. The CopyInResponse is
   * made here: its format is 1 for binary and 0 for text, and it lists no columns.
   */
  async #readCopy({ sql }: Parsed, signal: AbortSignal): Promise<Buffer[]> {
    this.#add([message(SERVER.copyIn, Buffer.of(Number(/\bbinary\b[\s')]*$/i.test(sql))), int16(0))])
    this.#flush()
    const data: Buffer[] = []
    for (let left = BYTES_MAX; ;) {
      const whole = await this.#client.next(BYTES_MAX, signal)
      if ((left -= whole.length) < 0)
        throw new SqlError(SQLSTATE.limitExceeded, `meridian: a COPY may have ${BYTES_MAX / 2 ** 20} MiB. Split it`)
      if (whole[0] === CLIENT.copyDone || whole[0] === CLIENT.copyFail) return [...data, whole]
      if (whole[0] === CLIENT.copyData) data.push(whole)
      else if (whole[0] !== CLIENT.flush && whole[0] !== CLIENT.sync) throw violation('the data of a COPY was expected')
    }
  }

  async #execute(portal: Portal, rowsMax: number): Promise<void> {
    const { parsed } = portal
    const isDescribed = this.#described === portal
    this.#described = undefined
    if (parsed !== undefined && takesData(parsed)) throw refusalError(refusal('migration-copy'))
    const encode = (sql: string): Buffer => bound(portal, sql, message(CLIENT.execute, '', 0))
    // The first Execute runs the statement to its end. Later ones fetch from the stored rows; a `rowsMax` of 0 fetches all.
    portal.rest ??=
      parsed === undefined
        ? [message(SERVER.emptyQuery)]
        : (this.#deallocate(parsed) ??
          without(await this.#session.run(parsed, encode, false), SERVER.parseComplete, SERVER.bindComplete))
    const description = portal.rest.find(([type]) => type === SERVER.rowDescription)
    const answer = without(portal.rest, SERVER.rowDescription, SERVER.noData)
    // Answer the Describe that was put off, unless the statement has failed before it had a description.
    if (isDescribed && (description !== undefined || !answer.some(isError)))
      this.#add([description ?? message(SERVER.noData)])
    // `end` is the first row beyond `rowsMax`, if any. After the last row, only the final message is kept for a further Execute.
    let rows = 0
    const end = answer.findIndex(([type]) => type === SERVER.dataRow && ++rows > rowsMax && rowsMax > 0)
    this.#add(end < 0 ? answer : [...answer.slice(0, end), message(SERVER.portalSuspended)])
    portal.rest = end < 0 ? answer.slice(-1) : answer.slice(end)
  }

  async #describePortal(portal: Portal): Promise<void> {
    this.#described = undefined
    const answer = await this.#session.describe(bound(portal, portal.parsed?.sql ?? ''))
    this.#add(without(answer, SERVER.parseComplete, SERVER.bindComplete))
  }

  /**
   * Handles DEALLOCATE, with which some drivers close their statements. Returns the response, or undefined if the statement is
   * no DEALLOCATE, or a database has to run it too.
   */
  #deallocate({ node }: Parsed): Buffer[] | undefined {
    if (!('DeallocateStmt' in node)) return undefined
    const { name } = node.DeallocateStmt
    if (name === undefined) this.#statements.clear()
    else this.#statements.delete(asBytes(name))
    // What SQL's PREPARE has prepared does exist in the databases.
    if (this.#session.prepared.has(name)) return undefined
    return [message(SERVER.commandComplete, name === undefined ? 'DEALLOCATE ALL' : 'DEALLOCATE')]
  }

  #statement(name: string): Prepared {
    const statement = this.#statements.get(name)
    if (statement === undefined)
      throw new SqlError(SQLSTATE_OF.noStatement, `prepared statement "${name}" does not exist`)
    return statement
  }

  #portal(name: string): Portal {
    const portal = this.#portals.get(name)
    if (portal === undefined) throw new SqlError(SQLSTATE_OF.noPortal, `portal "${name}" does not exist`)
    return portal
  }

  #add(answer: readonly Buffer[]): void {
    for (const each of answer) this.#out.push(each)
    this.#hasFailed ||= answer.some(isError)
  }

  /** Ends a batch, at a Sync or after a Query: sends the buffered responses, any changed parameters, and ReadyForQuery. */
  async #sync(): Promise<void> {
    const session = this.#session
    // This commits an implicit transaction. `failure` is the error response if that fails, and otherwise empty.
    const failure = await session.sync()
    // The tool must not show rows, or a success, of a statement that was rolled back.
    if (failure.length > 0) this.#out = this.#out.filter(([type]) => type === SERVER.notice)
    if (session.lost !== undefined && (this.#hasFailed || failure.length > 0)) {
      this.#add(failure)
      this.#flush()
      throw session.lost
    }
    this.#add(failure)
    if (session.parameters.get('client_encoding') !== 'UTF8') throw refusalError(refusal('migration-encoding'))
    for (const [name, text] of session.parameters) {
      if (this.#reported.get(name) !== text) this.#add([message(SERVER.parameter, asBytes(name), asBytes(text))])
      this.#reported.set(name, text)
    }
    // Portals end with their transaction. `I` (idle) means that none is open.
    if (session.status === 'I') this.#portals.clear()
    this.#add([ready(session.status.charCodeAt(0))])
    this.#hasFailed = false
    this.#flush()
  }

  #flush(): void {
    this.#client.socket.write(Buffer.concat(this.#out.splice(0)))
  }
}

function parse(bytes: string): Parsed[] {
  const sql = asText(bytes, 'the statement')
  try {
    return splitStatements(sql)
  } catch (error) {
    throw new SqlError(SQLSTATE_OF.syntax, messageOf(error))
  }
}

/** Whether the statement is `COPY ... FROM STDIN`. */
const takesData = ({ node }: Parsed): boolean =>
  'CopyStmt' in node && node.CopyStmt.is_from === true && node.CopyStmt.filename === undefined

/** Builds a self-contained batch for a portal: Parse, Bind, Describe, the messages in `more`, and Sync. */
const bound = ({ types, values }: Portal, sql: string, ...more: readonly Buffer[]): Buffer =>
  Buffer.concat([
    parseStatement('', asBytes(sql), types),
    message(CLIENT.bind, '', '', values),
    message(CLIENT.describe, 'P'),
    ...more,
    SYNC,
  ])
