import { GLOBAL_WRITES } from '@meridian/postgres'
import type { Key } from '@meridian/topology'
import type { Destinations } from '../destinations.ts'
import { KEY_SETTING } from '../login/key-names.ts'
import { KEY_HINT } from '../sql/statement-watch.ts'
import type { Naming } from '../sql/statement-watch.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { Upstream } from './upstream.ts'

/**
 * Tracks the tenant of a session (from its login, or `SET meridian.key`) and that of its transaction (from `SET LOCAL` or a
 * comment). A key is an encoded tenant. This class keeps `upstream.key`, which chooses the session's database, up to date. A
 * transaction is diverted if it is routed by a key of its own, and visiting if the proxy has led it to another database
 * unasked.
 */
export class Tenancy {
  /** The session's tenant. */
  key: Key | undefined
  /** The tenant that the running transaction has named. */
  named: Key | undefined
  /** The session has named a tenant for a transaction before. */
  namesTransactions = false
  /** What the running transaction has done to the session's tenant. `undone`: a rollback may have taken that back. */
  change: 'set' | 'reset' | 'undone' | undefined
  /** The setting through which the session last set its tenant. */
  setting: string = KEY_SETTING
  /** The tenant in each setting, outside a transaction, if the session has set it. */
  readonly #values = new Map<string, Key | undefined>()
  /** The tenant in each setting that the running transaction has changed. */
  readonly #changed = new Map<string, Key | undefined>()
  /** The transaction has emptied the setting that had its tenant. */
  #isCleared = false
  /** The transaction has named tenants of different owners, one after the other. */
  hasChangedOwner = false
  /** The proxy has led the transaction away from the owner of this key. */
  #left: { readonly key: Key | undefined } | undefined
  /** The transaction is placed by this key, and not by that of the session. */
  #route: Key | undefined
  /** Restores the tenant that the session had before a SET that has not reached a database yet. */
  #restore: (() => void) | undefined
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
    return this.key === this.#loginKey && this.#changed.size === 0
  }

  get route(): Key | undefined {
    return this.#route
  }

  get isDiverted(): boolean {
    return this.#route !== undefined
  }

  /** The proxy has led the transaction to another database than its tenant, or its session, would have. */
  get isVisiting(): boolean {
    return this.#left !== undefined && this.isAwayFrom(this.#left.key)
  }

  /** Whether the transaction is placed in another database than that of this key. */
  isAwayFrom(key: Key | undefined): boolean {
    const [there, here] = [this.#destinations.find(key), this.#destinations.find(this.#upstream.key)]
    return typeof there === 'string' || typeof here === 'string' || there.clientAddress !== here.clientAddress
  }

  /** The tenant that this setting has outside a transaction, as far as the proxy knows. */
  keyIn(setting: string): Key | undefined {
    return this.#values.has(setting) ? this.#values.get(setting) : this.#loginKey
  }

  /** The tenant that this setting has in the running transaction, as far as the proxy knows. */
  currentIn(setting: string): Key | undefined {
    return this.#changed.has(setting) ? this.#changed.get(setting) : this.keyIn(setting)
  }

  /** Notes a setting whose tenant the transaction has followed. A comment sets none. */
  noteFollowed(naming: Naming): void {
    const key = this.keyOf(naming)
    if (key !== undefined && key === this.current && naming.isComment !== true) this.noteCurrent(naming.setting, key)
  }

  noteCurrent(setting: string, key: Key | undefined): void {
    this.#changed.set(setting, key)
  }

  noteKey(setting: string, key: Key | undefined): void {
    this.#values.set(setting, key)
  }

  /**
   * Returns the key of a setting's value, or undefined if the value names no tenant. Applications clear a setting with the
   * empty text.
   *
   * @throws SqlError
   */
  keyOf({ tenant, setting }: Pick<Naming, 'tenant' | 'setting'>): Key | undefined {
    const isTenant = tenant !== '' || (setting === KEY_SETTING && this.#destinations.keyspace.keyType === 'text')
    return tenant !== undefined && isTenant ? this.#destinations.keyOf(tenant) : undefined
  }

  /** Sets the session's tenant. Undefined restores the tenant of the login. */
  set(key: Key | undefined): void {
    this.key = key ?? this.#loginKey
    this.#upstream.key = this.#route ?? this.key
  }

  /** Places the session for a SET that is about to be sent. */
  willSet(setting: string, key: Key | undefined): void {
    const before = { key: this.key, setting: this.setting, values: [...this.#values] }
    this.#restore ??= () => {
      this.#values.clear()
      for (const [name, value] of before.values) this.noteKey(name, value)
      this.setting = before.setting
      this.set(before.key)
    }
    this.setting = setting
    if (key === undefined) return this.reset()
    this.noteKey(setting, key)
    this.set(key)
  }

  /** Notes that the SET of {@link willSet} goes to the database. */
  hasSet(): void {
    this.#restore = undefined
    this.change ??= 'set'
  }

  /** Undoes {@link willSet}, because the current statement fails without running. */
  takeBack(): void {
    this.#restore?.()
    this.#restore = undefined
  }

  /** Notes an error or a rollback, which may have undone a change of the session's tenant. */
  noteRollback(): void {
    this.change &&= 'undone'
  }

  forgetChange(): void {
    this.change = undefined
  }

  reset(): void {
    this.#values.clear()
    if (this.key === this.#loginKey) return
    this.set(undefined)
    if (this.change !== 'undone') this.change = 'reset'
  }

  name(key: Key): void {
    this.namesTransactions = true
    if (this.#isCleared) this.#left = undefined
    this.#isCleared = false
    this.divert(key)
    this.hasChangedOwner ||= this.named !== undefined && this.isAwayFrom(this.named)
    this.named = key
  }

  /**
   * Notes that the transaction has no tenant any more. It stays in its database, as if a session without a tenant had been
   * led there.
   */
  clear(): void {
    this.divert(this.#route ?? this.current)
    this.named = undefined
    this.#isCleared = true
    this.#left = { key: undefined }
  }

  divert(key: Key | undefined): void {
    this.#route = key
    this.#upstream.key = key ?? this.key
  }

  /** Routes the transaction by this key, although the application has not asked for it. */
  visit(key: Key): void {
    this.#left ??= { key: this.current }
    this.divert(key)
  }

  endTransaction(): void {
    this.#route = this.named = this.#left = undefined
    this.#isCleared = this.hasChangedOwner = false
    if (this.#changed.size > 0) this.#changed.clear()
    this.#upstream.key = this.key
  }
}

/**
 * Returns the error for a transaction that can no longer go to its tenant's database.
 *
 * @param globalTable a table that it has written, and that only the home region may write
 */
export const namedTooLate = (globalTable: string | undefined): SqlError =>
  globalTable === undefined
    ? new SqlError(
        SQLSTATE.inTransaction,
        'meridian: the transaction has named a tenant of another region too late',
        KEY_HINT,
      )
    : new SqlError(
        GLOBAL_WRITES.mixed,
        `meridian: this transaction writes global rows of ${globalTable}, and names a tenant that is not at the home`,
        'Use two transactions, or move the tenant to the home.',
      )
