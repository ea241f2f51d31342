import { backoffMs, InterruptibleSleep, LinkedAbort } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { TargetServiceDefinition, TextServiceDefinition } from '@meridian/protocol'
import type { TargetOrder, TargetReport } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { getOrInsert, isMeridianError, MeridianError, Versions } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { serversFor } from './region-api.ts'
import { SubjectWorker } from './subject-worker.ts'
import type { SubjectHandler } from './subject-worker.ts'

export interface RolloutTargetOptions {
  /** A node gets the subjects of its pool. An application names its process, and the subjects that it follows. */
  readonly as: { readonly nodeId: NodeId } | { readonly application: string; readonly subjects: readonly string[] }
  /** By kind of subject: `schema`, `parameters`. */
  readonly kinds: Readonly<Record<string, SubjectHandler>>
  readonly pool: Pick<ChannelPool, 'channel'>
  /** Of its own region. */
  readonly servers: readonly string[]
  readonly clock: Clock
  readonly log: Logger
  readonly random: () => number
}

const CALL_MS = 10_000
const LEAVE_MS = 1000
const BACKOFF = { delayMsMin: 100, delayMsMax: 2000 }
/** For a node whose region has long had no controller. */
const SLOW_BACKOFF = { delayMsMin: 1000, delayMsMax: 30_000 }

/** Makes a node or an application a target of rollouts. It follows the orders of its region, and reports what it has. */
export class RolloutTarget {
  /** Reads manifests and texts through the region. */
  readonly versions: Versions
  readonly #options: RolloutTargetOptions
  readonly #workers = new Map<string, SubjectWorker>()
  readonly #unsent = new Set<string>()
  readonly #sending: InterruptibleSleep
  readonly #names: { readonly nodeId: string; readonly application: string }
  /** A node asks its home server first, to which it is connected anyway. */
  readonly #servers: readonly string[]
  #server: string
  #session = ''

  constructor(options: RolloutTargetOptions) {
    const { as, pool, servers, clock } = options
    this.#options = options
    this.#sending = new InterruptibleSleep(clock)
    this.#servers = 'nodeId' in as ? serversFor(as.nodeId, servers) : servers
    this.#server = this.#servers[0] ?? ''
    this.#names = 'nodeId' in as ? { ...as, application: '' } : { nodeId: '', application: as.application }
    this.versions = new Versions((request, signal) =>
      clientOf(TextServiceDefinition, pool.channel(this.#server)).getTexts(request, { timeoutMs: CALL_MS, signal }),
    )
  }

  /** Observes and reports again, because what the target has may have changed. @param subject absent: all */
  changed(subject?: string): void {
    for (const [name, worker] of this.#workers) if (name === (subject ?? name)) worker.changed()
  }

  /**
   * Runs until `signal` aborts, and until the handlers have returned. Work goes on while no server answers.
   *
   * @throws MeridianError INVALID_ARGUMENT or FORBIDDEN if the servers refuse an application
   */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, random } = this.#options
    const servers = this.#servers
    const { application } = this.#names
    try {
      for (let failures = 0; !signal.aborted; failures += 1) {
        try {
          await this.#follow(signal, () => (failures = 0))
        } catch (error) {
          if (signal.aborted) break
          const isRefusal = isMeridianError(error, 'INVALID_ARGUMENT') || isMeridianError(error, 'FORBIDDEN')
          if (application !== '' && isRefusal) throw error
          const { controller: named, spreadMs } = isMeridianError(error, 'NOT_CONTROLLER') ? error.details : {}
          log[failures === 2 * servers.length + 2 ? 'warn' : 'debug']({ err: error }, 'no orders of rollouts')
          // Until the node has registered, every server says the same, and each would cost a handshake.
          if (!isMeridianError(error, 'NODE_UNKNOWN')) this.#server = named ?? servers[failures % servers.length] ?? ''
          // The handshakes of thousands of nodes would keep a new controller from their renewals.
          if (application === '' && Number(spreadMs) > 0)
            await clock.sleep(Number(spreadMs) * random(), signal).catch(() => {})
          if (named !== undefined && failures === 0) continue
          // A new controller waits only a short time for applications.
          const isEager = failures < 30 || application !== ''
          const pauseMs = isEager ? backoffMs(BACKOFF, failures, random) : backoffMs(SLOW_BACKOFF, 5, random)
          await clock.sleep(pauseMs, signal).catch(() => {})
        }
      }
    } finally {
      if (application !== '' && this.#session !== '')
        await this.#client
          .sendReports({ ...this.#names, session: this.#session, reports: [], leaving: true }, { timeoutMs: LEAVE_MS })
          .catch(() => {})
      await Promise.all([...this.#workers.values()].map((worker) => worker.stop()))
      this.#workers.clear()
    }
  }

  get #client() {
    return clientOf(TargetServiceDefinition, this.#options.pool.channel(this.#server))
  }

  async #follow(signal: AbortSignal, heard: () => void): Promise<never> {
    const { as, kinds } = this.#options
    using over = new LinkedAbort(signal)
    const request = { ...this.#names, kinds: Object.keys(kinds), subjects: 'subjects' in as ? [...as.subjects] : [] }
    let reporting: Promise<void> | undefined
    try {
      for await (const message of this.#client.watchOrders(request, { signal: over.signal })) {
        heard()
        this.#session = message.session
        await this.#take(message.orders, message.region, message.unconfirmed)
        reporting ??= this.#report(over.signal).catch((error: unknown) => over.abort(error))
      }
      throw new MeridianError('UNAVAILABLE', 'the stream of orders ended')
    } finally {
      over.abort(new Error('the stream of orders ended'))
      await reporting
    }
  }

  async #take(orders: readonly TargetOrder[], region: string, unconfirmed: boolean): Promise<void> {
    const { kinds, clock, log, random } = this.#options
    for (const order of orders) {
      const { subject } = order
      const handler = kinds[subject.slice(0, subject.indexOf('/'))]
      if (handler === undefined) continue
      const onReport = (): void => {
        this.#unsent.add(subject)
        this.#sending.interrupt()
      }
      const make = () => new SubjectWorker({ subject, handler, versions: this.versions, onReport, clock, log, random })
      const worker = getOrInsert(this.#workers, subject, make)
      if (!unconfirmed) worker.take(order, region)
    }
    if (unconfirmed) return
    for (const [subject, worker] of this.#workers) {
      if (orders.some((order) => order.subject === subject)) continue
      this.#workers.delete(subject)
      await worker.stop()
    }
    for (const handler of Object.values(kinds)) handler.keepOnly?.(orders.map(({ subject }) => subject))
  }

  /** One call at a time, so that an old report never replaces a newer one. */
  async #report(signal: AbortSignal): Promise<never> {
    for (const subject of this.#workers.keys()) this.#unsent.add(subject)
    for (;;) {
      for (const subject of this.#unsent) {
        this.#unsent.delete(subject)
        const report: TargetReport | undefined = this.#workers.get(subject)?.report
        if (report === undefined) continue
        const request = { ...this.#names, session: this.#session, reports: [report], leaving: false }
        await this.#client.sendReports(request, { timeoutMs: CALL_MS, signal })
      }
      await this.#sending.wait(Infinity, signal)
    }
  }
}
