import { setTimeout as delay } from 'node:timers/promises'
import { pollUntil, systemClock } from '@meridian/loop'
import type { Holding } from '@meridian/protocol'
import { EVERY_KEY, getOrInsert, isMeridianError, keyBytes, MeridianError } from '@meridian/topology'
import type { Key, KeyRange, NodeId } from '@meridian/topology'
import { rows, transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { common, minus, overlapping, union } from '../db/key-sets.ts'
import { keyOfTenant, rangesCondition, tenantSql } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import { quoteTable } from '../db/quoting.ts'
import { tablesWith } from '../stored/home-keys.ts'
import { readInstallation } from '../stored/installation.ts'
import { keysInMaterializedViews } from '../stored/materialized-views.ts'
import { filterFor, isOwnership } from '../stored/state-queries.ts'
import type { AgentRun } from './agent-run.ts'

// Reports which tenants have data in this database, so that the control plane can check where data resides. A key is an
// encoded tenant id, and a copy is the agent's record of a key range whose rows are here. A holding has one of four
// kinds:
// - `replica`: rows that the region has assigned to this database.
// - `leftover`: unassigned rows that are still in tables or materialized views, or that are still being sent here.
// - `quarantine`: rows in the list of transactions that a region failover lost.
// - `stray`: rows that no record accounts for.

/** The most tenants that are listed one by one. Above this number, the report claims all keys. */
const TENANTS_MAX = 10_000
/** How long a report waits for the search for stray rows, and how long a late result is kept for the next report. */
const SEARCH_MS = { awaited: 3_000, kept: 60_000 }

/** How long a report waits for a poll of the other databases. */
const PEERS_MS = 1_000

const searches = new WeakMap<AgentRun, Promise<KeyRange[]>>()

/**
 * Returns all holdings of this database. Rows that it had before Meridian (`unclaimed`) count before their range opens.
 */
export async function holdingsOf(run: AgentRun, signal: AbortSignal): Promise<Holding[]> {
  const found = await awaitStrayKeys(run)
  // `false` skips the count of the quarantine, whose tenants are read below.
  const { self, local, assignments } = await run.read(false)
  const holding = (kind: string, { start, end }: KeyRange): Holding => ({
    keyspace: local.keyspace,
    start: Buffer.from(keyBytes(start)),
    end: Buffer.from(keyBytes(end)),
    kind,
  })
  const recorded = [...local.copies, ...local.unclaimed].map((keys) =>
    holding(overlapping(assignments, keys).length > 0 ? 'replica' : 'leftover', keys),
  )
  const arriving = minus(await sentTo(self, run, signal), union([...local.copies, ...assignments]))
  const lost = await run.session.forSteps.use(quarantinedKeys)
  const inViews = await run.session.forSteps.use((db) => keysInMaterializedViews(db, local.keyType))
  // A copy may have begun during the search.
  const stray = found.filter((keys) => overlapping(local.copies, keys).length === 0)
  return [
    ...recorded,
    ...arriving.map((keys) => holding('leftover', keys)),
    ...minus(inViews, union([...local.copies, ...local.unclaimed])).map((keys) => holding('leftover', keys)),
    ...lost.map((keys) => holding('quarantine', keys)),
    ...stray.map((keys) => holding('stray', keys)),
    ...(found.length > TENANTS_MAX ? [{ ...holding('stray', EVERY_KEY), keyspace: '' }] : []),
  ]
}

/**
 * Returns the keys that other databases still publish to this one. Owners narrow their row filters some seconds after a
 * subscriber has given keys up. The subscriber stores no such row, but PostgreSQL may log the values.
 */
async function sentTo(self: NodeId, { reconciler }: AgentRun, signal: AbortSignal): Promise<KeyRange[]> {
  const states = await pollUntil(
    () => [...reconciler.peers.values()].map(({ state }) => state),
    (all) => !all.includes(undefined),
    { clock: systemClock, signal, everyMs: 50, limitMs: PEERS_MS },
  )
  if (states.includes(undefined))
    throw new MeridianError(
      'UNAVAILABLE',
      'the agent has not yet read what the other databases publish to it. Try again',
    )
  return union(
    states.flatMap((state) =>
      // The state of an unreachable database is a string with the reason.
      typeof state === 'object'
        ? common(filterFor(state, self)?.keys ?? [], union(state.copies.filter(isOwnership)))
        : [],
    ),
  )
}

/**
 * Starts or joins the search for stray rows. Without an index that begins with the tenant column, it reads whole
 * tables.
 *
 * @throws MeridianError UNAVAILABLE while the search still runs
 */
async function awaitStrayKeys(run: AgentRun): Promise<KeyRange[]> {
  const forget = (search: Promise<KeyRange[]>): void => void (searches.get(run) === search && searches.delete(run))
  const search = getOrInsert(searches, run, () => {
    const begun = strayKeys(run)
    void begun.then(
      () => setTimeout(forget, SEARCH_MS.kept, begun).unref(),
      () => forget(begun),
    )
    return begun
  })
  const found = await Promise.race([search, delay(SEARCH_MS.awaited, undefined, { ref: false })])
  if (found === undefined)
    throw new MeridianError(
      'UNAVAILABLE',
      'the agent is still searching its tables for rows of other ranges. Ask again within a minute',
    )
  forget(search)
  return found
}

/** Finds tenants with rows that no record accounts for, such as restored ones. Stops once it exceeds TENANTS_MAX. */
async function strayKeys(run: AgentRun): Promise<KeyRange[]> {
  const { local } = await run.read(false)
  const gaps = minus([EVERY_KEY], union([...local.copies, ...local.unclaimed]))
  if (gaps.length === 0) return []
  return run.session.forSteps.use(async (db) => {
    const installation = await readInstallation(db)
    const { keyType } = installation
    const tenants = new Set<string>()
    for (const table of tablesWith(installation, gaps)) {
      const outside = rangesCondition(keyType, table.column, gaps)
      const select = `select distinct ${tenantSql(keyType, table.column)}::text collate "C" as tenant from ${quoteTable(table)}
                      where ${outside} limit ${TENANTS_MAX + 1}`
      // A row policy must fail the search, and not hide rows from it.
      const found = await transaction(db, () => rows<{ tenant: string }>(db, select), { row_security: 'off' })
      for (const { tenant } of found) tenants.add(tenant)
      if (tenants.size > TENANTS_MAX) break
    }
    return [...tenants].map((tenant) => keysOfTenant(keyType, tenant))
  })
}

function keysOfTenant(keyType: KeyType, tenant: string): KeyRange {
  const start = keyOfTenant(keyType, tenant)
  return { start, end: `${start}\0` as Key }
}

/** Returns the tenants in the quarantine. A list of lost transactions outlasts its shard, so its rows must be read. */
async function quarantinedKeys(db: Database): Promise<KeyRange[]> {
  const tenants = await rows<{ tenant: string | null }>(
    db,
    `select distinct change ->> 'tenant' as tenant
     from meridian.lost, json_array_elements(document::json -> 'changes') change limit $1`,
    [TENANTS_MAX + 1],
  )
  if (tenants.length > TENANTS_MAX) return [EVERY_KEY]
  const { keyType } = await readInstallation(db)
  return tenants.map(({ tenant }) => {
    if (tenant === null) return EVERY_KEY
    try {
      return keysOfTenant(keyType, tenant)
    } catch (error) {
      if (isMeridianError(error)) return EVERY_KEY
      throw error
    }
  })
}
