import type { Destinations } from '../destinations.ts'
import type { SessionMeter } from '../meter/session-meter.ts'
import { ReadCheck } from '../reads/read-check.ts'
import { LongTexts } from '../scan/long-texts.ts'
import type { ServerConnection } from '../server-connection.ts'
import { CLIENT, FLUSH, message, SERVER } from '../wire/messages.ts'
import { Outbox } from '../wire/outbox.ts'
import type { Peer } from '../wire/peer.ts'
import type { SqlError } from '../wire/sql-error.ts'
import type { PendingCancel } from './cancel.ts'
import { Exchange } from './exchange.ts'
import { GlobalWrite } from './global-write.ts'
import { forgetMissing } from './missing-statements.ts'
import type { Permit, PermitEvents } from './permit.ts'
import { abortedIn, PASSING, transition } from './phase.ts'
import type { Phase, Resumed } from './phase.ts'
import { Prelude } from './prelude.ts'
import { Recorder } from './recording.ts'
import { Refusals } from './refusals.ts'
import { Seams } from './seams.ts'
import type { Shared } from './shared.ts'
import { StatementWatch } from './statement-watch.ts'
import type { Naming } from './statement-watch.ts'
import { Tenancy } from './tenancy.ts'
import type { Translation } from './translation.ts'
import type { Ahead, Upstream } from './upstream.ts'

/** What the functions of the phases ask of their session. */
export interface LineEvents extends PermitEvents {
  onLoss(why: string | SqlError): void
  /** `Line.server` is another one. */
  onMove(left: ServerConnection): void
  onHeld(ms: number): void
  /** @param error undefined if the client has ended the session */
  onEnd(error?: unknown): void
}

/** The state of one session, which the functions of its phases share, and the steps that several of them take. */
export class Line {
  readonly client: Peer
  readonly destinations: Destinations
  readonly upstream: Upstream
  readonly meter: SessionMeter | undefined
  readonly events: LineEvents
  readonly tenancy: Tenancy
  readonly watch: StatementWatch
  readonly shared: Shared
  readonly seams = new Seams()
  readonly exchange = new Exchange()
  readonly recorder = new Recorder()
  readonly prelude = new Prelude()
  readonly refusals = new Refusals()
  readonly globalWrite = new GlobalWrite()
  readonly reads: ReadCheck = new ReadCheck(this)
  readonly longTexts: LongTexts = new LongTexts(this)
  readonly toServer = new Outbox()
  readonly toClient = new Outbox()
  readonly ended = new AbortController()
  /** From the first message of a transaction to its last answer. */
  permit: Permit | undefined
  translation: Translation | undefined
  /** The next message of the client waits for answers, or for the proxy. */
  isBlocked = false
  /** A message has gone to the database since the last transaction ended. */
  hasSent = false
  /** The session has been in another database. */
  hasMoved = false
  /** Ends the session after its transaction. */
  stop: SqlError | undefined
  /** The last message of the database is an error. If it closes now, that is the reason. */
  hasError = false
  /** Interrupts the wait of a statement. */
  waiting: AbortController | undefined
  /** Interrupts the wait for the tenant's database. */
  holding: AbortController | undefined
  pendingCancel: PendingCancel | undefined
  /** Why the permit was lost while the proxy was busy. */
  loss: string | SqlError | undefined
  /** What the end of the transaction waits for is over. */
  hasWaited = false
  /** A tenant that the database has told, and that the transaction does not follow yet. */
  found: Naming | undefined
  /** The missing statement whose Parse is the next to be answered. */
  preparing: string | undefined
  /** The address of the home, if the session has used advisory locks or notifications there. */
  homeUsedAt: string | undefined
  #phase: Phase = PASSING

  constructor(
    client: Peer,
    destinations: Destinations,
    upstream: Upstream,
    meter: SessionMeter | undefined,
    events: LineEvents,
  ) {
    this.client = client
    this.destinations = destinations
    this.upstream = upstream
    this.meter = meter
    this.events = events
    this.shared = destinations.shared
    this.tenancy = new Tenancy(upstream, destinations)
    this.watch = new StatementWatch(
      () => destinations.keyNames,
      () => upstream.server.parameters.get('standard_conforming_strings') === 'off',
      destinations.catalog.forSessions,
      this.longTexts,
    )
  }

