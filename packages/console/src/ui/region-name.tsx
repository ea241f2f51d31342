import type { JSX } from 'preact'
import { href } from '../route.ts'
import { overview, regionOf } from '../state/overview.ts'
import type { Region } from '../state/overview.ts'
import { duration } from './format.ts'
import { Icon } from './icon.tsx'
import { Link } from './link.tsx'
import { Badge } from './status.tsx'
import type { Tone } from './status.tsx'

const HUES = 8

/** The class that sets `--hue` to the colour of a region. */
export function hueOf(id: string): string {
  const at = overview.value?.regions.findIndex(({ region }) => region === id) ?? -1
  return at < 0 ? 'hue-none' : `hue-${at % HUES}`
}

/** A region with its colour. It is a link, unless it is `plain`. */
export function RegionName({ id, plain = false }: { readonly id: string; readonly plain?: boolean }): JSX.Element {
  const region = regionOf(id)
  const look = `region-name ${hueOf(id)} ${region?.state === 'lost' ? 'lost' : ''}`
  if (plain || region === undefined) return <span class={look}>{id}</span>
  return (
    <Link class={look} href={href(['regions', id])}>
      {id}
    </Link>
  )
}

export function FromTo({ source, target }: { readonly source: string; readonly target: string }): JSX.Element {
  return (
    <span class="inline">
      <RegionName id={source} />
      <Icon name="arrow" />
      <span class="unseen">to</span>
      <RegionName id={target} />
    </span>
  )
}

export const leaseText = ({ leaseMarginMs: ms }: Region): string =>
  ms === undefined ? '–' : ms > 0 ? duration(ms) : 'none'

const TONES: Partial<Record<string, Tone>> = { healthy: 'good', impaired: 'warn', late: 'warn', lost: 'bad' }

export function RegionState({ region }: { readonly region: Region }): JSX.Element {
  return (
    <>
      <Badge tone={TONES[region.state]}>{region.state}</Badge> {region.drained && <Badge tone="info">drained</Badge>}
    </>
  )
}
