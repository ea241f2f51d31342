import { atCommit, linesOf } from '../speed-line.ts'
import { verdictOf } from '../verdict.ts'
import type { FailoverResult } from '../outage/failover.ts'
import type { RegionLossResult } from '../outage/region-loss.ts'
import type { TransferResult } from '../outage/transfer.ts'
import { markdownTable } from './markdown-table.ts'

type OutageResult = FailoverResult | TransferResult | RegionLossResult

/** Names of the results files of outages in display order, with the command that writes each. */
const FILES: readonly (readonly [file: string, command: string])[] = [
  ['failover-6000', 'failover'],
  ['failover-6000-lease-reads', 'failover --lease-reads'],
  ['transfer', 'transfer'],
  ['region-loss-4000', 'region-loss'],
  ['region-loss-4000-leader', 'region-loss --with-leader'],
]

/** A table of outage times from the results files: one row per question, also for those without results. */
export function outageFigures(texts: ReadonlyMap<string, string>): string {
  const files = FILES.map(([file, command]) => {
    const text = texts.get(file)
    return { command, ...(text === undefined ? {} : parsed(text)) }
  })
  const rows = files.map(({ command, result }) => [
    `\`${command}\``,
    ...(result === undefined ? ['not measured yet', '', ''] : rowOf(result)),
  ])
  const byMachine = Map.groupBy(
    files.flatMap(({ command, run }) => (run === undefined ? [] : [{ command, run }])),
    ({ run }) => `on ${run.date.slice(0, 10)}${atCommit(run.commit)} on ${run.cores} cores (${run.cpu})`,
  )
  return [
    ...Array.from(
      byMachine,
      ([where, ran]) => `${ran.map(({ command }) => `\`${command}\``).join(', ')} ran with three regions ${where}.`,
    ),
    markdownTable(4, ['`./meridian bench`', 'what happens', 'measured', 'goal'], rows),
  ].join('\n\n')
}

function rowOf(result: OutageResult): [what: string, measured: string, goal: string] {
  switch (result.bench) {
    case 'failover-summary': {
      const { kills, nodeLeaseMs, nodeWaitMs, leaseReads, stopGapMs, killGapMs, ratio, failed, unknown } = result
      const goalMs = nodeWaitMs + 1000
      return [
        `SIGKILL and SIGTERM of the node with most leaders, ${kills} times each${leaseReads ? `, under lease reads with a node lease of ${seconds(nodeLeaseMs)}` : ''}: longest time without an acknowledged write, per shard`,
        `SIGKILL p50 ${seconds(killGapMs.p50)}, p99 ${seconds(killGapMs.p99)}; SIGTERM p50 ${seconds(stopGapMs.p50)}, p99 ${seconds(stopGapMs.p99)}; ${asked(failed, unknown)}`,
        leaseReads
          ? `p99 <= ${seconds(goalMs)} (the failover wait and 1 s): ${verdictOf(killGapMs.p99 <= goalMs)}`
          : `p50 <= 2 times that of SIGTERM: ${ratio.toFixed(1)}, ${verdictOf(ratio <= 2)}`,
      ]
    }
    case 'transfer-summary': {
      const { transfers, writesPerS, shards, gapMs, quietGapMs, floorMs, ratio, failed, unknown } = result
      return [
        `planned transfer of a range with ${shards} shards, ${transfers} times, under ${writesPerS} writes/s: longest time without an acknowledged write, per shard`,
        `p50 ${seconds(gapMs.p50)}, p99 ${seconds(gapMs.p99)} (without a transfer p50 ${seconds(quietGapMs.p50)}; floor, two round trips and one global commit, ${seconds(floorMs)}); ${asked(failed, unknown)}`,
        `p50 of each direction <= floor, quiet gap and 50 ms: ${ratio.toFixed(2)}, ${verdictOf(ratio <= 1)}; p99 <= 2.0 s: ${verdictOf(gapMs.p99 <= 2000)}; none failed: ${verdictOf(failed === 0)}`,
      ]
    }
    case 'region-loss': {
      const { ranges, withLeader, waitMs, firstTakenMs, lastTakenMs, firstServedMs, allLedMs, failed, unknown } = result
      return [
        `SIGKILL of a whole region with ${ranges.toLocaleString('en')} ranges${withLeader ? ' and the leader of the global tier' : ''}; a takeover must wait ${seconds(waitMs)}`,
        `first range taken over after ${seconds(firstTakenMs)}, last ${seconds(lastTakenMs)}; first write in another region after ${seconds(firstServedMs)}, all shards have a leader after ${seconds(allLedMs)}; ${asked(failed, unknown)}`,
        `first write <= 15 s: ${verdictOf(firstServedMs <= 15_000)}; last range <= 60 s: ${verdictOf(allLedMs <= 60_000)}`,
      ]
    }
  }
}

const asked = (failed: number, unknown: number): string => `writes failed: ${failed}, unknown: ${unknown}`
const seconds = (ms: number): string => `${(ms / 1000).toFixed(ms < 1000 ? 2 : 1)} s`

/** The first line is the run, the last one the summary. @throws Error for a file of another benchmark */
function parsed(text: string) {
  const { run, lines } = linesOf<OutageResult>(text, 'failover-summary', 'transfer-summary', 'region-loss')
  if (lines.length === 0) throw new Error('not a results file of an outage benchmark: it has no summary')
  return { run, result: lines.at(-1) }
}
