import { GLOBAL_TIER } from '@meridian/history'
import { prefixesOf, StoreWitness } from '@meridian/history/witness'
import type { Clock } from '@meridian/loop'
import { MemoryStore } from '@meridian/store/memory'
import type { SimEtcd } from '../store/sim-etcd.ts'
import type { SimRecorder } from './sim-recorder.ts'

/** Witnesses of every store of a simulated cluster, with direct access to the commits. */
export class SimWitnesses {
  readonly #witnesses: readonly StoreWitness[]

  constructor(stores: Iterable<SimEtcd>, recorder: SimRecorder, clock: Clock) {
    const witnesses: StoreWitness[] = []
    for (const { name, cluster } of stores) {
      const told = { tier: name, prefixes: prefixesOf(name), recorder: recorder.recorder, clock }
      const open = (witness: string, decodes: boolean) =>
        new StoreWitness({ ...told, witness, decodes, store: new MemoryStore(cluster) })
      witnesses.push(open(name === GLOBAL_TIER ? 'g-1' : name, true))
      if (name === GLOBAL_TIER) witnesses.push(open('g-2', false))
    }
    this.#witnesses = witnesses
  }

  /**
   * Finishes the witnesses of the regions first. Their commits may depend on commits of G, which were made before their
   * watches ended. So the witness of G, which finishes last, has those commits.
   */
  async finish(signal: AbortSignal): Promise<void> {
    for (const witness of this.#witnesses.toReversed()) await witness.finish(signal)
  }
}
