import { readFile } from 'node:fs/promises'
import { MeridianError } from '@meridian/topology'

const read = (pid: number | undefined, file: string): Promise<string> =>
  readFile(`/proc/${pid}/${file}`, 'utf8').catch((cause: unknown) => {
    throw new MeridianError('UNAVAILABLE', `process ${pid} has ended, or this system is not Linux`, { cause })
  })

/** The sum of some of: user, system, user of ended children, system of ended children. */
async function timesMs(pid: number | undefined, count: number): Promise<number> {
  const stat = await read(pid, 'stat')
  const ticks = stat
    .slice(stat.lastIndexOf(')'))
    .split(' ')
    .slice(12, 12 + count)
  // A tick is 10 ms.
  return 10 * ticks.reduce((sum, each) => sum + Number(each), 0)
}

/** CPU time of a process. @throws MeridianError UNAVAILABLE, as do the others */
export const cpuMs = (pid: number | undefined): Promise<number> => timesMs(pid, 2)

/** With that of its children, also of those that have ended. */
export async function familyCpuMs(pid: number | undefined): Promise<number> {
  const children = (await read(pid, `task/${pid}/children`)).match(/\d+/g) ?? []
  const used = await Promise.all([timesMs(pid, 4), ...children.map((child) => cpuMs(Number(child)).catch(() => 0))])
  return used.reduce((sum, ms) => sum + ms)
}

export const residentBytes = async (pid: number | undefined): Promise<number> =>
  1024 * Number(/^VmRSS:\s*(\d+)/m.exec(await read(pid, 'status'))?.[1])

/** CPU time of the children of a process that have ended, and of theirs. */
export const endedChildrenCpuMs = async (pid: number): Promise<number> =>
  (await timesMs(pid, 4)) - (await timesMs(pid, 2))

/** What a process has made the kernel write to disks: whole pages, without the journal of the file system. */
export const writtenBytes = async (pid: number | undefined): Promise<number> =>
  Number(/^write_bytes: (\d+)/m.exec(await read(pid, 'io'))?.[1])
