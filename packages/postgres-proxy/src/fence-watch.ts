import { systemClock, withTimeLimit } from '@meridian/loop'
import { PAUSE_CHANNEL, READ_LEASE } from '@meridian/postgres'
import { keyOfBytes, messageOf, rangeContains, rangesOverlap, token } from '@meridian/topology'
import type { Key, KeyRange, Token } from '@meridian/topology'
import type { ServedKeyspace } from './routes.ts'
import { rowOf, ServerConnection } from './server-connection.ts'
import type { Row, ServerLogin } from './server-connection.ts'
import { CLIENT, errorOf, Fields, message, SERVER } from './wire/messages.ts'
import { SqlError, SQLSTATE } from './wire/sql-error.ts'

/** Between two looks at a closed fence, ms. */
export const FENCE_EVERY_MS = 10
const RENEW_EVERY_MS = READ_LEASE.ms / 4
/** The clocks of the proxy and of the database may each be wrong by 1 %. */
const SAFE_SHARE = 0.98
/** After this silence, either side closes the connection. That frees the locks of a proxy that is cut off. */
const SILENT_MS = 5_000
const AGAIN_MS = 200
const LOOKS_MAX = 256
const MESSAGE_BYTES_MAX = 64 * 1024
/** `meridian` or its table does not exist. */
const NOT_INSTALLED = ['3F000', '42P01']
/** They replace those of the role and of the database. */
const SETTINGS = Object.entries({
  application_name: 'meridian proxy',
  client_encoding: 'UTF8',
  default_transaction_isolation: 'read committed',
  idle_session_timeout: String(SILENT_MS),
  lock_timeout: '0',
  search_path: 'pg_catalog',
  statement_timeout: '0',
})

/** See `READ_LEASE`. Its keys are those in the fence: a stale map may not know of a split. */
export interface ReadLease extends KeyRange {
  readonly opening: number
  readonly token: Token
  /** `recalled`: by a freeze, after the last commit. `expired`: the owner's lease has ended. None is ever `held` again. */
  state: 'held' | 'recalled' | 'expired' | 'none'
  /** By `systemClock`. */
  untilMs: number
  /** Transactions may begin. */
  isOpen: boolean
  /** Looks that began earlier do not open it. */
  doubtedAtMs: number
  /** Running transactions. */
  users: number
  /** The map shows a freeze or another owner, so the last transaction releases it. */
  isLeaving: boolean
}

export const isValid = (lease: ReadLease): boolean => lease.state === 'held' && systemClock.nowMs() < lease.untilMs

/** No transaction begins until the fence is seen open again. */
export function doubt(lease: ReadLease): void {
  lease.isOpen = false
  lease.doubtedAtMs = systemClock.nowMs()
}

export interface FenceEvents {
  onChange(): void
  /** The transaction of this process of the database holds up a freeze. */
  onAbort(processId: number): void
}

interface Question {
  readonly sentAtMs: number
  readonly onRow: (row: Row, sentAtMs: number) => void
}

/** The proxy's own connection to one database. It takes and renews read leases, and hears of freezes and pauses. */
export class FenceWatch {
  /** By opening. They do not overlap. */
  readonly leases = new Map<number, ReadLease>()
  /** Why it has ended. An SqlError if trying again is of no use. */
  failure: Error | undefined
  readonly #address: string
  readonly #keyspace: ServedKeyspace
  readonly #events: FenceEvents
  readonly #closed = new AbortController()
  /** Without an answer, oldest first. */
  readonly #questions: Question[] = []
  readonly #lookedAtMs = new Map<string, number>()
  #server: ServerConnection | undefined
  #failedAtMs = Infinity

