import { eventsOf } from '@meridian/history'
import type { EventOf, HistoryEvent } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import type { JudgedClaim, Verdict } from '@meridian/history/checkers'
import { counted } from '@meridian/topology'
import { ranText } from './command/run-once.ts'

type Run = EventOf<'drill.program'>

/** A run that was stopped sooner may have been about to fail. */
const WORKING_NS_MIN = 2000 * NS_PER_MS

/** Of the user's own check and workload, if there are any. */
export function programClaims(history: readonly HistoryEvent[]): JudgedClaim[] {
  const runs = Map.groupBy(eventsOf(history, 'drill.program'), ({ role }) => role)
  const [checks, loads] = [runs.get('check'), runs.get('workload')]
  return [
    ...(checks ? [{ claim: 'check', says: 'your check passes', ...checkVerdict(checks) }] : []),
    ...(loads ? [{ claim: 'program', says: 'your program works in the end', ...loadVerdict(loads) }] : []),
  ]
}

const countOf = (runs: readonly Run[], wanted: Run['outcome']): number =>
  runs.filter(({ outcome }) => outcome === wanted).length

function checkVerdict(runs: readonly Run[]): Verdict {
  const counts = { passed: countOf(runs, 'ok'), unsure: countOf(runs, 'unsure') }
  const [failed, last] = [runs.find(({ outcome }) => outcome === 'failed'), runs.at(-1)]
  if (failed !== undefined) return { verdict: 'invalid', why: `it ${ranText(failed)}`, counts }
  if (last !== undefined && last.outcome !== 'ok')
    return { verdict: 'unknown', why: `its last run ${ranText(last)}`, counts }
  return {
    verdict: 'valid',
    why: `${counted(counts.passed, 'run')} passed, and ${counts.unsure} could not tell`,
    counts,
  }
}

/** A fault ends its sessions, so it may fail meanwhile. */
function loadVerdict(runs: readonly Run[]): Verdict {
  const counts = { runs: runs.length, failed: countOf(runs, 'failed') }
  for (const [region, own] of Map.groupBy(runs, (run) => run.region)) {
    const last = own.findLast(({ outcome, t0, t }) => outcome !== 'stopped' || t - t0 >= WORKING_NS_MIN)
    if (last?.outcome === 'failed') return { verdict: 'invalid', why: `in ${region}, it ${ranText(last)}`, counts }
  }
  return { verdict: 'valid', why: `of ${counted(counts.runs, 'run')}, ${counts.failed} failed`, counts }
}
