import type { ComponentChildren, JSX } from 'preact'
import type { Problem } from '../api/problem.ts'
import type { QueryState } from '../api/use-query.ts'
import { sentence } from './format.ts'
import { Icon } from './icon.tsx'
import { Ago } from './time.tsx'

export type Tone = 'good' | 'info' | 'warn' | 'bad'

interface Toned {
  readonly tone?: Tone | undefined
  readonly children?: ComponentChildren
}

export const Badge = ({ tone, children }: Toned): JSX.Element => <span class={`badge ${tone ?? ''}`}>{children}</span>

interface NoticeProps extends Toned {
  readonly title?: ComponentChildren
  readonly actions?: ComponentChildren
}

export function Notice({ tone = 'info', title, actions, children }: NoticeProps): JSX.Element {
  return (
    <div class={`notice ${tone}`}>
      <Icon name={tone} />
      <div class="notice-text">
        {title && <strong>{title} </strong>}
        {children}
      </div>
      {actions && <div class="actions">{actions}</div>}
    </div>
  )
}

export function Empty({
  title,
  children,
}: {
  readonly title: string
  readonly children?: ComponentChildren
}): JSX.Element {
  return (
    <div class="empty">
      <p class="empty-title">{title}</p>
      {children && <p>{children}</p>}
    </div>
  )
}

/** A bar that is filled to a share from 0 to 1. Put the figure beside it. */
export function Meter({ share, tone }: { readonly share: number; readonly tone?: Tone | undefined }): JSX.Element {
  return (
    <span class={`meter ${tone ?? ''}`} aria-hidden="true">
      <span style={{ width: `${Math.min(1, Math.max(0, share || 0)) * 100}%` }} />
    </span>
  )
}

interface ProblemProps {
  readonly problem: Problem
  readonly actions?: ComponentChildren
  readonly children?: ComponentChildren
}

export function ProblemNotice({ problem, actions, children }: ProblemProps): JSX.Element {
  return (
    <div role="alert">
      <Notice tone={problem.isOutcomeUnknown ? 'warn' : 'bad'} actions={actions}>
        {sentence(problem.message)} {children} {problem.code && <code class="hint">{problem.code}</code>}
      </Notice>
    </div>
  )
}

interface LoadedProps<Data> {
  readonly query: QueryState<Data>
  readonly children: (data: Data) => ComponentChildren
}

/** Shows the answer of a query. If a later call fails, the answer stays, with its age. */
export function Loaded<Data>({ query: { data, problem, atMs, reload }, children }: LoadedProps<Data>): JSX.Element {
  const retry = (
    <button type="button" class="button small" onClick={reload}>
      Try again
    </button>
  )
  return (
    <>
      {problem && (
        <ProblemNotice problem={problem} actions={problem.isOutcomeUnknown && retry}>
          {atMs !== undefined && (
            <>
              This is the answer of <Ago time={atMs} />.
            </>
          )}
        </ProblemNotice>
      )}
      {data === undefined ? !problem && <Loading /> : children(data)}
    </>
  )
}

export const Loading = (): JSX.Element => (
  <p class="loading" role="status">
    Loading…
  </p>
)
