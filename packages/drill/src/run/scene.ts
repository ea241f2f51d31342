import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { HOME } from '@meridian/cli'
import type { MeridianClient } from '@meridian/client'
import { EMPTY_KEY, MeridianError, operationId, regionId } from '@meridian/topology'
import type { Key, KeyspaceName } from '@meridian/topology'
import type { Processes, StartedFault } from '../faults/fault.ts'
import type { Drill, Step } from '../file/drill-file.ts'
import { readDrill } from '../file/read-drill.ts'
import { stepText } from '../file/step-kinds.ts'
import { waitUntil } from '../wait-until.ts'
import type { Waiting } from '../wait-until.ts'

type Condition = Extract<Step, { name: 'until' }>['with']
type Fault = Pick<StartedFault, 'end'>

/** A look at more shards than these takes CPU time from the cluster, so a pause follows it. */
const MANY = 100
const PAUSE_MS = 100

/** What the steps of a scene are about. */
export interface SceneOptions extends Waiting {
  /** The region under test. */
  readonly region: string
  /** The target of a transfer. */
  readonly heir?: string
  /** A pause after each question about a transfer, so that they do not disturb a measurement, ms. */
  readonly restMs?: number
  /** In a region that stays up. */
  readonly client: MeridianClient
  readonly keyspace: KeyspaceName
  /** One of each shard that is hit. The first one names the leader, and the range of a transfer. */
  readonly keys: readonly Key[]
  /** How many shards have acknowledged no write yet that was due after `sinceMs`. */
  readonly unserved: (sinceMs: number) => number
  readonly faults: { begin(fault: { readonly kind: 'kill' | 'pause' } & Processes, forMs: number): Promise<Fault> }
}

/** When a condition held for the first and for the last shard or range, ms since the first step. */
export interface Reached {
  readonly firstMs: number
  readonly lastMs: number
}

/**
 * Plays a drill of `chaos/drills/scenes` under the workload of a benchmark or of the demo, which measures between the steps.
 * Unlike `runDrill` it follows many shards, adds no load and judges no objective. It knows only the steps of those files.
 */
export class Scene {
  /** When the first step began, by the clock. */
  begunMs = Number.NaN
  /** Of the transfer, as they were first seen. */
  readonly phases: { readonly phase: string; readonly atMs: number }[] = []
  readonly #drill: Drill
  readonly #options: SceneOptions
  readonly #leaders: readonly (string | undefined)[]
  readonly #faults: Fault[] = []
  #played = 0

  private constructor(drill: Drill, options: SceneOptions) {
    this.#drill = drill
    this.#options = options
    this.#leaders = this.#leadersNow()
  }

  static async open(name: string, options: SceneOptions): Promise<Scene> {
    return new Scene((await readDrill(join(HOME, `chaos/drills/scenes/${name}.yaml`))).drill, options)
  }

  /** Plays the next steps, up to and with the one that is named. */
  async playTo(last: Step['name'] | Condition): Promise<Reached> {
    if (this.#played === 0) this.begunMs = this.#options.clock.nowMs()
    for (const step of this.#drill.steps.slice(this.#played)) {
      this.#played += 1
      const firstMs = await this.#play(step)
      const lastMs = this.#elapsedMs()
      if (step.name === last || step.with === last) return { firstMs: firstMs ?? lastMs, lastMs }
    }
    throw new Error(`assertion: no step ${last} is left in ${this.#drill.name}`)
  }

  async #play(step: Step): Promise<number | undefined> {
    const { faults, region, signal } = this.#options
    if (step.name === 'until') return this.#until(step.with)
    if (step.name === 'transfer') await this.#transfer()
    else if (step.name === 'heal') await Promise.all(this.#faults.splice(0).map((fault) => fault.end(signal)))
    else if (step.name === 'kill' || step.name === 'pause') {
      const id = step.with.process === 'leader' ? this.#leaders[0] : undefined
      if (step.with.process !== undefined && id === undefined)
        throw new MeridianError('NO_ROUTE', `no node is known for: ${stepText(step, () => region)}`)
      this.#faults.push(await faults.begin({ kind: step.name, region: regionId(region), id }, step.with.for))
    } else throw new Error(`assertion: a scene cannot ${stepText(step)}`)
    return undefined
  }

  /** @returns when the first progress was seen */
  async #until(condition: Condition): Promise<number | undefined> {
    const { clock, signal } = this.#options
    const sinceMs = clock.nowMs()
    let all: number | undefined
    let firstMs: number | undefined
    await waitUntil(this.#options, `"${condition}" in ${this.#drill.name}`, async () => {
      const left = await this.#left(condition, sinceMs)
      all ??= left
      if (left < all) firstMs ??= this.#elapsedMs()
      if (left > MANY) await clock.sleep(PAUSE_MS, signal)
      return left === 0
    })
    return firstMs
  }

  /** For how many ranges, shards or nodes the condition does not hold yet. */
  async #left(condition: Condition, sinceMs: number): Promise<number> {
    const { client, keyspace, region, unserved, signal } = this.#options
    switch (condition) {
      case 'taken-over':
        return client.router.map.global.ranges.list(keyspace).filter(({ owner }) => owner === region).length
      case 'new-leader':
        return this.#leadersNow().filter((leader, at) => leader === undefined || leader === this.#leaders[at]).length
      case 'writes-again':
        return unserved(sinceMs)
      case 'standby-again': {
        const { nodes } = await client.control.status(regionId(region), { signal })
        return nodes.filter(({ status }) => status !== 'up').length
      }
      default:
        throw new Error(`assertion: a scene cannot wait for ${condition}`)
    }
  }

  /** @throws MeridianError TRANSFER_ENDED if it is aborted */
  async #transfer(): Promise<void> {
    const { client, keyspace, keys, heir = '', restMs = 0, clock, signal } = this.#options
    const id = operationId(`scene-${randomUUID()}`)
    const order = { keyspace, key: keys[0] ?? EMPTY_KEY, target: regionId(heir), reason: this.#drill.name }
    await client.operations.transfer(id, order, { signal })
    await waitUntil(this.#options, 'the transfer to end', async () => {
      const { phase, ended, note } = await client.operations.get(id, { signal })
      if (this.phases.at(-1)?.phase !== phase) this.phases.push({ phase, atMs: this.#elapsedMs() })
      if (ended && phase !== 'done') throw new MeridianError('TRANSFER_ENDED', `the transfer was ${phase}: ${note}`)
      if (!ended) await clock.sleep(restMs, signal)
      return ended
    })
  }

  #leadersNow(): (string | undefined)[] {
    const { client, keyspace, keys } = this.#options
    return keys
      .map((key) => client.router.route(keyspace, key))
      .map((found) => (found.ok ? found.route.leader : undefined))
  }

  #elapsedMs(): number {
    return this.#options.clock.nowMs() - this.begunMs
  }
}
