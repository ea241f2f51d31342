import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises'
import type { DatabaseAddress } from '@meridian/postgres'

const EMPTY_QUERY = Buffer.from('Q\0\0\0\x05\0', 'latin1')

/** Calls `on` with the type of each message. The first of a client has none. */
function messagesOf(socket: Socket, hasType: boolean, on: (type: string) => void): void {
  let rest = Buffer.from(hasType ? '' : 'Q')
  socket.on('data', (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk])
    for (; rest.length >= 5 && rest.length > rest.readInt32BE(1); rest = rest.subarray(rest.readInt32BE(1) + 1))
      on(rest.toString('latin1', 0, 1))
  })
}

/**
 * Counts the round trips of a client in this process to far databases, without a clock. Their answers are held until the
 * client can do nothing else, and each release is one round trip. An empty query, by which a client measures, is slow there.
 */
export class RoundTrips implements Disposable {
  count = 0
  readonly #stack = new DisposableStack()
  readonly #held: (() => void)[] = []
  /** For each connection, the number of answers that its database has not ended. */
  readonly #owed = new Map<Socket, number>()
  #begin: string | undefined
  #isHolding = false

  /** @returns the address for the client */
  async to(address: DatabaseAddress, distance: 'near' | 'far'): Promise<DatabaseAddress> {
    const server = createServer({ noDelay: true }, (client) => {
      const database = connect({ port: 0, ...address.hosts[0], noDelay: true })
      const owe = (more: number): void => void this.#owed.set(client, (this.#owed.get(client) ?? 0) + more)
      messagesOf(client, false, (type) => owe(Number(type === 'Q' || type === 'S')))
      messagesOf(database, true, (type) => owe(-Number(type === 'Z')))
      client.on('data', (chunk: Buffer) => {
        this.#isHolding ||= this.#begin !== undefined && chunk.includes(this.#begin)
        if (distance === 'far' && chunk.equals(EMPTY_QUERY)) setTimeout(() => database.write(chunk), 200)
        else database.write(chunk)
      })
      database.on('data', (chunk: Buffer) => {
        if (distance === 'far' && this.#isHolding) this.#held.push(() => client.write(chunk))
        else client.write(chunk)
      })
      for (const socket of [client, database])
        socket.on('error', () => {}).on('close', () => (client.destroy(), database.end(), this.#owed.delete(client)))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    this.#stack.defer(() => void server.close())
    const { port } = server.address() as AddressInfo
    return { ...address, sslmode: 'disable', hosts: [{ host: '127.0.0.1', port }] }
  }

  /** Counts from the request with this text to the end of the work. */
  async during<T>(begin: string, work: () => Promise<T>): Promise<T> {
    const isStuck = (): boolean => this.#held.length > 0 && this.#owed.values().every((owed) => owed <= 0)
    const release = (): void => this.#held.splice(0).forEach((send) => send())
    ;[this.#begin, this.count] = [begin, 0]
    const result = work().finally(() => {
      ;[this.#begin, this.#isHolding] = [undefined, false]
      release()
    })
    result.catch(() => {})
    for (; this.#begin !== undefined; await delay(1)) {
      // What the client does about a near answer arrives here within two turns of the event loop.
      let calm = 0
      for (; calm < 5 && isStuck(); calm++) await nextTurn()
      if (calm < 5) continue
      this.count += 1
      release()
    }
    return result
  }

  [Symbol.dispose](): void {
    this.#stack.dispose()
  }
}
