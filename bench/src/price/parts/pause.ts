import { value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { SHOP } from '../../postgres/shop.ts'
import { median, numbered, tally, total } from '../amounts.ts'
import type { Measured } from '../price-lines.ts'
import { moveTenant, roundTripMs } from '../rig/cluster.ts'
import type { Cluster, Region } from '../rig/cluster.ts'
import { grpcTraffic } from '../rig/request-log.ts'
import { openSession } from '../rig/sessions.ts'
import { loggedStatements } from '../rig/statement-log.ts'
import { TENANTS } from '../rig/workload.ts'
import { rest } from '../trial.ts'
import type { Period, Trial } from '../trial.ts'

const THINK_SECONDS = 0.02
const lengthMs = ({ fromMs, toMs }: Period): number => toMs - fromMs

/** Moves a tenant back and forth under one writer. A pause is the longest time between two acknowledged writes. */
export async function measurePause(trial: Trial, cluster: Cluster): Promise<Measured> {
  const { moves, progress } = trial
  using writer = await openSession({ ...cluster.app, database: `${SHOP}/${TENANTS.moving}` })
  let acknowledged = 0
  const move = async (target: Region): Promise<Period> => {
    const gaps = await writeDuring(trial, writer, async () => {
      await rest(trial, 1)
      await moveTenant(trial, cluster.calls, TENANTS.moving, target)
      await rest(trial, 0.5)
    })
    acknowledged += gaps.length
    const pause = gaps.reduce((longest, gap) => (lengthMs(gap) > lengthMs(longest) ? gap : longest))
    progress(`to ${target.id}: ${lengthMs(pause)} ms`)
    return pause
  }
  // The first two moves warm up, so the log of statements slows no move that is timed.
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

/** Writes until `work` has ended. Returns, for each write, the period since the previous acknowledgement. */
async function writeDuring(trial: Trial, writer: Database, work: () => Promise<void>): Promise<Period[]> {
  const gaps: Period[] = []
  const over = new AbortController()
  const write = async (): Promise<void> => {
    while (!over.signal.aborted) {
      const fromMs = gaps.at(-1)?.toMs ?? Date.now()
      await writer.query('insert into payments (tenant_id, account, amount) values ($1, 1, 1)', [TENANTS.moving])
      gaps.push({ fromMs, toMs: Date.now() })
      await rest(trial, THINK_SECONDS)
    }
  }
  await Promise.all([write(), work().finally(() => over.abort())])
  return gaps
}
