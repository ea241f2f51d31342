import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { unlessAborted } from '@meridian/loop'
import { MessageReader } from './message-reader.ts'
import { ConnectionLost, violation } from './sql-error.ts'

/** What is read ahead from a peer whose messages have to wait, bytes. */
export const READ_AHEAD_BYTES = 64 * 1024
/** After this many bytes, a socket pauses for one turn of the event loop. Node would otherwise read megabytes without a break. */
const BURST_BYTES_MAX = 256 * 1024
const KEEPALIVE_AFTER_MS = 15_000
/** How long a peer may take to read the last bytes, ms. */
const GOODBYE_MS_MAX = 5000
/** The read buffer that is shared by all sockets of `Peer.connect`. It is emptied within each read. */
const LANDING = Buffer.allocUnsafeSlow(64 * 1024)

export interface PeerListener {
  onInput(): void
  /** Called when the socket's write buffer has drained. */
  onDrain(): void
  onClose(): void
}

/**
 * The proxy's socket to a client or a database, with the protocol messages that have arrived on it. They are read by waiting
 * (`until`, `next`), or by a listener.
 */
export class Peer {
  readonly reader = new MessageReader()
  listener: PeerListener | undefined
  #socket: Socket
  #isFlowing = true
  #burstBytes = 0
  #hasEnded = false
  #closedBy: Error | undefined
  #wake: (() => void) | undefined

  constructor(socket: Socket) {
    this.#socket = this.#attach(socket.setNoDelay().setKeepAlive(true, KEEPALIVE_AFTER_MS))
  }

  /** Opens a connection whose reads bypass Node's streams, which cost more than all that the proxy does with a short message. */
  static connect(to: { readonly host: string; readonly port: number }): Peer {
    const callback = (count: number): boolean => {
      const chunk = Buffer.allocUnsafe(count)
      LANDING.copy(chunk, 0, 0, count)
      peer.#onData(chunk)
      return true
    }
    const peer: Peer = new Peer(connect({ ...to, onread: { buffer: LANDING, callback } }))
    return peer
  }

  get socket(): Socket {
    return this.#socket
  }

  get isClosed(): boolean {
    return this.#closedBy !== undefined
  }

  /**
   * Goes on with a TLS socket around the present one.
   *
   * @throws SqlError if bytes are unread: they would count as encrypted, and anybody on the way can have added them
   */
  secure<T extends Socket>(wrap: (plain: Socket) => T): T {
    if (this.reader.unread > 0) throw violation('unencrypted bytes came before the TLS handshake')
    const secured = wrap(this.#socket.off('data', this.#onData))
    this.#socket = this.#attach(secured)
    return secured
  }

  /** Reads from the socket, or stops. */
  flow(isWanted: boolean): void {
    if (isWanted === this.#isFlowing) return
    this.#isFlowing = isWanted
    if (isWanted) this.#socket.resume()
    else this.#socket.pause()
  }

  /** Waits until `find` has a result. @throws Error if the connection closes first; the reason of `signal` */
  async until<T>(find: () => T | undefined, signal: AbortSignal): Promise<T> {
    for (;;) {
      const found = find()
      if (found !== undefined) return found
      if (this.#closedBy !== undefined) throw this.#closedBy
      const woken = new Promise<void>((resolve) => (this.#wake = resolve))
      this.flow(true)
      await unlessAborted(woken, signal).finally(() => (this.#wake = undefined))
    }
  }

  /** The next message, with its header. @throws as `until`; SqlError if it is longer than `sizeMax` */
  async next(sizeMax: number, signal: AbortSignal): Promise<Buffer> {
    const { reader } = this
    const whole = await this.until(() => (reader.advance() ? reader.whole(sizeMax) : undefined), signal)
    reader.take(whole.length)
    return whole
  }

  /** Sends what is left and `last`, and closes. What arrives meanwhile is dropped. */
  end(last?: Buffer): void {
    const socket = this.#socket
    this.listener = undefined
    this.#hasEnded = true
    if (socket.destroyed || socket.writableEnded) return
    // Closing with unread bytes resets the connection, and the peer might not read `last`.
    socket.resume()
    socket.end(last ?? '')
    const overdue = setTimeout(() => socket.destroy(), GOODBYE_MS_MAX).unref()
    socket.once('close', () => clearTimeout(overdue))
  }

  #attach(socket: Socket): Socket {
    return socket
      .on('data', this.#onData)
      .on('drain', () => this.listener?.onDrain())
      .on('error', (error) => this.#onClose(error))
      .on('end', () => this.#onClose())
      .on('close', () => this.#onClose())
  }

  readonly #onData = (chunk: Buffer): void => {
    if (this.#hasEnded) return
    this.reader.push(chunk)
    if (this.listener !== undefined) this.listener.onInput()
    else if (this.#wake === undefined && this.reader.unread > READ_AHEAD_BYTES) this.flow(false)
    this.#wake?.()
    if ((this.#burstBytes += chunk.length) > BURST_BYTES_MAX) this.#endBurst()
  }

  #endBurst(): void {
    this.#burstBytes = 0
    this.#socket.pause()
    setImmediate(() => {
      if (this.#isFlowing || this.#hasEnded) this.#socket.resume()
    })
  }

  #onClose(error?: Error): void {
    if (this.#closedBy !== undefined) return
    this.#closedBy = new ConnectionLost(error)
    this.#wake?.()
    this.listener?.onClose()
  }
}
