import type { SynchronousRecord } from '@meridian/protocol'
import type { NodeId } from '@meridian/topology'
import { isIn } from './database.ts'
import type { Database } from './database.ts'
import { Violation } from './ledger.ts'
import type { World } from './world.ts'

const NONE: SynchronousRecord = { state: 'none', standby: '', revision: 0n }

/**
 * Simulates the control plane's record of each database's synchronous standby. `in-step` promises that commits wait for
 * the standby, which may then take over automatically; `alone` withdraws that promise.
 */
export class SynchronousRecords {
  /** The regions whose `in-step` requests are held in the network until their next request has committed. */
  readonly delayed = new Set<NodeId>()
  readonly #world: World
  readonly #records = new Map<NodeId, SynchronousRecord>()
  readonly #inFlight = new Map<NodeId, SynchronousRecord>()
  #revision = 0n

  constructor(world: World) {
    this.#world = world
  }

  get(node: NodeId): SynchronousRecord {
    return this.#records.get(node) ?? NONE
  }

  /** Writes a database's record. Returns undefined if the request is refused or gets no response. */
  set({ node, isCut }: Database, wanted: SynchronousRecord): SynchronousRecord | undefined {
    if (isCut) return undefined
    if (wanted.state === 'in-step' && this.delayed.has(node)) return void this.#inFlight.set(node, wanted)
    const answer = this.#commit(node, wanted)
    const late = this.#inFlight.get(node)
    if (late) this.#commit(node, late)
    this.#inFlight.delete(node)
    return answer
  }

  #commit(node: NodeId, wanted: SynchronousRecord): SynchronousRecord | undefined {
    const isLate = wanted.revision !== this.get(node).revision && this.#world.mutant.flaw !== 'no revision'
    if (wanted.state === 'in-step' && isLate) return undefined
    this.#records.set(node, wanted.state === 'none' ? NONE : { ...wanted, revision: ++this.#revision })
    return this.get(node)
  }

  /** Checks that each standby which could take over automatically now has every row that the owner has acknowledged. */
  check(): void {
    const world = this.#world
    if (!world.ledger.isIntact) return
    for (const range of world.ranges.all) {
      const { state, standby } = this.get(range.owner)
      const candidate = range.standbys.find((node) => node === standby)
      if (state !== 'in-step' || candidate === undefined) continue
      const missing = world.database(range.owner).disk.rows.difference(world.database(candidate).disk.rows)
      const lacked = [...missing].filter((row) => isIn(range, row) && world.ledger.protectedRows.has(row))
      if (lacked.length === 0) continue
      const { steady, installing } = world.position(candidate, range) ?? {}
      if (world.mutant.flaw === 'any copy in step' ? installing === false : steady === true)
        throw new Violation('in step', `${candidate} may take over without ${lacked.join()}`)
    }
  }
}
