import type { JSX } from 'preact'
import { ResumeButton } from '../change/pause.tsx'
import { leftServer, overview, overviewAtMs, overviewProblem } from '../state/overview.ts'
import { roughly, sentence } from '../ui/format.ts'
import { Notice } from '../ui/status.tsx'
import { Ago } from '../ui/time.tsx'
import { OtherServers } from './other-servers.tsx'
import { useSession } from './session.tsx'

/** What qualifies every screen: what this server cannot know, and how old the rest is. */
export function Banners(): JSX.Element {
  const { global, pause, server, problems = [] } = overview.value ?? {}
  const problem = overviewProblem.value
  const left = leftServer.value
  // It is asked while the server still answers.
  const others = <OtherServers isRelayed={useSession().data?.isRelayed === true} />
  const dismiss = (
    <button type="button" class="button small" onClick={() => (leftServer.value = undefined)}>
      Dismiss
    </button>
  )
  return (
    <div class="banners" role="status" aria-atomic="false">
      {problem && server !== undefined && (
        <Notice tone="bad" title={`No news from ${server}.`}>
          What you see is from{' '}
          <span aria-live="off">
            <Ago time={overviewAtMs.value} />
          </span>
          . <span class="hint">{sentence(problem.message)}</span>
          {others}
        </Notice>
      )}
      {problems
        .filter(({ kind }) => kind === 'forced-open')
        .map(({ text }) => (
          <Notice key={text} tone="bad" title="A database is forced open.">
            {sentence(text)}
          </Notice>
        ))}
      {global?.reachable === false && (
        <Notice tone="warn" title={`The global tier does not answer ${server}.`}>
          It is cut off, or the tier is down, so it cannot know how other regions are. Owners and operations are as of{' '}
          <span aria-live="off">{roughly(global.ageMs)}</span> ago. Other regions may have taken over since.
          {!problem && others}
        </Notice>
      )}
      {left !== undefined && left !== server && (
        <Notice title={`The console has left ${left}, which was cut off or silent.`} actions={dismiss}>
          What you see now is from {server}.
        </Notice>
      )}
      {pause && (
        <Notice tone="warn" title="Automatic takeovers are paused." actions={<ResumeButton />}>
          A lost region keeps its ranges. The pause ends{' '}
          <span aria-live="off">
            <Ago time={pause.untilWallMs} />
          </span>
          . Reason: <q>{pause.reason}</q> {pause.requester && `(${pause.requester})`}
        </Notice>
      )}
    </div>
  )
}
