import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import { getOperation } from '../../api/use-operation.ts'
import { ChangeButton } from '../../change/change-button.tsx'
import { ChangeDialog } from '../../change/change-dialog.tsx'
import type { Order, Plan } from '../../change/change-dialog.tsx'
import { sentence } from '../../ui/format.ts'
import { Facts } from '../../ui/layout.tsx'
import { Notice } from '../../ui/status.tsx'
import { Phase, Subject, titleOf } from './operation-parts.tsx'
import type { Operation } from './operation-parts.tsx'

const OF_EVACUATION =
  'No further transfer begins. Those that run go on, and ranges that have moved stay where they are.'

/** What an abort would do now. Undefined: the server would refuse it. */
function effectOf({ kind, phase, ended, source }: Operation): string | undefined {
  if (ended) return undefined
  switch (kind) {
    case 'transfer':
      return phase === 'clean' || phase === 'aborting'
        ? undefined
        : `The range stays with ${source}, and takes writes there.`
    case 'evacuate':
    case 'return':
      return OF_EVACUATION
    case 'drill':
      return phase === 'run' ? 'The faults end, and the ranges go back.' : undefined
    case 'restart-region':
      return 'No further process is restarted.'
    case 'rollout':
      return phase === 'revert'
        ? undefined
        : 'Before the gate, the targets go back to the active version. After it, the rollout stops where it is.'
    case 'backup':
      return 'The backup stops. Earlier backups stay.'
    default:
      return undefined
  }
}

export function AbortButton({ of }: { readonly of: Operation }): JSX.Element | null {
  if (effectOf(of) === undefined) return null
  // A role for one region is enough for what concerns only that region.
  const region = of.kind === 'transfer' ? '' : of.kind === 'return' ? of.target : of.source
  return (
    <ChangeButton
      permission="operation:abort"
      {...(region !== '' && { region })}
      class="small"
      dialog={<AbortDialog of={of} />}
    >
      Abort…
    </ChangeButton>
  )
}

function AbortDialog({ of }: { readonly of: Operation }): JSX.Element {
  const params = { path: { operation: of.operation } }
  const dryRun = async (signal: AbortSignal): Promise<Plan> => {
    const { operation: now = of } = await getOperation(of.operation, signal)
    const effect = effectOf(now)
    const view = (
      <>
        {effect === undefined ? <Notice tone="bad" title="It is too late to abort." /> : <Notice>{effect}</Notice>}
        <Facts of={{ Of: <Subject of={now} />, Phase: <Phase of={now} />, Reason: now.reason }} />
      </>
    )
    return { view, isBlocked: effect === undefined }
  }
  const apply = async ({ reason, headers, signal }: Order): Promise<JSX.Element> => {
    const { operation } = await answer(
      api.POST('/v1/operations/{operation}:abort', { params, body: { reason }, headers, signal }),
    )
    return (
      <Notice tone="good" title={operation?.ended ? `It has ended as ${operation.phase}.` : 'It is being aborted.'}>
        {operation?.note && sentence(operation.note)}
      </Notice>
    )
  }
  return (
    <ChangeDialog
      title={`Abort: ${titleOf(of)}`}
      verb="Abort it"
      command={['ops', 'abort', of.operation]}
      dryRun={dryRun}
      apply={apply}
    />
  )
}
