import { geoGraticule, geoNaturalEarth1, geoPath } from 'd3-geo'
import { feature } from 'topojson-client'
import atlas from 'world-atlas/land-110m.json'
import type { Point, Size } from './map-layout.ts'

type Topology = Parameters<typeof feature>[0]
type Place = [longitude: number, latitude: number]

const LAND = feature(atlas as unknown as Topology, 'land')
const GRID = geoGraticule().step([30, 30])()
/** The least that is shown around the regions, in degrees: the outline is too coarse for a closer look. */
const SPAN_MIN = { longitude: 70, latitude: 36 }

export interface Projection {
  /** Paths for SVG. */
  readonly land: string
  readonly grid: string
  readonly pointOf: (place: Place) => Point
}

/** The part of the Earth that has these places, with room for their labels. */
export function project(places: readonly Place[], { width, height }: Size): Projection {
  const mean = (axis: 0 | 1): number => places.reduce((sum, place) => sum + place[axis], 0) / places.length
  const corner = (sign: number): Place => [
    Math.max(-180, Math.min(180, mean(0) + (sign * SPAN_MIN.longitude) / 2)),
    Math.max(-85, Math.min(85, mean(1) + (sign * SPAN_MIN.latitude) / 2)),
  ]
  const coordinates: Place[] =
    places.length === 0
      ? [
          [-150, 60],
          [150, -40],
        ]
      : [...places, corner(-1), corner(1)]
  const projection = geoNaturalEarth1()
    .fitExtent(
      [
        [width * 0.15, height * 0.24],
        [width * 0.85, height * 0.72],
      ],
      { type: 'MultiPoint', coordinates },
    )
    .clipExtent([
      [0, 0],
      [width, height],
    ])
  const path = geoPath(projection).digits(1)
  return {
    land: path(LAND) ?? '',
    grid: path(GRID) ?? '',
    pointOf: (place) => {
      const [x, y] = projection(place) ?? [0, 0]
      return { x, y }
    },
  }
}
