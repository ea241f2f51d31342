import type { JSX } from 'preact'
import { hrefWith, navigate, route } from '../route.ts'

interface FilterProps {
  readonly label: string
  /** Its parameter in the address. */
  readonly name: string
  readonly options: readonly string[]
}

export function Filter({ label, name, options }: FilterProps): JSX.Element {
  const value = route.value.query.get(name) ?? ''
  const choose = (chosen: string): void =>
    navigate(hrefWith({ [name]: chosen || undefined, page: undefined, from: undefined }))
  return (
    <label class="filter">
      {label}
      <select value={value} onChange={(event) => choose(event.currentTarget.value)}>
        {[...new Set(['', ...options, value])].map((option) => (
          <option key={option} value={option}>
            {option || 'All'}
          </option>
        ))}
      </select>
    </label>
  )
}
