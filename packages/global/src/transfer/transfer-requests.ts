import type { Store } from '@meridian/store'
import { drainKey, invalidField, isMeridianError, journalKey, MeridianError } from '@meridian/topology'
import type { Generation, Key, KeyspaceName, OperationId, RegionId, Revision } from '@meridian/topology'
import { asSeen } from '../evacuation/evacuations.ts'
import type { StoredEvacuation } from '../evacuation/evacuations.ts'
import type { GlobalView } from '../global-view.ts'
import { encodeJournal, hasEnded } from '../journal/journal.ts'
import type { JournalEntry, TransferEntry } from '../journal/journal.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { checkPeers, checkPoolIn, partnersOf } from '../ownership/pool-checks.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import { Gathering, whileWanted } from './gathering.ts'
import { SharedCommits } from './shared-commits.ts'
import { commitStep, storedTransfer } from './transfer-steps.ts'

export interface TransferRequest {
  /** Repeated requests with the same id are one transfer. */
  readonly operation: OperationId
  readonly keyspace: KeyspaceName
  /** A key of the range. */
  readonly key: Key
  readonly target: RegionId
  /** The reason, for people. */
  readonly reason: string
  readonly expectedGeneration?: Generation
  /** Begin even if transfers to the target failed lately. */
  readonly evenSuspect?: boolean
  /** Region that gets the range back by `region return`. Default: none. */
  readonly returnTo?: RegionId
  /** The evacuation that this transfer belongs to. The transfer begins only if that record has not changed. */
  readonly evacuation?: StoredEvacuation
}

export interface TransfersOptions {
  readonly store: Store
  readonly view: GlobalView
  readonly ownership: OwnershipService
  /** Absent: no pools are checked. */
  readonly nodesOf?: NodesOf
  readonly wallMs: () => number
}

/** After so many failed transfers a region is suspect, for so long since the last of them, ms. */
export const SUSPECT_FAILURES = 2
export const SUSPECT_MS = 600_000
/** How often an abort is tried again because the transfer took a step meanwhile. */
const ABORT_ATTEMPTS_MAX = 8
const NONE = 0n as Revision

/** Begins, aborts and lists transfers, on any server. The elected server continues them. Simultaneous calls share their commits. */
export class Transfers {
  readonly #options: TransfersOptions & { readonly commits: SharedCommits }
  readonly #catchUps = new Gathering((signals: readonly AbortSignal[]) =>
    whileWanted(signals, (signal) => this.#options.ownership.catchUp(signal)),
  )

  constructor(options: TransfersOptions) {
    this.#options = { ...options, commits: new SharedCommits(options.store) }
  }

  /**
   * Begins a transfer in one commit at G. The elected server does the rest.
   *
   * @throws MeridianError of `begin-transfer`; RANGE_BUSY when the target is drained or suspect; GENERATION_MISMATCH;
   * REGION_UNKNOWN
   */
  async begin(request: TransferRequest, signal: AbortSignal): Promise<TransferEntry> {
    const { view, ownership, commits, nodesOf, wallMs } = this.#options
    const { operation, keyspace, key, target, reason, returnTo, evacuation } = request
    const known = storedTransfer(view, operation)
    if (known !== undefined) return known.entry
    await this.#catchUps.add(signal)
    if (!view.regions.has(target)) throw new MeridianError('REGION_UNKNOWN', `no region ${target} is known`)
    const suspect = request.evenSuspect === true ? undefined : suspicionOf(view.journal.values(), target, wallMs())
    if (suspect !== undefined) throw new MeridianError('RANGE_BUSY', suspect)
    const found = ownership.lookupLocal(keyspace, key)
    if (nodesOf !== undefined) {
      checkPoolIn(nodesOf, found, [target])
      checkPeers(nodesOf, found, target, partnersOf(found, target))
    }
    const { start, generation } = found
    const expected = [{ start, generation: request.expectedGeneration ?? generation }]
    let begun: TransferEntry | undefined
    const back = returnTo === undefined ? {} : { returnTo }
    const { revision } = await ownership.mutate(
      operation,
      { kind: 'begin-transfer', keyspace, start, transfer: operation, target, expected, ...back },
      signal,
      {
        via: commits.because(reason),
        guards: [
          { kind: 'create-revision', key: journalKey(operation), equals: NONE },
          { kind: 'create-revision', key: drainKey(target), equals: NONE },
          ...(evacuation === undefined ? [] : [asSeen(evacuation)]),
        ],
        operations: ({ puts: [range] }) => {
          if (range === undefined) throw new Error('assertion: a transfer begins without a range')
          const nowWallMs = Math.round(wallMs())
          begun = {
            kind: 'transfer',
            operation,
            opSeq: 1,
            keyspace,
            rangeId: range.rangeId,
            source: range.owner,
            target,
            generation: range.generation,
            phase: 'prepare',
            reason,
            startedWallMs: nowWallMs,
            updatedWallMs: nowWallMs,
            note: '',
            ...(evacuation === undefined ? {} : { evacuation: evacuation.record.operation }),
          }
          return [{ kind: 'put', key: journalKey(operation), value: encodeJournal(begun) }]
        },
        refusal: (failed) => {
          if (failed === drainKey(target)) {
            return new MeridianError('RANGE_BUSY', `${target} is drained: no range is moved to it`)
          }
          if (failed === journalKey(operation)) {
            return new MeridianError('OPERATION_REUSED', `operation id ${operation} is in the journal already`)
          }
          return new MeridianError('TRANSFER_ENDED', `${evacuation?.record.operation} has ended or changed`)
        },
      },
    )
    await view.mirror.waitFor(revision, signal)
    const entry = storedTransfer(view, operation)?.entry ?? begun
    if (entry === undefined)
      throw new MeridianError('TRANSFER_ENDED', `transfer ${operation} has ended, and its record is deleted`)
    return entry
  }

