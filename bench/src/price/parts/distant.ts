import { SHOP } from '../../postgres/shop.ts'
import { median, tally, total } from '../amounts.ts'
import type { Amounts, Measured } from '../price-lines.ts'
import { roundTripMs } from '../rig/cluster.ts'
import type { Cluster } from '../rig/cluster.ts'
import { loggedStatements } from '../rig/statement-log.ts'
import { runScript, SCRIPTS, TENANTS } from '../rig/workload.ts'
import type { Trial } from '../trial.ts'

/** The first writes of a session are not counted, because they connect to the other region. */
const WARM_UP = 3

/** Measures one `UPDATE` of a tenant in another region, from a session that names the tenant and from one that does not. */
export async function measureDistant(trial: Trial, cluster: Cluster): Promise<Measured> {
  const { writes } = trial
  const tripMs = await roundTripMs(trial, cluster)
  const figures: Record<string, number> = { tripMs }
  const breakdowns: Record<string, Amounts> = {}
  for (const [name, database] of Object.entries({ named: `${SHOP}/${TENANTS.distant}`, unnamed: SHOP })) {
    const write = () =>
      runScript(trial, { ...cluster.app, database }, SCRIPTS.distant, [`--transactions=${WARM_UP + writes + 1}`])
    figures[`${name}Trips`] = median((await write()).slice(WARM_UP, -1).map(({ tookMs }) => tookMs)) / tripMs
    const all = await loggedStatements(trial, cluster, async () => {
      // Few statements run in the middle of a round trip, so a period that is cut there contains whole writes.
      const cutsMs = (await write()).map(({ atMs }) => atMs - tripMs / 4)
      return { fromMs: Number(cutsMs[WARM_UP]), toMs: Number(cutsMs.at(-1)) }
    })
    const statements = tally(
      all.flatMap(({ application, region, text }) => (application === 'pgbench' ? `${region}: ${text}` : [])),
      1 / writes,
    )
    figures[`${name}Statements`] = total(statements)
    breakdowns[`${name}: statements in the session for each write`] = statements
    breakdowns[`${name}: all statements during a write, by sender`] = tally(
      all.map(({ application }) => application),
      1 / writes,
    )
  }
  return { figures, breakdowns }
}