  /** @param login of any session */
  constructor(address: string, login: ServerLogin, keyspace: ServedKeyspace, events: FenceEvents) {
    this.#address = address
    this.#keyspace = keyspace
    this.#events = events
    this.#run(login).catch((error: unknown) => {
      const isFinal = error instanceof SqlError && error.code === SQLSTATE.unknownDatabase
      this.failure = isFinal ? error : new Error(`the proxy cannot read the fence: ${messageOf(error)}`)
      this.#failedAtMs = systemClock.nowMs()
      for (const lease of this.leases.values()) this.release(lease)
      events.onChange()
    })
  }

  /** It has failed, and it is time for another one. */
  get isSpent(): boolean {
    return systemClock.nowMs() - this.#failedAtMs > AGAIN_MS
  }

  leaseOf(key: Key): ReadLease | undefined {
    return this.leases.values().find((lease) => rangeContains(lease, key))
  }

  /** Tries to take the lease, unless that has just begun for this shard. An older look may be a round trip behind. */
  look(key: Key, shard: string): void {
    const nowMs = systemClock.nowMs()
    if (this.#questions.length >= LOOKS_MAX || nowMs - (this.#lookedAtMs.get(shard) ?? -Infinity) < FENCE_EVERY_MS)
      return
    this.#lookedAtMs.set(shard, nowMs)
    this.#ask(READ_LEASE.takeSql(key), this.#note)
  }

  release(lease: ReadLease, state: Exclude<ReadLease['state'], 'held'> = 'none'): void {
    if (lease.state !== 'held') return
    lease.state = state
    if (state !== 'recalled') lease.untilMs = -Infinity
    this.#ask(READ_LEASE.releaseSql(lease.opening))
  }

  close(): void {
    this.#closed.abort()
  }

  async #run(login: ServerLogin): Promise<never> {
    const { signal } = this.#closed
    const kept = [...login.parameters].filter(([name]) => name === 'user' || name === 'database')
    const own = { ...login, parameters: new Map([...kept, ...SETTINGS]) }
    const open = (limited: AbortSignal) => ServerConnection.open(this.#address, own, limited)
    const server = (this.#server = await withTimeLimit(systemClock, SILENT_MS, open, signal))
    const renewals = setInterval(() => this.#renew(), RENEW_EVERY_MS).unref()
    try {
      this.#ask(
        `listen ${PAUSE_CHANNEL}; listen ${READ_LEASE.channel}; select keyspace, key_type from meridian.installation`,
        (row) => this.#check(row),
      )
      for (;;) this.#hear(await server.peer.next(MESSAGE_BYTES_MAX, signal))
    } finally {
      clearInterval(renewals)
      this.#server = undefined
      server.close()
    }
  }

  #ask(sql: string, onRow: Question['onRow'] = () => {}): void {
    if (this.#server === undefined) return
    this.#questions.push({ sentAtMs: systemClock.nowMs(), onRow })
    this.#server.peer.socket.write(message(CLIENT.query, sql))
  }

  #renew(): void {
    if (systemClock.nowMs() - (this.#questions[0]?.sentAtMs ?? Infinity) > SILENT_MS)
      return this.#closed.abort(new Error('the database does not answer'))
    this.#lookedAtMs.clear()
    const held = [...this.leases.values()].filter(({ state }) => state === 'held')
    this.#ask(READ_LEASE.renewSql(held.map(({ opening }) => opening)), this.#note)
  }

  /** Rows and notifications count in the order of their arrival. */
  #hear(whole: Buffer): void {
    const [[type], [question]] = [whole, this.#questions]
    if (type === SERVER.dataRow) question?.onRow(rowOf(whole), question.sentAtMs)
    else if (type === SERVER.ready) this.#questions.shift()
    else if (type === SERVER.notification) this.#notified(new Fields(whole))
    else if (type === SERVER.error) {
      const error = errorOf(whole)
      throw NOT_INSTALLED.includes(error.code) ? this.#wrong('has no fence', 'Run: meridian postgres install') : error
    }
  }

  #notified(fields: Fields): void {
    fields.int32()
    if (fields.string() === PAUSE_CHANNEL) return this.leases.forEach(doubt)
    const [order, number] = fields.string().split(' ')
    if (order === 'abort') return this.#events.onAbort(Number(number))
    const lease = this.leases.get(Number(number))
    if (lease !== undefined) this.release(lease, 'recalled')
    this.#events.onChange()
  }

  readonly #note = (row: Row, sentAtMs: number): void => {
    const [opening, , , , gate, leftMs, paused, locked] = row
    let lease = this.leases.get(Number(opening))
    const wasUsable = lease !== undefined && lease.isOpen && isValid(lease)
    const hasExpired = Number(leftMs ?? 0) <= 0
    if (lease?.state === 'held') {
      if (locked === 't') this.#ask(READ_LEASE.releaseSql(lease.opening))
      // A switchover: the agent has given its lease up, and recalls this one after the last commit.
      if (leftMs === undefined && isValid(lease)) return doubt(lease)
    } else if (locked === 't') {
      lease = this.#add(row, 'held')
      // The freeze may have passed before the lock was taken.
      if (gate !== 'open') return this.release(lease)
    } else {
      if (hasExpired && lease?.state !== 'expired') this.#add(row, 'expired')
      return
    }
    lease.untilMs = sentAtMs + Math.min(READ_LEASE.ms, Number(leftMs ?? 0)) * SAFE_SHARE
    lease.isOpen = gate === 'open' && paused !== 't' && sentAtMs > lease.doubtedAtMs
    if (hasExpired || gate === 'closed') this.release(lease, hasExpired ? 'expired' : 'none')
    if (lease.state !== 'held' || (lease.isOpen && !wasUsable)) this.#events.onChange()
  }

  #add([opening, text = '', start = '', end = '']: Row, state: ReadLease['state']): ReadLease {
    const [generation = '', epoch = ''] = text.slice(1).split('.e')
    const lease: ReadLease = {
      opening: Number(opening),
      token: token(BigInt(generation), BigInt(epoch)),
      start: keyOfBytes(Buffer.from(start, 'hex')),
      end: keyOfBytes(Buffer.from(end, 'hex')),
      state,
      untilMs: -Infinity,
      isOpen: false,
      doubtedAtMs: -Infinity,
      users: 0,
      isLeaving: false,
    }
    for (const other of this.leases.values()) {
      if (!rangesOverlap(other, lease)) continue
      this.release(other)
      this.leases.delete(other.opening)
    }
    this.leases.set(lease.opening, lease)
    return lease
  }

  #check([name, keyType]: Row): void {
    const wanted = this.#keyspace
    if (name === wanted.name && keyType === wanted.keyType) return
    throw this.#wrong(
      `holds keyspace ${name} with ${keyType} keys, not ${wanted.name} with ${wanted.keyType} keys`,
      'Install the same tables file in all regions. After a new installation, restart the proxy.',
    )
  }

  #wrong(what: string, hint: string): SqlError {
    return new SqlError(
      SQLSTATE.unknownDatabase,
      `database ${this.#keyspace.database} at ${this.#address} ${what}`,
      hint,
    )
  }
}
