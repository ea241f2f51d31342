import type { WorldProcess } from '@meridian/lab'
import { sum } from '@meridian/topology'
import { cpuMs, writtenBytes } from '../process-use.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { OutageWorld } from './outage-world.ts'
import type { OutageOptions } from './outage-world.ts'

/** The servers still compile their code in this time, ms. */
const WARM_UP_MS = 30_000
/** The leases of killed servers end in this time, ms. */
const SETTLE_MS = 8000
const DAY_MS = 86_400_000
const KINDS = { server: /-s\d+$/, node: /-n\d+$/, etcd: /\/etcd-/, all: /./ }
const MEASURES = [
  { what: 'CPU', unit: '% of a core', read: cpuMs, scale: 100 },
  { what: 'written', unit: 'GB a day', read: writtenBytes, scale: DAY_MS / 1e9 },
]

type IdleOptions = OutageOptions & { readonly idleMs: number }

/**
 * Measures the CPU time and the writes of a world that nobody uses. The processes that emulate the distance do not count.
 * The floor is the same etcd members after all their clients were killed.
 */
export async function runIdle(options: IdleOptions): Promise<SpeedLine[]> {
  const { clock, signal, idleMs, progress } = options
  await using opened = await OutageWorld.open(options)
  const { world } = opened
  const processes = world.processes()
  const of = (kind: RegExp) => processes.filter(({ name }) => kind.test(name))
  progress(`doing nothing for ${(WARM_UP_MS + SETTLE_MS + 2 * idleMs) / 1000} s`)
  await clock.sleep(WARM_UP_MS, signal)
  const ours = await use(processes, options)
  await Promise.all([...of(KINDS.node), ...of(KINDS.server)].map(({ name }) => world.kill(name)))
  await clock.sleep(SETTLE_MS, signal)
  const floors = await use(of(KINDS.etcd), options)
  return MEASURES.flatMap(({ what, unit }, at) => {
    const total = (kind: RegExp, used = ours): number => sum(of(kind).map(({ name }) => used.get(name)?.[at] ?? 0))
    const floor = ['etcd without clients', total(KINDS.etcd, floors)] as const
    return [
      speedLine(`${what}: one region server`, unit, total(KINDS.server) / of(KINDS.server).length),
      speedLine(`${what}: one data node`, unit, total(KINDS.node) / of(KINDS.node).length),
      speedLine(`${what}: ${of(KINDS.etcd).length} members of etcd`, unit, total(KINDS.etcd), undefined, floor),
      speedLine(`${what}: all ${processes.length} processes`, unit, total(KINDS.all), undefined, floor),
    ]
  })
}

/** By the name of the process: one figure for each of `MEASURES`. */
async function use(processes: readonly WorldProcess[], { clock, idleMs, signal }: IdleOptions) {
  const used = processes.map(async ({ name, pid }) => {
    const before = await Promise.all(MEASURES.map(({ read }) => read(pid)))
    await clock.sleep(idleMs, signal)
    const figures = MEASURES.map(
      async ({ read, scale }, at) => (scale * ((await read(pid)) - (before[at] ?? 0))) / idleMs,
    )
    return [name, await Promise.all(figures)] as const
  })
  return new Map(await Promise.all(used))
}
