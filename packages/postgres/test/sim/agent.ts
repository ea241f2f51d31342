import type { ShardPosition } from '@meridian/protocol'
import type { SeededRandom } from '@meridian/testkit'
import type { NodeId } from '@meridian/topology'
import { AGENT_LIMITS } from '../../src/agent/plan/step.ts'
import type { Duty, Facts, Planned, Step } from '../../src/agent/plan/step.ts'
import { positionsOf } from '../../src/agent/positions.ts'
import { Schedule } from '../../src/agent/schedule.ts'
import type { DatabaseState } from '../../src/agent/state.ts'
import type { Database } from './database.ts'
import { carryOut, StepFailure } from './steps.ts'
import type { Context, Work } from './steps.ts'

export type Planner = (facts: Facts) => Planned[]

const LIMITS = { ...AGENT_LIMITS, idleMs: 5_000, deleteAfterMs: 8_000 }

interface AgentParts extends Pick<Context, 'db' | 'isReleased' | 'onDeleted'> {
  readonly others: readonly Database[]
  readonly planner: Planner
  readonly random: SeededRandom
  readonly onEnded: (step: Step, failure: string | undefined) => void
}

/** One life of an agent: what `Reconciler` and `Peer` do around the real plan and the real schedule. */
export class Agent {
  duties: readonly Duty[] | undefined
  planned: readonly Planned[] = []
  readonly #parts: AgentParts
  readonly #schedule: Schedule
  readonly #peers: Map<NodeId, DatabaseState | string | undefined>
  readonly #running = new Map<Step, Work<unknown>>()

  constructor(parts: AgentParts) {
    this.#parts = parts
    this.#schedule = new Schedule(() => parts.random.next())
    this.#peers = new Map(parts.others.map(({ node }) => [node, undefined]))
    parts.db.recordBoot()
  }

  facts(): Facts {
    const { db } = this.#parts
    const [duties, peers] = [this.duties ?? [], this.#peers]
    return { self: db.node, duties, local: db.observe(), peers, synchronousStandby: undefined, limits: LIMITS }
  }

  positions(): ShardPosition[] {
    const waits = this.planned.flatMap((it) =>
      it.kind === 'wait' && it.obstacle ? { on: it.on, obstacle: it.obstacle } : [],
    )
    const obstacles = [...this.#schedule.failures, ...waits]
    return positionsOf({ ...this.facts(), obstacles, lost: new Map(), copiedBytes: new Map() })
  }

  assign(duties: readonly Duty[]): void {
    const isKnown = ({ shard, generation, role }: Duty) =>
      this.duties?.some((each) => each.shard === shard && each.generation === generation && each.role === role)
    if (!duties.every(isKnown)) for (const node of this.#peers.keys()) this.#forget(node)
    this.duties = duties
  }

  read(peer: Database): void {
    if (this.#parts.db.reaches(peer)) return void this.#peers.set(peer.node, peer.observe())
    this.#peers.set(peer.node, 'no answer')
    for (const step of this.#running.keys()) if ('peer' in step && step.peer === peer.node) this.#end(step, 'no answer')
  }

  reconcile(): void {
    const { db, others, planner } = this.#parts
    if (this.duties === undefined) return
    const facts = this.facts()
    this.planned = planner(facts)
    const connectTo = (node: NodeId): Database => {
      const peer = others.find((each) => each.node === node && db.reaches(each))
      if (peer === undefined) throw new StepFailure('no answer')
      return peer
    }
    const steps = this.planned.filter((each) => each.kind !== 'wait')
    for (const step of this.#schedule.take(steps, this.#schedule.running, db.clock.nowMs))
      this.#running.set(step, carryOut({ ...this.#parts, local: facts.local, connectTo }, step))
  }

  /** Each running step does at least one transaction. */
  work(): void {
    for (const [step, work] of this.#running) {
      try {
        if (work.next().done || (this.#parts.random.int(2) === 0 && work.next().done)) this.#end(step)
      } catch (error) {
        if (!(error instanceof StepFailure)) throw error
        this.#end(step, error.message)
      }
    }
  }

  #end(step: Step, failure?: string): void {
    this.#running.delete(step)
    if ('peer' in step) this.#forget(step.peer)
    this.#schedule.ended(step, this.#parts.db.clock.nowMs, failure)
    this.#parts.onEnded(step, failure)
  }

  #forget(node: NodeId): void {
    if (typeof this.#peers.get(node) === 'object') this.#peers.set(node, undefined)
  }
}
