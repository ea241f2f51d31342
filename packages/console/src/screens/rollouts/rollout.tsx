import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { href, manualHref } from '../../route.ts'
import { sentence } from '../../ui/format.ts'
import { Page, Stat, Stats } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { Ranges, Targets } from './lists.tsx'
import { EVERY_MS, pathOf, stageText, State, versionText } from './rollout-parts.tsx'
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
            Its last rollout is the operation <Link href={href(['operations', of.operation])}>{of.operation}</Link>.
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
        <Stat label="Active version" hint={active?.label !== String(active?.number) && active?.label}>
          {active?.number || 'none'}
        </Stat>
        <Stat
          label="Wanted version"
          hint={between ? `by way of ${versionText(next)}` : wanted?.label !== String(wanted?.number) && wanted?.label}
        >
          {wanted?.number || 'none'}
        </Stat>
        <Stat label="Soak time" hint={`halts above ${policy?.maxFailurePercent}\u00a0% failures`}>
          {policy?.soak}
        </Stat>
      </Stats>
      <Waves of={of} />
      <Targets of={of} />
      {isSchema ? <Ranges of={of} /> : <ValuesInForce of={of} />}
    </>
  )
}

function Note({ of: { state, note } }: { readonly of: Rollout }): JSX.Element | null {
  if (state === 'halted')
    return (
      <Notice
        tone="bad"
        title="The rollout has halted."
        actions={<Link href={manualHref('operating/runbooks.md#meridianrollouthalted')}>Runbook</Link>}
      >
        {sentence(note)}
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
