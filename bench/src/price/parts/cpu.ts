import { median, numbered, total } from '../amounts.ts'
import type { Amounts, Measured } from '../price-lines.ts'
import { openPlainStack } from '../rig/plain-stack.ts'
import { cpuDuring, extraUs } from '../rig/process-cpu.ts'
import type { CpuUse } from '../rig/process-cpu.ts'
import { catchUpMs, runScript, SCRIPTS } from '../rig/workload.ts'
import type { Stack } from '../rig/workload.ts'
import { rest, within } from '../trial.ts'
import type { Trial } from '../trial.ts'

const LOADS = ['read', 'write'] as const
/** The beginning of a run is not counted, because its sessions log in and fill their caches. */
const LOGIN_SECONDS = 1

interface Turn {
  /** The CPU time of one transaction with eight clients, by kind of process. */
  readonly cpuUs: Amounts
  /** The median latency of a single client. */
  readonly latencyMs: number
}

/** Measures a local read and a local write. Meridian and plain PostgreSQL take turns, so a slow minute affects both. */
export async function measureCpu(trial: Trial, cluster: Stack): Promise<Measured> {
  const { loadSeconds, turns, progress } = trial
  await using plain = await openPlainStack(trial)
  progress('warming up')
  const sides = [
    { name: 'meridian', stack: cluster, idle: await warmUp(trial, cluster, loadSeconds) },
    { name: 'plain', stack: plain, idle: await warmUp(trial, plain, 1) },
  ]
  const figures: Record<string, number> = {}
  const breakdowns: Record<string, Amounts> = {}
  for (const load of LOADS) {
    const runs = sides.map((side) => ({ ...side, done: [] as Turn[] }))
    for (let turn = 1; turn <= turns; turn++) {
      progress(`${load}s, turn ${turn} of ${turns}`)
      for (const { stack, idle, done } of runs) done.push(await takeTurn(trial, stack, idle, SCRIPTS[load]))
    }
    for (const { name, done } of runs) {
      const totals = done.map(({ cpuUs }) => total(cpuUs))
      figures[`${name}.${load}CpuUs`] = median(totals)
      figures[`${name}.${load}Ms`] = median(done.map(({ latencyMs }) => latencyMs))
      breakdowns[`${name}: CPU of a ${load}, µs`] = done[totals.indexOf(median(totals))]?.cpuUs ?? {}
      breakdowns[`${name}: CPU of a ${load} in each turn, µs`] = numbered(totals)
    }
  }
  return { figures, breakdowns }
}

/** Runs each load once, and returns what the stack then uses while it is idle. */
async function warmUp(trial: Trial, stack: Stack, seconds: number): Promise<CpuUse> {
  for (const load of LOADS) await runScript(trial, stack.app, SCRIPTS[load], ['--client=4', `--time=${seconds}`])
  await catchUpMs(trial, stack)
  return cpuDuring(stack.roots, () => rest(trial, 1.5 * seconds))
}

async function takeTurn(trial: Trial, stack: Stack, idle: CpuUse, script: string): Promise<Turn> {
  const { loadSeconds } = trial
  const [transactions, used] = await Promise.all([
    runScript(trial, stack.app, script, ['--client=8', `--time=${LOGIN_SECONDS + loadSeconds}`]),
    rest(trial, LOGIN_SECONDS).then(() => cpuDuring(stack.roots, () => rest(trial, loadSeconds - 0.2))),
  ])
  const count = within(transactions, used).length
  if (count === 0) throw new Error('no transaction has ended during a turn; run the benchmark on a quiet machine')
  await catchUpMs(trial, stack)
  const alone = await runScript(trial, stack.app, script, [`--time=${Math.ceil(loadSeconds / 2)}`])
  return { cpuUs: extraUs(used, idle, count), latencyMs: median(alone.map(({ tookMs }) => tookMs)) }
}
