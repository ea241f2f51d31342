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

/** A quarantine with more tenants counts for all keys. */
const TENANTS_MAX = 10_000
/** A report waits so long for the search of the tables. A longer one goes on, and serves the next report, ms. */
const SEARCH_MS = { awaited: 3_000, kept: 60_000 }

/** A report waits so long for a new reading of the other databases, ms. */
const PEERS_MS = 1_000

const searches = new WeakMap<AgentRun, Promise<KeyRange[]>>()

/** The keys of which this database has or receives rows, or has lost transactions. Adopted rows count before their range is opened. */
export async function holdingsOf(run: AgentRun, signal: AbortSignal): Promise<Holding[]> {
  const found = await searched(run)
  const { self, local, assignments } = await run.read(false)
  const holding = (kind: string, { start, end }: KeyRange): Holding => ({
    keyspace: local.keyspace,
    start: Buffer.from(keyBytes(start)),
    end: Buffer.from(keyBytes(end)),
    kind,
  })
  const kept = [...local.copies, ...local.unclaimed].map((keys) =>
    holding(overlapping(assignments, keys).length > 0 ? 'replica' : 'leftover', keys),
  )
  const arriving = minus(await sentTo(self, run, signal), union([...local.copies, ...assignments]))
  const lost = await run.session.forSteps.use(quarantinedKeys)
  const inViews = await run.session.forSteps.use((db) => keysInMaterializedViews(db, local.keyType))
  // A copy may have begun during the search.
  const stray = found.filter((keys) => overlapping(local.copies, keys).length === 0)
  return [
    ...kept,
    ...arriving.map((keys) => holding('leftover', keys)),
    ...minus(inViews, union([...local.copies, ...local.unclaimed])).map((keys) => holding('leftover', keys)),
    ...lost.map((keys) => holding('quarantine', keys)),
    ...stray.map((keys) => holding('stray', keys)),
    ...(found.length > TENANTS_MAX ? [{ ...holding('stray', EVERY_KEY), keyspace: '' }] : []),
  ]
}

/** Owners narrow their filters some seconds after a reader has left. It stores no such row, but PostgreSQL may log the values. */
async function sentTo(self: NodeId, { reconciler }: AgentRun, signal: AbortSignal): Promise<KeyRange[]> {
  const states = await pollUntil(
    () => [...reconciler.peers.values()].map(({ state }) => state),
    (all) => !all.includes(undefined),
    { clock: systemClock, signal, everyMs: 50, limitMs: PEERS_MS },
  )
  if (states.includes(undefined))
    throw new MeridianError('UNAVAILABLE', 'it has not yet read what the other databases send')
  return union(
    states.flatMap((state) =>
      typeof state === 'object'
        ? common(filterFor(state, self)?.keys ?? [], union(state.copies.filter(isOwnership)))
        : [],
    ),
  )
}

/** Without an index that begins with the tenant, the search reads whole tables. @throws MeridianError UNAVAILABLE while it runs */
async function searched(run: AgentRun): Promise<KeyRange[]> {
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
      'it still searches its tables for rows of other ranges. Ask again within a minute',
    )
  forget(search)
  return found
}

/** Tenants with rows that no record of the agent accounts for, such as restored ones. It ends above TENANTS_MAX. */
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

/** A list of lost transactions outlasts its shard, so only its rows tell whose they are. */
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
