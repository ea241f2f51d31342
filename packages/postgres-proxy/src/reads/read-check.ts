import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import { namedBy, usesOf } from '@meridian/postgres/statements'
import type { Analysis, Named } from '@meridian/postgres/statements'
import { messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { statement as question } from '../server-connection.ts'
import type { Row } from '../server-connection.ts'
import { RUN } from '../session/admission.ts'
import type { Verdict } from '../session/admission.ts'
import type { Line } from '../session/line.ts'
import { hasFailed } from '../session/naming.ts'
import { OBSTACLES_SQL, obstaclesOf } from '../session/session-state.ts'
import { STATEMENT_BYTES_MAX } from '../session/statement-watch.ts'
import type { Statement } from '../session/statements.ts'
import { cannotLeave } from '../session/visit.ts'
import { CLIENT, FAILED, SERVER } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { isCatalogFresh, isUtf8 } from './catalog.ts'
import { COPY_EVERY_MS, isCurrent } from './copy-watch.ts'
import type { CopyView, CopyWatch } from './copy-watch.ts'
import { decide } from './decide.ts'
import type { Decision, Situation } from './decide.ts'
import { boundOf, lookUpList, ownerOf, tenantIn } from './owners.ts'
import type { Found } from './owners.ts'
import { decideUses } from './per-database.ts'
import { RemoteWrite } from './remote-write.ts'
import { ReadSettings, SETTINGS_SQL } from './settings.ts'
import { SqlPrepared } from './sql-prepared.ts'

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

const noCatalog = (why = 'it has no answer yet'): SqlError =>
  new SqlError(SQLSTATE.notNow, `meridian: the proxy cannot read the catalog: ${why}`, 'See: meridian status')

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
}

/** The statement that is being judged. */
interface Pending {
  readonly sinceMs: number
  found?: Found | undefined
  analysis?: Analysis | undefined
  named?: Named | undefined
  /** Set if it uses what each database has for itself. */
  perDatabase?: Analysis | undefined
  /** What keeps the session in its database. */
  obstacles?: readonly string[]
  /** The checks are off, and would have stepped in. */
  isUnchecked?: boolean
}

interface Facts {
  readonly copy: CopyWatch
  readonly view: CopyView
  readonly pending: Pending
}

/** Gathers what `decide` needs to know about the statements of one session, and lets its writes wait for the reading database. */
export class ReadCheck {
  readonly #line: Line
  readonly #settings = new ReadSettings()
  readonly #write = new RemoteWrite()
  readonly #prepared = new SqlPrepared()
  #transaction = new Transaction()
  #pending: Pending | undefined

  constructor(line: Line) {
    this.#line = line
  }

  /** Whether a statement may run in a database before it is judged there. */
  get mayGoAhead(): boolean {
    const { tenancy, destinations, server, watch } = this.#line
    if (destinations.copyAt(server.address)?.view?.isOn === false) return true
    return tenancy.current !== undefined && !(watch.statement && destinations.catalog.mayNeedHome(watch.statement))
  }

  /** See `verdictOn`. */
  judge(given: Statement): Verdict {
    const statement = this.#prepared.expand(given)
    const { upstream, permit, tenancy, destinations } = this.#line
    if (tenancy.current === undefined) destinations.unused.usedAll()
    const isPlaced = permit !== undefined || upstream.isSettled
    const verdict = this.#judgeRows(statement, isPlaced)
    return verdict.kind === 'run' && isPlaced ? this.#judgeUses(statement) : verdict
  }

  /** See `decideUses`. */
  #judgeUses(statement: Statement): Verdict {
    const line = this.#line
    const { tenancy, destinations, upstream, server, exchange } = line
    const { catalog } = destinations
    let analysis = this.#pending?.analysis
    if (analysis === undefined && !catalog.mayNeedHome(statement)) return RUN
    analysis ??= catalog.analyze(statement, server)
    const uses = analysis && usesOf(analysis.verdict, tenancy.current !== undefined)
    if (uses?.length === 0 || (hasFailed(line) && exchange.isAnswered && statement.shape.isAtomic)) return RUN

