import type { JSX } from 'preact'
import { Icon } from '../ui/icon.tsx'

const STORED = 'meridian-theme'
const { dataset } = document.documentElement

/** Without a theme, the page follows the system. */
function show(theme: string | null): void {
  if (theme === null) delete dataset['theme']
  else dataset['theme'] = theme
}

/** A browser that stores nothing for sites throws. Then the choice lasts as long as the page. */
function withStorage(use: (storage: Storage) => void): void {
  try {
    use(localStorage)
  } catch {}
}

withStorage((storage) => show(storage.getItem(STORED)))

function toggle(): void {
  const other = matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark'
  const theme = dataset['theme'] === other ? null : other
  show(theme)
  withStorage((storage) => (theme === null ? storage.removeItem(STORED) : storage.setItem(STORED, theme)))
}

export const ThemeButton = (): JSX.Element => (
  <button type="button" class="button quiet square" aria-label="Switch between light and dark" onClick={toggle}>
    <Icon name="theme" />
  </button>
)
