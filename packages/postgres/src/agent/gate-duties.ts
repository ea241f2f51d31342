import type { ShardId } from '@meridian/topology'
import type { Gate } from '../fence/fence.ts'
import { covers, overlapping } from '../key-sets.ts'
import type { Duty } from './plan/step.ts'

const fits = (duty: Duty | undefined, gate: Gate): duty is Duty =>
  duty?.role === 'leader' && gate.token.startsWith(`g${duty.generation}.`) && covers(duty, gate)

/**
 * For each gate, the duty whose lease it gets. While its shard is cut or merged, a gate keeps the one that it had. So do all
 * until the region has told a new life its duties. Null: it gets no lease.
 */
export function gateDuties(
  gates: readonly Gate[],
  duties: readonly Duty[] | undefined,
  before: ReadonlyMap<ShardId, Duty | null>,
): Map<ShardId, Duty | null> {
  const dutyOf = (gate: Gate): Duty | null => {
    const over = duties && overlapping(duties, gate)
    const present = over?.find(({ shard }) => shard === gate.shard)
    if (fits(present, gate)) return present
    const last = before.get(gate.shard) ?? undefined
    const isLed = over === undefined || over.some(({ role }) => role === 'leader')
    return isLed && fits(last, gate) ? last : null
  }
  return new Map(gates.map((gate) => [gate.shard, dutyOf(gate)]))
}
