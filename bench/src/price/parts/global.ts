import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Control } from '@meridian/client'
import { value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { EMPTY_KEY } from '@meridian/topology'
import { hasCompleteCopies, SHOP } from '../../postgres/shop.ts'
import { median, numbered, tally } from '../amounts.ts'
import type { Measured } from '../price-lines.ts'
import { newOperation, roundTripMs, runMeridian } from '../rig/cluster.ts'
import type { Cluster } from '../rig/cluster.ts'
import { openSession } from '../rig/sessions.ts'
import { loggedStatements } from '../rig/statement-log.ts'
import { rest, until } from '../trial.ts'
import type { Period, Trial } from '../trial.ts'

const TABLES = {
  keyspace: SHOP,
  column: 'tenant_id',
  tables: ['accounts', 'payments', { name: 'meridian_drill', column: 'tenant' }],
  global: ['users'],
}
const WARM_UP = 3
/** A copy counts as unused once its database has had no session for 30 seconds. */
const SETTLE_SECONDS = 33
const loginsIn = (db: Database): Promise<unknown> => value(db, 'select logins from users where id = $1', [1])

/** Measures an update of a global row. Applications in two regions read that row, and the third region has only a copy. */
export async function measureGlobal(trial: Trial, cluster: Cluster): Promise<Measured> {
  await addGlobalTable(trial, cluster)
  const tripMs = await roundTripMs(trial, cluster)
  using near = await openSession(cluster.near.app)
  using far = await openSession(cluster.far.app)
  trial.progress(`waiting ${SETTLE_SECONDS} s, until the third region counts as unused`)
  await rest(trial, SETTLE_SECONDS)
  let staleReads = 0
  const write = async (writer: Database): Promise<Period> => {
    await rest(trial, 0.05)
    const fromMs = Date.now()
    const logins = await value(writer, 'update users set logins = logins + 1 where id = $1 returning logins', [1])
    const toMs = Date.now()
    if (logins === undefined) throw new Error('the update of a global row has found no row')
    staleReads += (await Promise.all([near, far].map(loginsIn))).filter((seen) => seen !== logins).length
    return { fromMs, toMs }
  }
  const tripsOf = async (writer: Database): Promise<number[]> => {
    const periods: Period[] = []
    while (periods.length < WARM_UP + trial.writes) periods.push(await write(writer))
    return periods.slice(WARM_UP).map(({ fromMs, toMs }) => (toMs - fromMs) / tripMs)
  }
  trial.progress('writing at the home, and from another region')
  const [atHome, away] = [await tripsOf(near), await tripsOf(far)]
  const statements = await loggedStatements(trial, cluster, () => write(far))
  return {
    figures: { awayTrips: median(away), homeTrips: median(atHome), staleReads, tripMs },
    breakdowns: {
      'round trips of each write from another region': numbered(away),
      'statements during such a write': tally(
        statements.map(({ application, region }) => `${application} in ${region}`),
        1,
      ),
    },
  }
}

async function addGlobalTable(trial: Trial, { regions, near, calls }: Cluster): Promise<void> {
  trial.progress('adding a global table')
  for (const { admin } of regions)
    await admin.query(`set local role meridian;
      create table users (id integer primary key, logins bigint not null default 0); grant all on users to app`)
  await near.admin.query('insert into users select generate_series(1, 50)')
  const file = join(trial.folder, 'tables.yaml')
  await writeFile(file, JSON.stringify(TABLES))
  // With the name of the pool, the command would reach two databases over the emulated network, and take minutes.
  await runMeridian(trial, ['postgres', 'install', ...regions.map(({ url }) => url), '--tables', file, '--no-streams'])
  // The standbys of the first range get the global rows.
  const standbys = regions.filter((region) => region !== near)
  const firstRange = { start: EMPTY_KEY, owner: near.id, standbys: standbys.map(({ id }) => id) }
  await new Control(calls).assign(newOperation(), SHOP, [firstRange], [], { signal: trial.signal })
  for (const { id, admin } of standbys)
    await until(
      trial,
      `the global table in ${id}`,
      async () => (await loginsIn(admin)) !== undefined && hasCompleteCopies(admin),
    )
}
