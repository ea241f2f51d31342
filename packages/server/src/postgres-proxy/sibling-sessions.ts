import { connect } from 'node:net'
import { codeOf } from '@meridian/topology'

/** Asks a process for the places that its sessions take. It responds with four bytes. A cancel key is longer than this request. */
export const COUNT_REQUEST: Buffer = Buffer.from('N')
export const COUNT_BYTES = 4
const RESPONSE_MS_MAX = 1000

/** Whether a failure to connect to a Unix socket shows that its process does not run. */
export const isAbsent = (error: unknown): boolean => ['ECONNREFUSED', 'ENOENT'].includes(String(codeOf(error)))

/**
 * Counts the sessions of another process on the proxy's port, so that the limit on connections holds for the whole port. A process
 * that hangs must not stop the logins of the others. After a second, its last count is therefore used until it responds or ends.
 */
export class SiblingSessions {
  readonly #path: string
  #lastCount = 0
  #overdueRequests = 0

  /** @param path the Unix socket of the process */
  constructor(path: string) {
    this.#path = path
  }

  /** Returns 0 for a process that does not run. Never rejects. */
  async count(): Promise<number> {
    if (this.#overdueRequests === 0) await this.#ask()
    return this.#lastCount
  }

  #ask(): Promise<void> {
    return new Promise((resolve) => {
      const socket = connect(this.#path).unref()
      const timer = setTimeout(() => {
        this.#overdueRequests++
        socket.once('close', () => this.#overdueRequests--)
        resolve()
      }, RESPONSE_MS_MAX)
      socket.on('data', (response: Buffer) => {
        if (response.length === COUNT_BYTES) this.#lastCount = response.readUInt32BE()
      })
      socket.on('error', (error) => {
        if (isAbsent(error)) this.#lastCount = 0
      })
      socket.once('close', () => {
        clearTimeout(timer)
        resolve()
      })
      socket.write(COUNT_REQUEST)
    })
  }
}
