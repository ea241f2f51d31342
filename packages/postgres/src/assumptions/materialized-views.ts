import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { KeyRange, NodeId } from '@meridian/topology'
import type { DatabaseAddress } from '../db/address.ts'
import { rows } from '../db/connection.ts'
import { connectUntil } from '../db/connections.ts'
import { common, minus, overlapping, union } from '../db/key-sets.ts'
import { formatTable, quoteTable } from '../db/quoting.ts'
import type { Watch } from '../pulse/watch.ts'
import { homeKeys } from '../stored/home-keys.ts'
import { keysReadBy, MATERIALIZED_VIEWS_SQL, readMaterializedViews, storeRecord } from '../stored/materialized-views.ts'
import type { MaterializedView, RefreshRecord } from '../stored/materialized-views.ts'
import type { Peer } from '../stored/peers.ts'
import { isOwnership, ledIn } from '../stored/state-queries.ts'
import { isLockFailure } from '../stored/table-locks.ts'
import type { Assignment } from '../streams/plan/step.ts'
import type { Session } from '../streams/session.ts'
import { askPeer } from './ask-peer.ts'
import { refreshView, removeOldStatistics } from './refresh-view.ts'

// Part of the agent, the process that manages one region's database. The home is the region that writes the rows that
// belong to no tenant. Keys are encoded tenant ids: `copies` lists the key ranges whose rows are in this database, and
// `unclaimed` those that it had before Meridian and that have no owner yet. For each view, a stored record says which
// keys its last refresh saw, and which refresh at the home (`source`) it followed.

const PAUSE_MS = 100
const RETRY_MS = 5_000
const ANSWER_MS_MAX = 5_000
/** After a failed refresh, the next attempt waits this many times as long as the failed one took. */
const BACKOFF_FACTOR = 10
/** The `source` of a view that the application refreshes in this database, as it does at the home. */
const BY_APPLICATION = 'application'

export interface MaterializedViewWatchOptions {
  readonly session: Pick<Session, 'forSteps' | 'state'>
  /** The agent's own database. */
  readonly address: DatabaseAddress
  readonly peers: ReadonlyMap<NodeId, Pick<Peer, 'address' | 'state'>>
  /** Returns undefined until the region has sent the assignments. */
  readonly assignments: () => readonly Assignment[] | undefined
  readonly clock: Clock
}

interface Failure {
  /** Undefined after a first lock timeout, which is not worth a report. */
  readonly note: string | undefined
  readonly retryAtMs: number
}

/**
 * Keeps materialized views from going back in time, and from keeping the rows of tenants that have left. Replication
 * carries neither their rows nor `REFRESH`. For example, a view that is refreshed each night in us-east would show the
 * totals of the day of its creation after eu-west has taken over.
 *
 * The application refreshes a view at the home. The agent refreshes it in its own database when the home has done so,
 * when this database becomes the home, and when it gains or loses rows of tenants.
 */
export class MaterializedViewWatch {
  /** The views that cannot be refreshed, with the remedy. */
  notes: readonly string[] = []
  readonly #options: MaterializedViewWatchOptions
  /** The failed refreshes, by the OID of the view. */
  #failures = new Map<number, Failure>()
  #hasViews = false
  #hasFailed = false

  constructor(options: MaterializedViewWatchOptions) {
    this.#options = options
  }

