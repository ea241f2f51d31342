import type { JSX } from 'preact'

interface StepsProps {
  readonly names: readonly string[]
  /** The index of the present one. Beyond the last: all are done. */
  readonly now: number
  /** Set while it does not advance. */
  readonly stopped?: 'warn' | 'bad' | undefined
}

export const Steps = ({ names, now, stopped }: StepsProps): JSX.Element => (
  <ol class={`steps ${stopped ?? ''}`} aria-label="Steps">
    {names.map((name, at) => (
      <li key={name} class={at < now ? 'past' : ''} aria-current={at === now ? 'step' : undefined}>
        {name}
      </li>
    ))}
  </ol>
)
