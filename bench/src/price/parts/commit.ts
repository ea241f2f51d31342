import { Control } from '@meridian/client'
import { globalLeader } from '@meridian/lab'
import { systemClock } from '@meridian/loop'
import { keyOfText, keyspaceName } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { openLoop } from '../../latency-tax/open-loop.ts'
import type { Slot } from '../../latency-tax/open-loop.ts'
import { RawCommit } from '../../raw-commit.ts'
import { median } from '../amounts.ts'
import type { Measured } from '../price-lines.ts'
import { newOperation } from '../rig/cluster.ts'
import type { Cluster } from '../rig/cluster.ts'
import { cpuDuring, extraUs } from '../rig/process-cpu.ts'
import { grpcTraffic } from '../rig/request-log.ts'
import { rest } from '../trial.ts'
import type { Trial } from '../trial.ts'

/** A keyspace that no node serves, so that an assignment is one commit and moves no data. */
const VACANT = keyspaceName('bench')
const RANGES = 32
const PERIOD_MS = 125
const startOf = (index: number): Key => keyOfText(`r${String(index).padStart(2, '0')}`)

/** Measures Meridian's share of a global commit: the median of an assignment through the API, less that of a put in etcd. */
export async function measureCommit(trial: Trial, cluster: Cluster): Promise<Measured> {
  const [{ commits, signal }, { near, far }] = [trial, cluster]
  const control = new Control(cluster.calls)
  await control.createKeyspace(newOperation(), VACANT, near.id, [], { signal })
  await control.split(
    newOperation(),
    VACANT,
    Array.from({ length: RANGES }, (_, at) => startOf(at)),
    [],
    { signal },
  )
  await using raw = await RawCommit.open(near.globalEtcd, 'price', systemClock)
  let assigned = 0
  const assign = async (): Promise<void> => {
    const turn = assigned++
    const owner = Math.floor(turn / RANGES) % 2 === 0 ? far.id : near.id
    await control.assign(newOperation(), VACANT, [{ start: startOf(turn % RANGES), owner, standbys: [] }], [], {
      signal,
    })
  }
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
  const idle = await cpuDuring(cluster.roots, () => rest(trial, trial.loadSeconds))
  trial.progress(`${commits} commits through the API, and as many directly in etcd`)
  const used = await cpuDuring(cluster.roots, () => run(commits))
  if ((await globalLeader(cluster)) !== near.id) throw new Error(`the global leader has left ${near.id}`)
  const { requests } = await grpcTraffic(trial, [used], 1 / commits)
  return {
    figures: { ...figures, shareMs: Number(figures['meridianMs']) - Number(figures['etcdMs']) },
    breakdowns: {
      'CPU of all regions for one commit of each kind, µs': extraUs(used, idle, commits),
      'gRPC requests in that time, including periodic ones': requests,
    },
  }
}
