// The part `pause` of `meridian bench price`: for how long a tenant's writes wait while it moves to another region. The writer
// stays in the region `near`. So a move to `far` is "away" from it, and the move back is "towards" it.
import { value } from '@meridian/postgres'
import { SHOP } from '../../postgres/shop.ts'
import { median, numbered, tally, total } from '../amounts.ts'
import type { Measured } from '../price-lines.ts'
import { moveTenant, roundTripMs } from '../rig/cluster.ts'
import type { Cluster, Region } from '../rig/cluster.ts'
import { insertPayment, longestOf, writeDuring } from '../rig/lone-writer.ts'
import { grpcTraffic } from '../rig/request-log.ts'
import { openSession } from '../rig/sessions.ts'
import { loggedStatements } from '../rig/statement-log.ts'
import { TENANTS } from '../rig/workload.ts'
import { lengthMs, rest } from '../trial.ts'
import type { Period, Trial } from '../trial.ts'

/** Moves a tenant back and forth under one writer. A pause is the longest time between two acknowledged writes. */
export async function measurePause(trial: Trial, cluster: Cluster): Promise<Measured> {
  const { moves, progress } = trial
  // The database name `shop/42` ties the session to tenant 42.
  using writer = await openSession({ ...cluster.app, database: `${SHOP}/${TENANTS.moving}` })
  const write = (): Promise<void> => insertPayment(writer, TENANTS.moving)
  let acknowledged = 0
  const move = async (target: Region): Promise<Period> => {
    const gaps = await writeDuring(trial, write, async () => {
      await rest(trial, 1)
      await moveTenant(trial, cluster.calls, TENANTS.moving, target)
      await rest(trial, 0.5)
    })
    acknowledged += gaps.length
    const pause = longestOf(gaps)
    progress(`to ${target.id}: ${lengthMs(pause)} ms`)
    return pause
  }
  // The first two moves are not timed. They warm up, and logging statements would slow a move down.
  const statements = await loggedStatements(trial, cluster, () => move(cluster.far))
  await move(cluster.near)
  const [away, towards]: [Period[], Period[]] = [[], []]
  while (away.length < moves) {
    away.push(await move(cluster.far))
    towards.push(await move(cluster.near))
  }
  const stored = Number(await value(writer, `select count(*) from payments where tenant_id = ${TENANTS.moving}`))
  if (stored !== acknowledged) throw new Error(`${acknowledged} writes were acknowledged, but ${stored} are stored`)
  const { requests } = await grpcTraffic(trial, away, 1 / moves)
  return {
    figures: {
      awayMs: median(away.map(lengthMs)),
      towardsMs: median(towards.map(lengthMs)),
      tripMs: await roundTripMs(trial, cluster),
      requests: total(requests),
    },
    breakdowns: {
      'each pause away from the writer, ms': numbered(away.map(lengthMs)),
      'gRPC requests in such a pause': requests,
      'statements in the first pause': tally(
        statements.map(({ application, region }) => `${application} in ${region}`),
        1,
      ),
    },
  }
}
