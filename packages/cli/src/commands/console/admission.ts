import { randomBytes, timingSafeEqual } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'

const newSecret = (): string => randomBytes(24).toString('base64url')

function isSame(given: string, secret: string): boolean {
  const [a, b] = [Buffer.from(given), Buffer.from(secret)]
  return a.length === b.length && timingSafeEqual(a, b)
}

/** Decides who may use the loopback listener: the browsers that opened a link, and only by pages of the listener itself. */
export class Admission {
  readonly #port: number
  readonly #session = newSecret()
  #secret = newSecret()

  constructor(port: number) {
    this.#port = port
  }

  /** Counts once. */
  get link(): string {
    return `http://127.0.0.1:${this.#port}/open?secret=${this.#secret}`
  }

  /** @returns the key of the session, if the secret is that of the present link. There is a new link then. */
  redeem(secret: string): string | undefined {
    if (!isSame(secret, this.#secret)) return undefined
    this.#secret = newSecret()
    return this.#session
  }

  /** False if the name of another site leads here (DNS rebinding). */
  isOwnHost({ host }: IncomingHttpHeaders): boolean {
    return host === `127.0.0.1:${this.#port}` || host === `localhost:${this.#port}`
  }

  isFromOwnPage({ host, origin, 'sec-fetch-site': site = 'none' }: IncomingHttpHeaders): boolean {
    return (origin === undefined || origin === `http://${host}`) && (site === 'none' || site === 'same-origin')
  }

  /**
   * A call carries the key before its path, because a browser would send a cookie to every port of 127.0.0.1.
   *
   * @returns the path without the key; undefined if it lacks the right one
   */
  admitted(path: string): string | undefined {
    const [, key = '', rest] = /^\/([^/]*)(\/.*)$/.exec(path) ?? []
    return isSame(key, this.#session) ? rest : undefined
  }
}
