import type { MeridianClient } from '@meridian/client'
import { ResidencyServiceDefinition } from '@meridian/protocol'
import { isMeridianError, keyBytes, operationId, regionId } from '@meridian/topology'
import type { OperationId, RangeDescriptor, RegionId } from '@meridian/topology'
import { KEYSPACE } from '../cluster/plan.ts'
import type { RegionPlan } from '../cluster/plan.ts'
import type { Life } from '../kernel/process.ts'
import type { SimRandom } from '../kernel/random.ts'

const PAUSE_MS = 1500
const OPTIONS = { timeoutMs: 12_000 }

/** Sets and clears residency rules, and changes standbys without regard to them. */
export class RuleSetter {
  readonly counts = { rulesSet: 0, refusedByRules: 0 }
  readonly #client: MeridianClient
  readonly #life: Life
  readonly #regions: readonly RegionId[]
  readonly #random: SimRandom
  #requests = 0
  #stopped = false

  constructor(client: MeridianClient, life: Life, plans: readonly RegionPlan[], random: SimRandom) {
    this.#client = client
    this.#life = life
    this.#regions = plans.map(({ region }) => regionId(region))
    this.#random = random
  }

  async run(): Promise<void> {
    for (;;) {
      await this.#life.clock.sleep(this.#random.between(0.2, 1.8) * PAUSE_MS)
      if (this.#stopped) return
      try {
        await this.#change(this.#random.pick(this.#client.router.map.global.ranges.list(KEYSPACE)))
      } catch (error) {
        if (!isMeridianError(error)) throw error
        if (error.code === 'RESIDENCY_VIOLATION') this.counts.refusedByRules += 1
      }
    }
  }

  stop(): void {
    this.#stopped = true
  }

  async #change(range: RangeDescriptor): Promise<void> {
    const { start, owner, standbys } = range
    const calls = this.#client.calls.of(ResidencyServiceDefinition, OPTIONS)
    const operation = this.#operation()
    const ofKeyspace = { operation, keyspace: KEYSPACE, validateOnly: false }
    const ofRange = { ...ofKeyspace, key: Buffer.from(keyBytes(start)) }
    const other = this.#random.pick(this.#regions.filter((region) => region !== owner))
    const draw = this.#random.next()
    if (draw < 0.4) {
      const assignments = [{ start, owner, standbys: [other] }]
      await this.#client.control.assign(operation, KEYSPACE, assignments, [range], OPTIONS)
    } else if (draw < 0.5) await calls.clearResidency(ofRange)
    else if (draw < 0.55) await calls.setResidency({ ...ofKeyspace, regions: [...this.#regions] })
    else {
      await calls.setResidency({ ...ofRange, regions: draw < 0.9 ? [owner, ...standbys] : [owner, other] })
      this.counts.rulesSet += 1
    }
  }

  #operation(): OperationId {
    return operationId(`rules-${++this.#requests}`)
  }
}
