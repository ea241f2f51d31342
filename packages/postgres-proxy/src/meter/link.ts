/** Of the last 8 s. The least of them has no time in queues. */
const PINGS = 16

/** What the way to one database costs. */
export class Link {
  /** Of the database. Empty until a route has named it. */
  region = ''
  /** Its commits wait for another region. */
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

  /** The pings of an earlier connection may be of any age. */
  restart(): void {
    this.#pingsMs = []
  }
}

/** Any role may ask it, and it takes no time. The agent signs the setting when it names a standby. */
export const PING_SQL = `select strpos(current_setting('synchronous_standby_names'), 'meridian_of_') > 0`
