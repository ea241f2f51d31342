import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { hrefWith, route } from '../../route.ts'
import { duration, sentence } from '../../ui/format.ts'
import { Link } from '../../ui/link.tsx'
import { Notice } from '../../ui/status.tsx'

export type Usage = Schemas['TaxUsage']

/** What the tax consists of. */
export const PARTS = [
  { field: 'distanceMs', name: 'Distance', look: 'part-distance' },
  { field: 'standbyMs', name: 'Synchronous standby', look: 'part-standby' },
  { field: 'globalMs', name: 'Global writes', look: 'part-global' },
  { field: 'holdMs', name: 'Held in the proxy', look: 'part-hold' },
] as const

export const lostMsOf = (usage: Usage | undefined): number =>
  PARTS.reduce((sum, { field }) => sum + (usage?.[field] ?? 0), 0)

/** The server tells sums. */
export const perTransaction = (ms: number, usage: Usage | undefined): string =>
  usage?.transactions ? duration(ms / usage.transactions) : '–'

const WINDOWS = [
  { id: '10m', name: '10 min', ms: 600_000 },
  { id: '1h', name: '1 hour', ms: 3_600_000 },
  { id: '1d', name: '1 day', ms: 86_400_000 },
] as const

/** The time that the address asks for, up to now. */
export const chosenWindow = (): (typeof WINDOWS)[number] =>
  WINDOWS.find(({ id }) => id === route.value.query.get('since')) ?? WINDOWS[1]

export const WindowChoice = (): JSX.Element => (
  <nav class="segments" aria-label="Time">
    {WINDOWS.map(({ id, name }) => (
      <Link key={id} href={hrefWith({ since: id })} aria-current={id === chosenWindow().id ? 'true' : undefined}>
        {name}
      </Link>
    ))}
  </nav>
)

export function Gaps({ gaps }: { readonly gaps: readonly Schemas['TaxGap'][] }): JSX.Element | null {
  if (gaps.length === 0) return null
  const texts = new Set(gaps.map(({ region, proxy, reason }) => sentence(`${proxy || region}: ${reason}`)))
  return (
    <Notice tone={gaps.some(({ ongoing }) => ongoing) ? 'warn' : 'info'} title="Some transactions may not be counted.">
      <span class="hint">{[...texts].join(' ')}</span>
    </Notice>
  )
}
