import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import { namedBy } from '@meridian/postgres/statements'
import type { Analysis, Named } from '@meridian/postgres/statements'
import { messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { statement as question } from '../server-connection.ts'
import type { Row } from '../server-connection.ts'
import { RUN } from '../session/admission.ts'
import type { Verdict } from '../session/admission.ts'
import type { Line } from '../session/line.ts'
import { hasFailed } from '../session/naming.ts'
import { STATEMENT_BYTES_MAX } from '../session/statement-watch.ts'
import type { Statement } from '../session/statements.ts'
import { CLIENT, FAILED, IDLE, SERVER } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { awaitCopy } from './await-copy.ts'
import { isUtf8 } from './catalog.ts'
import { COPY_EVERY_MS, isCurrent } from './copy-watch.ts'
import type { CopyView, CopyWatch } from './copy-watch.ts'
import { decide } from './decide.ts'
import type { Decision, Situation } from './decide.ts'
import { boundOf, lookUpList, ownerOf, tenantIn } from './owners.ts'
import type { Found } from './owners.ts'
import { ReadSettings, SETTINGS_SQL } from './settings.ts'

/** A transaction changes its database at most so often. */
const HOPS_MAX = 3
const AGAIN: Verdict = { kind: 'wait', until: () => Promise.resolve() }
const NONE: Found = new Map()
/** Look-ups that a transaction remembers. */
const FOUND_MAX = 1_000

const cannotGo = (): SqlError =>
  new SqlError(
    SQLSTATE.notSupported,
    'meridian: this statement needs another database, and its transaction cannot be replayed there',
    'Begin the transaction with SET LOCAL meridian.key, or use two transactions.',
  )

/** Its connection is closed, and the session ends with this. */
function unanswered(error: unknown): never {
  throw new SqlError(SQLSTATE.connectionFailure, `the database did not answer the proxy: ${messageOf(error)}`)
}

/** What the checks know of a transaction. */
class Transaction {
  /** Of its database. */
  address: string | undefined
  hops = 0
  regional: string | undefined
  hasLocked = false
  /** How the copy was when its first statement may have taken a snapshot. */
  snapshot: { readonly view: CopyView; readonly atMs: number } | undefined
  /** Look-ups in a current copy. They spare the owner the same. */
  found: Map<string, string | undefined> | undefined
  /** For each write that is not answered: its only look-up, if that alone names its tenant. */
  writing: (string | undefined)[] = []
  /** When it began to use its database. */
  sinceMs = -Infinity
  mayHaveWritten = false
  hasCommitted = false
  /** Its last statement has failed or rolled back. */
  isUndone = false
}

/** The statement that is being judged. */
interface Pending {
  readonly sinceMs: number
  found?: Found | undefined
  analysis?: Analysis | undefined
  named?: Named | undefined
  /** The checks are off, and would have stepped in. */
  isUnchecked?: boolean
}

/** Gathers what `decide` needs to know about the statements of one session, and lets its writes wait for the reading database. */
export class ReadCheck {
  readonly #line: Line
  readonly #settings = new ReadSettings()
  #transaction = new Transaction()
  #pending: Pending | undefined
  /** Of its last commit that the reading database may lack. */
  #floorMs = -Infinity

  constructor(line: Line) {
    this.#line = line
  }

  /** Whether a statement may run in a database before it is judged there. */
  get mayGoAhead(): boolean {
    const { tenancy, destinations, server } = this.#line
    return tenancy.current !== undefined || destinations.copyAt(server.address)?.view?.isOn === false
  }

  /** See `verdictOn`. */
  judge(statement: Statement): Verdict {
    const { tenancy, destinations, upstream, server, permit, exchange } = this.#line
    const isPlaced = permit !== undefined || upstream.isSettled
    if (tenancy.current !== undefined) {
      if (!isPlaced || server.address !== destinations.reading.address) this.#noteWriter(statement)
      return RUN
    }
    if (!isPlaced) return RUN
    const copy = destinations.copyAt(server.address)
    if (copy?.ownsAll === true) return RUN
    if (exchange.status === FAILED && exchange.isAnswered && !exchange.isRunningBatch && statement.shape.isAtomic)
      return RUN
    return this.#check(statement, copy ?? destinations.watch(server.address, upstream.options.login).copy)
  }

  /** The statement goes to the database, or its refusal does. */
  sent(statement: Statement, isRefused: boolean): void {
    const [line, transaction, pending] = [this.#line, this.#transaction, this.#pending]
    this.#pending = undefined
    const { shape } = statement
    if (!isRefused) this.#settings.sent(statement)
    if (line.tenancy.current !== undefined) return
    const { destinations, server } = line
    const verdict = pending?.analysis?.verdict
    if (line.phase.name !== 'replaying' && !this.#settings.keepsToOwned) {
      if (verdict === undefined) this.#sample(statement)
      else destinations.catalog.seen.note(verdict)
    }
    const copy = destinations.copyAt(server.address)
    if (verdict === undefined || copy?.view === undefined || isRefused) return
    if (pending?.isUnchecked === true) copy.unchecked++
    if (shape.isAtomic || verdict.reach !== 'none') this.#noteSnapshot(copy.view)
    transaction.regional ??= verdict.regional
    transaction.hasLocked ||= verdict.locks.size > 0
    if (verdict.isOpaque || verdict.writes.has('tenant')) {
      const { tenants, lookUps } = pending?.named ?? {}
      transaction.mayHaveWritten = true
      transaction.writing.push(tenants?.length === 0 && lookUps?.length === 1 ? lookUps[0] : undefined)
    }
    if (verdict.reach !== 'none' && copy.view.isOn) line.permit?.reads(copy.era)
  }

  /** Of each answer of the database. @param detail see `detailOf` */
  heard(type: number, detail: string): void {
    const transaction = this.#transaction
    if (type === SERVER.error) transaction.isUndone = true
    else if (type === SERVER.commandComplete) {
      transaction.isUndone = detail === 'ROLLBACK'
      transaction.hasCommitted ||= detail === 'COMMIT'
    } else if (type === SERVER.ready) {
      transaction.hasCommitted ||= detail.charCodeAt(0) === IDLE && !transaction.isUndone
      if (!this.#line.exchange.isAnswered) return
      transaction.writing.length = 0
      this.#line.permit?.reads(undefined)
    }
  }

  /** The fence has refused a row of this tenant. That answers the look-up of its statement. */
  refused(tenant: string): void {
    const [lookUp, ...others] = this.#transaction.writing
    if (lookUp !== undefined && others.length === 0) this.#remember(lookUp, tenant)
  }

  /** The transaction has ended. @returns what its last answers wait for, if it has written elsewhere */
  commitWait(): (() => Promise<void>) | undefined {
    const line = this.#line
    const { mayHaveWritten, hasCommitted } = this.#transaction
    this.#transaction.mayHaveWritten = false
    const { destinations, server } = line
    if (!mayHaveWritten || !hasCommitted || server.address === destinations.reading.address) return undefined
    if (destinations.copyAt(server.address)?.view?.isOn === false) return undefined
    return async () => {
      const [atMs, { maxAgeMs }] = [systemClock.nowMs(), this.#settings]
      const allowsOld = typeof maxAgeMs === 'number' && maxAgeMs > COPY_LEASE.ageMs
      if (!(await awaitCopy(line, allowsOld))) this.#floorMs = atMs
    }
  }

  /** Its client knows that the transaction has ended. */
  finish(): void {
    this.#transaction = new Transaction()
    this.#pending = undefined
    this.#settings.endTransaction()
  }

  /** For a session with a tenant, in another database than the reading one. */
  #noteWriter(statement: Statement): void {
    const { destinations, server, upstream } = this.#line
    const transaction = this.#transaction
    if (transaction.mayHaveWritten || statement.shape.isBegin) return
    const isOn = destinations.copyAt(server.address)?.view?.isOn
    if (isOn === false) return
    if (isOn === true && upstream.isSettled) this.#isCatalogFresh()
    const verdict = destinations.catalog.analyze(statement, server)?.verdict
    transaction.mayHaveWritten = verdict === undefined || verdict.isOpaque || verdict.writes.has('tenant')
  }

  #sample(statement: Statement): void {
    const { destinations, server } = this.#line
    if (!destinations.catalog.takesSample(systemClock.nowMs())) return
    this.#isCatalogFresh()
    destinations.catalog.count(statement, server)
  }

  /** @param sinceMs it must be known to be that of this time, or of a later one */
  #isCatalogFresh(sinceMs?: number): boolean {
    const { destinations, upstream, server } = this.#line
    const { address = server.address } = destinations.reading
    const { login } = upstream.options
    return destinations.catalog.isFresh(
      destinations.watch(address, login).copy.stamp(systemClock.nowMs(), sinceMs),
      address,
      login,
    )
  }

  #check(statement: Statement, copy: CopyWatch): Verdict {
    const line = this.#line
    const { destinations, server, exchange } = line
    const nowMs = systemClock.nowMs()
    const pending = (this.#pending ??= { sinceMs: nowMs })
    this.#arrive(pending)
    const { view } = copy
    const analysis = (pending.analysis = destinations.catalog.analyze(statement, server))
    const isFresh = this.#isCatalogFresh(analysis?.verdict.hasUnknownName === true ? pending.sinceMs : undefined)
    if (view === undefined || analysis === undefined) {
      if (view?.isOn === false || (line.watch.ending() !== undefined && statement.shape.afterEnd !== 'work')) return RUN
      return this.#waitFor(
        `the proxy cannot read the catalog: ${destinations.catalog.failure ?? 'it has no answer yet'}`,
        copy,
        pending,
      )
    }
    const { verdict } = analysis
    if (
      !isFresh &&
      view.isOn &&
      server.address === destinations.reading.address &&
      (statement.shape.isAtomic || verdict.reach !== 'none')
    )
      if (!this.#isCurrent(view, nowMs, pending.sinceMs) && nowMs - pending.sinceMs < COPY_LEASE.ageMs)
        return this.#wait(copy, pending)
    // Its Parse may have taken the snapshot.
    if (line.client.reader.type === CLIENT.bind && statement.shape.isAtomic) this.#noteSnapshot(view)
    if (verdict.reach === 'none' && verdict.locks.size === 0 && verdict.regional === undefined) return RUN

    const { maxAgeMs, isKnown } = this.#settings
    if (!isKnown && view.isOn && verdict.reach !== 'none' && !hasFailed(line))
      return this.#ask(view, SETTINGS_SQL, [], ([row = []]) => this.#settings.note(row))
    if (maxAgeMs instanceof SqlError && verdict.reach !== 'none') return { kind: 'refuse', error: maxAgeMs }
    // Most reads run whoever owns their rows.
    if (
      !verdict.writes.has('tenant') &&
      decide(verdict, this.#situation(view, analysis, pending, 'unknown')).kind === 'run'
    )
      return RUN
    const named = this.#namedBy(statement, analysis)
    if (named === 'incomplete') return { kind: 'incomplete' }
    pending.named = named
    const found =
      pending.found ?? (server.address === destinations.reading.address ? undefined : this.#transaction.found)
    const { owner, key } = ownerOf(named, found ?? NONE, server.address, destinations)
    const situation = this.#situation(
      view,
      analysis,
      pending,
      owner === 'unasked' && view.isOn && hasFailed(line) ? 'unknown' : owner,
    )
    const decision = decide(verdict, situation)
    if (!view.isOn) {
      pending.isUnchecked =
        decision.kind !== 'run' && !(decision.kind === 'go-to-owner' && verdict.writes.has('tenant'))
      return RUN
    }
    // Earlier answers may end the transaction, or show that it has written.
    if (decision.kind !== 'run' && !exchange.isAnswered) return AGAIN
    return this.#carryOut(decision, { copy, view, pending, key, situation })
  }

  #carryOut(decision: Decision, { copy, view, pending, key, situation }: Facts): Verdict {
    const { destinations } = this.#line
    switch (decision.kind) {
      case 'run':
        return RUN
      case 'refuse':
        return decision
      case 'wait':
        return this.#wait(copy, pending)
      case 'go-home':
        return { kind: 'route', key: destinations.homeKey, otherwise: cannotGo() }
      case 'go-back':
      case 'go-to-owner':
        return {
          kind: 'route',
          key: destinations.routedKey(decision.kind === 'go-back' ? undefined : key),
          otherwise: cannotGo(),
        }
      case 'look-up': {
        const lookUps = pending.named?.lookUps ?? []
        return this.#ask(view, COPY_LEASE.lookUpSql, [lookUpList(lookUps)], (rows) => {
          pending.found = new Map(lookUps.map((sql, at) => [sql, tenantIn(rows[at])]))
          if (situation.copy === 'current') for (const [sql, tenant] of pending.found) this.#remember(sql, tenant)
        })
      }
    }
  }

  #remember(lookUp: string, tenant: string | undefined): void {
    const found = (this.#transaction.found ??= new Map())
    if (tenant !== undefined && found.size < FOUND_MAX) found.set(lookUp, tenant)
  }

  /** Notices that the transaction is in another database now. */
  #arrive(pending: Pending): void {
    const [transaction, { server }] = [this.#transaction, this.#line]
    if (transaction.address === server.address) return
    const isFirst = transaction.address === undefined
    if (isFirst) transaction.sinceMs = pending.sinceMs
    else transaction.hops++
    transaction.address = server.address
    transaction.hasLocked = false
    transaction.snapshot = undefined
    pending.found = undefined
  }

  #situation(view: CopyView, { verdict }: Analysis, { sinceMs }: Pending, owner: Situation['owner']): Situation {
    const { destinations, server, tenancy, recorder, phase, upstream, globalWrite } = this.#line
    const [transaction, settings, nowMs] = [this.#transaction, this.#settings, systemClock.nowMs()]
    const { snapshot } = transaction
    const home = verdict.locks.has('global') ? destinations.find(destinations.homeKey) : ''
    const wasLed = recorder.detours > 0 && tenancy.isDiverted
    const isHeld =
      transaction.hasLocked || (this.#line.hasSent && recorder.hasWritten) || globalWrite.table !== undefined
    return {
      owner,
      copy: this.#isCurrent(view, nowMs, sinceMs) ? 'current' : view.state === 'absent' ? 'absent' : 'late',
      hasLooked: view.lookedAtMs >= sinceMs,
      mayOwnAll: view.state === 'owner',
      isOverdue: nowMs - sinceMs > upstream.options.holdMs,
      isAtHome: typeof home !== 'string' && home.clientAddress === server.address,
      isAway: tenancy.isVisiting,
      mayLeave:
        !isHeld && !wasLed && !(phase.name === 'replaying' && tenancy.isDiverted) && transaction.hops < HOPS_MAX,
      regional: transaction.regional ?? verdict.regional,
      isSerializable: settings.isSerializable,
      hasOldSnapshot:
        settings.keepsSnapshot &&
        snapshot !== undefined &&
        !this.#isCurrent(snapshot.view, snapshot.atMs, snapshot.atMs),
      keepsToOwned: settings.keepsToOwned,
    }
  }

  /** Writers wait only for the reading database. So any other must be newer than the transaction. */
  #isCurrent(view: CopyView, nowMs: number, sinceMs: number): boolean {
    const { destinations, server } = this.#line
    const { reading } = destinations
    const { maxAgeMs } = this.#settings
    const floorMs = Math.max(
      this.#floorMs,
      server.address === reading.address ? reading.sinceMs : this.#transaction.sinceMs,
    )
    return isCurrent(view, nowMs, { sinceMs, floorMs, maxAgeMs: typeof maxAgeMs === 'number' ? maxAgeMs : 0 })
  }

  #noteSnapshot(view: CopyView): void {
    this.#transaction.snapshot ??= { view, atMs: systemClock.nowMs() }
  }

  #namedBy({ types }: Statement, analysis: Analysis): Named | 'incomplete' | undefined {
    const { client, server } = this.#line
    const { reader } = client
    if (reader.type !== CLIENT.bind || analysis.verdict.pins.length === 0) return namedBy(analysis)
    const start = reader.peek(Math.min(reader.size, STATEMENT_BYTES_MAX))
    return start === undefined ? 'incomplete' : namedBy(analysis, boundOf(start, types, isUtf8(server.parameters)))
  }

  /** In the client's own session and transaction: it needs the rights and the rows of that. */
  #ask(view: CopyView, sql: string, values: readonly string[], onRows: (rows: Row[]) => void): Verdict {
    const line = this.#line
    const until = async (): Promise<void> => {
      const { exchange, server } = line
      if (hasFailed(line)) return
      if (exchange.isIdle) return onRows(await line.step((signal) => server.ask([question(sql, values)], signal)))
      this.#noteSnapshot(view)
      onRows(await line.step((signal) => server.peek(sql, values, signal)).catch(unanswered))
    }
    return { kind: 'wait', until }
  }

  #wait(copy: CopyWatch, { sinceMs }: Pending): Verdict {
    return { kind: 'wait', until: (signal) => copy.next('reader', sinceMs, COPY_EVERY_MS, signal) }
  }

  #waitFor(why: string, copy: CopyWatch, pending: Pending): Verdict {
    const { destinations, server, upstream } = this.#line
    const { holdMs, login } = upstream.options
    if (systemClock.nowMs() - pending.sinceMs > holdMs)
      return { kind: 'refuse', error: new SqlError(SQLSTATE.notNow, `meridian: ${why}`, 'See: meridian status') }
    destinations.watch(server.address, login)
    return this.#wait(copy, pending)
  }
}

interface Facts {
  readonly copy: CopyWatch
  readonly view: CopyView
  readonly pending: Pending
  readonly key: Key | undefined
  readonly situation: Situation
}
