// The part `standby` of `meridian bench price`: how fast logical replication applies writes, with Meridian's triggers and in
// plain PostgreSQL. The load `claim` is a write that adds a value that must be unique among all tenants. Meridian then
// replicates one more row, the claim, which has the hash of that value.
import { median, numbered } from '../amounts.ts'
import type { Amounts, Measured } from '../price-lines.ts'
import { openPlainStack } from '../rig/plain-stack.ts'
import { catchUpMs, runScript, SCRIPTS } from '../rig/workload.ts'
import type { Stack } from '../rig/workload.ts'
import { rest } from '../trial.ts'
import type { Trial } from '../trial.ts'

const CLIENTS = 8

/**
 * Measures the highest write rate that one standby follows. Writers on the same cores cannot outrun the apply worker, so
 * a lock holds the worker back, and the figure is the rate at which it then works off the backlog.
 */
export async function measureStandby(trial: Trial, cluster: Stack): Promise<Measured> {
  await using plain = await openPlainStack(trial)
  const figures: Record<string, number> = {}
  const breakdowns: Record<string, Amounts> = {}
  for (const load of ['write', 'claim'] as const) {
    const [ours, theirs]: [number[], number[]] = [[], []]
    for (let turn = 1; turn <= trial.turns; turn++) {
      trial.progress(`${load}s, turn ${turn} of ${trial.turns}`)
      ours.push(await applyRate(trial, cluster, SCRIPTS[load]))
      theirs.push(await applyRate(trial, plain, SCRIPTS[load]))
    }
    for (const [name, rates] of Object.entries({ meridian: ours, plain: theirs })) {
      figures[`${name}.${load}sPerSecond`] = median(rates)
      breakdowns[`${name}: ${load}s a second in each turn`] = numbered(rates)
    }
  }
  return { figures, breakdowns }
}

/** Blocks the subscriber, builds up a backlog, and returns how many of its transactions are then applied in a second. */
async function applyRate(trial: Trial, stack: Stack, script: string): Promise<number> {
  await catchUpMs(trial, stack)
  // Meridian's agent ends a transaction that blocks replication for 10 seconds, so a turn must be shorter.
  await stack.subscriber.query('begin; lock table accounts in share mode')
  const backlog = await runScript(trial, stack.app, script, [`--client=${CLIENTS}`, `--time=${trial.loadSeconds}`])
  if (backlog.length === 0) throw new Error('no write has committed; run the benchmark on a quiet machine')
  const tookMs = await catchUpMs(trial, stack, () => rest(trial, 0.2).then(() => stack.subscriber.query('rollback')))
  return (1000 * backlog.length) / tookMs
}
