import { counted, firstOf, formatTenant, getOrInsert, messageOf } from '@meridian/topology'
import pg from 'pg'
import { rows, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { homeTenant, keySql } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import { quoteTable, quoteText } from '../db/quoting.ts'
import type { Watch } from '../pulse/watch.ts'
import { isSame } from '../setup/catalog.ts'
import { durably } from '../stored/durably.ts'
import { closureOf, STREAMLESS_CLOSURES } from '../stored/mixed/hold-sql.ts'
import { READERS_WAIT_MS } from '../stored/sql/readers-sql.ts'
import { findHome } from '../streams/home/home-copy.ts'
import { tableFacts } from '../streams/lost/changes.ts'
import type { Change, Row, TableFacts } from '../streams/lost/changes.ts'
import { OUTPUT } from '../streams/lost/decode.ts'
import { heldTenants, listingOf } from '../streams/lost/halves.ts'
import { hasRowSql } from '../streams/lost/script.ts'
import type { MixedParts } from './coordinator.ts'
import { awaitReadersAt } from './home-calls.ts'

// Opens the tenants that `streams/lost/halves.ts` has closed, by making their transactions whole. The tenant's half has committed,
// and the client was told that the outcome is unknown. So the global half may still follow, if it overwrites nothing.

const PAUSE_MS = 500
/** How long a half is left alone after the home's rows have ruled it out. A person may change them. */
const AGAIN_MS = 5_000
/** Tenants that open sooner are not reported. */
const REPORT_AFTER_MS = 5_000
const NAMES_MAX = 8
const REASONS_MAX = 4
const AT_PEER = { statementTimeoutMs: 2 * READERS_WAIT_MS }

const HALVES = `select n, closes from meridian.lost where closes <> '{}' order by n`
/** `receipt` is the same in each database that lists the transaction. */
const ENTRY = `select document, statements, md5('completed ' || coalesce(document::json ->> 'request', id || ' ' || committed_ms))::uuid as receipt,
    exists (select from meridian.lost o where (o.shard, o.id, o.committed_ms) = (l.shard, l.id, l.committed_ms) and o.n <> l.n) as "hasParts"
  from meridian.lost l where n = $1 and closes <> '{}'`
/** Whether this origin has listed the request $1, and has completed or dropped it since. */
const IS_SETTLED = `select true from meridian.mixed_receipt where id = ${listingOf('$1')}
  and not exists (select from meridian.lost where closes <> '{}' and document::json ->> 'request' = $1)`
const STREAMLESS = `select request, (select node from unnest($1::text[]) node where request = ${closureOf('node')}) from ${STREAMLESS_CLOSURES}`
const OWN_CLOSURE = `select keys from meridian.mixed_hold where request = ${closureOf("''")}`

interface Half {
  readonly n: string
  readonly closes: readonly string[]
}

interface Entry {
  readonly document: string
  readonly statements: string
  readonly receipt: string
  /** Its transaction has several entries. */
  readonly hasParts: boolean
}

interface Wait {
  readonly sinceMs: number
  why?: string
  /** Set if only a person can end the wait. */
  againAtMs?: number
}

/** Thrown if the home's rows rule a half out. */
class Obstacle extends Error {}

export class Completer {
  notes: readonly string[] = []
  readonly watch: Watch = {
    name: 'the closed tenants',
    inputs: ['halves'],
    pauseMs: () => PAUSE_MS,
    poll: (signal) => this.#poll(signal),
  }
  readonly #parts: MixedParts
  readonly #waits = new Map<string, Wait>()

  constructor(parts: MixedParts) {
    this.#parts = parts
  }

  async #poll(signal: AbortSignal): ReturnType<Watch['poll']> {
    const { session, clock, log } = this.#parts
    const halves = await session.forSteps.use((db) => rows<Half>(db, HALVES)).catch(() => undefined)
    if (halves === undefined) return 'unfinished'
    const left: Half[] = []
    for (const half of halves) {
      const wait = getOrInsert(this.#waits, half.n, (): Wait => ({ sinceMs: clock.nowMs() }))
      try {
        if (clock.nowMs() < (wait.againAtMs ?? 0)) left.push(half)
        else await this.#complete(half, signal)
      } catch (error) {
        signal.throwIfAborted()
        if (wait.why === undefined) log.warn({ entry: half.n, reason: messageOf(error) }, 'tenants are closed')
        wait.why = messageOf(error)
        if (error instanceof Obstacle) wait.againAtMs = clock.nowMs() + AGAIN_MS
        left.push(half)
      }
    }
    for (const n of this.#waits.keys()) if (!left.some((half) => half.n === n)) this.#waits.delete(n)
    this.notes = this.#notesOn(left)
    const hasNoOthers = await this.#followStreamless(signal).catch(() => false)
    return left.length === 0 && hasNoOthers ? 'settled' : 'unfinished'
  }

  /** Asks the nodes from which no marks come what they still close. One that was removed closes nothing. @returns if none was asked */
  async #followStreamless(signal: AbortSignal): Promise<boolean> {
    const { session, peers } = this.#parts
    const found = await session.forSteps.use((db) =>
      rows<{ request: string; node: string | null }>(db, STREAMLESS, [[...peers.keys()]]),
    )
    for (const { request, node } of found) {
      const keys = await peers.get(node ?? '')?.use(AT_PEER, (db) => value<string>(db, OWN_CLOSURE), signal)
      await session.forSteps.use((db) =>
        keys === undefined
          ? db.query('select meridian.end_hold($1)', [request])
          : db.query('select meridian.note_closed($1, $2)', [node, keys]),
      )
    }
    return found.length === 0
  }

  async #complete({ n, closes }: Half, signal: AbortSignal): Promise<void> {
    const { self, session, peers, log } = this.#parts
    const [entry] = await session.forSteps.use((db) => rows<Entry>(db, ENTRY, [n]))
    if (entry === undefined) return
    // Only a former home's entry has an LSN.
    const { changes, request, lsn } = JSON.parse(entry.document) as {
      changes: Change[]
      request?: string
      lsn?: number
    }
    if (request === undefined || lsn === undefined || !(await this.#isSettledAtOrigin(request, signal))) {
      if (entry.hasParts) throw new Obstacle('it is too large')
      const atHome = async (db: Database): Promise<void> => {
        await completeAt(db, session.state.keyType, { ...entry, changes, closes })
        if ((await awaitReadersAt(db, self, 'all')) === undefined)
          throw new Error('a region has not confirmed its rows')
      }
      const home = findHome([session.state, ...[...peers.values()].map(({ state }) => state)])
      const peer = peers.get(home ?? '')
      if (home !== self && peer === undefined) throw new Error('no home answers')
      await (peer?.use(AT_PEER, atHome, signal) ?? session.forSteps.use(atHome))
    }
    await session.forSteps.use((db) => durably(db, () => db.query('delete from meridian.lost where n = $1', [n])))
    log.info({ entry: n }, 'a transaction that a takeover had left half done is settled')
  }

  /** The receipt of a completion stays behind when the home moves, and a drop leaves none. @throws if the origin may be silent */
  async #isSettledAtOrigin(request: string, signal: AbortSignal): Promise<boolean> {
    const answers = await Promise.allSettled(
      this.#parts.peers.values().map((peer) => peer.use(AT_PEER, (db) => value(db, IS_SETTLED, [request]), signal)),
    )
    if (answers.some((answer) => answer.status === 'fulfilled' && answer.value === true)) return true
    if (answers.some(({ status }) => status === 'rejected')) throw new Error('a region does not answer')
    return false
  }

  #notesOn(halves: readonly Half[]): string[] {
    const { session, clock } = this.#parts
    const { keyspace, keyType } = session.state
    const waits = [...this.#waits.values()]
    if (!waits.some(({ againAtMs, sinceMs }) => againAtMs !== undefined || clock.nowMs() - sinceMs > REPORT_AFTER_MS))
      return []
    const reasons = [...new Set(waits.flatMap(({ why }) => why ?? []))].slice(0, REASONS_MAX)
    const names = heldTenants(keyType, [...new Set(halves.flatMap(({ closes }) => closes))]).map((tenant) =>
      tenant === null ? 'all' : formatTenant(tenant),
    )
    return [
      `closed tenants: ${firstOf(names, NAMES_MAX)}. A takeover has lost the global rows of ${counted(halves.length, 'transaction')} on which they ` +
        `depend. The agent can repeat none (${reasons.join('; ')}). Review them with \`meridian quarantine list ${keyspace} --sql\`. ` +
        `Run each at the home as the agent's role, or repair its tenants. Then run \`meridian quarantine drop ${keyspace}\``,
    ]
  }
}

