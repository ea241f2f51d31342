import type { ComponentChildren, JSX } from 'preact'
import { navigate } from '../route.ts'

interface LinkProps {
  readonly href: string
  readonly class?: string
  readonly title?: string
  readonly tabIndex?: number
  readonly 'aria-label'?: string
  readonly 'aria-current'?: 'page' | 'true' | undefined
  readonly onPointerEnter?: () => void
  readonly onFocus?: () => void
  readonly children?: ComponentChildren
}

/** Goes to another view without loading the page again. With a modifier key, the browser does what it always does. */
export function Link(props: LinkProps): JSX.Element {
  const follow = (event: MouseEvent): void => {
    if (event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return
    event.preventDefault()
    navigate(props.href)
  }
  return <a {...props} onClick={follow} />
}