  readonly watch: Watch = {
    name: 'the materialized views',
    // While there are views, this input starts a poll every few seconds. A change of the copies starts one at once.
    inputs: ['materializedViews'],
    memory: () => this.#hasViews && this.#options.session.state.version,
    pauseMs: () => (this.#hasFailed ? RETRY_MS : PAUSE_MS),
    poll: async (signal) => {
      this.#hasFailed = false
      await this.poll(signal).catch((error: unknown) => {
        signal.throwIfAborted()
        this.#hasFailed = true
        this.notes = [`the materialized views cannot be checked: ${messageOf(error)}`]
      })
      return this.#hasFailed ? 'unfinished' : 'settled'
    },
  }

  async poll(signal: AbortSignal): Promise<void> {
    const { session, clock } = this.#options
    const views = await session.forSteps.use(readMaterializedViews)
    this.#hasViews = views.length > 0
    const sources = this.#hasViews ? await this.#readSources(views, signal) : undefined
    const failures = new Map<number, Failure>()
    for (const view of views) {
      // A view that is built on an outdated view would copy its rows.
      if (view.reads.some((oid) => failures.has(oid))) continue
      const [before, begunMs] = [this.#failures.get(view.oid), clock.nowMs()]
      if (before !== undefined && begunMs < before.retryAtMs) {
        failures.set(view.oid, before)
        continue
      }
      try {
        // The application refreshes a view of a local table in each region, so the home is no model for it.
        await this.#update(view, view.readsLocal ? BY_APPLICATION : sources?.get(quoteTable(view)), signal)
      } catch (error) {
        signal.throwIfAborted()
        const note = before === undefined && isLockFailure(error) ? undefined : explainFailure(view, error)
        failures.set(view.oid, { note, retryAtMs: begunMs + BACKOFF_FACTOR * (clock.nowMs() - begunMs) })
      }
    }
    this.#failures = failures
    this.notes = [...failures.values()].flatMap(({ note }) => note ?? [])
  }

  /** The last refresh at the home, by the quoted name of the view. Empty if the home does not answer. */
  async #readSources(views: readonly MaterializedView[], signal: AbortSignal): Promise<Map<string, string>> {
    const { session, peers } = this.#options
    const { keyType, copies, unclaimed } = session.state
    const keys = homeKeys(keyType)
    if (overlapping(copies, keys).some(isOwnership) || overlapping(unclaimed, keys).length > 0)
      return new Map(views.map((view) => [quoteTable(view), BY_APPLICATION]))
    const [node, home] =
      [...peers].find(([, { state }]) => typeof state === 'object' && ledIn(state, keys).length > 0) ?? []
    if (home === undefined) return new Map()
    // Other findings report a home that does not answer.
    const theirs = await askPeer(
      home.address,
      (db) => rows<MaterializedView>(db, MATERIALIZED_VIEWS_SQL),
      ANSWER_MS_MAX,
      signal,
    ).catch(() => [])
    return new Map(
      theirs.filter(({ isPopulated }) => isPopulated).map((view) => [quoteTable(view), `${node} ${view.version}`]),
    )
  }

  /** Refreshes one view if it is outdated. @param source undefined if the state of the view at the home is unknown */
  async #update(view: MaterializedView, source: string | undefined, signal: AbortSignal): Promise<void> {
    const { session, address } = this.#options
    const { keyType, copies, unclaimed } = session.state
    const { record } = view
    const store = (next: RefreshRecord): Promise<void> => session.forSteps.use((db) => storeRecord(db, view.oid, next))
    // This database is no longer the home. An empty `source` matches no refresh, so the view will follow the new home.
    if (record?.source === BY_APPLICATION && source !== BY_APPLICATION) await store({ ...record, source: '' })

    // Only the operator decides whether the rows of a foreign server come to this region.
    const followsHome = source !== undefined && source !== BY_APPLICATION && !view.readsForeign
    if (!view.isPopulated && !record?.emptied && !followsHome) return
    const readable = keysReadBy(view, keyType)
    if (this.#awaitsRows(readable)) return

    const keys = union(common(union([...copies, ...unclaimed]), readable))
    const wanted = { keys, source: source ?? '', emptied: false }
    // A new view that the application has filled here, from all rows that it can read, only needs a record.
    if (record === null && source === BY_APPLICATION && minus(readable, keys).length === 0) return store(wanted)
    const hasRightKeys = record !== null && !record.emptied && isDeepStrictEqual(record.keys, keys)
    if (hasRightKeys && (source === undefined || source === record.source)) return

    const db = await connectUntil(address, { applicationName: 'meridian agent', showsDefaults: true }, signal)
    try {
      await refreshView(db, view)
    } finally {
      await db.end()
    }
    if (minus(record?.keys ?? readable, keys).length > 0)
      await session.forSteps.use((own) => removeOldStatistics(own, view))
    await store(wanted)
  }

  /** Whether rows of these keys are still being copied to this database, so that a refresh would miss them. */
  #awaitsRows(keys: readonly KeyRange[]): boolean {
    const { copies, unclaimed } = this.#options.session.state
    const assigned = this.#options.assignments()?.filter(({ role }) => role !== 'none')
    if (assigned === undefined) return true
    const complete = copies.filter(({ state }) => !['void', 'copying', 'fetching'].includes(state))
    return minus(common(union(assigned), keys), union([...complete, ...unclaimed])).length > 0
  }
}

function explainFailure(view: MaterializedView, error: unknown): string {
  const start = `the materialized view ${formatTable(view)} is outdated, and may keep rows of tenants that have left. The agent cannot refresh it`
  if (view.grant !== null) return `${start} without the rights of its owner. Run: ${view.grant}`
  if (isLockFailure(error)) return `${start} while a transaction holds a lock. See pg_stat_activity`
  return `${start}: ${messageOf(error)}. Remove that cause, or drop the view and create it again`
}
