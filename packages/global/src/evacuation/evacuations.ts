import type { HybridClock } from '@meridian/hlc'
import { StampedWriter } from '@meridian/store'
import type { Operation, Store } from '@meridian/store'
import { drainKey, evacuationKey, MeridianError } from '@meridian/topology'
import type { RegionId, Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { OwnershipService, RevisionGuard } from '../ownership/ownership-service.ts'
import { encodeEvacuation } from './evacuation-record.ts'
import type { EvacuationRecord } from './evacuation-record.ts'

export interface EvacuationsOptions {
  readonly store: Store
  readonly view: GlobalView
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly hlc: HybridClock
  readonly wallMs: () => number
}

/** What a caller asks for. */
export type EvacuationRequest = Pick<
  EvacuationRecord,
  'operation' | 'region' | 'verb' | 'target' | 'concurrency' | 'reason' | 'requester'
>

/** An evacuation as the view shows it. */
export interface StoredEvacuation {
  readonly record: EvacuationRecord
  readonly modRevision: Revision
}

const ATTEMPTS_MAX = 8
const NONE = 0n as Revision

export function storedEvacuation(view: GlobalView, region: RegionId): StoredEvacuation | undefined {
  const record = view.evacuations.get(region)
  const stored = view.record(evacuationKey(region))
  return record === undefined || stored === undefined ? undefined : { record, modRevision: stored.modRevision }
}

/** Evacuations and returns that are running. */
export const runningEvacuations = ({ evacuations }: Pick<GlobalView, 'evacuations'>): readonly EvacuationRecord[] =>
  [...evacuations.values()].filter(({ phase }) => phase === 'running')

/** A guard that fails if the record was written since. */
export const asSeen = ({ record, modRevision }: StoredEvacuation): RevisionGuard => ({
  kind: 'mod-revision',
  key: evacuationKey(record.region),
  equals: modRevision,
})

/** Begins and aborts evacuations of regions and returns to them, on any server. The elected server continues them. */
export class Evacuations {
  readonly #options: EvacuationsOptions
  readonly #writer: StampedWriter

  constructor(options: EvacuationsOptions) {
    this.#options = options
    this.#writer = new StampedWriter(options.store, options.hlc, 'global')
  }

  /**
   * Begins an evacuation or a return in one commit at G. The commit also begins or ends the drain of the region. If the
   * same is running already, the caller joins it: the answer then has another operation id.
   *
   * @throws MeridianError RANGE_BUSY while something else is running for the region
   */
  async begin(request: EvacuationRequest, signal: AbortSignal): Promise<EvacuationRecord> {
    const { region, verb, target, operation } = request
    return this.#write(region, signal, (present) => {
      if (present?.operation === operation) return undefined
      if (present?.phase === 'running') {
        if (present.verb === verb && present.target === target) return undefined
        const running = present.verb === 'evacuate' ? `the evacuation of ${region}` : `the return to ${region}`
        const to = present.target === undefined ? '' : ` into ${present.target}`
        const message = `${running}${to} is running: wait for its end, or abort it: meridian ops abort ${present.operation}`
        throw new MeridianError('RANGE_BUSY', message, { details: { operation: present.operation } })
      }
      const nowWallMs = Math.round(this.#options.wallMs())
      const drain: Operation =
        verb === 'evacuate'
          ? { kind: 'put', key: drainKey(region), value: Buffer.from(JSON.stringify({ region, operation })) }
          : { kind: 'delete', key: drainKey(region) }
      const progress = { startedWallMs: nowWallMs, updatedWallMs: nowWallMs, note: '', moved: 0, left: 0 }
      return { record: { ...request, ...progress, phase: 'running', leftRanges: [] }, company: [drain] }
    })
  }

  /**
   * Aborts it: no further transfer begins. Transfers that have begun continue, and a drained region stays drained.
   *
   * @throws MeridianError OPERATION_UNKNOWN; TRANSFER_ENDED when it is done
   */
  async abort(
    { operation, region }: EvacuationRecord,
    counts: Pick<EvacuationRecord, 'moved' | 'left'>,
    reason: string,
    signal: AbortSignal,
  ): Promise<EvacuationRecord> {
    return this.#write(region, signal, (present) => {
      if (present?.operation !== operation) {
        throw new MeridianError('OPERATION_UNKNOWN', `${operation} has ended, and its record is deleted`)
      }
      if (present.phase === 'aborted') return undefined
      if (present.phase === 'done') throw new MeridianError('TRANSFER_ENDED', `${operation} has ended already`)
      const updatedWallMs = Math.round(this.#options.wallMs())
      return { record: { ...present, phase: 'aborted', note: reason, ...counts, updatedWallMs }, company: [] }
    })
  }

  /** @param change undefined: the record stays as it is */
  async #write(
    region: RegionId,
    signal: AbortSignal,
    change: (
      present: EvacuationRecord | undefined,
    ) => { readonly record: EvacuationRecord; readonly company: readonly Operation[] } | undefined,
  ): Promise<EvacuationRecord> {
    const { view, ownership } = this.#options
    const key = evacuationKey(region)
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      await ownership.catchUp(signal)
      const present = view.evacuations.get(region)
      const unreadable = view.unreadable.get(key)
      if (unreadable !== undefined) throw new MeridianError('VERSION_MISMATCH', unreadable)
      const next = change(present)
      if (next === undefined && present !== undefined) return present
      if (next === undefined) throw new Error('assertion: there is no record to leave as it is')
      const equals = view.record(key)?.modRevision ?? NONE
      const operations: Operation[] = [{ kind: 'put', key, value: encodeEvacuation(next.record) }, ...next.company]
      const txn = { guards: [{ kind: 'mod-revision', key, equals } as const], operations }
      const outcome = await this.#writer.commit(txn, undefined, signal)
      if (!outcome.committed) continue
      await view.mirror.waitFor(outcome.revision, signal)
      return next.record
    }
    throw new MeridianError('RANGE_BUSY', `the evacuation of ${region} changed ${ATTEMPTS_MAX} times; try again`)
  }
}
