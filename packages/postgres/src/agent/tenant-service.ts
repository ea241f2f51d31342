import type { Clock, Logger } from '@meridian/loop'
import {
  EMPTY_KEY,
  invalidField,
  isMeridianError,
  MeridianError,
  messageOf,
  TENANT_ORDERS_MAX,
} from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { TenantRowsServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { fullServerLines } from '../db/connection-slots.ts'
import { transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { holds, union } from '../db/key-sets.ts'
import { keysOfSpan } from '../db/keys.ts'
import { cachedByCatalog } from '../pulse/cached.ts'
import type { Watch } from '../pulse/watch.ts'
import { readClaimedIndexes } from '../stored/claims/claimed-writes.ts'
import { uncheckedLines } from '../stored/read-checks.ts'
import { stuckLines } from '../stored/global/stuck-cascades.ts'
import { describeDirectory, describeTables } from '../tenants/describe-tables.ts'
import { countGlobalReferences, readKeysToTenants } from '../tenants/global-references.ts'
import type { GlobalReferences } from '../tenants/global-references.ts'
import { findLocalData } from '../tenants/local-data.ts'
import { measureDisk } from '../tenants/measure-disk.ts'
import { measureTenants } from '../tenants/measure-tenants.ts'
import { foldMixedWrites, KEPT_MS, readMixedWrites } from '../tenants/mixed-writes.ts'
import type { AgentRun } from './agent-run.ts'
import { ordersKnownTo } from './forced-report.ts'
import { unfinishedPromotion } from './promotion-status.ts'

// The agent's gRPC service for questions about the contents of its database: tenant sizes, tables and their problems,
// disk space, and mixed writes. A mixed write is a transaction that writes both a tenant's rows and global rows. Only
// one region, the home, may write global rows, so such a transaction would fail if the tenant moved elsewhere.
//
// The agent is the process that manages one database, and a keyspace is the set of tenants that it serves. A span is a range of
// tenants. `AgentRun` has the agent's parts for its present connection to the database, and `session.forSteps` is one of its
// connection pools. The file also has `mixedWriteCounter`, the agent's background job that keeps the counts of mixed writes.

/** Rethrows an error for a gRPC response. Any error but a `MeridianError` becomes UNAVAILABLE. */
export function failed(error: unknown): never {
  throw isMeridianError(error) ? error : new MeridianError('UNAVAILABLE', `the database failed: ${messageOf(error)}`)
}

/** Creates the service. Tenants are measured for one caller at a time, to use at most one core of the database. */
export function tenantService(current: () => AgentRun): Service {
  let last: Promise<unknown> = Promise.resolve()
  // The description is read again only when the database's catalog has changed.
  const readTables = cachedByCatalog(describeTables)
  return implement(TenantRowsServiceDefinition, {
    // For tenants that this region must no longer store: once they are not assigned here, their rows are deleted without the
    // usual delay.
    expediteDeletion: async ({ keyspace, spans }) => {
      const { session, reconciler } = current()
      if (keyspace === session.state.keyspace) reconciler.forbid(spans.map(keysOfSpan))
      return {}
    },
    measureTenants: async (request, { signal }) => {
      if (request.limit < 1 || request.limit > TENANT_ORDERS_MAX)
        throw invalidField('limit', `limit: 1 to ${TENANT_ORDERS_MAX}`)
      const measured = last.then(() => {
        signal.throwIfAborted()
        return current().session.forSteps.use((db) => measureTenants(db, request))
      })
      last = measured.catch(() => {})
      return { tenants: await measured.catch(failed) }
    },
    // Describes the tables, and adds what the operator must know: `breaches` are messages about problems, such as a server out of
    // connections or a failing cascade, and `forced` lists the known uses of the emergency command `force-open`.
    describeTables: async () => {
      const { session, breaches } = current()
      const tables = await session.forSteps.use(readTables).catch(failed)
      const cascades = await session.forSteps.use(stuckLines).catch(failed)
      const { keyspace } = session.state
      // A warning if the proxies' checks against reading missing or stale replicated rows are switched off.
      const unchecked = await session.forSteps.use((db) => uncheckedLines(db, keyspace)).catch(failed)
      const full = await session.forSteps.use(fullServerLines).catch(failed)
      const forced = await ordersKnownTo(current()).catch(failed)
      // Set after the promotion of a physical standby, until replication works again: when the former primary last wrote.
      const promotedWallMs = unfinishedPromotion(current())
      return {
        keyspace,
        ...tables,
        forced,
        promotedWallMs,
        breaches: [...full, ...breaches, ...cascades, ...unchecked],
      }
    },
    // Lists what this database and its server have that Meridian copies to no other region.
    findLocalData: async () => ({ found: await current().session.forSteps.use(findLocalData).catch(failed) }),
    countGlobalReferences: async ({ keyspace, spans }) => {
      if (spans.length > TENANT_ORDERS_MAX)
        throw new MeridianError('REQUEST_TOO_LARGE', `spans: at most ${TENANT_ORDERS_MAX}`)
      const counts = await countReferences(current(), keyspace, spans.map(keysOfSpan)).catch(failed)
      const tables = await current().session.forSteps.use(describeDirectory).catch(failed)
      return { counts, directory: { tables, regions: [] } }
    },
    // A claimed index is a unique index whose values Meridian keeps unique across all regions.
    listClaimedIndexes: async () => {
      const claimed = await current().session.forSteps.use(readClaimedIndexes).catch(failed)
      return { indexes: claimed.map(({ index }) => index), claimed }
    },
    measureDisk: async () => current().session.forSteps.use(measureDisk).catch(failed),
    countMixedWrites: async (request) => {
      if (request.tenants.length > TENANT_ORDERS_MAX)
        throw new MeridianError('REQUEST_TOO_LARGE', `tenants: at most ${TENANT_ORDERS_MAX}`)
      const run = current()
      const { keyspace, keyType } = run.session.state
      if (keyspace !== request.keyspace) throw new MeridianError('KEYSPACE_UNKNOWN', `its database serves ${keyspace}`)
      return run.session.forSteps
        .use(async (db) => {
          // Triggers record each mixed write as a row. Folding adds these rows to the counters, so that the answer is up to date.
          await foldMixedWrites(db, keyType, isHome(run))
          return readMixedWrites(db, keyType, request)
        })
        .catch(failed)
    },
  })
}

/** No caller waits longer for a count. */
const COUNT_TIMEOUT = '5s'

/** Counts the global rows that refer to the tenants in these ranges by foreign keys. */
async function countReferences(
  run: AgentRun,
  keyspace: string,
  ranges: readonly KeyRange[],
): Promise<GlobalReferences[]> {
  const { state, forSteps } = run.session
  if (keyspace !== state.keyspace) throw new MeridianError('KEYSPACE_UNKNOWN', `its database serves ${state.keyspace}`)
  // The foreign keys from global tables to tenant tables.
  const keys = await forSteps.use(readKeysToTenants)
  if (keys.length === 0 || ranges.length === 0) return []
  // Polls this database. `false` leaves out the count of lost transactions. A copy describes the rows of one range of tenants.
  const { local } = await run.read(false)
  // Rows are current if this database owns them (`leading`), replicates them (`following`), or has had them since before any
  // owner was assigned (`unclaimed`). Global rows belong to the first range, which starts at the empty key.
  const current = local.copies.filter((copy) => copy.state === 'leading' || copy.state === 'following')
  const present = union([...current, ...local.unclaimed])
  const hasGlobalRows = present[0]?.start === EMPTY_KEY
  if (!hasGlobalRows || !ranges.every((range) => holds(present, range)))
    throw new MeridianError('UNAVAILABLE', 'its database has no current copy of these tenants and of the global rows')
  return forSteps.use((db) =>
    transaction(db, () => countGlobalReferences(db, state.keyType, keys, ranges), { statement_timeout: COUNT_TIMEOUT }),
  )
}

/** The home is the writer of the first range of tenants. Undefined until the region has assigned the ranges. */
const isHome = ({ assignments }: AgentRun): boolean | undefined =>
  assignments?.some(({ start, role }) => start === EMPTY_KEY && role === 'leader')

const FOLD_EVERY_MS = 5_000
const EXPIRE_EVERY_MS = 3_600_000

/**
 * Periodically sums the rows in which triggers record mixed writes into counters, and deletes old counters. The rows
 * cannot pile up without an agent, because writes end with the database's lease.
 */
export function mixedWriteCounter(run: AgentRun, clock: Clock, log: Logger): Watch {
  const { session } = run
  let expiredAtMs = -Infinity
  const fold = async (db: Database): Promise<void> => {
    await foldMixedWrites(db, session.state.keyType, isHome(run))
    if (clock.nowMs() < expiredAtMs + EXPIRE_EVERY_MS) return
    // The second table counts the transactions that have given a row to another tenant.
    for (const table of ['mixed_count', 'tenant_change_count'])
      await db.query(`delete from meridian.${table} where last_ms < meridian.now_ms() - ${KEPT_MS}`)
    expiredAtMs = clock.nowMs()
  }
  return {
    // The agent calls `poll` when a mixed write was recorded (`inputs`), when the result of `memory` changes, and again after
    // `unfinished`. `pauseMs` is the least time between polls, and `startsLater` puts that pause before the first one too.
    name: 'the mixed writes',
    inputs: ['mixedWrites'],
    memory: () => isHome(run),
    startsLater: true,
    pauseMs: () => FOLD_EVERY_MS,
    poll: async (signal) => {
      try {
        await session.forSteps.use(fold)
        return 'settled'
      } catch (error) {
        signal.throwIfAborted()
        log.warn({ reason: messageOf(error) }, 'cannot count the transactions that write global rows and a tenant')
        return 'unfinished'
      }
    },
  }
}
