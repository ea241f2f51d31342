import { median, numbered } from '../amounts.ts'
import type { Measured } from '../price-lines.ts'
import { openPlainStack } from '../rig/plain-stack.ts'
import { catchUpMs, runScript, SCRIPTS } from '../rig/workload.ts'
import type { Stack } from '../rig/workload.ts'
import { rest } from '../trial.ts'
import type { Trial } from '../trial.ts'

const CLIENTS = 8
/** The agent ends a transaction that holds up a stream for 10 seconds. */
const BACKLOG_SECONDS = 5

/**
 * Measures the highest write rate that one standby follows. Writers on the same cores cannot outrun the apply worker, so
 * a lock holds the worker back, and the figure is the rate at which it then works off the backlog.
 */
export async function measureStandby(trial: Trial, cluster: Stack): Promise<Measured> {
  await using plain = await openPlainStack(trial)
  const [ours, theirs]: [number[], number[]] = [[], []]
  for (let turn = 1; turn <= trial.turns; turn++) {
    trial.progress(`turn ${turn} of ${trial.turns}`)
    ours.push(await applyRate(trial, cluster))
    theirs.push(await applyRate(trial, plain))
  }
  return {
    figures: { 'meridian.writesPerSecond': median(ours), 'plain.writesPerSecond': median(theirs) },
    breakdowns: {
      'meridian: writes a second in each turn': numbered(ours),
      'plain: writes a second in each turn': numbered(theirs),
    },
  }
}

async function applyRate(trial: Trial, stack: Stack): Promise<number> {
  await catchUpMs(trial, stack)
  await stack.subscriber.query('begin; lock table payments in share mode')
  const backlog = await runScript(trial, stack.app, SCRIPTS.write, [`--client=${CLIENTS}`, `--time=${BACKLOG_SECONDS}`])
  if (backlog.length === 0) throw new Error('no write has committed; run the benchmark on a quiet machine')
  const tookMs = await catchUpMs(trial, stack, () => rest(trial, 0.2).then(() => stack.subscriber.query('rollback')))
  return (1000 * backlog.length) / tookMs
}
