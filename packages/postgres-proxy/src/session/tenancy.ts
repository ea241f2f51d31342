// Keeps track of the tenant by which a client session is routed. Each session has one `Tenancy`. `naming.ts` and `requests.ts`
// update it when a statement sets the tenant, and `commit.ts` ends its transaction. `upstream` is the session's connection,
// which goes to the database that owns `upstream.key`.

import { refusal } from '@meridian/postgres/routing'
import type { Key } from '@meridian/topology'
import type { Destinations } from '../destinations.ts'
import { KEY_SETTING } from '../login/key-names.ts'
import { KEY_HINT } from '../sql/statement-watch.ts'
import type { Naming } from '../sql/statement-watch.ts'
import { refusalError } from '../wire/sql-error.ts'
import type { SqlError } from '../wire/sql-error.ts'
import type { Upstream } from './upstream.ts'

/**
 * Tracks the tenant of a session (from its login, or `SET meridian.key`) and that of its transaction (from `SET LOCAL` or a
 * comment). A key is an encoded tenant. This class keeps `upstream.key`, which chooses the session's database, up to date. It
 * never moves the session itself.
 *
 * A transaction is diverted if it is routed by a key of its own, its `route`. It is visiting if the proxy has led it to another
 * database unasked, where it must not use what exists only in one database, such as unreplicated tables. For example, in a
 * session of tenant 1:
 *
 *     the transaction                              key  named  current  route
 *     names no tenant                              1    -      1        -
 *     runs `SET LOCAL meridian.key = 2`            1    2      2        2      diverted
 *     is led to tenant 3, which has another owner  1    -      1        3      diverted and visiting
 */
export class Tenancy {
  /** The session's tenant. */
  key: Key | undefined
  /** The tenant that the running transaction has named. */
  named: Key | undefined
  /** An earlier transaction has named its own tenant, so the proxy expects that again, and delays a BEGIN until it knows. */
  namesTransactions = false
  /**
   * What the running transaction has done to the session's tenant. After any change, the proxy cannot replay the transaction in
   * another database. `undone` means that a rollback may have taken the change back, so the proxy must ask the database for the
   * tenant when the transaction has ended.
   */
  change: 'set' | 'reset' | 'undone' | undefined
  /** The setting through which the session last set its tenant. If the two tenant settings differ, this one decides the route. */
  setting: string = KEY_SETTING
  /**
   * The session-level value of each tenant setting that the session has set. There can be two such settings: `meridian.key`,
   * and the application's own, such as `app.tenant_id`. When the proxy reads both from the database, it compares them with these
   * values to find out which one has changed.
   */
  readonly #sessionValues = new Map<string, Key | undefined>()
  /** The same for the settings that the running transaction has changed. */
  readonly #transactionValues = new Map<string, Key | undefined>()
  /** The transaction has emptied the setting that had its tenant. */
  #isCleared = false
  /**
   * The transaction has named tenants of different owners, one after the other. The proxy then refuses a query string that goes
   * on after a COMMIT or ROLLBACK, because the rest of it may belong in another database.
   */
  hasChangedOwner = false
  /** The tenant that the transaction had when its visit began. The wrapper distinguishes "no tenant" from "no visit". */
  #visitOrigin: { readonly key: Key | undefined } | undefined
  /** The key by which a diverted transaction is routed, instead of the session's. */
  #route: Key | undefined
  /** Restores the tenant that the session had before a SET that has not reached a database yet. */
  #undoPendingSet: (() => void) | undefined
  readonly #loginKey: Key | undefined
  readonly #upstream: Upstream
  readonly #destinations: Destinations

  constructor(upstream: Upstream, destinations: Destinations) {
    this.#upstream = upstream
    this.#destinations = destinations
    this.key = this.#loginKey = upstream.key
  }

