// The part `claims` of `meridian bench price`. A claim is a row with the hash of a value that must be unique among all tenants,
// here `orders.reference`. It commits at the home, the region that writes global rows, so an insert in another region waits for
// the WAN. This measures that wait in round trips, and how the rate of such inserts grows from 8 to 64 clients.
import { randomUUID } from 'node:crypto'
import { value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { codeOf } from '@meridian/topology'
import { median, numbered, tally } from '../amounts.ts'
import type { Amounts, Measured } from '../price-lines.ts'
import { roundTripMs } from '../rig/cluster.ts'
import type { Cluster } from '../rig/cluster.ts'
import { cpuDuring } from '../rig/process-cpu.ts'
import { openSession } from '../rig/sessions.ts'
import { loggedStatements } from '../rig/statement-log.ts'
import { TENANTS } from '../rig/workload.ts'
import { lengthMs, rest, within } from '../trial.ts'
import type { Period, Trial } from '../trial.ts'

/** The first inserts are not counted, because they connect to the home. */
const WARM_UP = 3
const [FEW_CLIENTS, MANY_CLIENTS] = [8, 64]
/** The beginning of a load is not counted, because all its clients start at the same moment. */
const RAMP_SECONDS = 1

/** Measures inserts of new claimed values by a tenant whose region is not the home: one at a time, and from many sessions. */
export async function measureClaims(trial: Trial, cluster: Cluster): Promise<Measured> {
  const tripMs = await roundTripMs(trial, cluster)
  await using open = new AsyncDisposableStack()
  const first = open.use(await openSession(cluster.far.app))
  const inserts: Period[] = []
  while (inserts.length < WARM_UP + trial.writes) {
    // Otherwise an insert might wait for work that the previous one has left.
    await rest(trial, 0.1)
    inserts.push(await insertOrder(first))
  }
  const trips = inserts.slice(WARM_UP).map((insert) => lengthMs(insert) / tripMs)
  const statements = await loggedStatements(trial, cluster, () => insertOrder(first))

  const sessions = [first]
  while (sessions.length < MANY_CLIENTS) sessions.push(open.use(await openSession(cluster.far.app)))
  // The first insert of a session costs much more than the others, because its backend compiles the triggers.
  const warmed = (await Promise.allSettled(sessions.map(insertOrder))).filter(({ status }) => status === 'fulfilled')
  const few = await load(trial, cluster, sessions.slice(0, FEW_CLIENTS))
  const many = await load(trial, cluster, sessions)
  // The 1 is the insert whose statements were logged.
  const acknowledged = inserts.length + 1 + warmed.length + few.acknowledged + many.acknowledged
  const stored = Number(await value(first, `select count(*) from orders where tenant_id = ${TENANTS.distant}`))
  if (stored < acknowledged) throw new Error(`${acknowledged} inserts were acknowledged, but ${stored} are stored`)
  return {
    figures: {
      trips: median(trips),
      tripMs,
      fewPerSecond: few.perSecond,
      manyPerSecond: many.perSecond,
      failures: few.failures.length + many.failures.length,
    },
    breakdowns: {
      'round trips of each single insert': numbered(trips),
      'statements during such an insert': tally(
        statements.map(({ application, region }) => `${application} in ${region}`),
        1,
      ),
      [`cores in use with ${FEW_CLIENTS} clients`]: few.cores,
      [`cores in use with ${MANY_CLIENTS} clients`]: many.cores,
      'failed inserts, by SQLSTATE': tally([...few.failures, ...many.failures], 1),
    },
  }
}

async function insertOrder(db: Database): Promise<Period> {
  const fromMs = Date.now()
  await db.query('insert into orders (id, tenant_id, account, reference, amount) values ($1, $2, 1, $3, 1)', [
    randomUUID(),
    TENANTS.distant,
    randomUUID(),
  ])
  return { fromMs, toMs: Date.now() }
}

interface Load {
  /** Counts only the inserts that have succeeded. */
  readonly perSecond: number
  readonly acknowledged: number
  /** The SQLSTATE of each insert that has failed. */
  readonly failures: readonly string[]
  readonly cores: Amounts
}

/** Lets each session insert again as soon as it has its answer. */
async function load(trial: Trial, { roots }: Cluster, sessions: readonly Database[]): Promise<Load> {
  trial.progress(`${sessions.length} clients`)
  const [commits, failures]: [{ atMs: number }[], string[]] = [[], []]
  const over = new AbortController()
  const write = async (db: Database): Promise<void> => {
    while (!over.signal.aborted) {
      try {
        commits.push({ atMs: (await insertOrder(db)).toMs })
      } catch (error) {
        failures.push(String(codeOf(error)))
        await rest(trial, 0.1)
      }
    }
  }
  const measured = rest(trial, RAMP_SECONDS)
    .then(() => cpuDuring(roots, () => rest(trial, 1.5 * trial.loadSeconds)))
    .finally(() => over.abort())
  const [used] = await Promise.all([measured, ...sessions.map(write)])
  const perSecond = (1000 * within(commits, used).length) / lengthMs(used)
  return { perSecond, acknowledged: commits.length, failures, cores: used.cores }
}
