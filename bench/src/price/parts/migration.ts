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

/** With these, a proxy gives up a write that it has held for too long. */
const RETRIED = ['57P03', '40001']

/**
 * Adds a nullable column with `schema run`, under one writer. The pause is the longest time between two acknowledged writes.
 * The command runs in the region that is farthest from the writer's database, which is the worst case.
 */
export async function measureMigration(trial: Trial, cluster: Cluster): Promise<Measured> {
  await copyGlobalRowsEverywhere(trial, cluster)
  const tripMs = await roundTripMs(trial, cluster, cluster.farthest)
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
