import type { ComponentChildren, JSX } from 'preact'
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { problemOf } from '../api/problem.ts'
import type { Problem } from '../api/problem.ts'
import { useQuery } from '../api/use-query.ts'
import { Command } from '../ui/command.tsx'
import { Icon } from '../ui/icon.tsx'
import { Loaded, ProblemNotice } from '../ui/status.tsx'
import { openDialog } from './change-button.tsx'

const REASON_MAX = 400
const TIMEOUT_MS = 30_000

/** What a dry run has found. */
export interface Plan {
  readonly view: ComponentChildren
  /** Something prevents the change. */
  readonly isBlocked?: boolean
}

/** What the call of a change needs. `headers` has the reason and the idempotency key. */
export interface Order {
  readonly reason: string
  readonly headers: Readonly<Record<string, string>>
  readonly signal: AbortSignal
}

interface ChangeDialogProps<Found extends Plan> {
  readonly title: string
  /** On the button. */
  readonly verb: string
  /** The equal command, without `meridian` and `--reason`. When it changes, the dry run is made again. */
  readonly command: readonly string[]
  readonly dryRun: (signal: AbortSignal) => Promise<Found>
  /** Makes the change, and returns what to show afterwards. */
  readonly apply: (order: Order, plan: Found) => Promise<ComponentChildren>
  /** The fields of the change. */
  readonly children?: ComponentChildren
}

const newKey = (): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(8)), (byte) => byte.toString(16).padStart(2, '0')).join('')

/** The one way to change something: dry run, reason, the equal command, and then the call. */
export function ChangeDialog<Found extends Plan>(props: ChangeDialogProps<Found>): JSX.Element {
  const { title, verb, command, dryRun, apply, children } = props
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => dialog.current?.showModal(), [])
  const close = (): void => dialog.current?.close()

  const plan = useQuery(dryRun, command)
  const [typed, setTyped] = useState('')
  const reason = typed.trim()
  // The same change keeps its key, so a second try after a lost answer has no second effect.
  const key = useMemo(newKey, [JSON.stringify(command), plan.atMs])
  const [state, setState] = useState<{ isBusy?: true; problem?: Problem; done?: { view: ComponentChildren } }>({})
  const isReady = plan.data !== undefined && !plan.problem && !plan.data.isBlocked && !state.isBusy

  const submit = async (): Promise<void> => {
    if (!isReady || plan.data === undefined) return
    setState({ isBusy: true })
    const headers = { 'Meridian-Reason': encodeURIComponent(reason), 'Idempotency-Key': `console-${key}` }
    try {
      setState({ done: { view: await apply({ reason, headers, signal: AbortSignal.timeout(TIMEOUT_MS) }, plan.data) } })
    } catch (error) {
      setState({ problem: problemOf(error) })
    }
  }

  const form = (
    <form
      class="dialog-body"
      onSubmit={(event) => {
        event.preventDefault()
        void submit()
      }}
    >
      {children}
      <section class="dry-run" aria-live="polite">
        <header>
          <h3>Dry run</h3>
          <button type="button" class="button small quiet" onClick={plan.reload}>
            Run again
          </button>
        </header>
        <Loaded query={plan}>{({ view }) => view}</Loaded>
      </section>
      <label class="field">
        <span>
          Reason <span class="hint">for the audit log</span>
        </span>
        <input
          required
          autofocus
          pattern=".*\S.*"
          maxLength={REASON_MAX}
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </label>
      <div class="field">
        <span>The same as a command</span>
        <Command words={reason === '' ? command : [...command, '--reason', reason]} />
      </div>
      {state.problem && (
        <ProblemNotice problem={state.problem}>
          {state.problem.isOutcomeUnknown && 'The change may have been made. Trying again here does not make it twice.'}
        </ProblemNotice>
      )}
      <footer class="actions">
        <button type="button" class="button" onClick={close}>
          Cancel
        </button>
        <button type="submit" class="button primary" disabled={!isReady}>
          {state.isBusy ? 'Working…' : verb}
        </button>
      </footer>
    </form>
  )

  return (
    <dialog ref={dialog} aria-labelledby="dialog-title" onClose={() => (openDialog.value = undefined)}>
      <header class="dialog-head">
        <h2 id="dialog-title">{title}</h2>
        <button type="button" class="button quiet square" aria-label="Close" onClick={close}>
          <Icon name="close" />
        </button>
      </header>
      {state.done === undefined ? (
        form
      ) : (
        <div class="dialog-body">
          <div role="status">{state.done.view}</div>
          <footer class="actions">
            <button type="button" class="button primary" ref={(button) => button?.focus()} onClick={close}>
              Done
            </button>
          </footer>
        </div>
      )}
    </dialog>
  )
}
