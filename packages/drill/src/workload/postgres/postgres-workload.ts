import type { CommandContext } from '@meridian/cli'
import { keyOfTenant } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { keyBytes, keyOfBytes, MeridianError } from '@meridian/topology'
import { completeQuarantine, ifReadable } from '../final-reads.ts'
import { clientName, clientPlaces, recordLayout } from '../layout.ts'
import { LoadMatrix } from '../load-matrix.ts'
import { inAnyRegion } from '../region-places.ts'
import { seededRandom } from '../seeded-random.ts'
import type { Workload, WorkloadOptions } from '../workload.ts'
import { AllWrites } from './all/all-writes.ts'
import { inspectDatabases } from './all/inspect.ts'
import { recordFinalRows } from './all/lane-rows.ts'
import { prepareSite } from './all/site.ts'
import { removeAllRows } from './all/tables.ts'
import { atOwner } from './at-owner.ts'
import {
  ACCOUNTS,
  askFence,
  deleteLedger,
  describeDatabase,
  lostRowsIn,
  openAccounts,
  readLedger,
  TOTAL,
  transfer,
  transfersIn,
} from './ledger.ts'
import type { LostRow } from './ledger.ts'
import { OwnPrograms } from './own-programs.ts'
import { addressOf, findProxies, HIGHEST_TENANTS, PROXIES_ADVICE } from './proxies.ts'
import type { RegionProxy } from './proxies.ts'
import { SESSIONS_MAX, SqlSessions } from './sql-sessions.ts'
import { arrangeRanges, checkOwners } from './tenant-ranges.ts'

/** With every kind of write, the transfers get this share of the rate, and fewer sessions. */
const BESIDE_ALL = { share: 1 / 3, sessionsMax: 3 }

/** The proxies, and what their databases have. */
async function openProxies(context: CommandContext) {
  const { all, ofLab } = await findProxies(context.options)
  if (all.length === 0) return { proxies: all, ofLab, keyType: 'bigint' as const, hasLedger: false }
  const { keyType, hasLedger } = await atOwner(context, all, ofLab ? undefined : all[0]?.tenant, describeDatabase)
  const isCopy = ofLab && !(hasLedger && keyType === 'bigint')
  const proxies = isCopy ? all.map((proxy, at) => ({ ...proxy, tenant: HIGHEST_TENANTS[keyType](at) })) : all
  return { proxies, ofLab, keyType, hasLedger }
}

/**
 * Transfers between the accounts of one tenant in each region, through the proxy of each client's region. Without its table, it only
 * asks the fence. The user's program runs beside it, and with `writes: all` every other kind of write.
 */
