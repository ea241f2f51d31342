import { z } from 'zod'
import { readLines } from '../results-file.ts'

const [text, number] = [z.string(), z.number()]
const maybe = number.nullable().default(null)

const MACHINE = z.object({
  cpu: text,
  cores: number,
  memoryGb: number,
  kernel: text,
  node: text,
  etcd: text,
  fsyncP50Ms: number,
  fsyncP99Ms: number,
})
export type MachineFacts = Readonly<z.output<typeof MACHINE>>

const LINK = z.object({ source: text, target: text, nominalMs: number, measuredMs: number })
/** One link, measured over the same proxies as the operations. A pair may have one direction or both. */
export type CalibratedLink = Readonly<z.output<typeof LINK>>

const RUN = z.object({
  kind: z.literal('run'),
  topology: text,
  commit: text,
  date: text,
  machine: MACHINE,
  parameters: z.record(text, z.unknown()).readonly(),
  regions: z.array(z.object({ id: text, displayName: text, latitude: maybe, longitude: maybe })).readonly(),
  calibration: z.array(LINK).readonly(),
})
/** First line of a results file. */
export type RunHeader = Readonly<z.output<typeof RUN>>

const CELL = z.object({
  topology: text,
  operation: text,
  leaderRegion: text,
  clientRegion: text,
  /** Computed from calibrated round trips, so it includes the time that the emulation adds to each link. */
  floorMs: maybe,
  /** The parts of the floor, as text. Missing in older files. */
  floorReason: text.default(''),
  directP50Ms: maybe,
  proxiedP50Ms: maybe,
  rawP50Ms: maybe,
  rawP99Ms: maybe,
  oursP50Ms: maybe,
  oursP99Ms: maybe,
  taxRatio: maybe,
  count: number,
  largestGapMs: maybe,
  /** Why the cell must not be used, or null. */
  rejected: text.nullable().default(null),
})
/**
 * One cell of one operation. A value is null if it was not measured, or if it is a ratio with a floor of 0.
 *
 * The four runs: *direct* (no proxy), *proxied* (proxies at 0 ms), *raw* (etcd alone, delayed), *ours* (the product's
 * API, delayed).
 */
export type CellLine = Readonly<z.output<typeof CELL>>

export interface Results<Line = CellLine> {
  readonly run: RunHeader
  readonly lines: readonly Line[]
}

/** Reads the run, and then lines of any kind. @throws Error that begins with the number of the wrong line */
export function parseRun<Line>(jsonl: string, read: (json: unknown, run: RunHeader) => Line): Results<Line> {
  const runs: RunHeader[] = []
  const lines = readLines(jsonl, (json) => {
    const [run] = runs
    const isRun = z.looseObject({}).parse(json)['kind'] === 'run'
    if (run !== undefined && !isRun) return [read(json, run)]
    if (run !== undefined) throw new Error('a second run begins; a file holds one')
    if (!isRun) throw new Error('the first line must be the run')
    runs.push(RUN.parse(json))
    return []
  })
  if (runs[0] === undefined) throw new Error('line 1: the file is empty')
  return { run: runs[0], lines: lines.flat() }
}

/** Reads a results file of the latency tax, as `parseRun` does. Unknown fields are ignored. */
export const parseResults = (jsonl: string): Results =>
  parseRun(jsonl, (json, { regions }) => {
    const cell = CELL.parse(json)
    for (const name of ['leaderRegion', 'clientRegion'] as const)
      if (!regions.some(({ id }) => id === cell[name]))
        throw new Error(`${name} ${JSON.stringify(cell[name])} is not a region of this run`)
    return cell
  })
