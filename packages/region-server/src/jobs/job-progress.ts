import type { JobRun, JobStep } from '@meridian/global'
import { LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'

/** Limits of the pause between two commits of progress, ms. Each is an entry of the audit log, so the pause grows with the job. */
const [PAUSE_MS_MIN, PAUSE_MS_MAX] = [1000, 60_000]

export type Progress = Required<Pick<JobStep, 'phase' | 'note'>>

/** Runs `work`, and commits the newest progress that it told, now and then. No commit is under way when this ends. */
export async function withProgress<T>(
  { commit, signal }: JobRun,
  clock: Clock,
  work: (tell: (progress: Progress) => void) => Promise<T>,
): Promise<T> {
  using over = new LinkedAbort(signal)
  const beganMs = clock.nowMs()
  let told: Progress | undefined
  const committing = async (): Promise<void> => {
    for (let stored: Progress | undefined; ;) {
      const pauseMs = Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, (clock.nowMs() - beganMs) / 20))
      await clock.sleep(pauseMs, over.signal).catch(() => {})
      if (over.signal.aborted) return
      const next = told
      if (next === undefined || (next.phase === stored?.phase && next.note === stored.note)) continue
      try {
        await commit(next)
        stored = next
      } catch {
        // Progress is only for people. If this server was replaced, the signal ends the work.
      }
    }
  }
  const ended = committing()
  try {
    return await work((progress) => void (told = progress))
  } finally {
    over.abort(new Error('the work has ended'))
    await ended
  }
}
