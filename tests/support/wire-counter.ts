import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'

/** Calls `on` with the type of each message, and the message. A client's first message has no type. */
function onMessages(socket: Socket, hasType: boolean, on: (type: string, whole: Buffer) => void): void {
  let rest = Buffer.from(hasType ? '' : '?')
  socket.on('data', (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk])
    for (; rest.length >= 5 && rest.length > rest.readInt32BE(1); rest = rest.subarray(rest.readInt32BE(1) + 1))
      on(rest.toString('latin1', 0, 1), rest.subarray(0, rest.readInt32BE(1) + 1))
  })
}

/** Relays a proxy's connections to one database, and records those of one application without using a clock. */
export class WireCounter implements Disposable {
  /** The number of Query and Execute messages, which is what `log_statement` shows. */
  statements = 0
  /**
   * How often the proxy has sent messages after responses, which is at least the number of its waits. Messages that only
   * clean up a connection that the session has left do not count.
   */
  roundTrips = 0
  readonly #stack = new DisposableStack()

  /** Returns the address of the relay. */
  async listen(port: number, application: string): Promise<string> {
    const server = createServer({ noDelay: true }, (proxy) => {
      const database = connect({ host: '127.0.0.1', port, noDelay: true })
      let [isCounted, hasResponse, text] = [false, true, '']
      onMessages(proxy, false, (type, whole) => {
        isCounted ||= type === '?' && whole.includes(`application_name\0${application}\0`)
        if (type === 'P' || type === 'Q') text = whole.toString('latin1', 5).split('\0')[type === 'P' ? 1 : 0]
        if (!isCounted || !'PEQ'.includes(type)) return
        if (type !== 'P') this.statements++
        if (text === 'discard sequences') text = type === 'P' ? text : ''
        else [this.roundTrips, hasResponse] = [this.roundTrips + Number(hasResponse), false]
      })
      onMessages(database, true, () => (hasResponse = true))
      proxy.pipe(database).pipe(proxy)
      for (const socket of [proxy, database])
        socket.on('error', () => {}).on('close', () => (proxy.destroy(), database.destroy()))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    this.#stack.defer(() => void server.close())
    return `127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  reset(): void {
    ;[this.statements, this.roundTrips] = [0, 0]
  }

  [Symbol.dispose](): void {
    this.#stack.dispose()
  }
}
