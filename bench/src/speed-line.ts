import { readLines } from './results-file.ts'

/** One figure of Meridian beside one goal, and beside a peer of the same run if there is one. */
export interface SpeedLine {
  readonly bench: 'speed'
  readonly what: string
  readonly unit: string
  readonly ours: number
  readonly peer?: string
  readonly theirs?: number
  /** Absent: there is no goal. `most` is the worst figure that meets it. */
  readonly goal?: { readonly text: string; readonly most: number; readonly met: boolean }
  /** For a plot of a pause: when each write was acknowledged since its start, and how long it had taken, ms. */
  readonly writes?: readonly (readonly [number, number])[]
}

export interface SpeedRun {
  readonly date: string
  readonly commit?: string
  readonly cores: number
  readonly cpu: string
  readonly shards?: number
  readonly nodes?: number
  /** Of `nodes`, those that only speak the protocol: see `LightNode`. */
  readonly lightNodes?: number
  /** The load average of the machine, over the last minute of the run. */
  readonly load?: number | undefined
}

/** `atLeast` and `within`: ours divided by the peer's. `above`: ours less the peer's. `most`: ours, in its unit. */
export type SpeedGoal =
  | { readonly atLeast: number }
  | { readonly within: number }
  | { readonly above: number }
  | { readonly most: number }
export type Peer = readonly [name: string, figure: number]

const rounded = (value: number): number => Number(value.toPrecision(3))

/** @throws Error if the goal needs a peer and there is none */
export function speedLine(what: string, unit: string, ours: number, goal?: SpeedGoal, peer?: Peer): SpeedLine {
  const line = { bench: 'speed' as const, what, unit, ours: rounded(ours) }
  const compared = peer === undefined ? line : { ...line, peer: peer[0], theirs: rounded(peer[1]) }
  if (goal === undefined) return compared
  const judged = (text: string, most: number, met = ours <= most) => ({
    ...compared,
    goal: { text, most: rounded(most), met },
  })
  if ('most' in goal) return judged(`at most ${goal.most} ${unit}`, goal.most)
  if (peer === undefined) throw new Error(`assertion: the goal of ${what} needs a peer`)
  if ('above' in goal) return judged(`at most ${goal.above} ${unit} more`, peer[1] + goal.above)
  return 'atLeast' in goal
    ? judged(`at least ${goal.atLeast} times as much`, peer[1] * goal.atLeast, ours >= peer[1] * goal.atLeast)
    : judged(`at most ${goal.within} times as much`, peer[1] * goal.within)
}

/** A results file: the line about the run, and the lines of these kinds. */
export function linesOf<Line extends { readonly bench: string }>(jsonl: string, ...kinds: Line['bench'][]) {
  const [run, ...lines] = readLines(jsonl, (json) => json) as [SpeedRun, ...Line[]]
  return { run, lines: lines.filter((line) => kinds.includes(line.bench)) }
}

/** For people: `1,230`, `0.5`. */
export const figure = (value: number): string => value.toLocaleString('en')

export const atCommit = (commit: string | undefined): string =>
  commit === undefined ? '' : ` at commit ${commit.replace(/(?<=^\w{12})\w+/, '')}`

export function runText({ date, commit, cores, cpu, shards, nodes, load }: SpeedRun): string {
  const sizes = Object.entries({ shards, nodes }).map(([what, count]) => (count ? `, ${figure(count)} ${what}` : ''))
  return `Run of ${date.slice(0, 10)}${atCommit(commit)} on ${cores} cores (${cpu})${sizes.join('')}${load === undefined ? '' : `, at a load average of ${load}`}.`
}
