import type { JSX } from 'preact'
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { href } from '../../route.ts'
import type { Overview, Region } from '../../state/overview.ts'
import { counted, roughly } from '../../ui/format.ts'
import { Icon } from '../../ui/icon.tsx'
import { Link } from '../../ui/link.tsx'
import { hueOf } from '../../ui/region-name.tsx'
import { Lines } from './map-lines.tsx'
import { placeLabels, spread } from './map-layout.ts'
import type { Box, Point, Size } from './map-layout.ts'
import { sitesOf } from './map-sites.ts'
import type { Site, Witness } from './map-sites.ts'
import { project } from './projection.ts'
import type { Crossing } from './traffic.tsx'

const NARROW = 640
const DOT_GRID = { wide: 6, narrow: 4 }

interface MapProps {
  readonly world: Overview
  readonly crossings: readonly Crossing[]
}

export function WorldMap({ world, crossings }: MapProps): JSX.Element {
  const frame = useRef<HTMLDivElement>(null)
  const [size, setSize] = useState<Size>()
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setSize(entry?.contentRect))
    if (frame.current) observer.observe(frame.current)
    return () => observer.disconnect()
  }, [])
  const sites = sitesOf(world)
  return (
    <figure class="map-card" aria-label="Map of the regions">
      <div class="map" ref={frame}>
        {size && size.width > 0 && <Drawing world={world} crossings={crossings} sites={sites} size={size} />}
      </div>
      <figcaption>
        <span>
          <i class="key-ring" /> Lease left
        </span>
        <span>
          <Icon name="star" /> Global leader
        </span>
        {world.witnesses.length > 0 && (
          <span>
            <i class="key-witness" /> Witness: it votes, and has no data
          </span>
        )}
        <span>
          <i class="key-line" /> Round trip
        </span>
        <span>
          <i class="key-line key-flow" /> Ranges that changed owner
        </span>
        {crossings.length > 0 && (
          <span>
            <i class="key-line key-traffic" /> Transactions, from clients to their owner
          </span>
        )}
        {sites.some(({ place }) => place === undefined) && (
          <span>Those along the lower edge have no known coordinates.</span>
        )}
      </figcaption>
    </figure>
  )
}

/** The regions of a site have their markers in a row, and their names below each other in one label. */
function layOut(sites: readonly Site[], size: Size) {
  const isNarrow = size.width < NARROW
  const radius = isNarrow ? 11 : 16
  const pitch = 2.3 * radius
  const { land, grid, pointOf } = project(
    sites.map(({ place }) => place).filter((place) => place !== undefined),
    size,
  )
  const unplaced = sites.filter(({ place }) => place === undefined)
  const wanted = sites.map((site): Point => {
    if (site.place !== undefined) return pointOf(site.place)
    return { x: (size.width * (unplaced.indexOf(site) + 1)) / (unplaced.length + 1), y: size.height - 5 * radius }
  })
  const longestRow = Math.max(1, ...sites.map(({ regions }) => regions.length))
  const rows = spread(wanted, (longestRow - 1) * pitch + 2.6 * radius).map((point, at) => {
    const { name = '', regions = [] } = sites[at] ?? {}
    const count = Math.max(1, regions.length)
    const letters = Math.max(11, name.length + (count > 1 ? 5 : 2), ...regions.map(({ region }) => region.length + 2))
    // With several regions, the label has a heading.
    const lines = count > 1 ? count + 0.5 : 1
    return {
      ...point,
      width: (count - 1) * pitch + 2 * radius + 12,
      height: 2 * radius + 12,
      markers: Array.from({ length: count }, (_, nth) => ({
        x: point.x + (nth - (count - 1) / 2) * pitch,
        y: point.y,
      })),
      label: isNarrow
        ? { width: letters * 6.4, height: 34 * lines }
        : { width: letters * 7.4 + 20, height: 46 * lines },
    }
  })
  return { isNarrow, radius, land, grid, rows, labels: placeLabels(rows, size) }
}

interface DrawingProps extends MapProps {
  readonly sites: readonly Site[]
  readonly size: Size
}

