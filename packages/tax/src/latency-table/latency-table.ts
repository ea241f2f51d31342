import { counted, MeridianError } from '@meridian/topology'

import { fibreFloorRttMs } from '../great-circle.ts'
import { isRoughName } from '../places.ts'
import { durationOf, hasDecimalComma, isAbsent } from './duration-text.ts'
import { RegionNames } from './region-names.ts'
import type { Label, NamedRegion, TableRegion } from './region-names.ts'

/** Half of the earth's circumference takes 196 ms in fibre. A value ten times as high has a wrong unit. */
export const TABLE_RTT_MS_MAX = 2_000
const FAULTS_TOLD = 20
/** Places are known to about 150 km; this is the same distance as a round trip. */
const PLACE_ERROR_MS = 1.5
/** For one provider `us-west` is Oregon, for another one California. */
const ROUGH_PLACE_ERROR_MS = 12
/** A round trip is the same from both ends. If one value is this many times the other, one of them is wrong. */
const UNEVEN_FACTOR = 2
/** This many times are a series of samples, however they scatter. Fewer are one if most are close to their median. */
const SERIES_MIN = 10
const CLOSE_SHARE = 0.05
const CLOSE_MS = 0.5

interface Cell {
  readonly text: string
  readonly line: number
}

/** The time of a path, still as text. */
export interface Measured extends Cell {
  readonly from: Label
  readonly to: Label
}

export interface TableReading {
  readonly measured: readonly Measured[]
  /** ms of the unit of a time that names none. */
  readonly unit: number
  readonly way: 'one way' | 'round trip' | undefined
  /** The heading of the times, if other columns were left out. */
  readonly column: string | undefined
}

/** The round trip of a pair, or the reason why there is none. */
type Pair =
  | { readonly ms: number; readonly isUneven: boolean; readonly isRepeated: boolean }
  | { readonly at: Cell; readonly fault: string }

/**
 * Round trips from a user's file. The table need not be complete. Missing and impossible values are reported only for
 * pairs that are needed.
 */
export class LatencyTable {
  readonly file: string
  readonly regions: readonly TableRegion[]
  /** One line that says how the table was read. */
  readonly summary: string
  readonly #names: RegionNames
  readonly #pairs: ReadonlyMap<string, Pair>

