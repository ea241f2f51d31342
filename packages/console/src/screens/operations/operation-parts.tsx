import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { href } from '../../route.ts'
import { count } from '../../ui/format.ts'
import { Link } from '../../ui/link.tsx'
import { FromTo, RegionName } from '../../ui/region-name.tsx'
import { Badge, Meter } from '../../ui/status.tsx'
import type { Tone } from '../../ui/status.tsx'
import { Steps } from '../../ui/steps.tsx'

export type Operation = Schemas['Operation']

const KINDS: Partial<Record<string, string>> = {
  evacuate: 'Evacuation',
  merge: 'Merge of shards',
  'delete-keyspace': 'Deletion of a keyspace',
  'place-tenants': 'Placement of tenants',
  'restart-region': 'Rolling restart',
}

/** `Transfer of range 7`, `Takeover` */
export function titleOf({ kind, rangeId }: Operation): string {
  const name = KINDS[kind] ?? kind.replace(/^./, (first) => first.toUpperCase())
  return kind === 'transfer' ? `${name} of range ${rangeId}` : name
}

export const OperationLink = ({ of }: { readonly of: Operation }): JSX.Element => (
  <Link href={href(['operations', of.operation])}>{titleOf(of)}</Link>
)

/** The regions of an operation, or what a job works on. */
export function Subject({ of: { source, target, subject } }: { readonly of: Operation }): JSX.Element {
  if (subject) return <>{subject}</>
  if (source !== '' && target !== '') return <FromTo source={source} target={target} />
  return <RegionName id={source || target} />
}

const TONES: Partial<Record<string, Tone>> = {
  done: 'good',
  failed: 'bad',
  braked: 'bad',
  halted: 'bad',
  paused: 'warn',
  aborting: 'warn',
}

export function Phase({ of: { phase, ended, left } }: { readonly of: Operation }): JSX.Element {
  if (phase === 'done' && left > 0) return <Badge tone="warn">{`done, ${count(left)} left`}</Badge>
  return <Badge tone={TONES[phase] ?? (ended ? undefined : 'info')}>{phase === 'braked' ? 'blocked' : phase}</Badge>
}

/** The phases that the journal stores, in order, for the kinds that have a fixed way. */
const STEPS: Partial<Record<string, Readonly<Record<string, string>>>> = {
  transfer: { prepare: 'Prepare', follow: 'Copy', freeze: 'Switch over', clean: 'Clean up', done: 'Done' },
  merge: { copy: 'Copy', clean: 'Clean up', done: 'Done' },
}

/** How far it is: its steps, or the share of its ranges that have moved. */
export function Progress({ of }: { readonly of: Operation }): JSX.Element | null {
  const steps = Object.entries(STEPS[of.kind] ?? {})
  const now = steps.findIndex(([phase]) => phase === of.phase)
  if (now >= 0) return <Steps names={steps.map(([, name]) => name)} now={of.ended ? steps.length : now} />
  const all = of.moved + of.left
  if (steps.length > 0 || all === 0) return null
  return (
    <p class="moved">
      <Meter share={of.moved / all} />
      <span class="hint">{`${count(of.moved)} of ${count(all)} moved`}</span>
    </p>
  )
}
