import { pollUntil } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import { ranText, runOnce } from '../command/run-once.ts'
import type { WorkloadOptions } from '../workload.ts'
import { programEnv } from './proxies.ts'
import type { RegionProxy } from './proxies.ts'

/** A program that fails sooner at its first start cannot work, ms. */
const TRIAL_MS = 3000
const SETTLE_MS_MAX = 20_000
const AGAIN_AFTER_MS = 1000

/** Keeps the user's program running in each client region, as its supervisor would. */
export class OwnPrograms implements AsyncDisposable {
  readonly #stopping = new AbortController()
  /** For each region whose last run has failed: when the next began. */
  readonly #doubted = new Map<string, number>()
  readonly #clock: Clock
  readonly #loops: readonly Promise<void>[]
  /** Resolves when all have passed their trial. Rejects with the output of one that has not. */
  readonly ready: Promise<unknown>

  constructor(options: WorkloadOptions, command: readonly string[], clients: readonly RegionProxy[]) {
    this.#clock = options.context.clock
    const failed = Promise.withResolvers<never>()
    this.#loops = clients.map((proxy) => this.#keep(options, command, proxy).catch(failed.reject))
    this.ready = Promise.race([failed.promise, options.context.clock.sleep(TRIAL_MS, options.context.signal)])
  }

  /** Waits until each has shown that it works, or has had its chance: the last fault may have ended it a moment ago. */
  async settled(signal: AbortSignal): Promise<void> {
    const clock = this.#clock
    const works = (): boolean => this.#doubted.values().every((sinceMs) => clock.nowMs() - sinceMs > TRIAL_MS)
    await pollUntil(works, Boolean, { clock, signal, everyMs: 100, limitMs: SETTLE_MS_MAX })
  }

  async #keep({ recorder, context, seed }: WorkloadOptions, command: readonly string[], proxy: RegionProxy) {
    const { clock } = context
    const { signal } = this.#stopping
    const { region } = proxy
    const env = { ...(await programEnv(proxy)), MERIDIAN_WORKLOAD_SEED: String(seed) }
    const trialEndMs = clock.nowMs() + TRIAL_MS
    while (!signal.aborted) {
      const t0 = recorder.now()
      if (this.#doubted.has(region)) this.#doubted.set(region, clock.nowMs())
      const { code, ...ran } = await runOnce(command, env, signal)
      const outcome = signal.aborted ? 'stopped' : code === 0 ? 'ok' : 'failed'
      if (outcome === 'failed' && clock.nowMs() < trialEndMs)
        throw new MeridianError('INVALID_ARGUMENT', `the workload's program ${command[0]} in ${region} ${ranText(ran)}`)
      if (outcome === 'failed') this.#doubted.set(region, Infinity)
      else this.#doubted.delete(region)
      recorder.record({ kind: 'drill.program', role: 'workload', region, t0, outcome, ...ran })
      await clock.sleep(AGAIN_AFTER_MS, signal).catch(() => {})
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort(new Error('stopped'))
    await Promise.all(this.#loops)
  }
}
