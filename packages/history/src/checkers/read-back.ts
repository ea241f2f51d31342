import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/** The number of places per country in the database equals the input. */
export function checkCounts(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const counts = eventsOf(history, 'count')
  if (counts.length === 0) findings.gap('no places were counted')
  for (const { country, expected, counted } of counts) {
    if (expected !== counted) findings.violation(`${country} has ${expected} places, but ${counted} were counted`)
  }
  const places = counts.reduce((sum, { counted }) => sum + counted, 0)
  return findings.verdict(`the counts of ${counts.length} countries are correct, ${places} places`, {
    countries: counts.length,
    places,
  })
}

/** Reads return what was written. */
export function checkSample(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const samples = eventsOf(history, 'sample')
  if (samples.length === 0) findings.gap('no place was read back')
  for (const { key, expected, found } of samples) {
    if (found === '') findings.violation(`${key} is missing`)
    else if (found !== expected) findings.violation(`${key} has the value ${found} instead of ${expected}`)
  }
  return findings.verdict(`${samples.length} places have the written value`, { samples: samples.length })
}