export async function openPostgres(options: WorkloadOptions): Promise<Workload> {
  const { context, places, id: run, recorder, spec } = options
  const opened = await openProxies(context)
  const { ofLab, keyType, hasLedger } = opened
  const advice = ofLab ? 'start the lab with: meridian up --postgres' : PROXIES_ADVICE
  const site = spec.writes === 'all' && opened.proxies.length > 0 ? await prepareSite(options, opened) : undefined
  const { proxies } = site ?? opened
  const proxyIn = (region: string): RegionProxy => {
    const found = proxies.find((proxy) => proxy.region === region)
    if (found !== undefined) return found
    throw new MeridianError('CONFIG_INVALID', `no PostgreSQL proxy is known in ${region}; ${advice}`)
  }
  const clients = clientPlaces(options).map(({ region }) => proxyIn(region))
  const first = clients[0] ?? proxyIn(places[0].region)
  if (!hasLedger)
    context.terminal.note('there is no table meridian_drill, so the workload writes no rows: it only asks the fence')
  const tenants = proxies.map((proxy) => ({ ...proxy, key: keyOfTenant(keyType, proxy.tenant) }))
  await inAnyRegion(context, places, (client) => (ofLab ? arrangeRanges : checkOwners)(context, client, tenants))
  const prepare = (db: Database, tenant: string) =>
    hasLedger ? openAccounts(db, { tenant, run }) : askFence(db, tenant)
  await Promise.all(tenants.map(({ tenant }) => atOwner(context, clients, tenant, (db) => prepare(db, tenant))))

  const ranges = tenants.map(({ tenant, region }) => ({ prefix: tenant, owner: region }))
  const random = seededRandom(options.seed)
  const pools: SqlSessions[] = []
  const closePools = (): void => pools.forEach((pool) => pool[Symbol.dispose]())
  const writers = clients.map((proxy) => {
    const client = clientName(run, proxy.region)
    const own = new Map(tenants.map(({ tenant }) => [tenant, new SqlSessions(addressOf(proxy, tenant), client)]))
    pools.push(...own.values())
    return async (owner: string, number: number) => {
      const { tenant } = proxyIn(owner)
      const [id, t0] = [`${proxy.region}/${owner}/${number}`, recorder.now()]
      const from = Math.floor(random() * ACCOUNTS)
      const to = (from + 1 + Math.floor(random() * (ACCOUNTS - 1))) % ACCOUNTS
      const outcome = await own
        .get(tenant)
        ?.run((db) => (hasLedger ? transfer(db, { tenant, run }, id, from, to) : askFence(db, tenant)))
      if (outcome === undefined) throw new Error(`assertion: no sessions for tenant ${tenant}`)
      recorder.record({ kind: 'txn', client, t0, tenant, id, ...outcome })
      return outcome.status
    }
  })
  // A login takes several round trips, which would look like an outage. This also shows that each proxy works.
  const logins = await Promise.all(pools.map((pool) => pool.run((db) => db.query('select'))))
  const refused = logins.find(({ status }) => status !== 'ok')
  await using started = new AsyncDisposableStack()
  started.defer(closePools)
  if (refused !== undefined) throw new MeridianError('UNAVAILABLE', `a proxy does not work: ${refused.error}`)
  const all = site && started.use(await AllWrites.open(options, site, clients))
  const programs = spec.command && started.use(new OwnPrograms(options, spec.command, clients))
  await programs?.ready
  const layout = recordLayout(options, first.keyspace, ranges, !hasLedger)
  const owners = ranges.map(({ owner }) => owner)
  const { share, sessionsMax } = all === undefined ? { share: 1, sessionsMax: SESSIONS_MAX } : BESIDE_ALL
  const load = new LoadMatrix({
    writers,
    owners,
    rate: spec.rate * share,
    outstandingMax: sessionsMax,
    clock: context.clock,
  })
  const changePassword = site?.changePassword
  const owned = started.move()
  return {
    layout,
    keysOf: (owner) => {
      const key = keyOfTenant(keyType, proxyIn(owner).tenant)
      return { key, splitAt: keyOfBytes(Buffer.concat([keyBytes(key), Buffer.from('m')])) }
    },
    restricted: site?.restricted,
    restrictedKey: site?.restricted && keyOfTenant(keyType, site.restricted.tenant),
    changePassword:
      changePassword &&
      (async (signal) => {
        await changePassword(signal)
        for (const sessions of pools) sessions.renew()
        all?.renew()
      }),
    broken: load.broken,
    waiting: (owner) => load.waiting(owner),
    start: () =>
      load.start((givenUp) => {
        givenUp.addEventListener('abort', closePools)
        all?.start()
        return []
      }),
    finish: async (signal) => {
      const ending = { ...options, context: { ...context, signal } }
      await all?.awaitHealing(ending)
      await Promise.all([load.stop(), all?.stop()])
      closePools()
      if (hasLedger) {
        const lost = await readLostRows(ending, first.keyspace)
        await recordLedgers(ending, proxies, lost)
        if (site !== undefined && all !== undefined) {
          await recordFinalRows(ending, site, all.lanes, lost)
          await inspectDatabases(ending, site)
        }
      }
      await programs?.settled(signal)
      await owned.disposeAsync()
    },
    [Symbol.asyncDispose]: async () => {
      await owned.disposeAsync()
      await load[Symbol.asyncDispose]()
    },
  }
}

/** Undefined if the quarantine is not complete. */
async function readLostRows(options: WorkloadOptions, keyspace: string): Promise<LostRow[] | undefined> {
  const quarantine = await completeQuarantine(options, keyspace)
  const transactions = quarantine?.flatMap(({ entries }) => entries.flatMap(({ transaction }) => transaction ?? []))
  return transactions && lostRowsIn(transactions, options.id)
}

async function recordLedgers(
  { context, recorder, id: run }: WorkloadOptions,
  proxies: readonly RegionProxy[],
  lost: readonly LostRow[] | undefined,
): Promise<void> {
  recorder.record({ kind: 'txn.listed', ids: transfersIn(lost ?? []), complete: lost !== undefined })
  for (const { tenant } of proxies) {
    const t0 = recorder.now()
    const read = () => atOwner(context, proxies, tenant, (db) => readLedger(db, { tenant, run }))
    const ledger = await ifReadable(context, `tenant ${tenant}`, read)
    if (ledger !== undefined) recorder.record({ kind: 'txn.stored', t0, tenant, ...ledger, expectedSum: TOTAL })
  }
}

/** Deletes the rows that the workload `postgres` of this id has written. Does nothing if no proxies are known. */
export async function removeRows(context: CommandContext, run: string): Promise<void> {
  const { proxies, ofLab, keyType, hasLedger } = await openProxies(context)
  if (!hasLedger) return
  await removeAllRows(context, { all: proxies, ofLab }, keyType, run)
  for (const { tenant } of proxies) await atOwner(context, proxies, tenant, (db) => deleteLedger(db, { tenant, run }))
}
