import type { JSX } from 'preact'
import { hrefWith, route } from '../route.ts'
import { overview } from '../state/overview.ts'
import { Link } from '../ui/link.tsx'
import { RegionName } from '../ui/region-name.tsx'

// For screens that show what one region's server knows.

/** The region that the address names, or else that of the server that answers. */
export const askedRegion = (): string => route.value.query.get('region') ?? overview.value?.region ?? ''

/** Has the call forwarded, unless it is for this server's own region. */
export const headersFor = (region: string): Record<string, string> =>
  region === overview.value?.region ? {} : { 'Meridian-Region': encodeURIComponent(region) }

interface ChoiceProps {
  readonly label: string
  readonly current?: string
  readonly hrefOf?: (region: string) => string
}

export function RegionChoice({
  label,
  current = askedRegion(),
  hrefOf = (region) => hrefWith({ region, page: undefined }),
}: ChoiceProps): JSX.Element {
  return (
    <nav class="segments" aria-label={label}>
      {overview.value?.regions.map(({ region }) => (
        <Link key={region} href={hrefOf(region)} aria-current={region === current ? 'true' : undefined}>
          <RegionName id={region} plain />
        </Link>
      ))}
    </nav>
  )
}