/**
 * Runs the script of a half at the home, unless that has its rows already.
 *
 * @throws Obstacle
 */
async function completeAt(
  db: Database,
  type: KeyType,
  { receipt, statements, changes, closes }: Entry & Pick<Half, 'closes'> & { readonly changes: readonly Change[] },
): Promise<void> {
  const complete = async (): Promise<void> => {
    // A former home has the rows too, but fails here.
    await db.query(`select meridian.durable(), meridian.admit(${quoteText(homeTenant(type))}::${type})`)
    const isFirst = 'insert into meridian.mixed_receipt values ($1) on conflict do nothing returning true'
    if (!(await value(db, isFirst, [receipt]))) return
    const byRow = changesByRow(changes, [...(await tableFacts(db)).values()])
    /** Whether the row has these values, or without them, is absent. */
    const isAs = async (change: Change, key: Row, values: Row | undefined): Promise<boolean> =>
      ((await value(db, hasRowSql(change, key, values))) === true) === (values !== undefined)
    // Another transaction may have stored the same value as an update, such as the next number of a counter.
    const operations = new Set(byRow.map(({ first }) => first.operation))
    let isApplied = operations.has('insert') || !operations.has('update')
    for (const { key, last } of byRow) isApplied &&= await isAs(last, key, last.new)
    if (isApplied) return
    // The other regions may have referred to a row since, or relied on it.
    if (changes.some(({ operation }) => operation === 'delete')) throw new Obstacle('it deletes rows')
    for (const { key, first } of byRow) {
      if (first.operation === 'update' && first.old === undefined)
        throw new Obstacle(`it updates a row of ${first.table}, whose former values are not known`)
      if (!(await isAs(first, key, first.old))) throw new Obstacle(`a row of ${first.table} has changed since`)
    }
    const erased = `select true from meridian.erased_tenant where 'x' || encode(${keySql(type, 'tenant')}, 'hex') = any($1) limit 1`
    if (await value(db, erased, [closes])) throw new Obstacle('its tenant was erased')
    // A script does not test the claims of other regions' tenants.
    const claimed = 'select relation::text from meridian.claimed_index where relation = any($1::regclass[]) limit 1'
    const tables = byRow.map(({ first }) => quoteTable({ schema: first.schema, name: first.table }))
    const withClaims = await value<string>(db, claimed, [tables])
    if (withClaims !== undefined) throw new Obstacle(`it writes ${withClaims}, whose unique values are claimed`)
    await db.query(statements)
  }
  await transaction(db, complete, { ...OUTPUT, lock_timeout: '2s' }).catch((error: unknown) => {
    // These classes are a bad value, a violated constraint, and a table that has changed.
    const isFinal = error instanceof pg.DatabaseError && /^(?:22|23|42|55000)/.test(error.code ?? '')
    throw isFinal ? new Obstacle(error.message) : error
  })
}

/** The first and the last change of each row of the application. @throws Obstacle if a row has no lasting key */
function changesByRow(
  changes: readonly Change[],
  tables: readonly TableFacts[],
): { key: Row; first: Change; last: Change }[] {
  const found = new Map<string, { key: Row; first: Change; last: Change }>()
  for (const change of changes.filter(({ schema }) => schema !== 'meridian')) {
    const { schema, table: name, key: before, new: after } = change
    const columns = tables.find((table) => isSame(table, { schema, name }))?.primaryKey ?? []
    if (columns.length === 0 || columns.some((column) => before && after && before[column] !== after[column]))
      throw new Obstacle(`a row of ${name} has no primary key, or gets another`)
    const key = Object.fromEntries(columns.map((column) => [column, (before ?? after)?.[column] ?? null]))
    getOrInsert(found, JSON.stringify([schema, name, key]), () => ({ key, first: change, last: change })).last = change
  }
  return [...found.values()]
}
