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
  return (
    <figure class="map-card" aria-label="Map of the regions">
      <div class="map" ref={frame}>
        {size && size.width > 0 && <Drawing world={world} crossings={crossings} size={size} />}
      </div>
      <figcaption>
        <span>
          <i class="key-ring" /> Lease left
        </span>
        <span>
          <Icon name="star" /> Global leader
        </span>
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
        {world.regions.some((region) => placeOf(region) === undefined) && (
          <span>Regions along the lower edge have no coordinates in the topology.</span>
        )}
      </figcaption>
    </figure>
  )
}

const placeOf = ({ longitude, latitude }: Region): [number, number] | undefined =>
  longitude === undefined || latitude === undefined ? undefined : [longitude, latitude]

function layOut(regions: readonly Region[], size: Size) {
  const isNarrow = size.width < NARROW
  const radius = isNarrow ? 11 : 16
  const { land, grid, pointOf } = project(
    regions.map(placeOf).filter((place) => place !== undefined),
    size,
  )
  const unplaced = regions.filter((region) => placeOf(region) === undefined)
  const wanted = regions.map((region): Point => {
    const place = placeOf(region)
    if (place !== undefined) return pointOf(place)
    return { x: (size.width * (unplaced.indexOf(region) + 1)) / (unplaced.length + 1), y: size.height - 5 * radius }
  })
  const markers = spread(wanted, 2.6 * radius).map((point, at) => {
    const letters = Math.max(11, (regions[at]?.region.length ?? 0) + 2)
    return {
      ...point,
      label: isNarrow ? { width: letters * 6.4, height: 34 } : { width: letters * 7.4 + 20, height: 46 },
    }
  })
  return { isNarrow, radius, land, grid, markers, labels: placeLabels(markers, radius + 6, size) }
}

function Drawing({ world, crossings, size }: MapProps & { readonly size: Size }): JSX.Element {
  const { width, height } = size
  const where = JSON.stringify(world.regions.map((region) => [region.region, placeOf(region)]))
  const layout = useMemo(() => layOut(world.regions, size), [where, width, height])
  const { isNarrow, radius, land, grid, markers, labels } = layout
  const [pointed, point] = useState<string>()
  const placed = world.regions.flatMap((region, index) => {
    const [at, label] = [markers[index], labels[index]]
    return at && label ? [{ id: region.region, region, at, label }] : []
  })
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
          points={new Map(placed.map(({ id, at }) => [id, at]))}
          pointed={pointed}
        />
        {placed.map(({ id, region, at }) => (
          <Marker key={id} region={region} at={at} radius={radius} />
        ))}
      </svg>
      {placed.map(({ id, region, label }) => (
        <Label key={id} region={region} box={label} leads={world.global?.leader === id} point={point} />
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
  readonly region: Region
  readonly box: Box
  readonly leads: boolean
  readonly point: (region: string | undefined) => void
}

function Label({ region, box, leads, point }: LabelProps): JSX.Element {
  const [enter, leave] = [() => point(region.region), () => point(undefined)]
  return (
    <div
      class={`map-label ${region.state}`}
      style={{ left: `${box.x}px`, top: `${box.y}px` }}
      onPointerEnter={enter}
      onPointerLeave={leave}
      onFocusIn={enter}
      onFocusOut={leave}
    >
      <Link href={href(['regions', region.region])} title={region.displayName}>
        <strong>
          {region.region} {leads && <Icon name="star" />}
        </strong>
        <span>
          {region.state === 'impaired' && <Icon name="warn" />} {stateText(region)}
        </span>
      </Link>
    </div>
  )
}
