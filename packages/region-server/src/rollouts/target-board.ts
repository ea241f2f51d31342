import { InterruptibleSleep, LinkedAbort, unlessAborted } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { GlobalView, OwnershipService } from '@meridian/global'
import type { TargetOrder, TargetReport, WatchOrdersResponse } from '@meridian/protocol'
import type { RegionView } from '@meridian/region'
import { getOrInsert, MeridianError, nodesIn, subjectParts } from '@meridian/topology'
import type { NodeId, NodeRecord, RegionId, SubjectRecord } from '@meridian/topology'
import { isMissed, orderOf, readerOrder } from './target-state.ts'
import type { TargetFacts } from './target-state.ts'

export const APPLICATION = 'app:'
const APPLICATIONS_MAX = 10_000
const AGAIN_MS = 1000
/** Applications find a new controller within this time, ms. */
const SETTLE_MS = 10_000

export interface BoardSources {
  readonly region: RegionId
  readonly globalView: Pick<GlobalView, 'subjects' | 'isRestoring' | 'subscribe'>
  readonly regionView: Pick<RegionView, 'nodes' | 'nodeRecords'>
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly clock: Clock
}

export interface Watcher {
  /** A node's id, or `APPLICATION` and a name. */
  readonly id: string
  /** Who has opened the stream. */
  readonly caller: string
  /** The name of its client certificate. Empty if it has another identity. Undefined without TLS, where nobody is checked. */
  readonly client: string | undefined
  readonly kinds: readonly string[]
  readonly subjects: readonly string[]
}

interface Stream {
  readonly session: string
  readonly reports: Map<string, TargetReport>
  readonly rest: InterruptibleSleep
  readonly end: AbortController
}

interface Entry {
  watcher: Watcher
  stream: Stream | undefined
  sent: readonly TargetOrder[]
  readonly failures: Map<string, Pick<TargetReport, 'operation' | 'error'>>
}

/** Whoever is a target can halt a rollout. So an application is one only of a subject that names it. */
const isTargetOf = ({ subject, nodes, clients }: SubjectRecord, { client }: Watcher): boolean =>
  !nodes && (client === undefined || (clients ?? [subjectParts(subject).name]).includes(client))

/** The targets of a region and their reports, in the memory of its controller. It lasts for one term. */
export class TargetBoard implements Disposable {
  readonly #sources: BoardSources
  readonly #entries = new Map<string, Entry>()
  readonly #unsubscribe: () => void
  readonly #sinceMs: number
  /** The subjects that an earlier controller may have given orders for. */
  readonly #inherited: ReadonlySet<string>
  readonly #over = new AbortController()
  /** The last read of the global tier that was asked for, and whether it still waits for the one before. */
  #read = { done: Promise.resolve(), isWaiting: false }
  #sessions = 0
  #applications = 0

