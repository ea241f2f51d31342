import type { Clock, Logger } from '@meridian/loop'
import { codeOf, messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { Connections, connectUntil } from '../agent/connections.ts'
import type { Peer } from '../agent/peers.ts'
import type { Session } from '../agent/session.ts'
import { isLockFailure } from '../agent/schema/locks.ts'
import { rows, transaction, value } from '../connection.ts'
import type { Database } from '../connection.ts'

const LOOK_EVERY_MS = 500
/** Tombstones that stay are looked at again and again. That may take a fifth of the time. */
const REST_PER_WORK = 4
const REST_MS_MAX = 30_000
const MARK_EVERY_MS = 100
const BATCH = 1_000
const PEER_MS_MAX = 60_000
const NOTES_MAX = 5
/** Tombstones that wait for longer are noted. */
const PATIENCE_MS = 10_000

/** JSON of rows of `meridian.tombstone`. It is never parsed here: a key may be too large for a number. */
type Graves = string
const NONE: Graves = '[]'

export interface SweeperOptions {
  readonly session: Session
  readonly peers: ReadonlyMap<NodeId, Peer>
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Finishes deletes of global rows. Each agent runs the cascades of its own tenants, as fenced writes that reach their
 * standbys. The agent of the home removes a tombstone when no database has a referring row. Neither keeps any state.
 */
export class Sweeper {
  readonly #options: SweeperOptions
  #obstacles: readonly string[] = []
  #awaited: { readonly node: NodeId; readonly sinceMs: number } | undefined

  constructor(options: SweeperOptions) {
    this.#options = options
  }

  get notes(): string[] {
    const { node, sinceMs = Infinity } = this.#awaited ?? {}
    const waits = `the keys of deleted global rows cannot be used again until ${node} answers, and has no row that refers to them`
    return [...this.#obstacles, ...(this.#options.clock.nowMs() - sinceMs > PATIENCE_MS ? [waits] : [])]
  }

  async run(signal: AbortSignal): Promise<void> {
    const options = { applicationName: 'meridian peer', statementTimeoutMs: PEER_MS_MAX }
    const others = [...this.#options.peers].map(
      ([node, peer]) => [node, new Connections(() => connectUntil(peer.address, options, signal))] as const,
    )
    await Promise.all([
      this.#repeat(() => this.#sweep(), signal),
      this.#repeat(() => this.#remove(new Map(others), signal), signal),
    ])
  }

  async #repeat(work: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    for (let restMs = 0; ;) {
      await clock.sleep(Math.min(Math.max(LOOK_EVERY_MS, restMs), REST_MS_MAX), signal)
      const begunMs = clock.nowMs()
      await work().catch((error: unknown) => {
        signal.throwIfAborted()
        if (!passes(error)) log.warn({ reason: messageOf(error) }, 'cannot finish the deletes of global rows')
      })
      restMs = REST_PER_WORK * (clock.nowMs() - begunMs)
    }
  }

  async #sweep(): Promise<void> {
    const obstacles = new Set<string>()
    await this.#options.session.forSteps.use(async (db) => {
      for await (const graves of batches(db)) for (const text of await sweepTenants(db, graves)) obstacles.add(text)
    })
    this.#obstacles = [...obstacles].slice(0, NOTES_MAX)
  }

  async #remove(others: ReadonlyMap<NodeId, Connections>, signal: AbortSignal): Promise<void> {
    const { session, peers, clock } = this.#options
    let awaited: NodeId | undefined
    /** Those that all databases have swept. @param sinceMs each first gets all that was written before */
    const sweptByAll = async (own: Database, graves: Graves, sinceMs = 0): Promise<Graves> => {
      const ask = async (db: Database): Promise<Graves> => {
        const giveUpMs = clock.nowMs() + PEER_MS_MAX
        while (sinceMs > 0 && (await value(db, IS_BEHIND, [sinceMs])) === true) {
          if (clock.nowMs() > giveUpMs) return NONE
          await clock.sleep(MARK_EVERY_MS, signal)
        }
        return (await value<Graves>(db, 'select meridian.swept($1)::text', [graves])) ?? NONE
      }
      for (const [node, connections] of others) {
        const peer = peers.get(node)
        const before = graves
        graves = typeof peer?.state === 'string' ? NONE : await connections.use(ask, peer?.silence)
        if (graves.length < before.length) awaited ??= node
        if (graves === NONE) return NONE
      }
      return ask(own)
    }
    await session.forSteps.use(async (db) => {
      if ((await value(db, 'select meridian.owns(null)')) !== true) return
      for await (const graves of batches(db)) {
        const swept = await sweptByAll(db, graves)
        if (swept === NONE) continue
        // A referring row may be on its way to a standby that takes over before the sweep arrives. So all are asked again.
        const safe = await sweptByAll(db, swept, Number(await value(db, 'select meridian.now_ms()')))
        await db.query(REMOVE, [safe])
      }
    })
    this.#awaited = awaited && { node: awaited, sinceMs: this.#awaited?.sinceMs ?? clock.nowMs() }
  }
}

const IS_BEHIND = `select true from (select distinct stream from meridian.copy where stream is not null) streams
  where not meridian.has_mark_after(stream, $1) limit 1`
const REMOVE = `delete from meridian.tombstone
  where (relation, key) in (select * from jsonb_to_recordset($1) g (relation text, key jsonb))`

/** A freeze, an ended lease or a lock. */
const passes = (error: unknown): boolean => codeOf(error) === '40001' || isLockFailure(error)

async function* batches(db: Database): AsyncGenerator<Graves> {
  const next = `select jsonb_agg(t order by relation, key)::text from (
    select * from meridian.tombstone where (relation, key) > (coalesce($1::jsonb -> -1 ->> 'relation', ''), coalesce($1::jsonb -> -1 -> 'key', '{}'))
    order by relation, key limit ${BATCH}) t`
  for (let graves: Graves | undefined = NONE; (graves = await value<Graves>(db, next, [graves])) !== undefined;)
    yield graves
}

/** Each tenant has its own transaction, so none holds up another. @returns what a person must mend */
async function sweepTenants(db: Database, graves: Graves): Promise<string[]> {
  const found = await rows<{ tenant: string | null; graves: Graves | null; stuck: string | null }>(
    db,
    `select tenant::text, (jsonb_agg(distinct jsonb_build_object('relation', relation, 'key', key)) filter (where acts))::text as graves,
       min(format('rows of %s refer to a deleted row of %s, and the foreign key %I has no ON DELETE action. Change or delete them',
         child, relation, name)) filter (where not acts) as stuck
     from meridian.referrers($1) where tenant is null or meridian.owns(tenant) group by tenant order by tenant`,
    [graves],
  )
  const obstacles: string[] = []
  for (const { tenant, graves: due, stuck } of found) {
    const note = (text: string): void => void obstacles.push(tenant === null ? text : `tenant ${tenant}: ${text}`)
    if (due === null) {
      if (stuck !== null) note(stuck)
      continue
    }
    try {
      await transaction(db, () => db.query('select meridian.sweep($1, $2)', [due, tenant]), { lock_timeout: '2s' })
    } catch (error) {
      if (!passes(error))
        note(`the cascade of a deleted global row fails: ${messageOf(error)}. Change the rows that stand in its way`)
    }
  }
  return obstacles
}