    const nowMs = systemClock.nowMs()
    const pending = (this.#pending ??= { sinceMs: nowMs })
    pending.perDatabase = analysis
    const { copy } = destinations.watch(server.address, upstream.options.login)
    const { view } = copy
    const isOverdue = nowMs - pending.sinceMs > upstream.options.holdMs
    if (view === undefined || uses === undefined) {
      if (view?.isOn === false) return RUN
      isCatalogFresh(line)
      return isOverdue ? { kind: 'refuse', error: noCatalog(catalog.failure) } : this.#wait(copy, pending)
    }
    const home = destinations.find(destinations.homeKey)
    const isHome = typeof home === 'string' ? undefined : home.clientAddress === server.address
    const mayOwnAll = view.state === 'owner' || view.lookedAtMs < pending.sinceMs
    const ownsRows = tenancy.current !== undefined || copy.ownsAll || (mayOwnAll ? undefined : false)
    const place = { isHome, ownsRows, isOverdue, regional: [] }
    const { isKnown, regional } = this.#settings
    if (view.isOn && !isKnown && !hasFailed(line) && decideUses(uses, place) !== 'run') return this.#askSettings(view)
    const decision = decideUses(uses, { ...place, regional })
    if (!view.isOn) pending.isUnchecked ||= decision !== 'run'
    else if (decision === 'wait') return this.#wait(copy, pending)
    else if (decision !== 'run') return { kind: 'refuse', error: decision }
    else if (isHome === true && (uses.includes('locks') || uses.includes('notify'))) line.homeUsedAt = server.address
    return RUN
  }

