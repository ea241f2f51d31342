import type { CommandContext } from '@meridian/cli'
import type { HistoryEntry } from '@meridian/history'
import { pollUntil } from '@meridian/loop'
import { keyOfTenant, readClaimStates, rows, value, verify, withDatabase } from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import { EMPTY_KEY, MeridianError, messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { untilDone } from '../../../wait-until.ts'
import { QUARANTINE_WAIT_MS } from '../../final-reads.ts'
import { inAnyRegion } from '../../region-places.ts'
import type { WorkloadOptions } from '../../workload.ts'
import { TABLE as ACCOUNTS } from '../ledger.ts'
import type { Site } from './site.ts'
import { lockKeySql } from './statements.ts'
import { ENTRIES, VALUES, VALUES_INDEX } from './tables.ts'

// The checks that look into each database, past the proxies. They only collect facts. A database that cannot be asked
// leaves no event, and so its claims stay unknown.

const LIMITS = { connectTimeoutMs: 5000, statementTimeoutMs: 60_000 }
const CLAIMS_MS_MAX = 120_000
/** The agents get this long to clear up what the last fault has left. */
const SETTLE_MS_MAX = 45_000
const LOOK_EVERY_MS = 1000
const DIFFERENCES_MAX = 100

type Facts<Kind extends HistoryEntry['kind']> = Extract<HistoryEntry, { readonly kind: Kind }>

/** Waits until the databases claim the workload's unique values. */
export async function awaitClaims({ clock, signal, terminal }: CommandContext, site: Site): Promise<void> {
  const waiting = { clock, signal, printer: terminal, limitMs: CLAIMS_MS_MAX }
  const look = async (db: Database): Promise<void> => {
    const state = (await readClaimStates(db)).find(({ index }) => index.endsWith(VALUES_INDEX))?.state
    if (state !== 'claimed')
      throw new Error(`${VALUES_INDEX} is ${state ?? 'missing'}; see: meridian postgres claims ${site.keyspace}`)
  }
  await Promise.all(
    [...site.databases].map(([region, address]) =>
      untilDone(waiting, `the claims of unique values in ${region}`, () => withDatabase(address, look, LIMITS)),
    ),
  )
}

/** Counts the restricted tenant's rows in each database that must have none. It skips a database that is down. */
export async function recordResidency({ recorder }: WorkloadOptions, { restricted, databases }: Site): Promise<void> {
  if (restricted === undefined) return
  const counts = [ACCOUNTS, ENTRIES].map((table) => `(select count(*) from ${table} where tenant = $1)`)
  const count = (db: Database) => value<string>(db, `select ${counts.join(' + ')}`, [restricted.tenant])
  const limits = { ...LIMITS, statementTimeoutMs: LIMITS.connectTimeoutMs }
  for (const [region, address] of databases) {
    if (restricted.regions.includes(region)) continue
    const found = await withDatabase(address, count, limits).catch(() => undefined)
    if (found !== undefined) recorder.record({ kind: 'sql.residency', region, rows: Number(found) })
  }
}

/** After the last session has ended: records what the databases have left, and whether their copies agree. */
export async function inspectDatabases(options: WorkloadOptions, site: Site): Promise<void> {
  const { context, recorder, quarantineWaitMs = QUARANTINE_WAIT_MS } = options
  const { clock, signal, terminal } = context
  /** Looks until all is well or the time is over, and records the last look. */
  async function settle<T extends HistoryEntry>(
    what: string,
    look: () => Promise<T>,
    isWell: (facts: T) => boolean,
  ): Promise<void> {
    const last = await pollUntil(
      () => look().catch(messageOf),
      (seen) => typeof seen !== 'string' && isWell(seen),
      {
        clock,
        signal,
        everyMs: LOOK_EVERY_MS,
        limitMs: Math.min(quarantineWaitMs, SETTLE_MS_MAX),
        onWait: () => terminal.progress(`waiting for ${what}`),
      },
    )
    if (typeof last === 'string') terminal.note(`${what} could not be read: ${last}`)
    else recorder.record(last)
  }
  await Promise.all(
    [...site.databases].map(([region, address]) =>
      settle(
        `the transactions and locks of ${region}`,
        () => withDatabase(address, (db) => readLeftovers(db, region, options.id, site), LIMITS),
        ({ prepared, locks }) => prepared.length + locks.length === 0,
      ),
    ),
  )
  if (site.databases.size === site.proxies.length) {
    await settle(
      'the claims of unique values',
      () => countClaims(options, site),
      ({ tenants }) => tenants.every(({ claims, values }) => claims === values),
    )
    // A row that differs is not compared again: to wait for its repair would hide it.
    await settle(
      'the comparison of the copies',
      () => compareCopies(site),
      ({ differences, unchecked }) => differences.length > 0 || unchecked.length === 0,
    )
  }
  await recordResidency(options, site)
}

async function readLeftovers(db: Database, region: string, run: string, site: Site): Promise<Facts<'sql.leftovers'>> {
  // A lock on the workload's tables counts only in its own sessions, because agents and autovacuum take them too.
  const [found] = await rows<{ prepared: string[]; locks: string[] }>(
    db,
    `select array(select gid from pg_prepared_xacts where database = current_database()) as prepared,
       array(select distinct format('process %s (%s)', pid, application_name) from pg_locks join pg_stat_activity using (pid)
         where datname = current_database() and granted and (locktype = 'relation' and starts_with(application_name, $1)
           or locktype = 'advisory' and objid in (select (${lockKeySql('$1', 'tenant')})::oid from unnest($2::text[]) tenant))) as locks`,
    [run, ['', ...site.proxies.map(({ tenant }) => tenant)]],
  )
  if (found === undefined) throw new Error('assertion: no row')
  return { kind: 'sql.leftovers', region, ...found }
}

async function countClaims({ context, places }: WorkloadOptions, site: Site): Promise<Facts<'sql.claims'>> {
  const { keyspace, keyType, databases, proxies } = site
  return inAnyRegion(context, places, async ({ control }) => {
    const countAt = async (key: Key, sql: string, values: unknown[]): Promise<number> => {
      const { owner } = await control.lookup(keyspace, key, false, { signal: context.signal })
      const address = databases.get(owner)
      if (address === undefined) throw new MeridianError('CONFIG_INVALID', `the database of ${owner} is not known`)
      return Number(await withDatabase(address, (db) => value(db, sql, values), LIMITS))
    }
    const claimsSql = `select count(*) from meridian.claim where tenant = $1
      and index_name in (select name from meridian.claimed_index where relation = to_regclass($2))`
    const tenants = await Promise.all(
      proxies.map(async ({ tenant }) => ({
        tenant,
        claims: await countAt(EMPTY_KEY, claimsSql, [tenant, VALUES]),
        values: await countAt(keyOfTenant(keyType, tenant), `select count(value) from ${VALUES} where tenant = $1`, [
          tenant,
        ]),
      })),
    )
    return { kind: 'sql.claims', tenants }
  })
}

/** Runs `work` with a connection to each database. */
function withAll<T>(
  [next, ...rest]: readonly (readonly [string, DatabaseAddress])[],
  work: (databases: ReadonlyMap<string, Database>) => Promise<T>,
  open: ReadonlyMap<string, Database> = new Map(),
): Promise<T> {
  if (next === undefined) return work(open)
  return withDatabase(next[1], (db) => withAll(rest, work, new Map([...open, [next[0], db]])), LIMITS)
}

async function compareCopies(site: Site): Promise<Facts<'sql.verified'>> {
  const { comparisons, duplicates, orphans, cascades, unchecked } = await withAll([...site.databases], (databases) =>
    verify(databases, { differentMax: DIFFERENCES_MAX }),
  )
  const different = comparisons.flatMap(({ table, owner, standby, ...compared }) =>
    compared.different.map(({ kind, key }) => ({
      isLocked: kind === 'unsettled',
      text: `${table} ${key} is ${kind} in ${standby}, compared with ${owner}`,
    })),
  )
  return {
    kind: 'sql.verified',
    rows: comparisons.reduce((sum, compared) => sum + compared.rows, 0),
    differences: [
      ...different.flatMap(({ isLocked, text }) => (isLocked ? [] : [text])),
      ...duplicates.map(({ database, table, constraint }) => `rows of ${table} break ${constraint} in ${database}`),
      ...cascades.map(
        ({ database, table, parent }) => `rows of ${table} in ${database} refer to a deleted row of ${parent}`,
      ),
    ],
    orphans: orphans.map(({ table, key }) => `${table} ${key}`),
    unchecked: [...unchecked, ...different.flatMap(({ isLocked, text }) => (isLocked ? [text] : []))],
  }
}
