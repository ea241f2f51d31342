import { signal } from '@preact/signals'
import type { ComponentChildren, JSX } from 'preact'
import { can } from '../state/identity.ts'

/** The dialog that is open. The shell shows it, so it stays when its button goes. */
export const openDialog = signal<JSX.Element | undefined>(undefined)

interface ChangeButtonProps {
  readonly permission: string
  /** Set if a role for this region is enough. */
  readonly region?: string
  /** A `ChangeDialog`, or a component that shows one. */
  readonly dialog: JSX.Element
  /** `primary`, `small` */
  readonly class?: string
  readonly children: ComponentChildren
}

/** Opens the dialog of a change. Without the permission it is disabled, and says what is missing. */
export function ChangeButton({
  permission,
  region,
  dialog,
  class: look = '',
  children,
}: ChangeButtonProps): JSX.Element {
  const isAllowed = can(permission, region)
  return (
    <button
      type="button"
      class={`button ${look}`}
      aria-disabled={!isAllowed}
      title={isAllowed ? undefined : `Your roles lack the permission ${permission}`}
      onClick={() => isAllowed && (openDialog.value = dialog)}
    >
      {children}
    </button>
  )
}