  /**
   * Gives the range back to its owner in one commit at G, unless the transfer was committed.
   *
   * @returns the transfer; its phase is `aborting` until the source was seen to thaw
   * @throws MeridianError TRANSFER_ENDED when it was committed; INVALID_ARGUMENT when there is no such operation
   */
  async abort(operation: OperationId, reason: string, signal: AbortSignal): Promise<TransferEntry> {
    const { view } = this.#options
    for (let attempt = 0; attempt < ABORT_ATTEMPTS_MAX; attempt += 1) {
      await this.#catchUps.add(signal)
      const stored = storedTransfer(view, operation)
      if (stored === undefined) {
        throw invalidField('operation', `there is no transfer ${operation}, and no record of one`)
      }
      const { phase } = stored.entry
      if (phase === 'aborting' || phase === 'aborted') return stored.entry
      if (phase === 'clean' || phase === 'done') {
        throw new MeridianError('TRANSFER_ENDED', `transfer ${operation} is committed: move the range back instead`)
      }
      const frozen = phase === 'freeze'
      const phaseAfter = frozen ? 'aborting' : 'aborted'
      const step = { command: 'abort', phase: phaseAfter, note: reason, abortCause: 'requested' } as const
      try {
        const revision = await commitStep(this.#options, stored, step, undefined, signal)
        await view.mirror.waitFor(revision, signal)
        return storedTransfer(view, operation)?.entry ?? { ...stored.entry, ...step }
      } catch (error) {
        if (!isMeridianError(error, 'TRANSFER_ENDED')) throw error
      }
    }
    throw new MeridianError('RANGE_BUSY', `transfer ${operation} changed at each attempt; try again`)
  }

  /** The journal as this server has applied it, newest first. */
  list(all: boolean): readonly JournalEntry[] {
    return [...this.#options.view.journal.values()]
      .filter((entry) => all || !hasEnded(entry))
      .toSorted((a, b) => b.updatedWallMs - a.updatedWallMs)
  }

  get(operation: OperationId): JournalEntry | undefined {
    return this.#options.view.journal.get(operation)
  }
}

/** Why no transfer to a region may begin after earlier ones failed. Undefined: it may. */
export function suspicionOf(journal: Iterable<JournalEntry>, target: RegionId, nowWallMs: number): string | undefined {
  const failures = [...journal].filter(
    (entry) =>
      entry.kind === 'transfer' &&
      entry.target === target &&
      entry.abortCause === 'late' &&
      nowWallMs - entry.updatedWallMs < SUSPECT_MS,
  )
  if (failures.length < SUSPECT_FAILURES) return undefined
  return `${failures.length} transfers to ${target} failed in the last ${SUSPECT_MS / 60_000} minutes`
}
