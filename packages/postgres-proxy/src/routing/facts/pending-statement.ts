// The pure function `route` (`postgres/src/routing/route.ts`) decides where a statement runs. If it needs a fact that costs a
// query, it answers `ask`. This file fetches such facts while the statement waits, and keeps them until it is sent or refused.
//
// A statement names a tenant directly (`WHERE tenant = $1`), or by a row's key (`WHERE id = $1`), which needs a look-up: a
// query for that row's tenant. Probes are queries with the statement's own conditions, which find the tenants that it can
// reach. Obstacles are session state that cannot move, such as temporary tables. The home is the database that owns the global
// tables. A part is the analysis of a whole statement, or of only its write or its read, which are routed separately if it writes
// one tenant and reads all. Pins are a part's conditions that name tenants or keys.

import { systemClock } from '@meridian/loop'
import type { Ask, Facts, Owned, ProbeExtent } from '@meridian/postgres/routing'
import { namedBy } from '@meridian/postgres/statements'
import type { Named, PerDatabase, StatementAnalysis } from '@meridian/postgres/statements'
import { OBSTACLES_SQL, obstaclesOf } from '../../sql/obstacles.ts'
import { IDLE } from '../../wire/messages.ts'
import { HOME_IS_BEHIND } from '../admission.ts'
import type { Admission } from '../admission.ts'
import { completeCopyFor, proveCommits } from '../forwarding.ts'
import type { Confirmation } from '../result-gate.ts'
import type { RouterView, Subject } from '../router-view.ts'
import { hasReusableKey, namesOnly, NONE, ownerOf, parametersOf, tenantsOf } from './owners.ts'
import type { Found } from './owners.ts'
import { askProbes, chooseTurn, placeOf } from './probes.ts'
import type { Probed } from './probes.ts'
import { ask, askValues, lookUp } from './queries.ts'
import { SETTINGS_SQL } from './settings.ts'
import { TenantCopies } from './tenant-copies.ts'

/**
 * The answers that one waiting statement has got so far. `routing/admit.ts` calls `ask` to fetch one, and `answers` feeds them to
 * `route`.
 */
export class PendingStatement {
  /** When the statement arrived. */
  readonly sinceMs: number = systemClock.nowMs()
  readonly #router: RouterView
  #named: Named | undefined
  /** The tenant that each look-up has returned. */
  #found: Found | undefined
  /** The database's copy of other owners' tenants had every earlier commit when `#found` was looked up. */
  #isFoundLatest = false
  /** Which rows the look-ups can see: `all`, `some` under row-level security, or `none` for lack of a privilege. */
  #visibleRows: Facts['answers']['visibleRows']
  /** The results of probes in this database only (`local`), and at the other owners too (`remote`). */
  #probed: Partial<Record<ProbeExtent, Probed>> | undefined
  /** The owner at which a statement with SKIP LOCKED looks for work this time. */
  #turn: Owned | undefined
  #copies: TenantCopies | undefined
  #obstacles: readonly string[] | undefined
  /** The features that databases do not share, such as advisory locks, whose use the database has not ruled out. */
  #confirmedUses: readonly PerDatabase[] | undefined
  /** The statement is DDL that changes only temporary relations. */
  #isShadowed: boolean | undefined
  #isHomeCurrent = false
  #hasDroppedSnapshot = false
  /** The copy for which `hasten` is at work. */
  #hastened: string | undefined

  constructor(router: RouterView) {
    this.#router = router
  }

  /** The tenants and keys that the statement names, if its route has needed them. */
  get named(): Named | undefined {
    return this.#named
  }

  /** Returns the check that repeats these probes, if one must pass before the client gets the statement's result. */
  confirmationOf(extent: ProbeExtent): Confirmation | undefined {
    return this.#probed?.[extent]?.confirmation
  }

  /** Forgets what the database has said about rows, because the transaction has another database or snapshot now. */
  forgetRows(): void {
    this.#found = this.#visibleRows = this.#probed = this.#turn = this.#copies = undefined
  }

