import { untilKnown } from '@meridian/drill/wait-until'
import { globalLeader } from '@meridian/lab'
import { systemClock } from '@meridian/loop'
import { RegionClient } from '../../commands/region-client.ts'
import { openLoop } from '../../latency-tax/open-loop.ts'
import type { Slot } from '../../latency-tax/open-loop.ts'
import { RawCommit } from '../../raw-commit.ts'
import { median } from '../amounts.ts'
import type { Measured } from '../price-lines.ts'
import { openControlPlane } from '../rig/control-plane.ts'
import { cpuDuring, extraUs } from '../rig/process-cpu.ts'
import { grpcTraffic } from '../rig/request-log.ts'
import { rest, until } from '../trial.ts'
import type { Trial } from '../trial.ts'

const RANGES = 32
const PERIOD_MS = 125

/** Measures Meridian's share of a global commit: the median of an assignment through the API, less that of a put in etcd. */
export async function measureCommit(trial: Trial): Promise<Measured> {
  const { commits, signal } = trial
  await using open = new AsyncDisposableStack()
  trial.progress('starting three regions without databases')
  const world = await openControlPlane(trial, open)
  const [near] = world.regions
  if (near?.globalEtcd === undefined) throw new Error('assertion: the first region has no voter')
  await using client = new RegionClient(near, world.regions)
  await client.prepare(signal)
  await untilKnown(systemClock, signal, () => client.pinLeader(near.id, signal))
  const leads = async (): Promise<boolean> => (await globalLeader(world).catch(() => undefined)) === near.id
  await until(trial, 'the global leader', leads, 500)
  await rest(trial, 2)
  await using raw = await RawCommit.open(near.globalEtcd, 'price', systemClock)
  const roots = world.processes().flatMap(({ pid }) => pid ?? [])
  let assigned = 0
  const assign = (): Promise<void> => client.reassign(assigned++ % RANGES, signal)
  const slots: Slot[] = [
    { name: 'meridianMs', send: assign },
    { name: 'etcdMs', send: () => raw.commit(signal) },
  ]
  const figures: Record<string, number> = {}
  const run = async (rounds: number): Promise<void> => {
    const samples = await openLoop({
      slots,
      rounds,
      periodMs: PERIOD_MS,
      clock: systemClock,
      random: Math.random,
      signal,
    })
    for (const [name, { latenciesMs, failures }] of samples) {
      if (failures.length > 0) throw new Error(`${failures.length} commits have failed: ${failures[0]}`)
      figures[name] = median(latenciesMs)
    }
  }
  await run(Math.ceil(commits / 10))
  await rest(trial, 1)
  const idle = await cpuDuring(roots, () => rest(trial, trial.loadSeconds))
  trial.progress(`${commits} commits through the API, and as many directly in etcd`)
  const used = await cpuDuring(roots, () => run(commits))
  if (!(await leads())) throw new Error(`the global leader has left ${near.id}`)
  const { requests } = await grpcTraffic(trial, [used], 1 / commits)
  return {
    figures: { ...figures, shareMs: Number(figures['meridianMs']) - Number(figures['etcdMs']) },
    breakdowns: {
      'CPU of all regions for one commit of each kind, µs': extraUs(used, idle, commits),
      'gRPC requests in that time, including periodic ones': requests,
    },
  }
}
