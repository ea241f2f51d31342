import { hostname } from 'node:os'
import { RolloutTarget } from '@meridian/agent'
import type { Observation, Order } from '@meridian/agent'
import { unlessAborted, withTimeLimit } from '@meridian/loop'
import {
  formatMs,
  inForceText,
  MeridianError,
  messageOf,
  NO_VERSION,
  parameterSubject,
  readParameterSet,
  valueOf,
  valuesIn,
} from '@meridian/topology'
import type { ParameterValues, ValueInForce, Version } from '@meridian/topology'

const TIMEOUT_MS_DEFAULT = 20_000
/** The longest timer of Node. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1

/** No two of these functions run at once, unless one has exceeded `timeoutMs`. Operators see the messages of their errors. */
export interface ParameterOptions {
  /** Uses the values of a version, for the own region. A key that is absent means its default. If it throws, it gets the former values again. */
  readonly apply: (values: ParameterValues) => void | Promise<void>
  /** Throws to refuse a version. It is asked before any process applies that version, and must change nothing. */
  readonly check?: ((values: ParameterValues) => void | Promise<void>) | undefined
  /** Throws while the process is not healthy. That halts a rollout whose wave has reached it. It is asked every 2 s then. */
  readonly health?: (() => void | Promise<void>) | undefined
  /** The values that the process really uses. A key that is left out counts as applied. */
  readonly inForce?: (() => ParameterValues | Promise<ParameterValues>) | undefined
  /** Unique among the processes of a region: 1 to 64 letters, digits, ".", "_" and "-". Default: host name and process id. */
  readonly process?: string | undefined
  /** For the first values, and for each call of these functions, ms. Default 20,000. */
  readonly timeoutMs?: number | undefined
}

type Parts = Omit<ConstructorParameters<typeof RolloutTarget>[0], 'as' | 'kinds'>

/** One process that follows one parameter set. It keeps its values while no server answers. */
export class ParameterWatch implements AsyncDisposable {
  readonly #subject: string
  readonly #options: ParameterOptions
  readonly #parts: Parts
  readonly #timeoutMs: number
  readonly #target: RolloutTarget
  readonly #closing = new AbortController()
  readonly #first = Promise.withResolvers<void>()
  readonly #ended: Promise<void>
  #has: { readonly version: Version; readonly values: ParameterValues } | undefined
  /** False after a failure of `apply` that could not be undone. */
  #isSure = true

