// The part `global` of `meridian bench price`: the latency of an update of a global row, in WAN round trips. A global row, such
// as a user, belongs to no tenant. Only one region, the home (`near`), writes it, and the others have copies. After each
// update, this also checks that the applications in `near` and in another region (`far`) read the new value.
import { value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { median, numbered, tally } from '../amounts.ts'
import type { Measured } from '../price-lines.ts'
import { copyGlobalRowsEverywhere, roundTripMs } from '../rig/cluster.ts'
import type { Cluster } from '../rig/cluster.ts'
import { openSession } from '../rig/sessions.ts'
import { loggedStatements } from '../rig/statement-log.ts'
import { rest } from '../trial.ts'
import type { Period, Trial } from '../trial.ts'

const WARM_UP = 3
const loginsIn = (db: Database): Promise<unknown> => value(db, 'select logins from users where id = $1', [1])

/** Measures an update of a global row. Applications in two regions read that row, and the third region has only a copy. */
export async function measureGlobal(trial: Trial, cluster: Cluster): Promise<Measured> {
  await copyGlobalRowsEverywhere(trial, cluster)
  const tripMs = await roundTripMs(trial, cluster)
  using near = await openSession(cluster.near.app)
  using far = await openSession(cluster.far.app)
  for (const db of [near, far]) await loginsIn(db)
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
