import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { SequenceCheck } from '../events/sequence-check.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Whether the history is complete enough to be judged. The event numbers of each life of each process have no gap. Each life
 * has a recorded end, or a recorded fault killed it, so that the loss of its last events is known.
 */
export function checkRecording(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const numbers = new SequenceCheck()
  const told = new Set<string>()
  for (const event of history) {
    const complaint = numbers.next(event)
    const life = `${event.proc} ${event.pinc}`
    if (complaint === undefined || told.has(life)) continue
    told.add(life)
    findings.gap(complaint)
  }
  const ended = new Set(eventsOf(history, 'proc.end').map(({ proc, pinc }) => `${proc} ${pinc}`))
  const kills = eventsOf(history, 'fault.on').filter(({ fault }) => fault === 'kill')
  const lives = eventsOf(history, 'proc.start')
  for (const { proc, pinc, t } of lives) {
    const killed = kills.some((kill) => kill.t >= t && kill.target.slice(kill.target.indexOf(':') + 1) === proc)
    if (!ended.has(`${proc} ${pinc}`) && !killed)
      findings.gap(`life ${pinc} of ${proc} has no recorded end, and no fault killed it`)
  }
  if (history.length === 0) findings.gap('the history is empty')
  return findings.verdict(`${history.length} events without a gap`, { events: history.length, lives: lives.length })
}