  get phase(): Phase {
    return this.#phase
  }

  enter(phase: Phase): void {
    this.#phase = transition(this.#phase, phase)
  }

  get server(): ServerConnection {
    return this.upstream.server
  }

  get hasEnded(): boolean {
    return this.#phase.name === 'ended'
  }

  /** No transaction runs in the database, and nothing is on its way. */
  get isIdle(): boolean {
    return this.exchange.isIdle && this.isQuiet
  }

  /** Nothing is on its way. */
  get isQuiet(): boolean {
    if (this.#phase.name === 'ahead') return false
    return this.exchange.isAnswered && !this.client.reader.isInMessage && !this.server.peer.reader.isInMessage
  }

  /** Whether the database has answered all. If not, it asks for the answers. */
  isAnswered(): boolean {
    if (!this.exchange.isAnswered && this.exchange.isInBatch) this.toServer.add(FLUSH)
    return this.exchange.isAnswered
  }

  /** The current message of the client is taken again when something has changed. */
  block(): false {
    this.isBlocked = true
    return false
  }

  /** A transaction begins with the prelude, or with the current message of the client. */
  begin(): void {
    this.recorder.begin(this.watch.unnamed)
  }

  /** Takes the current message of the client. @param out undefined: the database gets it, or another, in some other way */
  pass(out: Outbox | undefined): void {
    const { reader } = this.client
    this.recorder.sending(reader)
    if (this.#phase.name === 'replaying') this.#phase.replay.sent(reader.type)
    this.exchange.sent(reader.type)
    this.hasSent = true
    this.upstream.forgetState()
    reader.pass(out)
  }

  sendPrelude(): void {
    for (const whole of this.prelude.take()) {
      this.exchange.sent(whole.readUInt8())
      this.recorder.sent(whole)
      forgetMissing(this, whole)
      if (this.#phase.name === 'replaying') this.#phase.replay.sent(whole.readUInt8())
      this.toServer.add(whole[0] === CLIENT.parse ? (this.translation?.parse(whole) ?? whole) : whole)
    }
  }

  endPermit(): void {
    this.permit?.end()
    this.permit = undefined
  }

  /** Tells the client each parameter of the database that differs from `told`. */
  tellParameters(told: ReadonlyMap<string, string>): void {
    for (const [name, value] of this.server.parameters)
      if (told.get(name) !== value) this.toClient.add(message(SERVER.parameter, name, value))
  }

  /** One exchange with the database, under its time limit. */
  step<T>(call: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return this.upstream.steps(this.ended.signal)(call)
  }

  /** See `Upstream.settle`. */
  settle(ahead?: Ahead): Promise<void> {
    return this.upstream.settle(
      this.watch,
      (left) => this.events.onMove(left),
      this.ended.signal,
      ahead,
      this.holding?.signal,
    )
  }

  /** Lets the client wait for `work`. Then the session goes on in the phase that `work` returns, or else in `next`. */
  aside(work: () => Promise<Resumed | void>, next: Resumed = this.#resumable()): Promise<void> {
    return this.busy({ name: 'aside', next }, async () => (await work()) ?? next)
  }

  /** Stays in a phase of `isBusy` until `work` returns the next. A failure ends the session. */
  async busy(phase: Phase, work: () => Promise<Resumed>): Promise<void> {
    try {
      this.enter(phase)
      this.toServer.flush(this.server.peer.socket)
      this.enter(await work())
    } catch (error) {
      this.events.onEnd(abortedIn(this.#phase)?.lastError(this.exchange) ?? error)
    }
    const { loss } = this
    this.isBlocked = true
    this.loss = undefined
    if (loss !== undefined && this.permit !== undefined && !this.hasEnded) this.events.onLoss(loss)
    else this.events.onResume()
  }

  #resumable(): Resumed {
    const phase = this.#phase
    return phase.name === 'begun' || phase.name === 'replaying' || phase.name === 'aborted' ? phase : PASSING
  }
}