  #judgeRows(statement: Statement, isPlaced: boolean): Verdict {
    const { tenancy, destinations, upstream, server, exchange } = this.#line
    if (tenancy.current !== undefined) {
      if (!isPlaced || server.address !== destinations.reading.address) this.#write.noteNamed(this.#line, statement)
      return RUN
    }
    if (!isPlaced) return RUN
    const copy = destinations.copyAt(server.address)
    if (copy?.ownsAll === true) return RUN
    if (exchange.status === FAILED && exchange.isAnswered && !exchange.isRunningBatch && statement.shape.isAtomic)
      return RUN
    return this.#prepare(statement, copy ?? destinations.watch(server.address, upstream.options.login).copy)
  }

  /** The statement goes to the database, or its refusal does. */
  sent(statement: Statement, isRefused: boolean): void {
    const [line, transaction, pending] = [this.#line, this.#transaction, this.#pending]
    this.#pending = undefined
    if (!isRefused) {
      this.#settings.sent(statement)
      this.#prepared.sent(statement)
    }
    const { destinations, server } = line
    const { regional } = this.#settings
    if (pending?.isUnchecked === true && !isRefused) destinations.copyAt(server.address)?.countUnchecked()
    if (line.tenancy.current !== undefined) {
      if (pending?.perDatabase !== undefined)
        destinations.catalog.seen.note(pending.perDatabase.verdict, true, regional)
      return
    }
    const verdict = pending?.analysis?.verdict
    if (line.phase.name !== 'replaying' && !this.#settings.keepsToOwned) {
      if (verdict === undefined) this.#sample(this.#prepared.expand(statement))
      else destinations.catalog.seen.note(verdict, false, regional)
    }
    const copy = destinations.copyAt(server.address)
    if (verdict === undefined || copy?.view === undefined || isRefused) return
    if (statement.shape.isAtomic || verdict.reach !== 'none') this.#noteSnapshot(copy.view)
    transaction.regional ??= verdict.regional
    transaction.hasLocked ||= verdict.locks.size > 0
    if (this.#write.note(verdict)) {
      const { tenants, lookUps } = pending?.named ?? {}
      transaction.writing.push(tenants?.length === 0 && lookUps?.length === 1 ? lookUps[0] : undefined)
    }
    if (verdict.reach !== 'none' && copy.view.isOn) line.permit?.reads(copy.era)
  }

  /** Of each answer of the database. @param detail see `detailOf` */
  heard(type: number, detail: string): void {
    this.#write.heard(type, detail)
    this.#prepared.heard(type, this.#line.exchange.isAnswered)
    if (type !== SERVER.ready || !this.#line.exchange.isAnswered) return
    this.#transaction.writing.length = 0
    this.#line.permit?.reads(undefined)
  }

  /** The fence has refused a row of this tenant. That answers the look-up of its statement. */
  refused(tenant: string): void {
    const [lookUp, ...others] = this.#transaction.writing
    if (lookUp !== undefined && others.length === 0) this.#remember(lookUp, tenant)
  }

  /** See `RemoteWrite.mayWait`. */
  get mayCommitWait(): boolean {
    return this.#write.mayWait(this.#line)
  }

  /** The transaction has ended. @returns what its last answers wait for, if it has written elsewhere */
  commitWait(): (() => Promise<void>) | undefined {
    return this.#write.waitFor(this.#line, this.#settings.allowsOld)
  }

  /** Its client knows that the transaction has ended. */
  finish(): void {
    this.#transaction = new Transaction()
    this.#pending = undefined
    this.#write.clear()
    this.#settings.endTransaction()
  }

  #sample(statement: Statement): void {
    const { destinations, server } = this.#line
    if (!destinations.catalog.takesSample(systemClock.nowMs())) return
    isCatalogFresh(this.#line)
    destinations.catalog.count(statement, server)
  }

  /** Waits until there is a look at the copy, and a catalog to judge the statement by. */
  #prepare(statement: Statement, copy: CopyWatch): Verdict {
    const line = this.#line
    const { destinations, server, upstream } = line
    const nowMs = systemClock.nowMs()
    const pending = (this.#pending ??= { sinceMs: nowMs })
    this.#arrive(pending)
    const { view } = copy
    const analysis = (pending.analysis = destinations.catalog.analyze(statement, server))
    const isFresh = isCatalogFresh(line, analysis?.verdict.hasUnknownName === true ? pending.sinceMs : undefined)
    if (view !== undefined && analysis !== undefined) {
      const hasRows = statement.shape.isAtomic || analysis.verdict.reach !== 'none'
      // A current copy answers rightly whatever a statement reads.
      const needsFresh = view.isOn && hasRows && server.address === destinations.reading.address
      if (isFresh || !needsFresh || this.#isCurrent(view, nowMs, pending.sinceMs))
        return this.#check(statement, analysis, { copy, view, pending })
    }
    if (view?.isOn === false || (line.watch.ending() !== undefined && statement.shape.afterEnd !== 'work')) return RUN
    if (nowMs - pending.sinceMs > upstream.options.holdMs)
      return { kind: 'refuse', error: noCatalog(destinations.catalog.failure) }
    destinations.watch(server.address, upstream.options.login)
    return this.#wait(copy, pending)
  }

  #check(statement: Statement, analysis: Analysis, facts: Facts): Verdict {
    const line = this.#line
    const { destinations, server, exchange } = line
    const [{ verdict }, { view, pending }] = [analysis, facts]
    // Its Parse may have taken the snapshot.
    if (line.client.reader.type === CLIENT.bind && statement.shape.isAtomic) this.#noteSnapshot(view)
    if (verdict.reach === 'none' && verdict.locks.size === 0 && verdict.regional === undefined) return RUN

    const { maxAgeMs, isKnown } = this.#settings
    if (!isKnown && view.isOn && verdict.reach !== 'none' && !hasFailed(line)) return this.#askSettings(view)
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
    const hasLease = situation.copy === 'current'
    const leaves = decision.kind === 'go-home' || (decision.kind === 'go-to-owner' && owner === 'elsewhere')
    if (!leaves || !line.watch.mayHaveObstacle || hasFailed(line)) return this.#carryOut(decision, facts, key, hasLease)
    const { obstacles } = pending
    if (obstacles === undefined)
      return this.#ask(view, OBSTACLES_SQL, [], (rows) => void (pending.obstacles = obstaclesOf(rows, line.watch)))
    if (obstacles.length === 0) return this.#carryOut(decision, facts, key, hasLease)
    // Its table may be a temporary one of the same name. If not, the fence refuses the write.
    const staying = decide(verdict, { ...situation, mayLeave: false })
    if (staying.kind === 'refuse') return { kind: 'refuse', error: cannotLeave(obstacles) }
    return this.#carryOut(staying, facts, key, hasLease)
  }

  /** @param key of a tenant that the statement names */
  #carryOut(decision: Decision, { copy, view, pending }: Facts, key: Key | undefined, hasLease: boolean): Verdict {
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
          if (hasLease) for (const [sql, tenant] of pending.found) this.#remember(sql, tenant)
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
      this.#write.floorMs,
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

  #askSettings(view: CopyView): Verdict {
    return this.#ask(view, SETTINGS_SQL, [], ([row = []]) => this.#settings.note(row))
  }

  #wait(copy: CopyWatch, { sinceMs }: Pending): Verdict {
    return { kind: 'wait', until: (signal) => copy.next('reader', sinceMs, COPY_EVERY_MS, signal) }
  }
}
