import { eventsOf } from '@meridian/history'
import type { HistoryEvent } from '@meridian/history'
import { verdictOf } from '@meridian/history/checkers'
import type { JudgedClaim } from '@meridian/history/checkers'
import { keyClaims } from './key-claims.ts'
import { judgeAllWrites } from './postgres/all/judge-all-writes.ts'
import { WriteLedger } from './postgres/all/write-ledger.ts'
import { transactionClaims } from './postgres/transaction-claims.ts'
import { programClaims } from './program-claims.ts'
import { timedWrite } from './timed-write.ts'
import type { TimedWrite } from './timed-write.ts'
import { NO_LOSS } from './workload-claim.ts'

/** An acknowledged write that the final state lacks. */
export interface LostWrite extends TimedWrite {
  /** Of a transaction: its id. */
  readonly key: string
  /** The quarantine lists it. */
  readonly declared: boolean
  /** The range that has lost it, if that is not `range`: a mixed transaction can lose only its global half. */
  readonly lostIn?: string
}

export interface JudgedWorkload {
  /** Those that apply to this run. */
  readonly claims: readonly JudgedClaim[]
  /** Those that the workload had to leave out. */
  readonly notJudged: readonly Pick<JudgedClaim, 'claim' | 'says' | 'why'>[]
  /** In the order in which they were acknowledged. Empty if the final state was not read; `no-loss` is unknown then. */
  readonly lost: readonly LostWrite[]
  /** How many acknowledged writes were not looked for, because their stored data was not read. */
  readonly unread: number
}

const NO_ROWS = {
  claim: 'no-loss',
  says: NO_LOSS,
  why: 'without the table meridian_drill, the workload writes no rows',
}

/** Judges what the clients of a workload saw. It needs no events of the stores, so a lab and a deployment are judged alike. */
export function judgeWorkload(history: readonly HistoryEvent[]): JudgedWorkload {
  const [layout] = eventsOf(history, 'drill.workload')
  if (layout === undefined) return { claims: [], notJudged: [], lost: [], unread: 0 }
  if (layout.probes === true) return { claims: programClaims(history), notJudged: [NO_ROWS], lost: [], unread: 0 }
  const judgement = eventsOf(history, 'txn').length > 0 ? transactionClaims(history) : keyClaims(history)
  const { events, lost, isListed } = judgement
  const claims = judgement.claims.flatMap(({ name, says, check, applies, excused }): JudgedClaim[] => {
    const verdict = verdictOf({ check }, events)
    if (verdict.verdict !== 'invalid' && applies?.(verdict) === false) return []
    const isOpen = verdict.verdict === 'invalid' && excused === true && lost.length > 0 && !isListed
    const why = `the quarantine is not complete, so it is not known which losses are declared: ${verdict.why}`
    return [{ claim: name, says, ...verdict, ...(isOpen && { verdict: 'unknown', why }) }]
  })
  const ledger = WriteLedger.of(history)
  const others = ledger && judgeAllWrites(ledger)
  return {
    claims: [...claims, ...(others?.claims ?? []), ...programClaims(history)],
    notJudged: others?.notJudged ?? [],
    unread: judgement.unread + (others?.unread ?? 0),
    lost: lost
      .flatMap(({ event, key, declared }) => {
        const write = timedWrite(event, layout)
        return write === undefined ? [] : [{ ...write, key, declared }]
      })
      .concat(others?.lost ?? [])
      .toSorted((a, b) => a.t - b.t),
  }
}
