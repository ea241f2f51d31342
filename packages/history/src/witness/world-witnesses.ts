import { silentLogger } from '@meridian/loop'
import type { Clock, TlsIdentity } from '@meridian/loop'
import { openEtcdStore } from '@meridian/store/etcd'
import type { Recorder } from '../events/recorder.ts'
import { GLOBAL_TIER } from '../events/store-event.ts'
import { prefixesOf } from './ordered-prefixes.ts'
import { StoreWitness } from './store-witness.ts'

const REQUEST_MS_MAX = 3000

/** How to reach the members of etcd that a region has. */
export interface RegionStores {
  readonly id: string
  readonly globalEtcd: { readonly clientUrl: string } | undefined
  readonly regionEtcd: readonly { readonly clientUrl: string }[]
  readonly tls?: TlsIdentity | undefined
}

/**
 * Witnesses of all stores of a world. Their connections do not use the emulated WAN. Each region's store has one witness. G has
 * two, at different voters if two are up. If its member fails, a witness continues at another one.
 */
export class WorldWitnesses implements AsyncDisposable {
  readonly #global: readonly StoreWitness[]
  readonly #regional: readonly StoreWitness[]

  private constructor(global: readonly StoreWitness[], regional: readonly StoreWitness[]) {
    this.#global = global
    this.#regional = regional
  }

  static async open(
    { regions }: { readonly regions: readonly RegionStores[] },
    recorder: Pick<Recorder, 'record'>,
    clock: Clock,
  ): Promise<WorldWitnesses> {
    const tls = regions[0]?.tls
    const open = async (witness: string, tier: string, decodes: boolean, endpoints: readonly string[]) => {
      const store = await openEtcdStore({ endpoints, tls, clock, log: silentLogger, requestTimeoutMs: REQUEST_MS_MAX })
      const prefixes = prefixesOf(tier)
      return new StoreWitness({ witness, tier, decodes, prefixes, store, recorder, clock })
    }
    const voters = regions.flatMap(({ globalEtcd }) => (globalEtcd === undefined ? [] : [globalEtcd.clientUrl]))
    const global = [await open('g-1', GLOBAL_TIER, true, voters)]
    if (voters.length > 1) global.push(await open('g-2', GLOBAL_TIER, false, voters.toReversed()))
    const regional: StoreWitness[] = []
    for (const { id, regionEtcd } of regions) {
      const members = regionEtcd.map(({ clientUrl }) => clientUrl)
      regional.push(await open(id, id, true, members))
    }
    return new WorldWitnesses(global, regional)
  }

  /**
   * Ends the witnesses of the regions first. Commits of regions depend on earlier commits of G, and the witnesses of G, which
   * end later, have seen these. So a checker can require that a commit of G exists, without comparing times of two tiers.
   */
  async finish(signal: AbortSignal): Promise<void> {
    await Promise.all(this.#regional.map((witness) => witness.finish(signal)))
    await Promise.all(this.#global.map((witness) => witness.finish(signal)))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#regional, ...this.#global].map((witness) => witness[Symbol.asyncDispose]()))
  }
}
