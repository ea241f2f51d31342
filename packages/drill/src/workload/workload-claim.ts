import type { HistoryEvent } from '@meridian/history'
import type { Claim, Verdict } from '@meridian/history/checkers'

export interface WorkloadClaim extends Omit<Claim, 'needs'> {
  /** False if the run had nothing that the claim is about. Default: it always applies. */
  readonly applies?: (verdict: Verdict) => boolean
  /** Declared losses do not break it. So after a loss, it cannot be judged without the quarantine. */
  readonly excused?: boolean
}

/** How one kind of workload is judged. */
export interface Judgement {
  /** What the checkers get. */
  readonly events: readonly HistoryEvent[]
  readonly claims: readonly WorkloadClaim[]
  readonly lost: readonly { readonly event: HistoryEvent; readonly key: string; readonly declared: boolean }[]
  /** How many acknowledged writes were not looked for, because their stored data was not read. */
  readonly unread: number
  /** The complete quarantine is recorded. */
  readonly isListed: boolean
}

export const NO_LOSS = 'no acknowledged write is lost, unless its loss is declared'
export const DECLARED = 'writes lost with a region are declared by that region'

/** As far as the runner saw. */
export const wasTakenOver = (history: readonly HistoryEvent[]): boolean =>
  history.some(
    (event) => event.kind === 'drill.seen' && event.what === 'operation' && event.subject.startsWith('takeover '),
  )