function Drawing({ world, crossings, sites, size }: DrawingProps): JSX.Element {
  const { width, height } = size
  const where = JSON.stringify(
    sites.map(({ name, place, regions }) => [name, place, regions.map(({ region }) => region)]),
  )
  const { isNarrow, radius, land, grid, rows, labels } = useMemo(() => layOut(sites, size), [where, width, height])
  const [pointed, point] = useState<string>()
  const shown = sites.flatMap((site, index) => {
    const [row, label] = [rows[index], labels[index]]
    return row && label ? [{ site, row, label }] : []
  })
  const placed = shown.flatMap(({ site, row }) =>
    site.regions.map((region, nth) => ({ id: region.region, region, at: row.markers[nth] ?? row })),
  )
  const witnesses = shown.flatMap(({ site: { witness }, row }) => (witness ? [{ witness, at: row }] : []))
  const step = isNarrow ? DOT_GRID.narrow : DOT_GRID.wide
  return (
    <>
      <svg class="map-ground" width={width} height={height} aria-hidden="true">
        <pattern id="map-dots" width={step} height={step} patternUnits="userSpaceOnUse">
          <circle cx={step / 2} cy={step / 2} r={step / 4.2} fill="white" />
        </pattern>
        <mask id="map-land">
          <path d={land} fill="url(#map-dots)" />
        </mask>
        <path class="map-grid" d={grid} />
        {placed.map(({ id, region, at }) => (
          <g key={id} class={`map-light ${hueOf(id)} ${region.state}`}>
            <radialGradient id={`map-light-${id}`}>
              <stop offset="0.15" />
              <stop offset="1" stop-opacity="0" />
            </radialGradient>
            <circle cx={at.x} cy={at.y} r={width / 9} fill={`url(#map-light-${id})`} />
          </g>
        ))}
        <g mask="url(#map-land)">
          <rect class="map-land" width={width} height={height} />
          {placed.map(({ id, at }) => (
            <circle key={id} cx={at.x} cy={at.y} r={width / 8} fill={`url(#map-light-${id})`} />
          ))}
        </g>
      </svg>
      <svg width={width} height={height} aria-hidden="true">
        <Lines
          world={world}
          crossings={crossings}
          points={
            new Map<string, Point>([
              ...placed.map(({ id, at }) => [id, at] as const),
              ...witnesses.map(({ witness, at }) => [witness.witness, at] as const),
            ])
          }
          pointed={pointed}
        />
        {placed.map(({ id, region, at }) => (
          <Marker key={id} region={region} at={at} radius={radius} />
        ))}
        {witnesses.map(({ witness, at }) => (
          <path
            key={witness.witness}
            class={`map-witness ${witness.rttMs === undefined ? 'silent' : ''}`}
            d="M0-1L1 0L0 1L-1 0Z"
            transform={`translate(${at.x} ${at.y}) scale(${0.7 * radius})`}
          />
        ))}
      </svg>
      {shown.map(({ site, label }) => (
        <Label key={site.name} site={site} box={label} leader={world.global?.leader} point={point} />
      ))}
    </>
  )
}

function Marker({
  region,
  at,
  radius,
}: {
  readonly region: Region
  readonly at: Point
  readonly radius: number
}): JSX.Element {
  const left = Math.min(1, (region.leaseMarginMs ?? 0) / (region.leaseMs || 1))
  return (
    <g
      class={`map-marker ${hueOf(region.region)} ${region.state}`}
      transform={`translate(${at.x} ${at.y}) rotate(-90)`}
    >
      <circle class="map-disc" r={radius} />
      <circle class="map-lease" r={radius} pathLength={1} stroke-dasharray={`${left} 1`} />
      <circle class="map-core" r={radius * 0.44} />
    </g>
  )
}

function stateText({ state, silentMs, rangesOwned }: Region): string {
  if (state === 'late') return `silent for ${roughly(silentMs)}`
  if (state === 'lost') return rangesOwned === 0 ? 'lost' : `lost, ${counted(rangesOwned, 'range')}`
  return state === 'unknown' ? 'not known' : counted(rangesOwned, 'range')
}

interface LabelProps {
  readonly site: Site
  readonly box: Box
  /** The region or witness of the global leader. */
  readonly leader: string | undefined
  readonly point: (region: string | undefined) => void
}

const witnessText = ({ rttMs }: Witness): string => (rttMs === undefined ? 'witness, no answer' : 'witness')

function Label({ site: { name, regions, witness }, box, leader, point }: LabelProps): JSX.Element {
  const leave = (): void => point(undefined)
  const title = (id: string): JSX.Element => (
    <strong>
      {id} {id === leader && <Icon name="star" />}
    </strong>
  )
  return (
    <div class="map-label" style={{ left: `${box.x}px`, top: `${box.y}px` }} onPointerLeave={leave} onFocusOut={leave}>
      {regions.length > 1 && <p class="map-site">Site {name}</p>}
      {regions.map((region) => (
        <Link
          key={region.region}
          class={region.state}
          href={href(['regions', region.region])}
          title={region.displayName}
          onPointerEnter={() => point(region.region)}
          onFocus={() => point(region.region)}
        >
          {title(region.region)}
          <span>
            {regions.length > 1 && <i class={`map-hue ${hueOf(region.region)}`} />}
            {region.state === 'impaired' && <Icon name="warn" />} {stateText(region)}
          </span>
        </Link>
      ))}
      {witness && (
        <div class={witness.rttMs === undefined ? 'late' : ''}>
          {title(name)}
          <span>{witnessText(witness)}</span>
        </div>
      )}
    </div>
  )
}
