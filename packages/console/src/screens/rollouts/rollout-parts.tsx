import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { Badge } from '../../ui/status.tsx'
import type { Tone } from '../../ui/status.tsx'

export type Rollout = Schemas['Rollout']

export const EVERY_MS = 2000

/** The parts of a subject, as the routes name them. */
export function pathOf({ subject }: Pick<Rollout, 'subject'>): { readonly kind: string; readonly name: string } {
  const [kind = '', name = ''] = subject.split('/')
  return { kind, name }
}

/** `3`, or `1.10 (@3)` if its label is not its number */
export function versionText(version: Schemas['SubjectVersion'] | undefined): string {
  if (version === undefined) return '–'
  const { number, label } = version
  return number === 0 ? 'none' : label === String(number) ? label : `${label} (@${number})`
}

export const isUnderWay = ({ state }: Rollout): boolean => ['running', 'paused', 'halted'].includes(state)

const TONES: Partial<Record<string, Tone>> = {
  done: 'good',
  running: 'info',
  working: 'info',
  paused: 'warn',
  silent: 'warn',
  halted: 'bad',
  failed: 'bad',
}

/** Of a rollout, a target or a range. */
export const State = ({ of: { state } }: { readonly of: { readonly state: string } }): JSX.Element => (
  <Badge tone={TONES[state]}>{state}</Badge>
)

/** Where a rollout stands. Empty after its end. */
export function stageText(rollout: Rollout): string {
  if (!isUnderWay(rollout)) return ''
  const { stage, wave, waves, canary } = rollout
  if (stage === 'check') return 'targets check it'
  if (stage === 'revert') return 'it is taken back'
  if (stage !== 'expand') return 'past the gate'
  return wave === 0 ? `canary ${canary}` : `wave ${wave} of ${waves.length}: ${waves[wave - 1]}`
}
