import type { EvacuatedRange, GetEvacuationResponse, Operation } from '@meridian/protocol'
import { counted, keyBytes } from '@meridian/topology'
import type { RangeDescriptor, RangeId } from '@meridian/topology'
import type { TransferEntry } from '../journal/journal.ts'
import { planWorldOf } from '../transfer/plan-request.ts'
import type { PlanParts } from '../transfer/plan-request.ts'
import { isAtRest, progressIn } from './evacuation-progress.ts'
import type { EvacuationProgress } from './evacuation-progress.ts'
import { LEFT_TOLD_MAX } from './evacuation-record.ts'
import type { EvacuationRecord } from './evacuation-record.ts'

export const progressOf = (server: PlanParts, record: EvacuationRecord): EvacuationProgress =>
  progressIn(record, server.globalView.journal, planWorldOf(server))

/** An evacuation in the form that clients get for every operation. */
export function toWireEvacuation(record: EvacuationRecord, progress: EvacuationProgress): Operation {
  const { operation, region, verb, target, phase, reason, requester } = record
  const { moved, running, waiting, staying } = progress
  return {
    operation,
    kind: verb,
    phase,
    keyspace: '',
    rangeId: 0,
    source: verb === 'evacuate' ? region : '',
    target: verb === 'evacuate' ? (target ?? '') : region,
    generation: 0n,
    note: record.note || whatItWaitsFor(progress),
    reason,
    startedWallMs: BigInt(record.startedWallMs),
    updatedWallMs: BigInt(Math.max(record.updatedWallMs, moved.at(-1)?.updatedWallMs ?? 0)),
    ended: phase !== 'running',
    // The journal deletes transfers earlier than this record.
    moved: Math.max(record.moved, moved.length),
    left: phase === 'running' ? running.size + waiting.length + staying.length : record.left,
    requester,
  }
}

function whatItWaitsFor(progress: EvacuationProgress): string {
  const [first] = progress.staying
  if (first === undefined || !isAtRest(progress)) return ''
  return `${counted(progress.staying.length, 'range')} cannot move; range ${first.range.rangeId}: ${first.reason}`
}

/** An evacuation with its ranges. @param movedKnown number of moved ranges that the caller already knows */
export function toWireRanges(server: PlanParts, record: EvacuationRecord, movedKnown: number): GetEvacuationResponse {
  const progress = progressOf(server, record)
  const placed = (id: RangeId, change: Partial<EvacuatedRange>): EvacuatedRange => ({
    ...placeOf(id, server.globalView.range(id)),
    ...change,
  })
  const staying =
    record.phase === 'running'
      ? progress.staying.slice(0, LEFT_TOLD_MAX).map(({ range, reason }) => placed(range.rangeId, { reason }))
      : record.leftRanges.map(({ rangeId, reason }) => placed(rangeId, { reason }))
  return {
    operation: toWireEvacuation(record, progress),
    moved: progress.moved.slice(movedKnown).map((entry) => placed(entry.rangeId, transferOf(entry))),
    running: [...progress.running].map(([id, phase]) => placed(id, { phase })),
    staying,
  }
}

/** If a range was merged into another one, only its id is known. */
function placeOf(rangeId: RangeId, range: RangeDescriptor | undefined): EvacuatedRange {
  const start = Buffer.from(range === undefined ? [] : keyBytes(range.start))
  const { keyspace = '', owner: source = '', integerKeys } = range ?? {}
  return { rangeId, keyspace, start, integerKeys, source, target: '', operation: '', phase: '', reason: '' }
}

const transferOf = ({ keyspace, source, target, operation, phase }: TransferEntry) => ({
  keyspace,
  source,
  target,
  operation,
  phase,
})
