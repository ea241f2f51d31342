import { createHash } from 'node:crypto'
import type { Leadership, Operation, Store } from '@meridian/store'
import { isMeridianError, journalKey, MeridianError, operationId } from '@meridian/topology'
import type { OperationId, OwnershipCommand, Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { encodeJournal } from '../journal/journal.ts'
import type { AbortCause, TransferEntry, TransferPhase } from '../journal/journal.ts'
import type { OwnershipService, RevisionGuard } from '../ownership/ownership-service.ts'
import type { SharedCommits } from './shared-commits.ts'
import type { TransferCommand } from './transfer-state.ts'

export interface StepMeans {
  readonly store: Store
  readonly commits?: SharedCommits
  readonly view: GlobalView
  readonly ownership: OwnershipService
  readonly wallMs: () => number
}

export interface TransferStep {
  readonly command: TransferCommand
  readonly phase: TransferPhase
  readonly note: string
  /** Present only for an abort. */
  readonly abortCause?: AbortCause
  /** Only for a freeze. */
  readonly freezeId?: OperationId
}

/** A transfer as the view shows it. */
export interface StoredTransfer {
  readonly entry: TransferEntry
  readonly modRevision: Revision
}

export function storedTransfer(view: GlobalView, operation: OperationId): StoredTransfer | undefined {
  const entry = view.journal.get(operation)
  const record = view.record(journalKey(operation))
  return entry?.kind === 'transfer' && record !== undefined ? { entry, modRevision: record.modRevision } : undefined
}

const KINDS = {
  freeze: 'freeze-transfer',
  thaw: 'thaw-transfer',
  commit: 'commit-transfer',
  abort: 'abort-transfer',
} as const

/**
 * Commits one step of a transfer. One transaction writes the journal entry and, if the step changes the range, the
 * range. It compares both, and the election if a leader makes the step. If two servers try the same step, the second is
 * refused.
 *
 * @returns the revision after which a view shows the step
 * @throws MeridianError TRANSFER_ENDED when the journal has moved on; LEADERSHIP_LOST; those of `mutate`
 */
export async function commitStep(
  means: StepMeans,
  { entry, modRevision }: StoredTransfer,
  step: TransferStep,
  leadership: Leadership | undefined,
  signal: AbortSignal,
): Promise<Revision> {
  const { view, ownership } = means
  const via = means.commits?.because(entry.reason) ?? means.store
  const key = journalKey(entry.operation)
  const journal: Operation = { kind: 'put', key, value: encodeJournal(after(entry, step, means.wallMs())) }
  const guards: RevisionGuard[] = [{ kind: 'mod-revision', key, equals: modRevision }]
  if (leadership !== undefined) {
    guards.push({ kind: 'create-revision', key: leadership.guard.key, equals: leadership.token })
  }
  const refusal = (failed: string): MeridianError =>
    failed === key
      ? new MeridianError('TRANSFER_ENDED', `another server has continued transfer ${entry.operation}`)
      : new MeridianError('LEADERSHIP_LOST', `This process no longer leads ${leadership?.role ?? ''}.`)
  const { command, freezeId } = step
  if (command === 'follow' || command === 'end' || command === 'note') {
    const onRefusalRead = guards.map((guard) => guard.key)
    const outcome = await via.txn({ guards, operations: [journal], onRefusalRead }, signal)
    if (outcome.committed) return outcome.revision
    const own = outcome.records.find((record) => record.key === key)
    throw refusal(own?.modRevision === modRevision ? (leadership?.guard.key ?? key) : key)
  }
  const range = view.range(entry.rangeId)
  if (range === undefined) throw new MeridianError('TRANSFER_ENDED', `range ${entry.rangeId} is gone`)
  const { keyspace, operation: transfer, target } = entry
  const on = { keyspace, start: range.start, transfer, ...(freezeId && { freezeId }) }
  const change: OwnershipCommand =
    command === 'commit' ? { ...on, kind: KINDS.commit, target } : { ...on, kind: KINDS[command] }
  const company = { guards, operations: () => [journal], refusal, via }
  try {
    return (await ownership.mutate(stepOperation(entry), change, signal, company)).revision
  } catch (error) {
    // Another server has made another step under this id.
    throw isMeridianError(error, 'OPERATION_REUSED') ? refusal(key) : error
  }
}

function after(entry: TransferEntry, step: TransferStep, wallMs: number): TransferEntry {
  const { command, phase, note, abortCause, freezeId } = step
  return {
    ...entry,
    opSeq: entry.opSeq + 1,
    phase,
    note,
    ...(abortCause && { abortCause }),
    ...(freezeId && { freezeId }),
    ...(command === 'thaw' && { thaws: (entry.thaws ?? 0) + 1 }),
    updatedWallMs: Math.round(wallMs),
  }
}

/** Id of the step after the one that the journal shows. Two servers that try the same step use the same id. */
function stepOperation({ operation, opSeq }: TransferEntry): OperationId {
  const hash = createHash('sha256').update(operation).digest('hex').slice(0, 40)
  return operationId(`step:${hash}:${opSeq + 1}`)
}
