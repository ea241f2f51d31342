import type { ComponentChildren, JSX } from 'preact'
import { useEffect } from 'preact/hooks'

interface PageProps {
  readonly title: string
  /** Above the title: where this view belongs. */
  readonly above?: ComponentChildren
  /** Below the title: one sentence. */
  readonly lead?: ComponentChildren
  readonly actions?: ComponentChildren
  readonly children?: ComponentChildren
}

/** A screen. Its children are stacked; `<div class="columns">` puts cards side by side. */
export function Page({ title, above, lead, actions, children }: PageProps): JSX.Element {
  useEffect(() => {
    document.title = `${title} · Meridian`
  }, [title])
  return (
    <div class="page">
      <header class="page-head">
        <div>
          {above && <p class="page-above">{above}</p>}
          <h1>{title}</h1>
          {lead && <p class="page-lead">{lead}</p>}
        </div>
        {actions && <div class="actions">{actions}</div>}
      </header>
      {children}
    </div>
  )
}

interface CardProps {
  readonly title: string
  readonly hint?: ComponentChildren
  readonly actions?: ComponentChildren
  readonly children?: ComponentChildren
}

export function Card({ title, hint, actions, children }: CardProps): JSX.Element {
  return (
    <section class="card">
      <header class="card-head">
        <div>
          <h2>{title}</h2>
          {hint && <p class="hint">{hint}</p>}
        </div>
        {actions && <div class="actions">{actions}</div>}
      </header>
      {children}
    </section>
  )
}

/** A row of `Stat`. */
export const Stats = ({ children }: { readonly children: ComponentChildren }): JSX.Element => (
  <dl class="stats">{children}</dl>
)

interface StatProps {
  readonly label: string
  readonly hint?: ComponentChildren
  readonly tone?: 'warn' | 'bad' | undefined
  readonly children: ComponentChildren
}

export function Stat({ label, hint, tone, children }: StatProps): JSX.Element {
  return (
    <div class="stat">
      <dt>{label}</dt>
      <dd class={`stat-value ${tone ?? ''}`}>{children}</dd>
      {hint && <dd class="hint">{hint}</dd>}
    </div>
  )
}

/** Names with their values. Those without a value are left out. */
export function Facts({ of }: { readonly of: Readonly<Record<string, ComponentChildren>> }): JSX.Element {
  const given = Object.entries(of).filter(([, value]) => value !== undefined && value !== false && value !== '')
  return (
    <dl class="facts">
      {given.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}
