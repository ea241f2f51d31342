import type { DrillEndedEvent } from '@meridian/history'
import { formatMs, messageOf } from '@meridian/topology'
import { stepText } from '../file/step-kinds.ts'
import { until, whyStop } from './conditions.ts'
import { probeGlobalTier } from './moves.ts'
import { playStep, roleOf, stepFor } from './play-step.ts'
import type { Stage } from './stage.ts'

const STOP_LOOK_MS = 100
const TOLD_MS_MIN = 1000
const PROBE_EVERY_MS = 200

/**
 * Plays the steps. Whatever happens, it ends every fault and records how the drill has ended.
 *
 * @param stopping its reason is why the drill stops
 * @param gone after Ctrl-C, or when the servers have ended the drill and delete its ranges
 */
export async function playDrill(stage: Stage, stopping: AbortController, gone: AbortSignal): Promise<DrillEndedEvent> {
  const { drill, recorder, observer, faults, context } = stage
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
  for (const [at, written] of drill.steps.entries()) {
    const step = stepFor(written, stage.inLab !== undefined)
    const told = { kind: 'drill.step', number: at + 1, says: stepText(step, named) } as const
    const beganMs = context.clock.nowMs()
    say(`step ${told.number} of ${drill.steps.length}: ${told.says}`)
    recorder.record({ ...told, phase: 'begin' })
    try {
      signal.throwIfAborted()
      await playStep(stage, step, signal)
      recorder.record({ ...told, phase: 'end' })
      const tookMs = context.clock.nowMs() - beganMs
      if (step.name !== 'wait' && tookMs >= TOLD_MS_MIN) say(`  took ${formatMs(tookMs)}`)
    } catch (error) {
      recorder.record({ ...told, phase: 'failed' })
      fail(error)
      break
    }
  }
  try {
    if (!faults.isEmpty) say('ending the faults')
    await faults.end()
  } catch (error) {
    const why = `a fault did not end: ${messageOf(error)}`
    say(why)
    ended = { kind: 'drill.end', outcome: 'failed', why: ended.why === '' ? why : `${ended.why}; and ${why}` }
  }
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
