import type { Clock, Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { Peer } from '../stored/peers.ts'
import { SEQUENCE_STEP } from '../stored/sql/sequence-sql.ts'
import { askPeer } from './ask-peer.ts'

/** How often the offsets of another database are read, ms. */
const ASK_EVERY_MS = { calm: 30_000, troubled: 1_000 }
const ANSWER_MS_MAX = 5_000

/** Makes another database go on above what has strayed here. It returns the offsets there. */
const EXCHANGE = `
with passed as (
  update meridian.course set reached = value + 1 from unnest($1::text[], $2::numeric[]) strayed (name, value)
  where sequence::text = name and reached <= value)
select sequence::text as name, (remainder % ${SEQUENCE_STEP})::int as offset from meridian.course`

/** See `meridian.course`. */
export interface Course {
  readonly name: string
  /** Null until a course is recorded. */
  readonly ownOffset: number | null
  readonly strayed: string | null
}

export interface PeerOffsetsOptions {
  readonly peers: ReadonlyMap<NodeId, Pick<Peer, 'address' | 'state'>>
  readonly clock: Clock
  readonly log: Logger
}

interface Exchange {
  /** What was told. */
  readonly own: string
  readonly atMs: number
  readonly offsets: ReadonlyMap<string, number>
}

/** Knows the offsets of the sequences of other databases, and tells those what has strayed here. */
export class PeerOffsets {
  readonly #options: PeerOffsetsOptions
  readonly #exchanges = new Map<NodeId, Exchange>()
  readonly #asking = new Map<NodeId, Promise<void>>()

  constructor(options: PeerOffsetsOptions) {
    this.#options = options
  }

  peerAt(name: string, offset: number | null): NodeId | undefined {
    return [...this.#exchanges].find(
      ([node, { offsets }]) => this.#options.peers.has(node) && offsets.get(name) === offset,
    )?.[0]
  }

  /** Starts the exchanges that are due. After a failure, the next call tries again. */
  ask(courses: readonly Course[], signal: AbortSignal, ageMsMax: typeof ASK_EVERY_MS = ASK_EVERY_MS): void {
    const { peers, clock } = this.#options
    const known = courses.filter(({ ownOffset }) => ownOffset !== null)
    const own = JSON.stringify(known.map(({ name, ownOffset, strayed }) => [name, ownOffset, strayed]))
    for (const [node, { address, state }] of peers) {
      const last = this.#exchanges.get(node)
      const isCalm = known.every(({ name, ownOffset }) => (last?.offsets.get(name) ?? ownOffset) !== ownOffset)
      const isFresh = last?.own === own && clock.nowMs() < last.atMs + ageMsMax[isCalm ? 'calm' : 'troubled']
      if (known.length === 0 || isFresh || typeof state !== 'object' || this.#asking.has(node)) continue
      const keep = (theirs: Exchange['offsets'] | undefined): void => {
        const offsets = theirs ?? last?.offsets ?? new Map<string, number>()
        this.#exchanges.set(node, { own: theirs === undefined ? '' : own, atMs: clock.nowMs(), offsets })
        this.#asking.delete(node)
      }
      this.#asking.set(node, this.#exchange(node, address, known, signal).then(keep))
    }
  }

  /** Awaits readings that begin after this call. Of a database that does not answer, the last one stays. */
  async refresh(courses: readonly Course[], signal: AbortSignal): Promise<void> {
    await Promise.all(this.#asking.values())
    this.ask(courses, signal, { calm: 0, troubled: 0 })
    await Promise.all(this.#asking.values())
  }

  /** @returns undefined after a failure */
  async #exchange(
    node: NodeId,
    address: Peer['address'],
    courses: readonly Course[],
    signal: AbortSignal,
  ): Promise<Exchange['offsets'] | undefined> {
    const { clock, log } = this.#options
    const strayed = courses.filter((each) => each.strayed !== null)
    const exchange = (db: Database): Promise<{ name: string; offset: number }[]> =>
      rows(db, EXCHANGE, [strayed.map(({ name }) => name), strayed.map((each) => each.strayed)])
    try {
      const theirs = await askPeer(address, exchange, ANSWER_MS_MAX, signal)
      return new Map(theirs.map(({ name, offset }) => [name, offset]))
    } catch (error) {
      log.debug({ peer: node, reason: messageOf(error) }, 'sequences not compared')
      await clock.sleep(ASK_EVERY_MS.troubled, signal).catch(() => {})
      return undefined
    }
  }
}
