import type { ShardId } from '@meridian/topology'
import { covers, overlapping } from '../db/key-sets.ts'
import type { Gate } from '../stored/fence/fence.ts'
import { dutiesByShard } from './duties.ts'
import type { Duty } from './plan/step.ts'

const fits = (duty: Duty | null | undefined, gate: Gate): duty is Duty =>
  duty?.role === 'leader' && gate.token.startsWith(`g${duty.generation}.`) && covers(duty, gate)

/**
 * Knows for each gate the duty whose lease it gets. While its shard is cut or merged, a gate keeps the one that it had. So
 * do all until the region has told a new life its duties.
 */
export class GateDuties {
  #last = new Map<ShardId, Duty | null>()
  /** Until their gates are seen. The next cut may come before that. */
  readonly #opening = new Map<ShardId, Duty>()

  opens(duty: Duty): void {
    this.#opening.set(duty.shard, duty)
  }

  /** Null: the gate gets no lease. */
  of(gates: readonly Gate[], duties: readonly Duty[] | undefined): ReadonlyMap<ShardId, Duty | null> {
    const dutyOf = (gate: Gate): Duty | null => {
      const [present, opening] = [duties && dutiesByShard(duties).get(gate.shard), this.#opening.get(gate.shard)]
      if (fits(opening, gate)) this.#opening.delete(gate.shard)
      if (fits(present, gate)) return present
      const isLed = duties === undefined || overlapping(duties, gate).some(({ role }) => role === 'leader')
      return (isLed && [opening, this.#last.get(gate.shard)].find((duty) => fits(duty, gate))) || null
    }
    return (this.#last = new Map(gates.map((gate) => [gate.shard, dutyOf(gate)])))
  }
}
