import type { JSX } from 'preact'
import { ResumeButton } from '../change/pause.tsx'
import { overview, overviewAtMs, overviewProblem } from '../state/overview.ts'
import { duration, sentence } from '../ui/format.ts'
import { Notice } from '../ui/status.tsx'
import { Ago } from '../ui/time.tsx'

/** What qualifies every screen: what this server cannot know, and how old the rest is. */
export function Banners(): JSX.Element {
  const { global, pause, server } = overview.value ?? {}
  const problem = overviewProblem.value
  return (
    <div class="banners" role="status" aria-atomic="false">
      {problem && server !== undefined && (
        <Notice tone="bad" title={`No news from ${server}.`}>
          {sentence(problem.message)} What you see is from{' '}
          <span aria-live="off">
            <Ago time={overviewAtMs.value} />
          </span>
          . Every other region serves this console too.
        </Notice>
      )}
      {global?.reachable === false && (
        <Notice tone="warn" title={`The global tier does not answer ${server}.`}>
          It cannot know whether other regions work, or whether ranges have new owners. Owners, leases and operations
          are shown as they were <span aria-live="off">{duration(global.ageMs)}</span> ago.
        </Notice>
      )}
      {pause && (
        <Notice tone="warn" title="Automatic takeovers are paused." actions={<ResumeButton />}>
          A lost region keeps its ranges. The pause ends{' '}
          <span aria-live="off">
            <Ago time={pause.untilWallMs} />
          </span>
          . {pause.requester || 'The reason'}: <q>{pause.reason}</q>
        </Notice>
      )}
    </div>
  )
}
