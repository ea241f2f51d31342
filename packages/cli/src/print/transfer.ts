import type { RangeDescriptor } from '@meridian/topology'
import { formatMs, transferWords } from '@meridian/topology'
import { phaseTimes } from '../change/transfer-progress.ts'
import type { TransferProgress } from '../change/transfer-progress.ts'
import { operationJson } from './operations.ts'
import { rangeJson } from './ranges.ts'

export function transferJson(progress: TransferProgress, range: RangeDescriptor, tookMs: number) {
  return {
    operation: operationJson(progress.operation),
    range: rangeJson(range),
    phases: phaseTimes(progress).map(({ phase, ms }) => ({ phase, ms: Math.round(ms) })),
    frozenMsMax: progress.frozenMsMax === undefined ? null : Math.round(progress.frozenMsMax),
    tookMs: Math.round(tookMs),
  }
}

export function transferLine(progress: TransferProgress, range: RangeDescriptor, tookMs: number): string {
  const { operation, frozenMsMax } = progress
  const frozen = frozenMsMax === undefined ? 'its freeze was not measured' : `frozen for about ${formatMs(frozenMsMax)}`
  return (
    `range ${range.rangeId}: ${range.owner} owns it now, generation ${operation.generation} -> ${range.generation}, ` +
    `in ${formatMs(tookMs)}, ${frozen}`
  )
}

/** One line for a new phase. */
export function phaseLine({ phases, operation }: TransferProgress): string {
  return `${formatMs(phases.at(-1)?.atMs ?? 0).padStart(8)}  ${transferWords(operation)}`
}
