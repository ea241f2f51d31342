import { pollUntil, withTimeLimit } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import { ranText, runOnce } from '../workload/command/run-once.ts'
import { findProxies, programEnv } from '../workload/postgres/proxies.ts'
import type { Stage } from './stage.ts'

/** EX_TEMPFAIL: the check cannot tell now, as during an outage. */
const UNSURE = 75
const RUN_MS_MAX = 120_000
const LAST_TRIES = { everyMs: 1000, limitMs: 60_000 }

/** Runs the user's check, with the proxy of a region that is not hit. @returns undefined if it has passed, or was stopped */
async function checkOnce(stage: Stage, command: readonly string[], signal: AbortSignal) {
  const { context, cluster, recorder, regions } = stage
  const region = cluster.informant
  const proxy = (await findProxies(context.options)).all.find((each) => each.region === region)
  const env = { ...(proxy && (await programEnv(proxy))), MERIDIAN_DRILL_REGION: regions.$region }
  const t0 = recorder.now()
  const { code, isLate, ...ran } = await withTimeLimit(context.clock, RUN_MS_MAX, async (late) => ({
    ...(await runOnce(command, env, AbortSignal.any([signal, late]))),
    isLate: late.aborted,
  }))
  if (signal.aborted) return undefined
  const outcome = isLate || code === UNSURE ? 'unsure' : code === 0 ? 'ok' : 'failed'
  recorder.record({ kind: 'drill.program', role: 'check', region, t0, outcome, ...ran })
  return outcome === 'ok' ? undefined : { outcome, why: `your check ${ranText(ran)}` }
}

/**
 * Plays a drill under its check, if it has one: before it, beside it, and after it.
 *
 * @param stop hears why the check has failed
 * @throws MeridianError if the check does not pass before the first step
 */
export async function underCheck(
  stage: Stage,
  stop: (reason: unknown) => void,
  gone: AbortSignal,
  play: () => Promise<unknown>,
): Promise<void> {
  const { check } = stage.drill
  const { clock } = stage.context
  if (check === undefined) return void (await play())
  const first = await checkOnce(stage, check.command, gone)
  if (first !== undefined) throw new MeridianError('INVALID_ARGUMENT', `before any fault, ${first.why}`)
  const played = new AbortController()
  const signal = AbortSignal.any([gone, played.signal])
  const watch = async (): Promise<boolean> => {
    while (
      await clock.sleep(check.every, signal).then(
        () => true,
        () => false,
      )
    ) {
      const seen = await checkOnce(stage, check.command, signal)
      if (seen?.outcome !== 'failed') continue
      stop(new Error(seen.why))
      return false
    }
    return true
  }
  const watching = watch().catch(stop)
  await play().finally(() => played.abort())
  if ((await watching) !== true || gone.aborted) return
  const polling = { clock, signal: gone, ...LAST_TRIES }
  // After Ctrl-C, the drill still has a result.
  await pollUntil(
    () => checkOnce(stage, check.command, gone),
    (seen) => seen?.outcome !== 'unsure',
    polling,
  ).catch((error: unknown) => {
    if (!gone.aborted) throw error
  })
}
