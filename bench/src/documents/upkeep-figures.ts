import { formatMs } from '@meridian/topology'
import type { Distribution } from '../distribution.ts'
import type { SplitResult } from '../outage/split.ts'
import { repairGoals } from '../repair/repair-goals.ts'
import type { RepairResult } from '../repair/repair-goals.ts'
import { readLines } from '../results-file.ts'
import { runText } from '../speed-line.ts'
import type { SpeedRun } from '../speed-line.ts'

/** What each run of `bench repair` or `bench split` found. @param texts all results files, by their names */
export function upkeepFigures(bench: 'repair' | 'split', texts: ReadonlyMap<string, string>): string {
  const names = [...texts.keys()].filter((name) => name.startsWith(`${bench}-`)).toSorted()
  const runs = names.map((name) => {
    const lines = readLines(texts.get(name) ?? '', (json) => json)
    const found =
      bench === 'split' ? splitLines(lines.at(-1) as SplitResult) : repairLines(lines.at(-1) as RepairResult)
    return [runText(lines[0] as SpeedRun), '', ...found.map((line) => `- ${line}`)].join('\n')
  })
  return runs.join('\n\n') || `Not measured yet: \`./meridian bench ${bench}\`.`
}

const times = ({ p50, p99 }: Distribution): string => `p50 ${formatMs(p50)}, p99 ${formatMs(p99)}`

function splitLines(result: SplitResult): string[] {
  const { rounds, splitsWithinBound: within, splitBoundMs, mergeGapMs } = result
  return [
    `gap of a split: ${times(result.splitGapMs)}; without a change: ${times(result.quietGapMs)}`,
    ...(mergeGapMs === undefined ? [] : [`gap of a merge: ${times(mergeGapMs)}`]),
    `writes failed: ${result.failed}, unknown: ${result.unknown}`,
    `${within === rounds ? 'met' : 'MISSED'}: ${within} of ${rounds} splits within ${splitBoundMs} ms`,
  ]
}

function repairLines(result: RepairResult): string[] {
  const { replicas, megabytes, copyMs, linkMs } = result.repair
  return [
    `${replicas} replicas with ${megabytes} MB replaced in ${formatMs(copyMs)}, without writes in ${formatMs(result.withoutWrites.copyMs)}; the link needs ${formatMs(linkMs)}`,
    `writes of other shards meanwhile: ${times(result.duringMs)}; before: ${times(result.calmMs)}`,
    ...repairGoals(result),
  ]
}