  /**
   * @param oneWay what the user says about the times; by default the headings decide, and without a hint they are round
   * trips
   */
  constructor(file: string, readings: readonly TableReading[], oneWay: boolean | undefined) {
    this.file = file
    const measured = readings.flatMap((reading) => reading.measured)
    this.#names = new RegionNames(measured, file)
    this.regions = this.#names.regions
    const mark = measured.some(({ text }) => hasDecimalComma(text)) ? ',' : '.'
    const ways = new Map<string, Way>()
    for (const reading of readings)
      for (const each of reading.measured)
        this.#add(ways, each, oneWay ?? reading.way === 'one way', reading.unit, mark)
    this.#pairs = new Map([...ways].map(([key, way]) => [key, pairOf(way)]))
    this.summary = summaryOf(readings[0], this.regions.length, this.#pairs, oneWay)
  }

  /** @throws MeridianError REGION_UNKNOWN, with similar names */
  find(name: string): TableRegion {
    return this.#names.find(name, this.file)
  }

  /**
   * Reads a list of regions, separated by commas, each with an optional number after `=`. @throws as `RegionNames.list`
   */
  list(text: string): NamedRegion[] {
    return this.#names.list(text, this.file)
  }

  /** Round trip by ids, ms. 0 for a region and itself. Undefined if the table has no valid value. */
  readonly rttMs = (a: string, b: string): number | undefined => {
    if (a === b) return 0
    const pair = this.#pairs.get(pairKey(a, b))
    return pair !== undefined && 'ms' in pair ? pair.ms : undefined
  }

  /**
   * Checks that the table has the round trips of these pairs of ids.
   * @param missing `allowed`: refuse only invalid values
   * @throws MeridianError CONFIG_INVALID, with one line `file:line what` per pair
   */
  check(pairs: Iterable<readonly [string, string]>, missing: 'allowed' | 'refused' = 'refused'): void {
    const faults = new Map<string, { readonly line: number; readonly what: string }>()
    for (const [a, b] of pairs) {
      const pair = this.#pairs.get(pairKey(a, b))
      if (a === b || faults.has(pairKey(a, b)) || (pair !== undefined && 'ms' in pair)) continue
      const isMissing = pair === undefined || pair.fault === ''
      if (isMissing && missing === 'allowed') continue
      const [from, to] = [this.#region(a), this.#region(b)]
      // "-10" and "timeout" stand there and say nothing.
      const said = pair === undefined || pair.at.text === '' ? '' : ` (${JSON.stringify(pair.at.text)} is none)`
      const what = `the round trip of ${from.name} and ${to.name} is missing${said}: add it, or leave one of them out`
      const line = pair?.at.line ?? Math.max(from.line, to.line)
      faults.set(pairKey(a, b), { line, what: isMissing ? what : pair.fault })
    }
    if (faults.size === 0) return
    const sorted = [...faults.values()].toSorted((a, b) => a.line - b.line)
    const lines = sorted.slice(0, FAULTS_TOLD).map(({ line, what }) => `${this.file}:${line} ${what}`)
    if (sorted.length > FAULTS_TOLD) lines.push(`${this.file}: and ${sorted.length - FAULTS_TOLD} more`)
    throw new MeridianError('CONFIG_INVALID', lines.join('\n'), {
      details: { file: this.file, problems: String(sorted.length) },
    })
  }

  #region(id: string): TableRegion {
    const region = this.regions.find((each) => each.id === id)
    if (region === undefined) throw new Error(`assertion: no region ${id} in ${this.file}`)
    return region
  }

  #add(ways: Map<string, Way>, cell: Measured, oneWay: boolean, unit: number, mark: '.' | ','): void {
    const [source, target] = [this.#names.of(cell.from), this.#names.of(cell.to)]
    // The round trip of a region to itself is a time inside the region, not a distance between regions.
    if (source === target) return
    const key = pairKey(source.id, target.id)
    const way = ways.get(key) ?? { ends: [source, target], oneWay, there: [], back: [], at: cell, fault: undefined }
    ways.set(key, way)
    if (isAbsent(cell.text)) return
    const ms = durationOf(cell.text, unit, mark, TABLE_RTT_MS_MAX)
    if (typeof ms === 'string') way.fault ??= { at: cell, fault: ms }
    // Zero and negative values mean "not measured", for instance in the other half of a table.
    else if (ms > 0) {
      if (way.there.length + way.back.length === 0) way.at = cell
      const side = source === way.ends[0] ? way.there : way.back
      side.push({ ms, cell })
    }
  }
}

interface Time {
  readonly ms: number
  readonly cell: Cell
}

/** The median, if the times are samples of one thing. Otherwise two that contradict each other. */
function usualOf(times: readonly Time[]): number | readonly [Time, Time] {
  const sorted = times.toSorted((a, b) => a.ms - b.ms)
  const [least, most] = [sorted[0], sorted.at(-1)]
  if (least === undefined || most === undefined) throw new Error('assertion: no times')
  const middle = (sorted.length - 1) / 2
  const median = ((sorted[Math.floor(middle)]?.ms ?? 0) + (sorted[Math.ceil(middle)]?.ms ?? 0)) / 2
  const close = times.filter(({ ms }) => Math.abs(ms - median) <= Math.max(CLOSE_MS, median * CLOSE_SHARE))
  return times.length >= SERIES_MIN || close.length * 2 > times.length ? median : [least, most]
}

/** The times of one pair, by direction. */
interface Way {
  readonly ends: readonly [TableRegion, TableRegion]
  readonly oneWay: boolean
  readonly there: Time[]
  readonly back: Time[]
  /** The cell of the first time. Before there is one, the first cell. */
  at: Cell
  fault: { readonly at: Cell; readonly fault: string } | undefined
}

/**
 * Both directions have the same weight, even if one was measured more often. One-way delays of both directions are
 * added.
 */
function pairOf({ ends: [a, b], oneWay, there, back, at, fault }: Way): Pair {
  const sides: number[] = []
  for (const usual of [there, back].filter((times) => times.length > 0).map(usualOf)) {
    if (typeof usual !== 'number') {
      const told = usual.map(({ cell }) => `${cell.text} in line ${cell.line}`).join(', ')
      return { at: usual[1].cell, fault: `${a.name} and ${b.name} have several times (${told}): keep one` }
    }
    sides.push(usual)
  }
  if (sides.length === 0) return fault ?? { at, fault: '' }
  const ms = (sides.reduce((sum, each) => sum + each, 0) / sides.length) * (oneWay ? 2 : 1)
  const floorMs = a.place === undefined || b.place === undefined ? 0 : fibreFloorRttMs(a.place, b.place)
  const errorMs = [a, b].some(({ name }) => isRoughName(name)) ? ROUGH_PLACE_ERROR_MS : PLACE_ERROR_MS
  const doubt = doubtOf(ms, Math.max(0, floorMs - errorMs), `${a.name} and ${b.name}`, oneWay)
  const isUneven = !oneWay && Math.max(...sides) > UNEVEN_FACTOR * Math.min(...sides)
  return doubt === undefined ? { ms, isUneven, isRepeated: there.length > 1 || back.length > 1 } : { at, fault: doubt }
}

/** Why a round trip between two places is impossible, and what to write instead. Undefined if it is possible. */
function doubtOf(ms: number, floorMs: number, ends: string, oneWay: boolean): string | undefined {
  const fits = (value: number): boolean => value >= floorMs && value <= TABLE_RTT_MS_MAX
  if (ms > TABLE_RTT_MS_MAX) {
    const why = `${round(ms)} ms between ${ends} is longer than any path on earth takes`
    return fits(ms / 1000)
      ? `${why}: if these are microseconds, name the column "us", or write ${round(ms / 1000)}`
      : `${why}: write the round trip in ms`
  }
  if (ms >= floorMs) return undefined
  const why = `${round(ms)} ms between ${ends} is faster than light in fibre: the minimum is ${round(floorMs)} ms for the round trip`
  // A real path takes 1.2 to 2.2 times as long as fibre along the great circle.
  if (!oneWay && ms * 2 >= floorMs)
    return `${why}: if these are one-way delays, add --one-way, or write ${round(ms * 2)}`
  if (fits(ms * 1000)) return `${why}: if these are seconds, name the column "s", or write ${round(ms * 1000)}`
  return `${why}: write the round trip in ms`
}

const round = (ms: number): string => String(Number(ms.toPrecision(4)))

const pairKey = (a: string, b: string): string => (a < b ? `${a} ${b}` : `${b} ${a}`)

function summaryOf(
  reading: TableReading | undefined,
  regions: number,
  pairs: ReadonlyMap<string, Pair>,
  oneWay: boolean | undefined,
): string {
  const known = [...pairs.values()].filter((pair) => 'ms' in pair)
  const uneven = known.filter(({ isUneven }) => isUneven).length
  const repeated = known.filter(({ isRepeated }) => isRepeated).length
  const unit =
    new Map([
      [1, 'ms'],
      [1000, 's'],
      [1e-3, 'µs'],
      [1e-6, 'ns'],
    ]).get(reading?.unit ?? 1) ?? 'ms'
  const way =
    (oneWay ?? reading?.way === 'one way')
      ? 'one-way delays, doubled'
      : reading?.way === 'round trip' || oneWay === false
        ? 'round trips'
        : 'read as round trips (use --one-way if they are one-way delays)'
  return [
    `${regions} regions, ${counted(known.length, 'pair')}`,
    ...(reading?.column === undefined ? [] : [`column ${JSON.stringify(reading.column)}`]),
    `${way}, in ${unit}`,
    ...(repeated === 0 ? [] : [`in ${counted(repeated, 'pair')} the median of several samples is used`]),
    ...(uneven === 0
      ? []
      : [
          `in ${counted(uneven, 'pair')} one direction takes more than twice as long as the other: the mean is used, check them`,
        ]),
  ].join('; ')
}
