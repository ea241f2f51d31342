// Reads the CPU time of whole process trees from /proc. The reads are synchronous, so that they describe one moment.
import { readFileSync } from 'node:fs'
import { summed } from '../amounts.ts'
import type { Amounts } from '../price-lines.ts'
import type { Period } from '../trial.ts'

/** The emulated network and the benchmark's own sessions. A real deployment has neither. */
const LAB = 'lab'
const TICK_MS = 10
/** The first pattern that matches the arguments of a process, one on each line, gives its kind. Any other process has the kind of its parent. */
const KINDS: readonly (readonly [RegExp, string])[] = [
  [/^postgres: walsender/, 'WAL senders'],
  [/^postgres: logical replication .*worker/, 'apply workers'],
  [/^postgres: app /, 'backends of the application'],
  [/^postgres: meridian /, 'backends of agents and proxies'],
  [/^postgres: postgres /, LAB],
  [/^.*postgres\n/, 'other processes of PostgreSQL'],
  [/^.*pgbouncer\n/, 'PgBouncer'],
  [/^.*etcd\n/, 'etcd'],
  [/^.*nats-server\n/, 'NATS'],
  [/\npostgres\nagent\n/, 'agents'],
  [/\npostgres\nproxy\n/, 'proxies'],
  [/\nserver\n/, 'servers'],
]

interface ProcessTime {
  readonly kind: string
  readonly parentKind: string
  /** Includes the time of the children that have exited. */
  readonly ms: number
}

export type CpuSnapshot = ReadonlyMap<number, ProcessTime>

export interface CpuUse extends Period {
  /** The average number of cores that each kind of process used. */
  readonly cores: Amounts
}

function read(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8')
  } catch {
    // The process has just exited.
    return ''
  }
}

function snapshot(roots: readonly number[]): CpuSnapshot {
  const times = new Map<number, ProcessTime>()
  const visit = (pid: number, parentKind: string): void => {
    const [stat, command] = [read(pid, 'stat'), read(pid, 'cmdline').replaceAll('\0', '\n')]
    if (stat === '') return
    const kind = KINDS.find(([pattern]) => pattern.test(command))?.[1] ?? parentKind
    const ticks = stat.slice(stat.lastIndexOf(')')).split(' ').slice(12, 16)
    times.set(pid, { kind, parentKind, ms: TICK_MS * ticks.reduce((sum, each) => sum + Number(each), 0) })
    for (const child of read(pid, `task/${pid}/children`).match(/\d+/g) ?? []) visit(Number(child), kind)
  }
  for (const root of roots) visit(root, LAB)
  return times
}

/** The CPU time of each kind of process between two snapshots, ms. */
export function spentMs(before: CpuSnapshot, after: CpuSnapshot): Amounts {
  const running = [...after].map(([pid, { kind, ms }]) => [kind, ms - (before.get(pid)?.ms ?? 0)] as const)
  // The kernel adds the whole life of an exited process to its parent, including the time before the first snapshot.
  const exited = [...before].flatMap(([pid, { parentKind, ms }]) =>
    after.has(pid) ? [] : [[parentKind, -ms] as const],
  )
  return summed([...running, ...exited].filter(([kind]) => kind !== LAB))
}

/** What these processes and their descendants use while `work` runs. */
export async function cpuDuring(roots: readonly number[], work: () => Promise<unknown>): Promise<CpuUse> {
  const [fromMs, before] = [Date.now(), snapshot(roots)]
  await work()
  const [toMs, after] = [Date.now(), snapshot(roots)]
  if (!roots.every((root) => after.has(root))) throw new Error('a measured process has exited')
  return { fromMs, toMs, cores: summed(Object.entries(spentMs(before, after)), 1 / (toMs - fromMs)) }
}

/** The CPU time above the idle level, in µs for each of `count` operations. Using less than when idle earns no credit. */
export function extraUs({ cores, fromMs, toMs }: CpuUse, idle: CpuUse, count: number): Amounts {
  const extra = Object.entries(cores).map(
    ([kind, used]) => [kind, Math.max(0, used - (idle.cores[kind] ?? 0))] as const,
  )
  return summed(extra, (1000 * (toMs - fromMs)) / count)
}