  /** @param open has this watch until it is closed */
  constructor(name: string, options: ParameterOptions, parts: Parts, open: Set<ParameterWatch>) {
    const { timeoutMs = TIMEOUT_MS_DEFAULT, process: application = ownName() } = options
    if (typeof options.apply !== 'function') throw new MeridianError('INVALID_ARGUMENT', 'apply must be a function')
    if (!(timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX))
      throw new MeridianError('INVALID_ARGUMENT', `timeoutMs must be above 0 and at most ${TIMEOUT_MS_MAX}`)
    this.#subject = parameterSubject(name)
    this.#options = options
    this.#parts = parts
    this.#timeoutMs = timeoutMs
    const parameters = {
      check: async (order: Order, signal: AbortSignal) => {
        if (this.#has === undefined) await this.#begin(order, signal)
        await this.#check(await valuesOf(order, order.version, signal))
      },
      reach: (order: Order, signal: AbortSignal) => this.#reach(order, signal),
      observe: () => this.#observe(),
    }
    this.#target = new RolloutTarget({
      ...parts,
      as: { application, subjects: [this.#subject] },
      kinds: { parameters },
    })
    open.add(this)
    this.#ended = this.#target
      .run(this.#closing.signal)
      .catch((error: unknown) => {
        if (this.#has !== undefined) parts.log.error({ err: error, name }, 'the parameter set is no longer followed')
        this.#first.reject(error)
      })
      .finally(() => open.delete(this))
  }

  /** 0 before the first version of the set. */
  get version(): number {
    return this.#has?.version.number ?? 0
  }

  /** Those that `apply` has taken last. */
  get values(): ParameterValues {
    return this.#has?.values ?? {}
  }

  /** Reports again. Call it when `inForce` or `health` has another answer. */
  changed(): void {
    this.#target.changed()
  }

  /** Tells the region that this process has left, so that no rollout waits for it. Closing the client does that too. */
  close(): Promise<void> {
    this.#closing.abort(new MeridianError('INTERRUPTED', 'the watch was closed'))
    return this.#ended
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Waits for the first values, and closes the watch if they do not come. */
  async started(): Promise<this> {
    const wait = (late: AbortSignal): Promise<void> =>
      unlessAborted(this.#first.promise, late).catch((error: unknown) => {
        if (!late.aborted || this.#closing.signal.aborted) throw error
        const message = `no values of ${this.#subject} were applied within ${formatMs(this.#timeoutMs)}`
        throw new MeridianError(
          'UNAVAILABLE',
          `${message}; check the servers, and that the cluster version is 4 or later`,
        )
      })
    try {
      await withTimeLimit(this.#parts.clock, this.#timeoutMs, wait, this.#closing.signal)
      return this
    } catch (error) {
      await this.close()
      throw error
    }
  }

  async #reach(order: Order, signal: AbortSignal): Promise<void> {
    // A process that starts during a rollout begins with the active version. So it stays, and can tell why it refuses the next.
    if (this.#has === undefined) await this.#begin(order, signal)
    const { version, stage } = order
    if (this.#isSure && this.#has?.version.digest === version.digest) return
    const values = await valuesOf(order, version, signal)
    if (stage !== 'revert' && version.number > 0) await this.#check(values)
    try {
      await this.#apply(version, values)
    } catch (error) {
      this.#isSure = false
      if (this.#has !== undefined) await this.#apply(this.#has.version, this.#has.values).catch(() => {})
      throw error
    }
  }

  async #begin(order: Order, signal: AbortSignal): Promise<void> {
    const values = await valuesOf(order, order.active, signal)
    try {
      if (order.active.number > 0) await this.#check(values)
      await this.#apply(order.active, values)
      this.#first.resolve()
    } catch (error) {
      this.#first.reject(error)
      throw error
    }
  }

  async #check(values: ParameterValues): Promise<void> {
    await this.#call('check', () => this.#options.check?.(values))
  }

  async #apply(version: Version, values: ParameterValues): Promise<void> {
    await this.#call('apply', () => this.#options.apply(values))
    this.#has = { version, values }
    this.#isSure = true
  }

  async #observe(): Promise<Observation> {
    if (this.#has === undefined) return { has: NO_VERSION }
    const { version, values } = this.#has
    const used = (await this.#call('inForce', () => this.#options.inForce?.())) ?? {}
    const inForce = Object.entries(values).map(([key, wanted]): ValueInForce => {
      // Callers without types may give numbers.
      const value = String((valueOf(used, key) as string | number | undefined) ?? wanted)
      return value === wanted
        ? { key, value, state: 'applied', note: '' }
        : { key, value, state: 'differs', note: `its version has ${wanted}` }
    })
    const unhealthy = await this.#call('health', () => this.#options.health?.()).then(() => undefined, messageOf)
    if (!this.#isSure) return { has: version, unhealthy: 'it could not go back to these values' }
    return { has: version, unhealthy, details: { values: inForceText(inForce) } }
  }

  /** A function that hangs must hold up neither a rollback nor `close`. */
  #call<T>(name: string, work: () => T | Promise<T>): Promise<T> {
    const limited = (late: AbortSignal): Promise<T> =>
      unlessAborted((async () => work())(), late).catch((error: unknown) => {
        if (!late.aborted || this.#closing.signal.aborted) throw error
        throw new MeridianError('UNAVAILABLE', `${name} did not return within ${formatMs(this.#timeoutMs)}`)
      })
    return withTimeLimit(this.#parts.clock, this.#timeoutMs, limited, this.#closing.signal)
  }
}

async function valuesOf({ versions, region }: Order, version: Version, signal: AbortSignal): Promise<ParameterValues> {
  const set = await readParameterSet(versions, version, signal)
  return Object.freeze(set === undefined ? {} : valuesIn(set, region))
}

const ownName = (): string =>
  `${hostname()
    .replaceAll(/[^\w.-]/g, '-')
    .slice(0, 50)}-${process.pid}`
