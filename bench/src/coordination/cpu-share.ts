import type { OutageWorld } from '../outage/outage-world.ts'
import { cpuMs } from '../process-use.ts'
import { halvesWriter } from './time-operations.ts'
import type { OperationsOptions } from './time-operations.ts'

/** In percent of one core. */
interface CpuUse {
  /** Region servers, etcd and NATS. */
  readonly control: number
  readonly nodes: number
}

export interface CpuShareLine {
  readonly bench: 'cpu-share'
  readonly writesPerS: number
  readonly idle: CpuUse
  readonly busy: CpuUse
}

const PERIOD_MS = 8000

/** The CPU time of a cluster with writes, and without. Clients and the processes that emulate the distance do not count. */
export async function cpuShare(world: OutageWorld, options: OperationsOptions): Promise<CpuShareLine> {
  const { writesPerS, clock, signal, progress } = options
  const usedMs = async (name: RegExp): Promise<number> => {
    const processes = world.world.processes().filter((each) => name.test(each.name))
    return (await Promise.all(processes.map(({ pid }) => cpuMs(pid)))).reduce((sum, ms) => sum + ms, 0)
  }
  const percent = async (name: RegExp): Promise<number> => {
    const beforeMs = await usedMs(name)
    await clock.sleep(PERIOD_MS, signal)
    return Math.round((1000 * ((await usedMs(name)) - beforeMs)) / PERIOD_MS) / 10
  }
  const period = async (): Promise<CpuUse> => {
    const [control, nodes] = await Promise.all([percent(/-s\d+$|\/etcd-|\/nats/), percent(/-n\d+$/)])
    return { control, nodes }
  }
  progress('CPU time with writes and without')
  await using writer = halvesWriter(world, options)
  const busy = await period()
  await writer.stop()
  return { bench: 'cpu-share', writesPerS, busy, idle: await period() }
}
