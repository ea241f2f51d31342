// The part `cpu` of `meridian bench price`: the CPU time and the latency of a transaction in the tenant's own region. It
// compares two stacks (sets of processes): Meridian, and plain PostgreSQL with PgBouncer and a subscriber. The load `claim` is
// a write that adds a value that must be unique among all tenants, for which Meridian also stores a claim, a row with its hash.
import { median, numbered, total } from '../amounts.ts'
import type { Amounts, Measured } from '../price-lines.ts'
import { openPlainStack } from '../rig/plain-stack.ts'
import { cpuDuring, extraUs } from '../rig/process-cpu.ts'
import type { CpuUse } from '../rig/process-cpu.ts'
import { catchUpMs, runScript, SCRIPTS } from '../rig/workload.ts'
import type { Stack } from '../rig/workload.ts'
import { rest, within } from '../trial.ts'
import type { Trial } from '../trial.ts'

const LOADS = ['read', 'write', 'claim'] as const
const LOGIN_SECONDS_MAX = 8
/** V8 compiles the proxy's code during its first 20,000 statements or so. For that, each load first runs for this many turns. */
const WARM_UP_TURNS = 2

interface Turn {
  /** The CPU time of one transaction with eight clients, above the idle level, by kind of process. */
  readonly cpuUs: Amounts
  /** The median latency of a single client. */
  readonly latencyMs: number
}

/** Runs each load on both stacks. They take turns, so a slow minute of the machine affects both. */
export async function measureCpu(trial: Trial, cluster: Stack): Promise<Measured> {
  const { loadSeconds, turns, progress } = trial
  await using plain = await openPlainStack(trial)
  progress('warming up')
  const sides = [
    { name: 'meridian', stack: cluster, idle: await warmUp(trial, cluster, WARM_UP_TURNS * loadSeconds) },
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
  return cpuDuring(stack.roots, () => rest(trial, 1.5 * trial.loadSeconds))
}

/** @param loginSeconds the beginning of the run that is not counted, because its sessions log in and fill their caches */
async function takeTurn(trial: Trial, stack: Stack, idle: CpuUse, script: string, loginSeconds = 1): Promise<Turn> {
  const { loadSeconds } = trial
  const [transactions, used] = await Promise.all([
    runScript(trial, stack.app, script, ['--client=8', `--time=${loginSeconds + loadSeconds}`]),
    rest(trial, loginSeconds).then(() => cpuDuring(stack.roots, () => rest(trial, loadSeconds - 0.2))),
  ])
  const count = within(transactions, used).length
  await catchUpMs(trial, stack)
  // If no transaction had ended when the measurement began, the CPU time includes logins. Repeat with more time for them.
  if (count === 0 || !transactions.some(({ atMs }) => atMs < used.fromMs)) {
    if (loginSeconds >= LOGIN_SECONDS_MAX)
      throw new Error('the sessions were too slow to log in; run the benchmark on a quiet machine')
    return takeTurn(trial, stack, idle, script, 2 * loginSeconds)
  }
  const alone = await runScript(trial, stack.app, script, [`--time=${loginSeconds}`])
  return { cpuUs: extraUs(used, idle, count), latencyMs: median(alone.map(({ tookMs }) => tookMs)) }
}
