import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import { ChangeButton } from '../../change/change-button.tsx'
import { ChangeDialog } from '../../change/change-dialog.tsx'
import type { Order, Plan } from '../../change/change-dialog.tsx'
import { Facts } from '../../ui/layout.tsx'
import { Notice } from '../../ui/status.tsx'
import { isUnderWay, pathOf, stageText, State, versionText } from './rollout-parts.tsx'
import type { Rollout } from './rollout-parts.tsx'

interface Steering {
  readonly name: string
  readonly isOffered: (rollout: Rollout) => boolean
  readonly effect: string
  readonly done: string
}

const VERBS = {
  rollback: {
    name: 'Roll back',
    isOffered: (of) => isUnderWay(of) && (of.stage === 'check' || of.stage === 'expand'),
    effect: 'Every target goes back to the active version, also those that failed. Then the rollout ends.',
    done: 'The targets are being taken back.',
  },
  pause: {
    name: 'Pause',
    isOffered: ({ state }) => state === 'running',
    effect: 'No further wave or stage begins. Targets finish the orders that they have.',
    done: 'The rollout is paused.',
  },
  resume: {
    name: 'Resume',
    isOffered: ({ state }) => state === 'paused',
    effect: 'The rollout goes on. The soak time of the present wave begins again.',
    done: 'The rollout goes on.',
  },
  retry: {
    name: 'Retry',
    isOffered: ({ state }) => state === 'halted',
    effect: 'Only the targets that failed try again. Nodes that are down now are passed over, and catch up later.',
    done: 'The failed targets try again.',
  },
} as const satisfies Record<string, Steering>

type Verb = keyof typeof VERBS

export const SteerButtons = ({ of }: { readonly of: Rollout }): JSX.Element => (
  <>
    {(Object.keys(VERBS) as Verb[])
      .filter((verb) => VERBS[verb].isOffered(of))
      .map((verb) => (
        <ChangeButton
          key={verb}
          class={verb === 'retry' || verb === 'resume' ? 'primary' : ''}
          permission="rollout:run"
          dialog={<SteerDialog verb={verb} of={of} />}
        >
          {VERBS[verb].name}…
        </ChangeButton>
      ))}
  </>
)

function SteerDialog({ verb, of }: { readonly verb: Verb; readonly of: Rollout }): JSX.Element {
  const { name, effect, done } = VERBS[verb]
  // The server refuses it if another rollout has begun since this page showed this one.
  const steer = (
    validateOnly: boolean,
    { reason = '', headers = {}, signal }: Partial<Order> & Pick<Order, 'signal'>,
  ) =>
    answer(
      api.POST(`/v1/rollouts/{kind}/{name}:${verb}`, {
        params: { path: pathOf(of) },
        body: { rollout: of.operation, validateOnly, reason },
        headers,
        signal,
      }),
    )
  const dryRun = async (signal: AbortSignal): Promise<Plan> => {
    const { rollout: then = of, changed } = await steer(true, { signal })
    const view = (
      <>
        <Notice>{changed ? effect : 'There is nothing to do: it is so already.'}</Notice>
        <Facts
          of={{
            'Active version': versionText(then.active),
            'Wanted version': versionText(then.wanted),
            'State then': (
              <>
                <State of={then} /> <span class="hint">{stageText(then)}</span>
              </>
            ),
          }}
        />
      </>
    )
    return { view, isBlocked: !changed }
  }
  const apply = async (order: Order): Promise<JSX.Element> => {
    const { changed } = await steer(false, order)
    return changed ? <Notice tone="good" title={done} /> : <Notice title="It was so already." />
  }
  return (
    <ChangeDialog
      title={`${name}: ${of.subject}`}
      verb={name}
      command={['rollout', verb, of.subject, '--rollout', of.operation]}
      dryRun={dryRun}
      apply={apply}
    />
  )
}