  /** Returns the answers that still hold. @param hasLatest the database has every commit from before the statement arrived */
  answers(subject: Subject, hasLatest: boolean): Facts['answers'] {
    const { session } = this.#router
    const { destinations, server, tenancy } = session
    // A row that an earlier look-up missed may have arrived since.
    if (hasLatest && !this.#isFoundLatest && this.#found?.values().some((tenant) => tenant === undefined))
      this.#found = undefined
    // Probes that may have missed tenants (`isOnlyRoute`) can lead to another database, but cannot prove that this one is
    // right. Once the statement is at the owner of the tenants that they found, it must be probed again.
    const isSpent = (probed?: Probed): boolean =>
      probed?.isOnlyRoute === true && placeOf(session, probed.tenants).owner === 'here'
    if (isSpent(this.#probed?.local) || isSpent(this.#probed?.remote)) this.#probed = undefined
    return {
      underSettings: () => {
        const narrowed = this.#narrow(subject)
        return Array.isArray(narrowed) ? undefined : narrowed.analysis
      },
      namesOnlySessionTenant: (part) =>
        tenancy.current !== undefined && namesOnly(this.#name(subject, part), tenancy.current, destinations),
      ownerOf: (part) => ownerOf(this.#name(subject, part), this.#foundFor(part), server.address, destinations),
      visibleRows: this.#visibleRows,
      // The caller fills this in from `searchNextOwner`, if `route` asks for it.
      nextOwner: undefined,
      probed: (extent) => {
        const probed = this.#probed?.[extent]
        return probed && { ...placeOf(session, probed.tenants), isConclusive: probed.tenants !== undefined }
      },
      holderOf: (part, extent) => {
        const tenants = this.#tenantsOf(subject, part, extent)
        return tenants && (this.#copies ??= new TenantCopies()).holderOf(session, tenants)
      },
      turn: this.#turn,
      obstacles: this.#obstacles,
      confirmedUses: this.#confirmedUses,
      isShadowed: this.#isShadowed,
      // Whether the session takes advisory locks on its own connection, and not at the home.
      keepsOwnLocks: session.locks.keepsOwnLocks,
    }
  }

  /** Notes that the session's database lacks a row that the statement names, and returns the owner to ask next. */
  searchNextOwner(part: StatementAnalysis): Owned | 'moving' {
    const { session, transaction } = this.#router
    if (this.#named === undefined) return { owner: 'missing' }
    return transaction.search.next(session, part, this.#named, this.#foundFor(part), this.#visibleRows === 'all')
  }

  /** Makes the statement wait for the answer to a question. */
  ask(question: Ask, subject: Subject, facts: Facts): Admission {
    const [router, { view, analyzed }] = [this.#router, subject]
    const { session, settings, transaction } = router
    const { possibleUses = [], shadowedSql = '' } = analyzed.analysis
    switch (question.reason) {
      // The isolation level, and Meridian's settings for reads.
      case 'settings':
        return ask(router, SETTINGS_SQL, [], ([row = []]) => settings.note(row))
      // The application's settings that may name the tenant, as under row-level security.
      case 'setting-values': {
        const queries = this.#narrow(subject)
        return askValues(router, Array.isArray(queries) ? queries : [])
      }
      // The settings that decide where an advisory lock is taken.
      case 'lock-settings':
        // This query takes the snapshot of an open transaction. `ask` would record how recent the database's copy (`view`) is
        // at that moment, but `askSettings` does not use it, so that is done here.
        if (facts.transaction.isOpen && subject.checksRows && view !== undefined) transaction.useSnapshot(view)
        return session.locks.askSettings()
      case 'obstacles':
        return ask(router, OBSTACLES_SQL, [], (rows) => void (this.#obstacles = obstaclesOf(rows, session.watch)))
      // Does the statement really use a feature that databases do not share? Each suspected use comes with a query, `unless`,
      // which rules it out by returning a row.
      case 'possible-uses':
        return lookUp(
          router,
          possibleUses.map(({ unless }) => unless),
          (results) => {
            this.#confirmedUses = possibleUses.flatMap(({ use }, at) => (results[at] === undefined ? use : []))
          },
        )
      // Does the name in a DDL statement mean a temporary relation, so that the statement leaves the schema alone?
      case 'shadowing':
        return lookUp(router, [shadowedSql], ([result]) => void (this.#isShadowed = result !== undefined))
      case 'keys':
        // A look-up in a distant copy takes a round trip. If it finds nothing, the statement needs the latest commits there.
        if (facts.transaction.isForwarded && facts.transaction.isAway) this.hasten(session.server.address)
        return this.#lookUpKeys(facts.database)
      // Could a privilege or a row-level security policy have hidden a row from the look-ups? `mayHideSql` fails, and so has no
      // result, without the privilege. Otherwise it returns whether a policy applies.
      case 'visible-rows':
        return lookUp(
          router,
          [...new Set(question.part.pins.flatMap(({ key }) => key?.mayHideSql ?? []))],
          (mayHide) => {
            this.#visibleRows = mayHide.includes(undefined) ? 'none' : mayHide.includes('true') ? 'some' : 'all'
          },
        )
      case 'probes': {
        if (question.choosesTurn === true)
          return askProbes(router, subject, question, facts, ({ tenants }) => {
            this.#turn = chooseTurn(session, tenants, question.mayGo)
          })
        // The complete copy catches up while the owners are asked, so that forwarding costs no more than without the probes.
        const copy = question.hasFallback ? completeCopyFor(session, this.sinceMs) : undefined
        if (copy !== undefined) this.hasten(copy.address)
        return askProbes(router, subject, question, facts, (probed) => {
          this.#probed = { ...this.#probed, [question.extent]: probed }
        })
      }
      case 'tenant-copies': {
        const tenants = this.#tenantsOf(subject, question.part, question.extent) ?? []
        const until = async (signal: AbortSignal): Promise<void> => {
          // The look-ups are repeated, because they may have read rows that their owner had already changed.
          if (await this.#copies?.prove(router, tenants, signal)) this.#found = undefined
        }
        return { kind: 'wait', until }
      }
      // The caller answers this question at once with `searchNextOwner`. It gets here only if `route` ignores that answer.
      case 'next-owner':
        throw new Error('the next owner was asked for twice')
    }
  }

  /**
   * Whether a Parse may have taken a snapshot that the statement would keep, although no statement has begun a transaction. Such a
   * snapshot must not outlast a wait for newer rows.
   */
  get hasIdleSnapshot(): boolean {
    const { session, settings } = this.#router
    const { isInBatch, isRunningBatch, status } = session.exchange
    return settings.keepsSnapshot && isInBatch && !isRunningBatch && status === IDLE && !this.#hasDroppedSnapshot
  }

  /** Ends that snapshot by a Sync of the proxy, which commits nothing, and leaves the parsed statement in place. */
  dropIdleSnapshot(): Admission {
    const { session } = this.#router
    const until = async (): Promise<void> => {
      if (session.exchange.isIdle && !session.hasFailed) await session.step((signal) => session.server.ask([], signal))
      this.#hasDroppedSnapshot = true
    }
    return { kind: 'wait', until }
  }

  /** Begins to get the proof that a copy has every commit from before the statement arrived, and does not wait for it. */
  hasten(address: string): void {
    if (this.#hastened === address) return
    this.#hastened = address
    void proveCommits(this.#router.session, address, this.sinceMs).finally(() => (this.#hastened = undefined))
  }

  /**
   * Makes a write of global rows wait until the home has this database's commits, because its rows may refer to them. Returns
   * undefined if the home is known to have them.
   */
  awaitHome(): Admission | undefined {
    if (this.#isHomeCurrent) return undefined
    const { session } = this.#router
    const until = async (): Promise<void> => {
      this.#isHomeCurrent = await session.isHomeCurrent(session.destinations.homeKey)
      if (!this.#isHomeCurrent) throw HOME_IS_BEHIND
    }
    return { kind: 'wait', until }
  }

  /** Runs the look-ups. If the database's copy is recent enough, the transaction keeps the results for its later statements. */
  #lookUpKeys(database: Facts['database']): Admission {
    const [lookUps, isCurrent] = [this.#named?.lookUps ?? [], database.isCurrent()]
    return lookUp(this.#router, lookUps, (tenants) => {
      this.#found = new Map(lookUps.map((sql, at) => [sql, tenants[at]]))
      this.#isFoundLatest = database.hasLatest
      if (isCurrent) for (const [sql, tenant] of this.#found) this.#router.transaction.remember(sql, tenant)
    })
  }

  /** Returns all tenants that a part names or, with `extent`, that those probes have found. Undefined if some are not known. */
  #tenantsOf(subject: Subject, part: StatementAnalysis, extent?: ProbeExtent): readonly string[] | undefined {
    if (extent !== undefined) return this.#probed?.[extent]?.tenants
    const tenants = tenantsOf(this.#name(subject, part), this.#foundFor(part))
    return typeof tenants !== 'string' && tenants.every((tenant) => tenant !== undefined) ? tenants : undefined
  }

  /** Returns the analysis under the session's settings, or the queries for the settings that are not known. */
  #narrow({ analyzed }: Subject): ReturnType<RouterView['values']['apply']> {
    const { session, values } = this.#router
    // The fingerprint changes with the schema. A new one discards the cached values, because the policies may have changed.
    const fingerprint = session.destinations.copyAt(session.server.address)?.fingerprint(systemClock.nowMs())
    return values.apply(analyzed, fingerprint?.text)
  }

  /** Returns the tenants and look-ups that a part of the statement names, given its literals, its parameters and the settings. */
  #name({ statement, analyzed }: Subject, part: StatementAnalysis): Named | undefined {
    const { session, values } = this.#router
    const parameters = part.pins.length === 0 ? [] : parametersOf(session, statement)
    return (this.#named = namedBy({ analysis: part, literals: analyzed.literals }, parameters, values.answers))
  }

  /**
   * Returns the results of the statement's look-ups. If it has none yet, the transaction's earlier results save a query to a
   * distant owner. So they are not used in the reading database, the nearby one in which sessions without a tenant run. Nor are
   * they used for a key such as a slug, which may have passed to another tenant's row since.
   */
  #foundFor(part: StatementAnalysis): Found {
    const { session, transaction } = this.#router
    if (this.#found !== undefined || transaction.found === undefined) return this.#found ?? NONE
    const isReading = session.server.address === session.destinations.reading.address
    return isReading || hasReusableKey(part) ? NONE : transaction.found
  }
}
