// The part `migration` of `meridian bench price`. `meridian schema run` pauses all writes while it commits a schema change in
// every region. This measures that pause as an application sees it, and the duration of the whole command.
import { codeOf } from '@meridian/topology'
import { SHOP } from '../../postgres/shop.ts'
import { median, numbered } from '../amounts.ts'
import type { Measured } from '../price-lines.ts'
import { copyGlobalRowsEverywhere, roundTripMs, runMigration } from '../rig/cluster.ts'
import type { Cluster } from '../rig/cluster.ts'
import { insertPayment, longestOf, writeDuring } from '../rig/lone-writer.ts'
import { openSession } from '../rig/sessions.ts'
import { TENANTS } from '../rig/workload.ts'
import { lengthMs, rest } from '../trial.ts'
import type { Trial } from '../trial.ts'

/** The SQLSTATEs with which a proxy fails a write that has waited too long for the end of a pause. The writer retries. */
const RETRIED = ['57P03', '40001']

/**
 * Adds a nullable column with `schema run`, under one writer. The pause is the longest time between two acknowledged writes.
 * The command runs in the region that is farthest from the writer's database, which is the worst case.
 */
export async function measureMigration(trial: Trial, cluster: Cluster): Promise<Measured> {
  await copyGlobalRowsEverywhere(trial, cluster)
  const tripMs = await roundTripMs(trial, cluster, cluster.farthest)
  // The database name `shop/41` ties the session to tenant 41.
  using writer = await openSession({ ...cluster.app, database: `${SHOP}/${TENANTS.marker}` })
  const write = (): Promise<void> =>
    insertPayment(writer, TENANTS.marker).catch((error: unknown) => {
      if (!RETRIED.includes(String(codeOf(error)))) throw error
      return rest(trial, 0.05).then(write)
    })
  await write()
  const [pausesMs, reportedMs, seconds]: [number[], number[], number[]] = [[], [], []]
  while (seconds.length < trial.migrations) {
    const gaps = await writeDuring(trial, write, async () => {
      const begunMs = Date.now()
      const { pausedMs } = await runMigration(
        trial,
        cluster.farthest,
        `alter table accounts add note_${seconds.length} text`,
      )
      seconds.push((Date.now() - begunMs) / 1000)
      reportedMs.push(pausedMs)
    })
    pausesMs.push(lengthMs(longestOf(gaps)))
    trial.progress(`${seconds.at(-1)} s, with a pause of ${pausesMs.at(-1)} ms`)
  }
  return {
    figures: { pauseTrips: median(pausesMs) / tripMs, seconds: median(seconds), tripMs },
    breakdowns: {
      'each pause, ms': numbered(pausesMs),
      'each pause as the command reports it, ms': numbered(reportedMs),
      'each command, s': numbered(seconds),
    },
  }
}
