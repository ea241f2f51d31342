import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { answer, api } from '../api/client.ts'
import { Notice } from '../ui/status.tsx'
import { ChangeButton } from './change-button.tsx'
import { ChangeDialog } from './change-dialog.tsx'

const HOUR_MS = 3_600_000
const HOURS = [1, 2, 4, 8, 24]

export const PauseButton = (): JSX.Element => (
  <ChangeButton permission="region:failover" dialog={<PauseDialog />}>
    Pause takeovers…
  </ChangeButton>
)

export const ResumeButton = (): JSX.Element => (
  <ChangeButton class="small" permission="region:failover" dialog={<ResumeDialog />}>
    Resume…
  </ChangeButton>
)

function PauseDialog(): JSX.Element {
  const [hours, setHours] = useState(1)
  const forMs = hours * HOUR_MS
  return (
    <ChangeDialog
      title="Pause automatic takeovers"
      verb="Pause"
      command={['takeovers', 'pause', '--for', `${hours}h`]}
      dryRun={async (signal) => {
        await answer(
          api.POST('/v1/takeovers:pause', { body: { forMs, reason: 'dry run', validateOnly: true }, signal }),
        )
        return { view: <Notice tone="warn">The ranges of a lost region stay unavailable until the pause ends.</Notice> }
      }}
      apply={async ({ reason, headers, signal }) => {
        await answer(api.POST('/v1/takeovers:pause', { body: { forMs, reason }, headers, signal }))
        return <Notice tone="good" title="Automatic takeovers are paused." />
      }}
    >
      <label class="field">
        <span>Hours</span>
        <select value={hours} onChange={(event) => setHours(Number(event.currentTarget.value))}>
          {HOURS.map((each) => (
            <option key={each}>{each}</option>
          ))}
        </select>
      </label>
    </ChangeDialog>
  )
}

function ResumeDialog(): JSX.Element {
  return (
    <ChangeDialog
      title="Resume automatic takeovers"
      verb="Resume"
      command={['takeovers', 'resume']}
      dryRun={async (signal) => {
        await answer(api.POST('/v1/takeovers:resume', { body: { validateOnly: true }, signal }))
        return { view: <Notice>A region that is silent now may be taken over at once.</Notice> }
      }}
      apply={async ({ headers, signal }) => {
        await answer(api.POST('/v1/takeovers:resume', { body: {}, headers, signal }))
        return <Notice tone="good" title="Automatic takeovers are on." />
      }}
    />
  )
}
