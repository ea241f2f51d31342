// A temporary PostgreSQL endpoint for an ordinary schema migration tool. The tool sees one database, while `MigrationLogin`
// applies its statements to the databases of all regions.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import type { Server } from 'node:net'
import type { MigrationLogin, ToolSession } from '@meridian/postgres/migrations'
import { messageOf } from '@meridian/topology'
import { checkLogin } from '../login/client-login.ts'
import { readOpening } from '../login/opening.ts'
import { Users } from '../login/users.ts'
import { asText, fatal, message, SERVER } from '../wire/messages.ts'
import { Peer } from '../wire/peer.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { Conversation } from './conversation.ts'

const HOST = '127.0.0.1'
const LOGIN_MS_MAX = 10_000
const CONNECTIONS_MAX = 64
const OPTION = /(?:^|\s)(?:-c\s*|--)([\w.-]+)=((?:\\.|[^\s\\])*)/gs

/** Where a migration tool connects: on this machine only, and with a password that ends with the listener. */
export class MigrationListener implements AsyncDisposable {
  readonly host: string = HOST
  readonly password: string = randomBytes(24).toString('hex')
  readonly #login: Pick<MigrationLogin, 'session'>
  readonly #server: Server
  readonly #users = new Users(`"tool" "${this.password}"`, 'the migration login')
  readonly #over = new AbortController()
  /** The open sessions, by their cancel key. */
  readonly #sessions = new Map<string, ToolSession>()
  readonly #running = new Set<Promise<void>>()

  private constructor(login: Pick<MigrationLogin, 'session'>) {
    this.#login = login
    this.#server = createServer((socket) => {
      const running = this.#serve(new Peer(socket)).finally(() => this.#running.delete(running))
      this.#running.add(running)
    })
    this.#server.maxConnections = CONNECTIONS_MAX
  }

  static async start(login: Pick<MigrationLogin, 'session'>): Promise<MigrationListener> {
    const listener = new MigrationListener(login)
    await once(listener.#server.listen(0, HOST), 'listening')
    return listener
  }

  get port(): number {
    const address = this.#server.address()
    return typeof address === 'object' ? (address?.port ?? 0) : 0
  }

  /** Rolls back what the tool has left open. A commit that has begun comes to its end. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.close()
    this.#over.abort(new SqlError(SQLSTATE.ended, 'meridian: the migration login has ended'))
    await Promise.all(this.#running)
  }

  async #serve(client: Peer): Promise<void> {
    const key = randomBytes(8)
    let session: ToolSession | undefined
    try {
      const signal = AbortSignal.any([this.#over.signal, AbortSignal.timeout(LOGIN_MS_MAX)])
      const opening = await readOpening(client, undefined, signal)
      if (opening.kind === 'cancel') return await this.#sessions.get(opening.key.toString('hex'))?.cancel()
      // The password alone counts: a tool may have its own names for user and database.
      await checkLogin(client, this.#users, 'tool', signal)
      const opened = (session = await this.#login.session(settingsOf(opening.parameters)))
      this.#sessions.set(key.toString('hex'), opened)
      client.socket.write(message(SERVER.backendKey, key))
      // Writes must not stay paused for a statement whose tool is gone.
      client.socket.once('close', () => opened.interrupt())
      await new Conversation(client, opened).run(this.#over.signal)
    } catch (error) {
      client.end(
        fatal(
          error instanceof SqlError ? error : new SqlError(SQLSTATE.connectionFailure, `meridian: ${messageOf(error)}`),
        ),
      )
    } finally {
      client.end()
      this.#sessions.delete(key.toString('hex'))
      await session?.close()
    }
  }
}

/** Returns the settings of a startup message. `client_encoding` is left out: the endpoint speaks only UTF-8, and reports that. */
function settingsOf(parameters: ReadonlyMap<string, string>): Map<string, string> {
  const options = [...(parameters.get('options') ?? '').matchAll(OPTION)].map(
    ([, name = '', text = '']) => [name.replaceAll('-', '_'), text.replaceAll(/\\(.)/gs, '$1')] as const,
  )
  return new Map(
    [...options, ...parameters]
      .filter(([name]) => !['user', 'options', 'replication', 'client_encoding'].includes(name))
      .map(([name, text]) => [asText(name, 'a setting'), asText(text, 'a setting')]),
  )
}
