import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { regionOf } from '../../state/overview.ts'
import type { Overview } from '../../state/overview.ts'
import { counted, duration } from '../../ui/format.ts'
import { hueOf } from '../../ui/region-name.tsx'
import { arc } from './map-layout.ts'
import type { Arc, Point } from './map-layout.ts'
import { rateText } from './traffic.tsx'
import type { Crossing } from './traffic.tsx'

/** With more sites, only the round trips of one are shown. */
const ALL_LINES_UP_TO = 4
/** How long ranges are seen to travel after they have arrived: the move itself is too short for the eye. */
const TRAVEL_MS = 30_000
const TRAVELLERS_MAX = 8
const CROSSING_S = 3.2
const BANDS_MAX = 8

interface LinesProps {
  readonly world: Overview
  /** The most first. */
  readonly crossings: readonly Crossing[]
  readonly points: ReadonlyMap<string, Point>
  /** The region under the pointer, or with the focus. */
  readonly pointed: string | undefined
}

type Pair = Pick<Schemas['RoundTrip'], 'source' | 'target'>

const siteOf = (id: string): string => regionOf(id)?.site ?? id
const pairOf = ({ source, target }: Pair): string => [source, target].map(siteOf).toSorted().join(' ')
/** The markers of one site are too close for a line between them. */
const isBetweenSites = ({ source, target }: Pair): boolean => siteOf(source) !== siteOf(target)
const isLost = (id: string): boolean => regionOf(id)?.state === 'lost'

/** Round trips, and the ranges that change their owner. A pair of sites has one line: that of its newest move, if any. */
export function Lines({ world, crossings, points, pointed }: LinesProps): JSX.Element {
  const centre = pointed ?? (new Set(points.keys().map(siteOf)).size > ALL_LINES_UP_TO ? world.region : undefined)
  const toWitnesses = world.witnesses.flatMap(({ witness, rttMs }) =>
    rttMs === undefined ? [] : { source: world.region, target: witness, rttMs },
  )
  const trips = [...world.roundTrips, ...toWitnesses].filter(({ source, target }) =>
    [undefined, source, target].includes(centre),
  )
  const flows = pointed === undefined ? world.flows.toReversed() : []
  const lines = new Map([...trips, ...flows].filter(isBetweenSites).map((line) => [pairOf(line), line]))
  const bands = crossings
    .filter(isBetweenSites)
    .filter(({ source, target }) => [undefined, source, target].includes(pointed))
    .slice(0, BANDS_MAX)
    .flatMap((crossing) => {
      const [from, to] = [points.get(crossing.source), points.get(crossing.target)]
      const key = `${crossing.source} ${crossing.target}`
      return from && to ? [{ ...crossing, key, curve: arc(from, to, [...points.values()]) }] : []
    })
  return (
    <>
      {bands.map(({ key, source, share, curve }) => (
        <path key={key} class={`map-band ${hueOf(source)}`} d={curve.path} stroke-width={4 + 14 * Math.sqrt(share)} />
      ))}
      {[...lines].map(([pair, line]) => {
        const [from, to] = [points.get(line.source), points.get(line.target)]
        if (from === undefined || to === undefined) return null
        const curve = arc(from, to, [...points.values()])
        if ('kind' in line) return <Flow key={pair} flow={line} curve={curve} ageMs={world.wallMs - line.wallMs} />
        const isCut = isLost(line.source) || isLost(line.target)
        return (
          <g key={pair} class={`map-trip ${isCut ? 'cut' : ''}`}>
            <path d={curve.path} />
            {!isCut && <Tag at={curve.middle} text={duration(line.rttMs)} />}
          </g>
        )
      })}
      {bands.map(({ key, source, perS, curve }) => (
        <g key={key} class={`map-traffic ${hueOf(source)}`}>
          <Tag at={curve.early} text={rateText(perS)} angle={curve.angle} />
        </g>
      ))}
    </>
  )
}

interface FlowProps {
  readonly flow: Schemas['RangeFlow']
  readonly curve: Arc
  readonly ageMs: number
}

function Flow({ flow, curve, ageMs }: FlowProps): JSX.Element {
  const ranges = flow.ranges + flow.moving
  const travellers = flow.moving > 0 || ageMs < TRAVEL_MS ? Math.min(TRAVELLERS_MAX, ranges) : 0
  return (
    <g class={`map-flow ${hueOf(flow.target)}`}>
      <path class="map-way" d={curve.path} pathLength={1} />
      {Array.from({ length: travellers }, (_, at) => (
        <circle
          key={at}
          class="map-traveller"
          r={4.5}
          style={{
            offsetPath: `path('${curve.path}')`,
            animationDuration: `${CROSSING_S}s`,
            animationDelay: `${(-at * CROSSING_S) / travellers}s`,
          }}
        />
      ))}
      <Tag at={curve.middle} text={counted(ranges, 'range')} angle={curve.angle} />
    </g>
  )
}

/** @param angle of an arrow behind the text */
function Tag({ at, text, angle }: { readonly at: Point; readonly text: string; readonly angle?: number }): JSX.Element {
  const arrow = angle === undefined ? 0 : 16
  const width = text.length * 6.3 + 14 + arrow
  return (
    <g class="map-tag" transform={`translate(${at.x} ${at.y})`}>
      <rect x={-width / 2} y={-10} width={width} height={20} rx={10} />
      <text x={-arrow / 2} y={4}>
        {text}
      </text>
      {angle !== undefined && (
        <path d="M-4 0h8M1-3l3 3-3 3" transform={`translate(${width / 2 - 13} 0) rotate(${angle})`} />
      )}
    </g>
  )
}
