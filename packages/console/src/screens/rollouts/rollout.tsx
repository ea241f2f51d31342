import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { href, manualHref } from '../../route.ts'
import { duration, sentence } from '../../ui/format.ts'
import { Page, Stat, Stats } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { Ranges, Targets } from './lists.tsx'
import { EVERY_MS, isUnderWay, pathOf, stageText, State, versionText } from './rollout-parts.tsx'
import type { Rollout } from './rollout-parts.tsx'
import { SteerButtons } from './steer.tsx'
import { ValuesInForce } from './values.tsx'
import { Waves } from './waves.tsx'

export function RolloutScreen({ subject }: { readonly subject: string }): JSX.Element {
  // From the server's memory, so that it comes without the global tier and without other regions.
  const params = { path: pathOf({ subject }), query: { local: true } }
  const state = useQuery(
    (signal) => answer(api.GET('/v1/rollouts/{kind}/{name}', { params, signal })),
    [subject],
    EVERY_MS,
  )
  const of = state.data?.rollout
  return (
    <Page
      title={subject}
      above={<Link href={href(['rollouts'])}>Rollouts</Link>}
      lead={
        of?.operation && (
          <>
            {isUnderWay(of) ? 'This' : 'The last'} rollout is also an{' '}
            <Link href={href(['operations', of.operation])}>operation</Link>, with its requester and reason.
          </>
        )
      }
      actions={of && <SteerButtons of={of} />}
    >
      <Loaded query={state}>{() => (of ? <Details of={of} /> : <Empty title="It has had no rollout" />)}</Loaded>
    </Page>
  )
}

function Details({ of }: { readonly of: Rollout }): JSX.Element {
  const { active, next, wanted, policy } = of
  const isSchema = pathOf(of).kind === 'schema'
  const between = next?.digest !== wanted?.digest && next?.digest !== active?.digest
  return (
    <>
      <Note of={of} />
      <Stats>
        <Stat label="State" hint={stageText(of)}>
          <State of={of} />
        </Stat>
        <Stat label="Active version">{versionText(active)}</Stat>
        <Stat
          label="Wanted version"
          hint={
            between
              ? `by way of ${versionText(next)}`
              : !isUnderWay(of) && wanted?.digest !== active?.digest && 'not reached'
          }
        >
          {versionText(wanted)}
        </Stat>
        <Stat
          label="Soak time"
          hint={
            policy?.maxFailurePercent
              ? `halts above ${policy.maxFailurePercent}\u00a0% failures`
              : 'halts at the first failure'
          }
        >
          {soakText(policy?.soak ?? '')}
        </Stat>
      </Stats>
      <Waves of={of} />
      <Targets of={of} />
      {isSchema ? <Ranges of={of} /> : <ValuesInForce of={of} />}
    </>
  )
}

/** The API says `3600s`. */
const soakText = (soak: string): string =>
  soak === '0s' ? 'none' : /^[\d.]+s$/.test(soak) ? duration(1000 * Number.parseFloat(soak)) : soak

function Note({ of: { state, note } }: { readonly of: Rollout }): JSX.Element | null {
  if (state === 'halted')
    return (
      <Notice tone="bad" title="The rollout has halted.">
        {sentence(note)} <Link href={manualHref('operating/runbooks.md#meridianrollouthalted')}>Runbook</Link>
      </Notice>
    )
  if (state === 'paused')
    return (
      <Notice tone="warn" title="The rollout is paused.">
        {note && <q>{note}</q>}
      </Notice>
    )
  return note === '' ? null : <Notice tone={state === 'failed' ? 'bad' : 'info'}>{sentence(note)}</Notice>
}
