import type { DrillEndedEvent } from '@meridian/history'
import { formatMs, messageOf } from '@meridian/topology'
import type { Step } from '../file/drill-file.ts'
import { isOperation, stepText } from '../file/step-kinds.ts'
import { until, whyStop } from './conditions.ts'
import { probeGlobalTier } from './moves.ts'
import { playStep, stepFor } from './play-step.ts'
import { roleOf } from './roles.ts'
import type { Stage } from './stage.ts'

const STOP_LOOK_MS = 100
const TOLD_MS_MIN = 1000
const PROBE_EVERY_MS = 200

const isBackground = (step: Step): boolean => isOperation(step) && step.with.background

/**
 * Plays the steps. Whatever happens, it ends every fault and records how the drill has ended.
 *
 * @param stopping its reason is why the drill stops
 * @param gone after Ctrl-C, or when the servers have ended the drill and delete its ranges
 */
export async function playDrill(stage: Stage, stopping: AbortController, gone: AbortSignal): Promise<DrillEndedEvent> {
  const { drill, recorder, observer, faults, background, context } = stage
  const { signal } = stopping
  const say = (text: string): void => context.terminal.note(text)
  const named = (text: string): string => roleOf(stage, text)
  observer.repeat(STOP_LOOK_MS, () => {
    const why = whyStop(stage, named)
    if (why !== undefined) stopping.abort(new Error(why))
  })
  let ended: DrillEndedEvent = { kind: 'drill.end', outcome: 'completed', why: '' }
  const fail = (error: unknown): void => {
    const why = messageOf(signal.aborted ? signal.reason : error)
    say(`${signal.aborted ? 'stopping' : 'failed'}: ${why}`)
    ended = { kind: 'drill.end', outcome: signal.aborted ? 'stopped' : 'failed', why }
  }
  // The first step that fails ends those that run beside it.
  const failing = new AbortController()
  const running = AbortSignal.any([signal, failing.signal])
  const play = async (step: Step, number: number, says: string): Promise<void> => {
    const told = { kind: 'drill.step', number, says } as const
    const beganMs = context.clock.nowMs()
    say(`step ${number} of ${drill.steps.length}: ${says}`)
    recorder.record({ ...told, phase: 'begin' })
    try {
      running.throwIfAborted()
      await playStep(stage, step, running)
      recorder.record({ ...told, phase: 'end' })
      const tookMs = context.clock.nowMs() - beganMs
      if (step.name !== 'wait' && tookMs >= TOLD_MS_MIN)
        say(`  ${isBackground(step) ? `step ${number} ` : ''}took ${formatMs(tookMs)}`)
    } catch (error) {
      if (failing.signal.aborted) return
      recorder.record({ ...told, phase: 'failed' })
      fail(error)
      failing.abort(error)
    }
  }
  for (const [at, written] of drill.steps.entries()) {
    if (failing.signal.aborted) break
    const step = stepFor(written, stage.inLab !== undefined)
    const says = stepText(step, named)
    const played: Promise<void> = play(step, at + 1, says).finally(() => background.delete(played))
    if (isBackground(step)) background.set(played, says)
    else await played
  }
  try {
    if (!faults.isEmpty) say('ending the faults')
    await faults.end()
  } catch (error) {
    const why = `a fault did not end: ${messageOf(error)}`
    say(why)
    ended = { kind: 'drill.end', outcome: 'failed', why: ended.why === '' ? why : `${ended.why}; and ${why}` }
  }
  // An operation that is repeated may have waited for the end of a fault.
  await Promise.all(background.keys())
  // Without this, the last gaps would have no end.
  await until(stage, 'writes-again', gone).catch((error: unknown) => {
    if (ended.outcome === 'completed') fail(error)
  })
  if (ended.outcome === 'completed' && signal.aborted) fail(signal.reason)
  recorder.record(ended)
  return ended
}

/** Starts a probe at a fixed rate, however long the earlier ones take. */
export function keepProbing(stage: Stage): void {
  stage.observer.repeat(PROBE_EVERY_MS, (signal) => void probeGlobalTier(stage, signal))
}