  constructor(sources: BoardSources) {
    this.#sources = sources
    let { subjects, isRestoring } = sources.globalView
    this.#sinceMs = sources.clock.nowMs()
    this.#inherited = new Set(subjects.keys())
    this.#unsubscribe = sources.globalView.subscribe(() => {
      if (subjects === sources.globalView.subjects && isRestoring === sources.globalView.isRestoring) return
      ;({ subjects, isRestoring } = sources.globalView)
      for (const entry of this.#entries.values()) {
        entry.stream?.rest.interrupt()
        this.#forgetIfGone(entry)
      }
    })
  }

  /** A new stream of a target ends its old one. */
  async *watch(watcher: Watcher, signal: AbortSignal): AsyncGenerator<WatchOrdersResponse, never> {
    const { region, clock } = this.#sources
    using end = new LinkedAbort(signal)
    const session = `${clock.nowMs()}/${(this.#sessions += 1)}`
    const stream = { session, reports: new Map(), rest: new InterruptibleSleep(clock), end }
    const entry = this.#admit(watcher, stream)
    try {
      yield { session, region, orders: this.#ordersOf(watcher), unconfirmed: true }
      // An earlier server may have sent newer orders than this view has. An old one could take back an active version.
      await unlessAborted(this.#catchUp(), end.signal)
      for (let told: string | undefined; ; await stream.rest.wait(Infinity, end.signal)) {
        const orders = this.#ordersOf(watcher)
        const text = JSON.stringify(orders)
        if (text === told) continue
        told = text
        entry.sent = orders
        yield { session, region, orders, unconfirmed: false }
      }
    } finally {
      if (entry.stream === stream) {
        entry.stream = undefined
        this.#forgetIfGone(entry)
      }
    }
  }

  /** @throws MeridianError SESSION_EXPIRED unless the session is that of the target's present stream */
  report(
    from: Pick<Watcher, 'id' | 'caller'>,
    session: string,
    reports: readonly TargetReport[],
    isLeaving: boolean,
  ): void {
    const entry = this.#entries.get(from.id)
    if (
      entry !== undefined &&
      isLeaving &&
      entry.watcher.caller === from.caller &&
      (entry.stream?.session ?? session) === session
    ) {
      entry.sent = []
      entry.stream?.end.abort(new MeridianError('UNAVAILABLE', 'the target has left'))
      return this.#forgetIfGone(entry)
    }
    if (entry?.stream?.session !== session || entry.watcher.caller !== from.caller)
      throw new MeridianError('SESSION_EXPIRED', `${from.id} has no such stream of orders here: open a new one`)
    for (const report of reports) {
      const { subject, state, operation, error } = report
      const record = this.#sources.globalView.subjects.get(subject)
      if (record === undefined) continue
      if (from.id.startsWith(APPLICATION) && !isTargetOf(record, entry.watcher)) {
        if (entry.watcher.subjects.includes(subject))
          entry.stream.reports.set(subject, { ...report, details: {}, failedShards: [] })
        continue
      }
      entry.stream.reports.set(subject, report)
      if (state === 'failed') entry.failures.set(subject, { operation, error })
      else if (state === 'done' && report.stage === 'expand') entry.failures.delete(subject)
    }
  }

  /** Nothing records the applications that follow a subject. So a new controller must not take their absence for their consent. */
  isSettling({ subject, nodes }: SubjectRecord): boolean {
    return !nodes && this.#inherited.has(subject) && this.#sources.clock.nowMs() - this.#sinceMs < SETTLE_MS
  }

  /** The nodes of the subject's pool, or else the applications that follow it. */
  targets(record: SubjectRecord): TargetFacts[] {
    const { subject, operation } = record
    const factsOf = (id: string, status?: NodeRecord['status']): TargetFacts => {
      const { stream, sent, watcher, failures } = this.#entries.get(id) ?? {}
      const failure = failures?.get(subject)
      return {
        id,
        status,
        isReader: status === undefined && watcher !== undefined && !isTargetOf(record, watcher),
        isConnected: stream !== undefined,
        isAble: status === undefined || watcher?.kinds.some((kind) => subject.startsWith(`${kind}/`)) === true,
        sent: sent?.find((order) => order.subject === subject),
        report: stream?.reports.get(subject),
        failure: failure?.operation === operation ? failure.error : '',
      }
    }
    if (record.nodes)
      return nodesIn(this.#sources.regionView.nodeRecords(), record)
        .filter(({ duty }) => duty !== 'decommissioned')
        .map(({ nodeId, status }) => factsOf(nodeId, status))
    const following = this.#entries.values().filter(({ watcher }) => watcher.subjects.includes(subject))
    return Array.from(following, ({ watcher }) => factsOf(watcher.id))
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
    const why = new MeridianError('NOT_CONTROLLER', 'This server is no longer the controller of the region.')
    for (const { stream } of this.#entries.values()) stream?.end.abort(why)
    this.#over.abort(why)
  }

  /** Resolves after a read that begins after this call. Streams share it: thousands of nodes may return at once. */
  #catchUp(): Promise<void> {
    if (!this.#read.isWaiting) {
      const done = this.#read.done.then(() => {
        this.#read.isWaiting = false
        return this.#readGlobalTier(this.#over.signal)
      })
      this.#read = { done, isWaiting: true }
    }
    return this.#read.done
  }

  async #readGlobalTier(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        return await this.#sources.ownership.catchUp(signal)
      } catch {
        await this.#sources.clock.sleep(AGAIN_MS, signal).catch(() => {})
      }
    }
  }

  #admit(watcher: Watcher, stream: Stream): Entry {
    const { id, caller } = watcher
    const entry = getOrInsert(this.#entries, id, (): Entry => {
      if (id.startsWith(APPLICATION)) {
        if (this.#applications >= APPLICATIONS_MAX)
          throw new MeridianError('OVERLOADED', `${APPLICATIONS_MAX} applications follow rollouts in this region`)
        this.#applications += 1
      }
      return { watcher, stream: undefined, sent: [], failures: new Map() }
    })
    // Also without a stream: the entry of a process that has vanished holds up its rollout.
    if (entry.watcher.caller !== caller)
      throw new MeridianError('FORBIDDEN', `another caller follows rollouts as ${id}: choose another name`)
    entry.stream?.end.abort(
      new MeridianError('INVALID_ARGUMENT', `another process follows rollouts as ${id}: give each its own name`),
    )
    return Object.assign(entry, { watcher, stream })
  }

  #ordersOf(watcher: Watcher): TargetOrder[] {
    const { id, subjects } = watcher
    const { region, globalView, regionView } = this.#sources
    const node = regionView.nodes.get(id as NodeId)?.node
    if (node !== undefined)
      return [...globalView.subjects.values()].flatMap((record) =>
        record.nodes && record.pool === node.pool ? orderOf(record, region, id) : [],
      )
    return subjects.flatMap((subject) => {
      const record = globalView.subjects.get(subject)
      if (record !== undefined)
        return isTargetOf(record, watcher) ? orderOf(record, region, id) : readerOrder(subject, record.active)
      // A restore deletes the records before it brings them back.
      return globalView.isRestoring ? [] : readerOrder(subject)
    })
  }

  #forgetIfGone({ watcher: { id }, stream, sent }: Entry): void {
    if (stream !== undefined || !id.startsWith(APPLICATION)) return
    const isAwaited = sent.some((order) => {
      const record = this.#sources.globalView.subjects.get(order.subject)
      return record !== undefined && isMissed(record, order)
    })
    if (!isAwaited && this.#entries.delete(id)) this.#applications -= 1
  }
}
