import type { Clock, Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { Peer } from '../stored/peers.ts'
import { overlaps } from '../stored/sequence-layout.ts'
import type { Progression } from '../stored/sequence-layout.ts'
import { askPeer } from './ask-peer.ts'

// Prevents two regions from generating the same id. Their sequences have one increment and different offsets: with an increment
// of 16, us-east generates 1, 17, 33 and eu-west 2, 18, 34. `SequenceWatch` uses this file to learn whether a peer (another
// region's database) has the same offset, and to make peers skip ids that were wrongly generated here.

/** How often the offsets of a peer are read, in ms. `troubled` applies while an offset is shared or unknown. */
export const ASK_EVERY_MS = { calm: 30_000, troubled: 1_000 }
const ANSWER_MS_MAX = 5_000

/**
 * A local sequence may have generated ids that belong to a peer. This query moves the peer's bound past those ids, and returns
 * the peer's offsets.
 */
const EXCHANGE = `
with passed as (
  update meridian.course set reached = value + sign(step::numeric) from unnest($1::text[], $2::numeric[]) strayed (name, value)
  where sequence::text = name and (value - reached) * step >= 0)
select sequence::text as name, step, remainder from meridian.course`

/** The values of a sequence that belong to this database. The table `meridian.course` stores them. */
export interface SequenceAllocation {
  readonly name: string
  /** The recorded increment. Null until the agent has recorded the sequence. */
  readonly step: string | null
  /** The remainder of this database's values, modulo `step`. Null until the agent has recorded the present increment. */
  readonly remainder: string | null
  /** The furthest value that the sequence may have generated outside its allocation. Null if it never left it. */
  readonly strayed: string | null
}

export interface PeerOffsetsOptions {
  readonly peers: ReadonlyMap<NodeId, Pick<Peer, 'address' | 'state'>>
  readonly clock: Clock
  readonly log: Logger
}

interface Exchange {
  /** The local allocations at the time of the exchange, as JSON. Empty after a failure. */
  readonly own: string
  readonly atMs: number
  readonly offsets: ReadonlyMap<string, Progression>
}

/** Polls the sequence offsets of all peers, and reports to them the values that were generated here outside the allocation. */
export class PeerOffsets {
  readonly #options: PeerOffsetsOptions
  readonly #exchanges = new Map<NodeId, Exchange>()
  readonly #asking = new Map<NodeId, Promise<void>>()
  #exchangeCount = 0

  constructor(options: PeerOffsetsOptions) {
    this.#options = options
  }

  /** Changes when an exchange has ended, and when a peer begins or ceases to answer. */
  get version(): string {
    return [this.#exchangeCount, ...this.#options.peers.values().map(({ state }) => typeof state)].join()
  }

  /** A peer whose values of the sequence overlap those that have the increment `step` and include `value`. */
  overlappingPeer(name: string, step: string | null, value: string | null): NodeId | undefined {
    return this.#options.peers.keys().find((node) => this.#overlapsAt(node, name, step, value) === true)
  }

  /** @returns undefined while the values of either database are unknown */
  #overlapsAt(node: NodeId, name: string, step: string | null, value: string | null): boolean | undefined {
    const theirs = this.#exchanges.get(node)?.offsets.get(name)
    if (theirs === undefined || step === null || value === null) return undefined
    return overlaps(theirs, { step: BigInt(step), next: BigInt(value) })
  }

  /**
   * Starts the exchanges that are due. After a failure, the next call tries again.
   *
   * @returns whether all peers that answer are known to have other offsets
   */
  ask(
    allocations: readonly SequenceAllocation[],
    signal: AbortSignal,
    ageMsMax: typeof ASK_EVERY_MS = ASK_EVERY_MS,
  ): boolean {
    const { peers, clock } = this.#options
    const known = allocations.filter(({ remainder }) => remainder !== null)
    const own = JSON.stringify(known.map(({ name, step, remainder, strayed }) => [name, step, remainder, strayed]))
    let areDistinct = true
    for (const [node, { address, state }] of peers) {
      const last = this.#exchanges.get(node)
      const hasNoOverlap = known.every(
        ({ name, step, remainder }) => this.#overlapsAt(node, name, step, remainder) === false,
      )
      areDistinct &&= hasNoOverlap || typeof state !== 'object'
      const isFresh = last?.own === own && clock.nowMs() < last.atMs + ageMsMax[hasNoOverlap ? 'calm' : 'troubled']
      // A peer's `state` is an object only while its database responds.
      if (known.length === 0 || isFresh || typeof state !== 'object' || this.#asking.has(node)) continue
      const storeExchange = (theirs: Exchange['offsets'] | undefined): void => {
        const offsets = theirs ?? last?.offsets ?? new Map<string, Progression>()
        this.#exchanges.set(node, { own: theirs === undefined ? '' : own, atMs: clock.nowMs(), offsets })
        this.#asking.delete(node)
        this.#exchangeCount += 1
      }
      this.#asking.set(node, this.#exchange(node, address, known, signal).then(storeExchange))
    }
    return areDistinct
  }

  /** Waits for readings that begin after this call. A peer that does not answer keeps its last reading. */
  async refresh(allocations: readonly SequenceAllocation[], signal: AbortSignal): Promise<void> {
    await Promise.all(this.#asking.values())
    this.ask(allocations, signal, { calm: 0, troubled: 0 })
    await Promise.all(this.#asking.values())
  }

  /** @returns undefined after a failure */
  async #exchange(
    node: NodeId,
    address: Peer['address'],
    allocations: readonly SequenceAllocation[],
    signal: AbortSignal,
  ): Promise<Exchange['offsets'] | undefined> {
    const { clock, log } = this.#options
    const strayed = allocations.filter((each) => each.strayed !== null)
    const exchange = (db: Database): Promise<Record<'name' | 'step' | 'remainder', string>[]> =>
      rows(db, EXCHANGE, [strayed.map(({ name }) => name), strayed.map((each) => each.strayed)])
    try {
      const theirs = await askPeer(address, exchange, ANSWER_MS_MAX, signal)
      return new Map(theirs.map(({ name, step, remainder }) => [name, { step: BigInt(step), next: BigInt(remainder) }]))
    } catch (error) {
      log.debug({ peer: node, reason: messageOf(error) }, 'sequences not compared')
      await clock.sleep(ASK_EVERY_MS.troubled, signal).catch(() => {})
      return undefined
    }
  }
}
