import { linesOf, runText } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { markdownTable } from './markdown-table.ts'
import { speedTable } from './speed-figures.ts'

/** One step of `meridian bench scale`. */
export interface ScaleLine {
  readonly bench: 'scale'
  readonly step: string
  readonly tookMs: number
  /** The highest of all region servers: CPU, delay of its event loop, resident memory. */
  readonly cores: number
  readonly loopP999Ms: number
  readonly loopMaxMs: number
  readonly connections?: number
  /** Sums over all region servers. */
  readonly allCores?: number
  readonly allConnections?: number
  readonly handshakes?: number
  /** Of `handshakes`, those with light nodes. */
  readonly lightHandshakes?: number
  /** CPU of all processes of the nodes. */
  readonly nodesCores?: number
  /** The longest delay in a process of the nodes. If it comes near a lease, the machine is too small for so many. */
  readonly nodesLoopMaxMs?: number
  readonly memoryBytes: number
  /** Of changes in the global tier that concern no node. Undefined: there were none. */
  readonly commitP99Ms: number | undefined
  /** Changes that were refused or not answered. */
  readonly failed: number
  /** Snapshots that a running router needed. */
  readonly resyncs: number
  readonly renewalsBytes: number
  /** Leases of live nodes that ended before they were renewed. */
  readonly lapses: number
  /** Live nodes that were declared dead so far. */
  readonly expired: number
  readonly lostElection: boolean
}

const whole = (value: number): string => Math.round(value).toLocaleString('en')

/** The table of `meridian bench scale`. @param jsonl its results file; undefined when there is none */
export function scaleFigures(jsonl: string | undefined): string {
  if (jsonl === undefined) return 'Not measured yet: `./meridian bench scale`.'
  const { run, lines } = linesOf<ScaleLine>(jsonl, 'scale')
  const most = (of: (line: ScaleLine) => number): string => whole(Math.max(...lines.map(of)))
  return [
    runText(run) +
      (run.lightNodes
        ? ` Of the nodes, ${whole(run.lightNodes)} are light ones: they have real mTLS connections, but not the code of a node.`
        : ''),
    markdownTable(
      1,
      ['step', 's', 'cores', 'loop p99.9, ms', 'commit p99, ms', 'failed changes', 'ended leases', 'resyncs'],
      lines.map(({ step, tookMs, cores, loopP999Ms, commitP99Ms, failed, lapses, resyncs }) => [
        step,
        (tookMs / 1000).toFixed(1),
        cores.toFixed(2),
        whole(loopP999Ms),
        commitP99Ms === undefined ? '' : whole(commitP99Ms),
        ...[failed, lapses, resyncs].map(whole),
      ]),
    ),
    `Live nodes declared dead: ${most(({ expired }) => expired)}. Lost elections: ${lines.filter(({ lostElection }) => lostElection).length}. ` +
      `Memory of a server: at most ${most(({ memoryBytes }) => memoryBytes / 1e6)} MB.`,
    speedTable(linesOf<SpeedLine>(jsonl, 'speed').lines),
  ].join('\n\n')
}
