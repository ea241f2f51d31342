/** How many pings are kept, which covers 8 s. The fastest of them is taken to have spent no time in queues. */
const PINGS = 16

/**
 * The measured network latency from the proxy to one database. Sessions use it to work out how much of a client's wait is
 * due to the distance between regions.
 */
export class Link {
  /** The database's region. Empty until a route has named it. */
  region = ''
  /** Whether the database's commits wait for a synchronous standby in another region. */
  isSynchronous = false
  readonly #clientRegion: string | undefined
  #pingsMs: number[] = []
  #leastMs = 0

  constructor(clientRegion: string | undefined) {
    this.#clientRegion = clientRegion
  }

  /** The measured round trip. Within a region, no placement can remove it, so it counts as 0. */
  get distanceMs(): number {
    return this.region === this.#clientRegion ? 0 : this.#leastMs
  }

  note(pingMs: number, isSynchronous: boolean): void {
    this.#pingsMs = [...this.#pingsMs.slice(1 - PINGS), pingMs]
    this.#leastMs = Math.min(...this.#pingsMs)
    this.isSynchronous = isSynchronous
  }

  /** Forgets the pings of an earlier connection, which may be of any age. */
  restart(): void {
    this.#pingsMs = []
  }
}

/** The ping, which any role may run and which takes no time. It returns whether Meridian has configured a synchronous standby. */
export const PING_SQL = `select strpos(current_setting('synchronous_standby_names'), 'meridian_of_') > 0`
