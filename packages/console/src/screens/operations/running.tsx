import type { JSX } from 'preact'
import { sentence } from '../../ui/format.ts'
import { Ago } from '../../ui/time.tsx'
import { AbortButton } from './abort.tsx'
import { OperationLink, Phase, Progress, Subject } from './operation-parts.tsx'
import type { Operation } from './operation-parts.tsx'

export function RunningList({ operations }: { readonly operations: readonly Operation[] }): JSX.Element {
  return (
    <ul class="running">
      {operations.map((of) => (
        <li key={of.operation}>
          <header>
            <p class="inline">
              <strong>
                <OperationLink of={of} />
              </strong>
              <Subject of={of} />
              <Phase of={of} />
            </p>
            <AbortButton of={of} />
          </header>
          <Progress of={of} />
          {of.note && <p>{sentence(of.note)}</p>}
          <p class="hint">
            Began <Ago time={of.startedWallMs} />
            {of.requester && ` · ${of.requester}`}
            {of.reason && ` · ${of.reason}`}
          </p>
        </li>
      ))}
    </ul>
  )
}
