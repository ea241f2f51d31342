import type { MeridianClient } from '@meridian/client'
import { RolloutServiceDefinition } from '@meridian/protocol'
import type { Rollout } from '@meridian/protocol'
import { isMeridianError, makeVersion, NO_VERSION } from '@meridian/topology'
import type { MadeVersion, Version } from '@meridian/topology'
import { KEYSPACE, SUBJECT } from '../cluster/plan.ts'
import type { Life } from '../kernel/process.ts'
import type { SimRandom } from '../kernel/random.ts'

const PAUSE_MS = 600
const OPTIONS = { timeoutMs: 6000 }
const NAMED = { kind: 'schema', name: KEYSPACE }
const REMOVING = 'removes-'

/** Whether the contract of a version of this workload removes something. */
export const isRemoving = ({ label }: Version): boolean => label.startsWith(REMOVING)

/** Rolls out one or two versions at a time. It pauses and rolls back at will, and retries or rolls back what has halted. */
export class SchemaChanger {
  readonly #client: MeridianClient
  readonly #life: Life
  readonly #random: SimRandom
  #rollout: Rollout | undefined
  #made = 0
  #hasRolledBack = false
  #isWindingUp = false
  #isDone = false

  constructor(client: MeridianClient, life: Life, random: SimRandom) {
    this.#client = client
    this.#life = life
    this.#random = random
  }

  /** It has wound up, and no rollout runs. */
  get isDone(): boolean {
    return this.#isDone
  }

  /** It has seen a version pass its gate. */
  get hasActive(): boolean {
    return (this.#rollout?.active?.number ?? 0) > 0
  }

  /**
   * What a request may name: the active version, or none. A read may also name the one that has not passed its gate yet. A write
   * that waited for the gate would look like a shard that accepts no writes.
   */
  versionToName(random: SimRandom, isWrite: boolean): number {
    const { active, next } = this.#rollout ?? {}
    return (!isWrite && random.chance(0.2) ? next : random.pick([active, undefined]))?.number ?? 0
  }

  /** It begins no further rollout, and brings the last one to its end. */
  windUp(): void {
    this.#isWindingUp = true
  }

  async run(): Promise<void> {
    while (!this.#isDone) {
      await this.#life.clock.sleep(this.#random.between(0.2, 1.8) * PAUSE_MS)
      try {
        await this.#step()
      } catch (error) {
        if (!isMeridianError(error)) throw error
      }
    }
  }

  async #step(): Promise<void> {
    const calls = this.#client.calls.of(RolloutServiceDefinition, OPTIONS)
    const { rollout } = await calls.getRollout({ ...NAMED, withRegions: false, local: false })
    this.#rollout = rollout
    this.#hasRolledBack ||= rollout?.state === 'aborted'
    const steer = { ...NAMED, rollout: rollout?.operation ?? '', validateOnly: false, reason: 'simulation' }
    const mayRollBack = rollout?.stage === 'expand' && this.hasActive && !this.#isWindingUp
    const draw = this.#random.next()
    if (rollout?.state === 'paused') await calls.resumeRollout(steer)
    else if (rollout?.state === 'halted')
      await (mayRollBack && draw < 0.4 ? calls.rollBackRollout(steer) : calls.retryRollout(steer))
    else if (rollout?.state === 'running') {
      // Eagerly at first, so that nearly every run has a rollback.
      if (mayRollBack && draw < (this.#hasRolledBack ? 0.02 : 0.4)) await calls.rollBackRollout(steer)
      else if (mayRollBack && draw < 0.04) await calls.pauseRollout(steer)
    } else if (this.#isWindingUp) this.#isDone = true
    // What a rollback has left is only judged until the next rollout begins.
    else if (rollout?.state !== 'aborted' || draw < 0.3) await this.#start(rollout?.active ?? NO_VERSION)
  }

  async #start(active: Version): Promise<void> {
    const calls = this.#client.calls.of(RolloutServiceDefinition, OPTIONS)
    const first = this.#version(active)
    const made = this.#random.chance(0.4) ? [first, this.#version(first.version)] : [first]
    await calls.putTexts({ texts: made.flatMap(({ texts }) => texts), validateOnly: false })
    await calls.startRollout({
      ...NAMED,
      operation: `rollout-${this.#made}`,
      digest: (made.at(-1) ?? first).version.digest,
      policy: {
        soak: '200ms',
        // With little patience, lost regions are passed over before they are taken over.
        patience: this.#random.pick(['2s', '12s']),
        maxFailurePercent: 0,
        autoRollback: this.#random.chance(0.2),
        regions: [],
      },
      oneStep: false,
      checkOnly: false,
      hints: {},
      validateOnly: false,
      reason: 'simulation',
      requester: '',
    })
  }

  #version(parent: Version): MadeVersion {
    const contract = this.#random.chance(0.5)
    const label = `${contract ? REMOVING : 'adds-'}${++this.#made}`
    return makeVersion({ subject: SUBJECT, parent, label, contract, texts: { change: label } })
  }
}
