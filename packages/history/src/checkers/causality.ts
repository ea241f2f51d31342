import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { clocksOf, isBefore } from './clock-facts.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { commitsAreWhole } from './witnessed.ts'

/**
 * Safety I29: a cause has a lower timestamp than its effect. The causes are taken from the processes that carried and stored
 * them, never from what a clock reports to have merged:
 *
 * - within one life of a process, each stamp is above the one before;
 * - it is above every stamp that had reached the process by then, by messages, feed and stores (`heard`, `hlc.recv`);
 * - a region's page under a generation is above the commit of G that created the generation. A region is excused if one of
 *   its servers refused that stamp as too far ahead; `clock-sanity` checks whether the refusal was correct.
 *
 * Void if nothing went from one process to another.
 */
export function checkCausality(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const alongClocks = judgeClocks(history, findings)
  const pages = judgePages(history, findings)
  const edges = alongClocks.edges + pages
  if (edges === 0) findings.gap('no message went from one process to another')
  return findings.verdict(
    `${alongClocks.pairs} consecutive stamps, ${alongClocks.edges} stamps after messages and ${pages} pages: every effect has a higher stamp than its cause`,
    { pairs: alongClocks.pairs, edges, pages },
  )
}

/** The claim of the demo. Pages alone prove little there: its processes share one wall clock. */
export function checkCausalMessages(history: readonly HistoryEvent[]): Verdict {
  const verdict = checkCausality(history)
  if (verdict.verdict !== 'valid' || verdict.counts['edges'] !== verdict.counts['pages']) return verdict
  return { ...verdict, verdict: 'unknown', why: 'no message went from one process to another' }
}

function judgeClocks(history: readonly HistoryEvent[], findings: Findings): { pairs: number; edges: number } {
  const sent = new Map(
    eventsOf(history, 'hlc.stamp').flatMap((event) => (event.message === '' ? [] : [[event.message, event] as const])),
  )
  let [pairs, edges] = [0, 0]
  for (const [proc, steps] of clocksOf(history)) {
    let before: { readonly stamp: string; readonly pinc: number } | undefined
    for (const step of steps) {
      if (step.kind !== 'hlc.stamp' && step.kind !== 'hlc.recv') continue
      const { stamp, pinc } = step
      if (step.kind === 'hlc.recv') {
        const { message, theirs } = step
        const cause = sent.get(message)
        if (cause === undefined) findings.gap(`the sending of message ${message} was not recorded`)
        else if (cause.proc !== proc) edges += 1
        if (cause !== undefined && cause.stamp !== theirs)
          findings.violation(
            `message ${message} left ${cause.proc} with ${cause.stamp} but reached ${proc} with ${theirs}`,
          )
        if (!isBefore(theirs, stamp))
          findings.violation(`${proc} issued ${stamp} after it received message ${message} with ${theirs}`)
      } else if (step.heard !== undefined && step.heard !== '') {
        edges += 1
        if (!isBefore(step.heard, stamp))
          findings.violation(`${proc} issued ${stamp} after ${step.heard} had reached it`)
      }
      if (before?.pinc === pinc) {
        pairs += 1
        if (!isBefore(before.stamp, stamp)) findings.violation(`${proc} issued ${stamp} after ${before.stamp}`)
      }
      before = { stamp, pinc }
    }
  }
  return { pairs, edges }
}

/** Returns the number of checked pages. */
function judgePages(history: readonly HistoryEvent[], findings: Findings): number {
  const given = new Map<string, string>()
  for (const { range, gen, stamp, status } of eventsOf(history, 'g.commit')) {
    const key = `${range} ${gen}`
    const first = given.get(key)
    if (status !== 'gone' && (first === undefined || stamp < first)) given.set(key, stamp)
  }
  const refused = eventsOf(history, 'hlc.refuse')
  const judged = new Set<string>()
  for (const { region, range, gen, rev, inc, stamp } of eventsOf(history, 'e.commit')) {
    const cause = given.get(`${range} ${gen}`)
    const page = `${region} ${inc} ${rev} ${range}`
    if (cause === undefined || stamp === '' || judged.has(page)) continue
    judged.add(page)
    if (isBefore(cause, stamp)) continue
    if (refused.some(({ proc, theirs }) => proc.startsWith(`${region}-`) && theirs >= cause)) continue
    findings.violation(
      `${region} committed a page of range ${range} at revision ${rev} with ${stamp}; its generation ${gen} has the later stamp ${cause}`,
    )
  }
  // If no commit of a generation was recorded, there is nothing to compare with.
  if (judged.size > 0) commitsAreWhole(history, () => true, findings)
  return judged.size
}