  /** The tenant in force for the running transaction. */
  get current(): Key | undefined {
    return this.named ?? (this.#isCleared ? undefined : this.key)
  }

  /** Whether a reset would leave the tenants of the session and of its transaction as they are. */
  get hasLoginTenant(): boolean {
    return this.key === this.#loginKey && this.#transactionValues.size === 0
  }

  get route(): Key | undefined {
    return this.#route
  }

  get isDiverted(): boolean {
    return this.#route !== undefined
  }

  /** The proxy has led the transaction to another database than its tenant, or its session, would have. */
  get isVisiting(): boolean {
    return this.#visitOrigin !== undefined && this.isAwayFrom(this.#visitOrigin.key)
  }

  /** Whether routing the transaction by this key would end its visit, and bring it back to where it began. */
  returnsBy(key: Key): boolean {
    return this.#visitOrigin !== undefined && !this.#areApart(this.#visitOrigin.key, key)
  }

  /** Whether the transaction is routed to another database than the owner of this key. */
  isAwayFrom(key: Key | undefined): boolean {
    return this.#areApart(key, this.#upstream.key)
  }

  #areApart(key: Key | undefined, other: Key | undefined): boolean {
    const [there, here] = [this.#destinations.find(key), this.#destinations.find(other)]
    // `find` returns a string, the reason, for a key that has no database at the moment.
    return typeof there === 'string' || typeof here === 'string' || there.clientAddress !== here.clientAddress
  }

  /** The tenant that this setting has outside a transaction, as far as the proxy knows. */
  keyIn(setting: string): Key | undefined {
    return this.#sessionValues.has(setting) ? this.#sessionValues.get(setting) : this.#loginKey
  }

  /** The tenant that this setting has in the running transaction, as far as the proxy knows. */
  currentIn(setting: string): Key | undefined {
    return this.#transactionValues.has(setting) ? this.#transactionValues.get(setting) : this.keyIn(setting)
  }

  /**
   * Records the value that a statement gives to a tenant setting, if that tenant is by now the transaction's own (the routing
   * has "followed" it). A tenant in a SQL comment changes no setting, and is not recorded.
   */
  noteFollowed(naming: Naming): void {
    const key = this.keyOf(naming)
    if (key !== undefined && key === this.current && naming.isComment !== true)
      this.noteTransactionValue(naming.setting, key)
  }

  /** Records a setting's value for the running transaction only. {@link currentIn} returns it; the route does not change. */
  noteTransactionValue(setting: string, key: Key | undefined): void {
    this.#transactionValues.set(setting, key)
  }

  /** Records a setting's session-level value. {@link keyIn} returns it; the route does not change. */
  noteSessionValue(setting: string, key: Key | undefined): void {
    this.#sessionValues.set(setting, key)
  }

  /**
   * Returns the key of a setting's value, or undefined if the value names no tenant. Applications clear a setting with the
   * empty text.
   *
   * @throws SqlError
   */
  keyOf({ tenant, setting }: Pick<Naming, 'tenant' | 'setting'>): Key | undefined {
    // Only `meridian.key` can name the tenant whose id is the empty text.
    const isTenant = tenant !== '' || (setting === KEY_SETTING && this.#destinations.keyspace.keyType === 'text')
    return tenant !== undefined && isTenant ? this.#destinations.keyOf(tenant) : undefined
  }

  /** Sets the session's tenant. Undefined restores the tenant of the login. */
  set(key: Key | undefined): void {
    this.key = key ?? this.#loginKey
    this.#upstream.key = this.#route ?? this.key
  }

  /**
   * Switches the session to the tenant of a SET before that is sent, so that the SET itself goes to the new tenant's
   * database. Either {@link confirmSet} or {@link takeBack} comes next. An undefined key restores the tenant of the login.
   */
  willSet(setting: string, key: Key | undefined): void {
    const before = { key: this.key, setting: this.setting, values: [...this.#sessionValues] }
    this.#undoPendingSet ??= () => {
      this.#sessionValues.clear()
      for (const [name, value] of before.values) this.noteSessionValue(name, value)
      this.setting = before.setting
      this.set(before.key)
    }
    this.setting = setting
    if (key === undefined) return this.reset()
    this.noteSessionValue(setting, key)
    this.set(key)
  }

  /** Makes {@link willSet} final, because its SET is now being sent. {@link takeBack} no longer undoes it. */
  confirmSet(): void {
    this.#undoPendingSet = undefined
    this.change ??= 'set'
  }

  /** Undoes {@link willSet}, because the current statement fails without running. */
  takeBack(): void {
    this.#undoPendingSet?.()
    this.#undoPendingSet = undefined
  }

  /** Notes an error or a rollback, which may have undone a change of the session's tenant. */
  noteRollback(): void {
    this.change &&= 'undone'
  }

  forgetChange(): void {
    this.change = undefined
  }

  /** Returns the session to the tenant of its login, as RESET and DISCARD ALL do. */
  reset(): void {
    this.#sessionValues.clear()
    if (this.key === this.#loginKey) return
    this.set(undefined)
    if (this.change !== 'undone') this.change = 'reset'
  }

  /** Gives the running transaction a tenant of its own, as SET LOCAL does, and routes it by that tenant. */
  name(key: Key): void {
    this.namesTransactions = true
    // The application now chooses the database again, which ends the visit that `clear` has begun.
    if (this.#isCleared) this.#visitOrigin = undefined
    this.#isCleared = false
    this.divert(key)
    this.hasChangedOwner ||= this.named !== undefined && this.isAwayFrom(this.named)
    this.named = key
  }

  /**
   * Notes that the transaction has emptied its tenant setting. It stays in its database, although no tenant of its own leads
   * there any more. So this counts as a visit, as if a session without a tenant had been led there.
   */
  clear(): void {
    this.divert(this.#route ?? this.current)
    this.named = undefined
    this.#isCleared = true
    this.#visitOrigin = { key: undefined }
  }

  /** Routes the transaction by this key, without changing its tenant. Undefined routes it by the session's tenant again. */
  divert(key: Key | undefined): void {
    this.#route = key
    this.#upstream.key = key ?? this.key
  }

  /** Routes the transaction by this key, although the application has not asked for it. */
  visit(key: Key): void {
    this.#visitOrigin ??= { key: this.current }
    this.divert(key)
  }

  endTransaction(): void {
    this.#route = this.named = this.#visitOrigin = undefined
    this.#isCleared = this.hasChangedOwner = false
    if (this.#transactionValues.size > 0) this.#transactionValues.clear()
    this.#upstream.key = this.key
  }
}

/**
 * Returns the error for a transaction that has named its tenant too late to go to that tenant's database.
 *
 * @param globalTable a table that the transaction has written, if it is a global one: one that belongs to no tenant, and is
 *   owned by a single region
 */
export const namedTooLate = (globalTable: string | undefined): SqlError =>
  globalTable === undefined
    ? refusalError(refusal('tenant-named-late', { remedy: KEY_HINT }))
    : refusalError(refusal('tenant-named-after-global-write', { table: globalTable }))
