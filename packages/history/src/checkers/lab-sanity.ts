import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/** Allowed error of the calibration; the same bound as in the lab. */
const toleranceMs = (floorMs: number): number => 2 + 0.02 * floorMs

/** No commit, ours or raw, is faster than distance allows. Otherwise the emulation has a leak and all figures are useless. */
export function checkCommitFloor(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const cells = eventsOf(history, 'commit')
  if (cells.length === 0) findings.gap('no commit was measured')
  for (const { client, leader, floorMs, operationP50Ms, rawP50Ms } of cells) {
    const fastest = Math.min(operationP50Ms, rawP50Ms)
    if (fastest < floorMs - toleranceMs(floorMs))
      findings.violation(
        `client ${client}, leader in ${leader}: ${fastest.toFixed(1)} ms, below the floor of ${floorMs.toFixed(1)} ms`,
      )
  }
  return findings.verdict(`${cells.length} cells measured, none below its floor`, {
    cells: cells.length,
    commits: cells.reduce((sum, { samples }) => sum + 2 * samples, 0),
  })
}

/** The links have their configured delays, and nothing crosses a cut. */
export function checkLinks(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const canaries = eventsOf(history, 'canary')
  const links = eventsOf(history, 'calibration')
  if (canaries.length === 0) findings.gap('no cut was tested')
  if (links.length === 0) findings.gap('no link was measured')
  for (const { pair, ok, leaks, healed } of canaries) {
    if (leaks > 0) findings.violation(`${leaks} leaks across the cut between ${pair}`)
    else if (!healed || !ok) findings.violation(`the link between ${pair} did not recover after the cut`)
  }
  for (const { source, target, nominalMs, measuredMs, withinBound, minMs = Infinity } of links) {
    if (!withinBound && Math.abs(minMs - nominalMs) > toleranceMs(nominalMs))
      findings.violation(
        `the link from ${source} to ${target} takes ${measuredMs.toFixed(1)} ms instead of ${nominalMs} ms`,
      )
  }
  return findings.verdict(`${links.length} links have the configured delay; nothing crossed ${canaries.length} cuts`, {
    links: links.length,
    cuts: canaries.length,
  })
}
