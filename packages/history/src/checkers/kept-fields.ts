import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { byRevision, placeOf } from './witnessed.ts'

/**
 * While two versions run side by side, the newer one adds a field to range records and an extension to pages. Whoever
 * changes such a record later keeps both, also a process that does not know them. A page keeps its extension until the
 * range has a new generation, because that page is a new one.
 */
export function checkKeptFields(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const kept = { ranges: 0, pages: 0 }
  const before = new Map<string, string>()
  const look = (kind: keyof typeof kept, record: string, later: string | undefined, place: string): void => {
    const had = before.get(record)
    if (later !== undefined) before.set(record, later)
    if (had === undefined) return
    if (later === undefined) findings.violation(`${record} at ${place} lacks what it had before`)
    else kept[kind] += 1
  }
  for (const revision of byRevision(eventsOf(history, 'g.commit'))) {
    for (const { range, status, later } of revision.events) {
      if (status !== 'gone') look('ranges', `range ${range}`, later, placeOf(revision))
    }
  }
  const pages = Map.groupBy(eventsOf(history, 'e.commit'), ({ region }) => region)
  for (const [region, events] of pages) {
    for (const revision of byRevision(events)) {
      for (const { inc, range, gen, page, status, later } of revision.events) {
        if (status === 'gone') continue
        look('pages', `${page} page of range ${range}, g${gen}, in ${region} (store ${inc})`, later, placeOf(revision))
      }
    }
  }
  if (kept.ranges === 0) findings.gap('no range record with a field of the next release was changed')
  return findings.verdict(`${kept.ranges} range records and ${kept.pages} pages kept what the next release added`, kept)
}
