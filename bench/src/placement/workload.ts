import { delimiter, join } from 'node:path'
import { ranText, runOnce } from '@meridian/drill/workload/command/run-once'
import { systemClock } from '@meridian/loop'
import { formatMs, MeridianError } from '@meridian/topology'

/** For the sample shop: five round trips, and one commit. */
export const CHECKOUT = String.raw`\set tenant random(1, 100)
\set account random(1, 10)
begin;
select balance from accounts where tenant_id = :tenant and id = :account;
update accounts set balance = balance - 1 where tenant_id = :tenant and id = :account;
insert into payments (tenant_id, account, amount) values (:tenant, :account, 1);
commit;
`

/**
 * Runs the user's work so many times, one after the other.
 *
 * @param env leads it to a proxy
 * @returns the mean time of one run by the client's clock, ms
 * @throws MeridianError INVALID_ARGUMENT if a run fails
 */
export type Workload = (env: Readonly<Record<string, string>>, runs: number) => Promise<number>

export interface WorkloadPlace {
  /** The folder of pgbench and psql. */
  readonly bin: string
  /** For one start of a program. */
  readonly limitMs: number
  readonly signal: AbortSignal
}

/** One session runs the script. Its login is not in the time. */
export const pgbenchWorkload =
  (place: WorkloadPlace, script: string, protocol: string): Workload =>
  async (env, runs) => {
    // Without a weight, pgbench would take an @ in the path for one.
    const args = ['--no-vacuum', `--protocol=${protocol}`, `--transactions=${runs}`, `--file=${script}@1`]
    const output = await run(place, 'pgbench', [join(place.bin, 'pgbench'), ...args], { ...env, LC_ALL: 'C' })
    const [done, ms] = [/actually processed: (\d+)/, /^latency average = ([\d.]+) ms/m].map((pattern) =>
      Number(pattern.exec(output)?.[1]),
    )
    if (done === runs && ms !== undefined && ms >= 0) return ms
    throw new MeridianError('INVALID_ARGUMENT', `pgbench has not finished ${runs} runs without a failure: ${output}`)
  }

/** The time is that of the whole process, with its start and its logins. */
export const commandWorkload =
  (place: WorkloadPlace, command: readonly string[]): Workload =>
  async (env, runs) => {
    const PATH = [process.env['PATH'] ?? [], place.bin].flat().join(delimiter)
    const begunMs = systemClock.nowMs()
    for (let left = runs; left > 0; left--) await run(place, command[0] ?? '', command, { ...env, PATH })
    return (systemClock.nowMs() - begunMs) / runs
  }

async function run(
  { limitMs, signal }: WorkloadPlace,
  name: string,
  command: readonly string[],
  env: Readonly<Record<string, string>>,
): Promise<string> {
  const late = AbortSignal.timeout(limitMs)
  const ran = await runOnce(command, env, AbortSignal.any([signal, late]))
  signal.throwIfAborted()
  if (late.aborted)
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${name} has not ended in ${formatMs(limitMs)}; --run-timeout allows more`,
    )
  if (ran.code === 0) return ran.output
  throw new MeridianError('INVALID_ARGUMENT', `${name} ${ranText(ran)}`)
}
